/* Model of a volume's move from a source machine to a target machine.
 *
 * The holder makes a pass, stops the old instance, seals its copy, makes the final pass, confirms
 * the new copy, starts the candidate and commits. It may give up or die at any step before the
 * commit, and lose its lease without noticing. A command that it has given up on may still arrive,
 * in any order, and so may its commit. Each agentd acts on a cached head, loses its lock at any
 * time, settles its copy, and asks leased to close a deploy that has no lease. A machine may
 * reboot. The writes to a copy are a number.
 *
 * Bounds (-D): REBOOTS of either machine, LAPSES of a lock while the holder runs.
 *
 * Checked: only the copy that the head names takes acknowledged writes, and it has all earlier
 * ones; the head names the new copy only if the source has been sealed since before the final
 * pass; nothing starts on a copy that is not confirmed or live; the named copy is never removed or
 * replaced; when nothing more can happen, the named copy is live and served, and the other is
 * replaced or removed.
 *
 * Mutations: NO_SEAL (the final pass follows the stop), RESUME_OPEN (presumed abort unseals while
 * the deploy is open), KEEP_POLICY (the seal leaves the restart policy), SEAL_IN_MEMORY (a reboot
 * forgets the seal), NO_CONFIRM (the candidate starts on a copy that is being received),
 * DISCARD_OPEN (the target removes its copy when the lock expires), OLD_HEAD (a head from before
 * the opening entry counts as closing the deploy), NO_ATTACH (nobody closes the deploy of a dead
 * holder), ABORT_UNKNOWN (the holder unseals although its commit may arrive). */
#ifndef REBOOTS
#define REBOOTS 1
#endif
#ifndef LAPSES
#define LAPSES 1
#endif

/* These mutations must be caught by a wrong or lost write, so the other checks are left out. */
#if defined(NO_SEAL) || defined(RESUME_OPEN) || defined(KEEP_POLICY) || defined(SEAL_IN_MEMORY) || \
	defined(ABORT_UNKNOWN)
#define ONLY_WRITES
#endif

#define SOURCE 0
#define TARGET 1

mtype = { ABSENT, RECEIVING, CONFIRMED, LIVE, SEALED, REPLACED };
mtype = { BEFORE, OPEN, CLOSED, COMMITTED };

mtype head = OPEN;
mtype seen[2] = OPEN; /* the head that each agentd has read last */
bool lease = true;    /* the lease has neither expired nor been broken */
bool ended;           /* the holder has finished or died */
bool locked[2] = true;
bool committing; /* the commit is on its way to the store */

mtype copy[2];
byte data[2];
byte acknowledged;
bool wanted[2];  /* agentd wants the instance to run */
bool running[2];
bool policy = true; /* the engine starts the old instance at boot */
bool removed;       /* the candidate was removed, so a late start is refused */
bool unbroken;      /* the source has been sealed since before the final pass */
byte reboots, lapses;

/* The commands. One that is sent can be executed once, at any later time. */
#define PASS 0
#define STOP 1
#define SEAL 2
#define FINAL 3
#define CONFIRM 4
#define START 5
#define REMOVE 6
#define UNSEAL 7
#define RESUME 8
short sent, done;
#define BIT(c) (1 << (c))
#define IS_SENT(c) (sent & BIT(c))

#define NAMED (head == COMMITTED -> TARGET : SOURCE)
#define ADMITS(m) (seen[m] == OPEN && locked[m])
#ifdef NO_CONFIRM
#define MAY_RUN(m) (copy[m] == LIVE || copy[m] == CONFIRMED || copy[m] == RECEIVING)
#else
#define MAY_RUN(m) (copy[m] == LIVE || copy[m] == CONFIRMED)
#endif
#ifdef NO_SEAL
#define MAY_SEND true
#else
#define MAY_SEND (copy[SOURCE] == SEALED)
#endif
#ifdef OLD_HEAD
#define IS_CLOSED(m) (seen[m] == CLOSED || seen[m] == BEFORE)
#else
#define IS_CLOSED(m) (seen[m] == CLOSED)
#endif
#define UNSETTLED(m) (copy[m] == RECEIVING || copy[m] == CONFIRMED || copy[m] == SEALED)

inline unseal()
{
	copy[SOURCE] = LIVE;
	unbroken = false
}

inline discard()
{
	assert(head != COMMITTED);
	removed = true;
	wanted[TARGET] = false;
	running[TARGET] = false;
	copy[TARGET] = ABSENT;
	data[TARGET] = 0
}

/* Takes command `c` from the bus, and executes `effect` if `permitted`. */
#define SERVE(c, permitted, effect)                \
	atomic {                                   \
		IS_SENT(c) ->                      \
		sent = sent & ~BIT(c);             \
		if                                 \
		:: permitted ->                    \
			effect;                    \
			done = done | BIT(c)       \
		:: else                            \
		fi                                 \
	}

/* Sends a command, and waits for its success or gives up. */
inline order(c)
{
	sent = sent | BIT(c);
	if
	:: done & BIT(c)
	:: goto give_up
	:: goto over
	fi
}

/* Sends a command whose answer does not matter. */
inline tell(c)
{
	if
	:: sent = sent | BIT(c)
	:: goto over
	fi
}

proctype holder()
{
	order(PASS);
	order(STOP);
#ifndef NO_SEAL
	order(SEAL);
#endif
	order(FINAL);
#ifndef NO_CONFIRM
	order(CONFIRM);
#endif
	order(START);
	if
	:: atomic { running[TARGET] -> committing = true }
	:: goto give_up
	fi;
	if
	:: !committing && head == COMMITTED -> goto over
	:: !committing && head == CLOSED -> printf("reached: the commit is refused\n")
#ifdef ABORT_UNKNOWN
	:: committing
#endif
	:: goto over
	fi;
give_up:
	tell(REMOVE);
	tell(UNSEAL);
	tell(RESUME);
	if
	:: atomic { head == OPEN && !committing -> head = CLOSED }
	:: skip
	fi;
over:
	atomic { ended = true; done = 0 }
}

/* The store, the lease, the clients, and the commands that involve both machines. */
proctype cluster()
{
end:	do
	:: atomic {
		committing ->
		committing = false;
		if
		:: head == OPEN ->
			head = COMMITTED;
#ifndef ONLY_WRITES
			assert(unbroken);
#endif
			assert(copy[TARGET] == CONFIRMED && data[TARGET] == acknowledged);
			if
			:: !lease && !locked[SOURCE] -> printf("reached: a late commit\n")
			:: else
			fi
		:: else
		fi
	   }
	:: atomic { lease -> lease = false }
	/* Another deploy takes the lease, and closes this one. */
	:: atomic { !lease && !ended && head == OPEN -> head = CLOSED }
	:: SERVE(PASS, ADMITS(SOURCE) && ADMITS(TARGET) && copy[TARGET] == ABSENT,
		 copy[TARGET] = RECEIVING; data[TARGET] = data[SOURCE])
	:: SERVE(FINAL, ADMITS(SOURCE) && ADMITS(TARGET) && copy[TARGET] == RECEIVING && MAY_SEND,
		 data[TARGET] = data[SOURCE]; unbroken = true)
	od
}

inline read_head()
{
	if
	:: atomic { seen[m] != head && !locked[m] && (UNSETTLED(m) || !wanted[m]) -> seen[m] = head }
#ifndef NO_ATTACH
	:: atomic {
		UNSETTLED(m) && !locked[m] && seen[m] == OPEN && head == OPEN && !lease ->
		printf("reached: attach closes the deploy\n");
		head = CLOSED
	   }
#endif
	fi
}

/* What both machines do alike. */
inline machine()
{
	if
	:: read_head()
	:: atomic { locked[m] && ended -> locked[m] = false }
	:: atomic { locked[m] && !ended && lapses < LAPSES -> locked[m] = false; lapses++ }
	:: atomic { !locked[m] && !ended && seen[m] == OPEN -> locked[m] = true }
	:: atomic {
		wanted[m] && !running[m] && MAY_RUN(m) ->
		assert(copy[m] != RECEIVING);
		running[m] = true;
		policy = (m == SOURCE || policy)
	   }
	/* Routes lead to the committed instance. A published port leads to the old instance for as
	 * long as it runs. */
	:: atomic {
		running[m] && (m == SOURCE || head == COMMITTED) && acknowledged < 2 ->
		assert(m == NAMED && data[m] == acknowledged);
		acknowledged++;
		data[m]++
	   }
	fi
}

/* After a reboot, the first head may come from a server that lags behind. */
inline reboot()
{
	reboots++;
	if
	:: seen[m] = BEFORE
	:: seen[m] = head
	fi
}

proctype source()
{
	byte m = SOURCE;

end:	do
	:: machine()
	:: SERVE(STOP, ADMITS(m) && head == OPEN, wanted[m] = false; running[m] = false)
#ifdef KEEP_POLICY
	:: SERVE(SEAL, ADMITS(m) && copy[m] == LIVE, copy[m] = SEALED; running[m] = false)
#else
	:: SERVE(SEAL, ADMITS(m) && copy[m] == LIVE,
		 copy[m] = SEALED; running[m] = false; policy = false)
#endif
	:: SERVE(UNSEAL, seen[m] == OPEN && copy[m] == SEALED, unseal())
	:: SERVE(RESUME, ADMITS(m), wanted[m] = true)
	/* Presumed abort. */
	:: atomic {
		!wanted[m] && !locked[m] && (IS_CLOSED(m) || seen[m] == OPEN && copy[m] == LIVE) ->
		wanted[m] = true
	   }
#ifdef RESUME_OPEN
	:: atomic { copy[m] == SEALED && !locked[m] && seen[m] == OPEN -> unseal() }
#endif
	:: atomic {
		copy[m] == SEALED && IS_CLOSED(m) ->
		printf("reached: a head unseals the source\n");
		unseal()
	   }
	:: atomic {
		copy[m] == SEALED && seen[m] == COMMITTED ->
		printf("reached: the source is replaced\n");
		copy[m] = REPLACED
	   }
	:: atomic {
		reboots < REBOOTS ->
		reboot();
#ifdef SEAL_IN_MEMORY
		copy[m] = (copy[m] == SEALED -> LIVE : copy[m]);
#endif
		running[m] = policy
	   }
	/* agentd stops what the engine has started at boot. */
	:: atomic { running[m] && !wanted[m] -> running[m] = false }
	od
}

proctype target()
{
	byte m = TARGET;
	bool invalid; /* agentd has restarted while it received the copy */

end:	do
	:: machine()
	:: SERVE(CONFIRM, ADMITS(m) && copy[m] == RECEIVING && !invalid, copy[m] = CONFIRMED)
	:: SERVE(START, ADMITS(m) && MAY_RUN(m) && !removed, wanted[m] = true)
	:: SERVE(REMOVE, seen[m] == OPEN, discard())
	:: atomic {
		UNSETTLED(m) && IS_CLOSED(m) ->
		printf("reached: a head discards the new copy\n");
		discard()
	   }
#ifdef DISCARD_OPEN
	:: atomic { UNSETTLED(m) && !locked[m] && seen[m] == OPEN -> discard() }
#endif
	:: atomic { copy[m] == CONFIRMED && seen[m] == COMMITTED -> copy[m] = LIVE }
	:: atomic {
		reboots < REBOOTS ->
		reboot();
		running[m] = false;
		invalid = (copy[m] == RECEIVING)
	   }
	od
}

init
{
	atomic {
		copy[SOURCE] = LIVE;
		copy[TARGET] = ABSENT;
		wanted[SOURCE] = true;
		running[SOURCE] = true;
		run holder();
		run cluster();
		run source();
		run target()
	}
#ifndef ONLY_WRITES
	timeout;
	assert(copy[NAMED] == LIVE && running[NAMED] && data[NAMED] == acknowledged);
	assert(!running[1 - NAMED]);
	assert(copy[1 - NAMED] == (head == COMMITTED -> REPLACED : ABSENT))
#endif
}

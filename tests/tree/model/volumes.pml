/* Two models of a volume: its move, and with -DFAILOVER the loss of its machine. */
#ifndef FAILOVER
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
#else /* FAILOVER */
/* Model of a failover, and of the return of the volume's machine.
 *
 * The volume takes writes, and gets standbys on two other machines; one of them may have the
 * standby of an earlier volume with this name. A migration may seal the copy. The source may lose
 * power, its disk or its agentd, or be cut off while it runs, and it returns at any later step. Only
 * its link to the holder may be down, and a witness may answer echoes but not the bus. The
 * holder opens the failover whether or not the source is lost. It checks the source, starts the
 * candidate on the newest standby of the machines that answer, checks again and commits. It may die
 * at any step, and its commit may arrive later. Afterwards, the operator refreshes the standbys,
 * prunes, and removes the namespace. The data of a copy is a set of writes.
 *
 * Bound (-D): FAULTS of the source.
 *
 * Checked: a source that has booted since the opening starts its copy only if the failover has
 * failed; both copies run only if the source was cut off, and has kept running; a source that has
 * returned before the candidate was ready, and stays, is not given up; the candidate has its image,
 * no foreign data, and all writes of the standbys that answer; no refresh or prune deletes a write
 * that the volume lacks; when nothing more can happen, the old copy runs exactly if the failover has
 * failed.
 *
 * Mutations: NO_GUARD (a copy with a standby keeps its restart policy), LAGGING_HEAD (the head
 * after a boot is not the leader's), RESTORED_LOCK (the saved lock of an earlier deploy replaces
 * that head), NO_FENCE (an open failover lets the old copy start), FENCE_STAYS (nobody closes the
 * failover of a dead holder), UNNAMED_STARTS (the old copy starts if the head names none),
 * NO_FIRST_CHECK, NO_SECOND_CHECK, ONLY_AGENTD (a machine is lost if its agentd is silent),
 * SILENT_WITNESS (a witness that does not answer counts as not reaching the source),
 * PRUNE_REPLACED (prune deletes every replaced copy), USE_ANY (a failover takes a standby from a
 * gap), REPLACE_ANY (a refresh replaces one), NO_GAP (a failover records no gap), CLOCK_ORDER (the
 * clocks order the standbys), NO_IMAGE and OLD_IMAGE (a refresh, or a later deploy, brings no
 * image). */
#ifndef FAULTS
#define FAULTS 2
#endif
#define WRITES 2
#define REFRESHES 2
#define FOREIGN (1 << WRITES) /* a write to the earlier volume */
#define CREATED 2             /* the epoch of the deploy that created the volume */

mtype = { ABSENT, LIVE, SEALED, REPLACED };
mtype = { UNKNOWN, BEFORE, OPEN, CLOSED, COMMITTED, REMOVED };

mtype head = BEFORE;
bool ended;      /* the holder has finished or died */
bool committing; /* the commit is on its way to the store */
byte epoch = CREATED;
byte gap_after, gap_before; /* the epochs of the standby that was used, and of the failover */
bool image;                 /* which of two images the service has */

/* The source. */
bool up = true, agentd = true, cut;
mtype copy = LIVE;
mtype seen = BEFORE;    /* the head that agentd has read since it started */
mtype answer = UNKNOWN; /* a head on its way to agentd */
bool running = true, guarded;
byte data, writes, faults;

/* The witness, which reaches the source unless that is off or cut off. */
bool apart;  /* the link between the holder and the source is down */
bool silent; /* the holder gets the echoes of the witness, but no report */

/* The standbys, and the candidate. */
byte standby[2], taken[2]; /* the data, and the epoch; 0: there is none */
bool has_image[2];
byte refreshes;
bool candidate;
byte new_data;

/* Only the assertions read these. */
bool booted;   /* the source has booted since the opening */
bool isolated; /* it was cut off at some time since the opening, and has had power since */
bool stayed;   /* it has answered with its copy ever since the candidate was ready */

#define ANSWERS (up && !cut)
#define MISSING (copy == ABSENT && agentd && ANSWERS && !apart)
#if defined(ONLY_AGENTD)
#define IS_LOST (!ANSWERS || !agentd || MISSING)
#elif defined(SILENT_WITNESS)
#define IS_LOST (!ANSWERS || apart && silent || MISSING)
#else
#define IS_LOST (!ANSWERS && !silent || MISSING)
#endif
#ifdef NO_GAP
#define IN_GAP(i) (taken[i] < CREATED)
#else
#define IN_GAP(i) (taken[i] < CREATED || taken[i] > gap_after && taken[i] < gap_before)
#endif
#ifdef USE_ANY
#define USABLE(i) (taken[i] != 0)
#else
#define USABLE(i) (taken[i] != 0 && !IN_GAP(i))
#endif
#ifdef REPLACE_ANY
#define REPLACEABLE(i) true
#else
#define REPLACEABLE(i) (taken[i] == 0 || !IN_GAP(i))
#endif
#ifdef CLOCK_ORDER
#define IS_NEWEST(i) true
#else
#define IS_NEWEST(i) (!USABLE(1 - i) || taken[i] > taken[1 - i])
#endif
#if defined(NO_FENCE)
#define MAY_START (seen == BEFORE || seen == CLOSED || seen == OPEN)
#elif defined(UNNAMED_STARTS)
#define MAY_START (seen == BEFORE || seen == CLOSED || seen == REMOVED)
#else
#define MAY_START (seen == BEFORE || seen == CLOSED)
#endif
#define IS_OUTDATED (seen == COMMITTED || seen == REMOVED && !MAY_START)
#define HAS_ALL(a, b) (((a) | (b)) == (a))

inline check_source()
{
	if
	:: IS_LOST
	:: !IS_LOST -> goto give_up
	:: goto over
	fi
}

/* Copies standby `i`. Unless `alone`, the machine of the other one has answered too. */
inline start_candidate(i, alone)
{
	assert(has_image[i] && !(standby[i] & FOREIGN));
	assert(alone || !USABLE(1 - i) || HAS_ALL(standby[i], standby[1 - i]));
	assert(head == CLOSED || !running || isolated);
	new_data = standby[i];
	used = taken[i];
	candidate = true;
	stayed = ANSWERS && copy != ABSENT
}

proctype holder()
{
	byte used;

	atomic { head = OPEN; epoch++; isolated = cut }
#ifndef NO_FIRST_CHECK
	check_source();
#endif
	if
	:: atomic { USABLE(0) && IS_NEWEST(0) -> start_candidate(0, false) }
	:: atomic { USABLE(1) && IS_NEWEST(1) -> start_candidate(1, false) }
	:: atomic { USABLE(0) -> start_candidate(0, true) }
	:: goto give_up
	:: goto over
	fi;
#ifndef NO_SECOND_CHECK
	check_source();
#endif
	atomic { gap_after = used; committing = true }
	if
	:: !committing && head != CLOSED -> goto over
	:: !committing && head == CLOSED -> printf("reached: the commit of a failover is refused\n")
	:: goto over
	fi;
give_up:
	candidate = false;
	if
	:: atomic { head == OPEN -> head = CLOSED }
	:: skip
	fi;
over:
	ended = true
}

/* Replaces standby `i` with the volume's data. */
inline refresh(i, source)
{
	assert(HAS_ALL(source, standby[i]));
	epoch++;
	standby[i] = source;
	taken[i] = epoch;
#ifndef NO_IMAGE
	has_image[i] = true
#endif
}

#define MAY_DEPLOY (head == BEFORE && ANSWERS && agentd && copy == LIVE)
#ifdef NO_GUARD
#define GUARD skip
#else
#define GUARD guarded = true
#endif
#define REFRESH(i)                                                             \
	atomic {                                                               \
		MAY_DEPLOY && refreshes < REFRESHES && REPLACEABLE(i) ->       \
		refreshes++;                                                   \
		GUARD;                                                         \
		refresh(i, data)                                               \
	}

/* The store, and the operator's other commands. */
proctype cluster()
{
end:	do
	:: REFRESH(0)
	:: REFRESH(1)
	/* A deploy changes the image. */
	:: atomic {
		MAY_DEPLOY && !image ->
		image = true;
#ifdef OLD_IMAGE
		has_image[0] = false;
		has_image[1] = false
#endif
	   }
	/* A migration seals the copy, and then its holder dies. */
	:: atomic { MAY_DEPLOY && running -> copy = SEALED; running = false }
	:: atomic {
		committing ->
		committing = false;
		if
		:: head == OPEN ->
			assert(!stayed);
			head = COMMITTED;
			gap_before = epoch;
			if
			:: up && booted && seen == OPEN ->
				printf("reached: the source boots just before the commit\n")
			:: else
			fi
		:: else
		fi
	   }
	/* The target removes the candidate of a deploy that is closed. */
	:: atomic { candidate && head == CLOSED -> candidate = false }
	:: atomic {
		head == COMMITTED && taken[1] < gap_before && REPLACEABLE(1) -> refresh(1, new_data)
	   }
	/* `volume prune` deletes a replaced copy, unless the record has a gap after its creation. */
	:: atomic {
#ifdef PRUNE_REPLACED
		head == COMMITTED && ANSWERS && agentd && copy == REPLACED ->
#else
		head == COMMITTED && ANSWERS && agentd && copy == REPLACED && gap_before == 0 ->
#endif
		assert(HAS_ALL(new_data, data));
		copy = ABSENT
	   }
	:: atomic { head == COMMITTED && ended -> head = REMOVED; candidate = false }
	od
}

inline start()
{
	assert(!booted || head == CLOSED || !guarded && !USABLE(0) && !USABLE(1));
	assert(!candidate || head == CLOSED || isolated);
	running = true
}

inline forget()
{
	agentd = false;
	seen = UNKNOWN;
	answer = UNKNOWN
}

proctype source()
{
end:	do
	/* A machine that is cut off still has its own clients. */
	:: atomic { running && writes < WRITES -> data = data | (1 << writes); writes++ }
	:: atomic { ANSWERS && agentd && answer == UNKNOWN && seen != head -> answer = head }
#ifdef LAGGING_HEAD
	:: atomic { ANSWERS && agentd && answer == UNKNOWN && seen == UNKNOWN -> answer = BEFORE }
#endif
	:: atomic { answer != UNKNOWN -> seen = answer; answer = UNKNOWN }
	:: atomic { agentd && !running && copy == LIVE && MAY_START -> start() }
	:: atomic {
		running && IS_OUTDATED ->
		printf("reached: a source that was cut off stops its copy\n");
		running = false
	   }
	:: atomic { copy == SEALED && seen != UNKNOWN && !IS_OUTDATED -> copy = LIVE }
	:: atomic {
		copy == SEALED && IS_OUTDATED ->
		printf("reached: a failover replaces a sealed copy\n");
		copy = REPLACED
	   }
#ifndef FENCE_STAYS
	/* leased closes the deploy if the holder has died, or has lost its lease without noticing. */
	:: atomic { ANSWERS && seen == OPEN && head == OPEN -> head = CLOSED }
#endif
	:: atomic { faults < FAULTS && agentd -> faults++; forget() }
	:: atomic { up && !agentd -> agentd = true }
	:: atomic {
		faults < FAULTS && !cut ->
		faults++;
		cut = true;
		isolated = (head != BEFORE);
		stayed = false
	   }
	:: atomic { cut -> cut = false }
	:: atomic {
		faults < FAULTS && !apart && !silent && !ended ->
		faults++;
		if
		:: apart = true
		:: silent = true
		:: apart = true; silent = true
		fi
	   }
	:: atomic { apart || silent -> apart = false; silent = false }
	:: atomic {
		faults < FAULTS && up ->
		faults++;
		forget();
		up = false;
		running = false;
		isolated = false;
		stayed = false;
		if
		:: copy = ABSENT
		:: skip
		fi
	   }
	:: atomic {
		!up ->
		up = true;
		booted = (head != BEFORE);
		if
#ifdef RESTORED_LOCK
		:: copy == LIVE -> start()
#else
		:: !guarded && copy == LIVE -> start()
#endif
		:: else
		fi
	   }
	od
}

init
{
	atomic {
		if
		:: standby[1] = FOREIGN; taken[1] = CREATED - 1; has_image[1] = true
		:: skip
		fi;
		run holder();
		run cluster();
		run source()
	}
	timeout;
	assert(head != OPEN);
	assert(copy == ABSENT || running == (head == CLOSED));
	assert(candidate == (head == COMMITTED));
	if
	:: booted && running -> printf("reached: the source continues after a failed failover\n")
	:: else
	fi
}
#endif

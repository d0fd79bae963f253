/* Commands: queues each command until the containers are adopted and the namespace's head is recent
 * enough, then executes or refuses it as admission.c decides. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"

struct waiting {
	TAILQ_ENTRY(waiting) link;
	struct bus_call *call;
	const struct command_rule *rule;
	uint64_t since; /* arrival, boot-time clock */
	uint64_t read;	/* sequence number of the awaited head read; 0: none requested */
	bool retry;	/* the head is older than the opening entry; the timer reads it again */
};
TAILQ_HEAD(waiting_list, waiting);

struct commands {
	struct agentd *agentd;
	struct waiting_list list;
	size_t count;
	struct timer *retry;
};

static void on_retry(void *userdata);

struct commands *commands_new(struct agentd *agentd)
{
	struct commands *commands = xcalloc(1, sizeof(*commands));

	commands->agentd = agentd;
	TAILQ_INIT(&commands->list);
	commands->retry = timer_new(agentd->daemon->loop, on_retry, commands);
	return commands;
}

static void waiting_free(struct commands *commands, struct waiting *waiting)
{
	assert(commands->count > 0);
	TAILQ_REMOVE(&commands->list, waiting, link);
	commands->count--;
	free(waiting);
}

void commands_free(struct commands *commands)
{
	struct waiting *waiting;

	if (!commands)
		return;
	while ((waiting = TAILQ_FIRST(&commands->list))) {
		bus_call_drop(waiting->call);
		waiting_free(commands, waiting);
	}
	timer_free(commands->retry);
	free(commands);
}

/* A command waits until this machine's containers are known, but fails at once if the engine is
 * unreachable. */
static bool containers_known(const struct agentd *agentd)
{
	return agentd->adopted || (agentd->engine->tried && !agentd->engine->up);
}

static const struct agent_command *command_of(const struct waiting *waiting)
{
	/* Every command's struct begins with an agent_command. */
	return bus_call_request(waiting->call);
}

/* The instance that the command takes out of service, or NULL. */
static const char *taken_out(const struct waiting *waiting)
{
	return waiting->rule->instance ? waiting->rule->instance(bus_call_request(waiting->call))
				       : NULL;
}

static enum admission decide(const struct commands *commands, const struct waiting *waiting,
			     struct failure *failure)
{
	struct agentd *agentd = commands->agentd;
	const struct agent_command *command = command_of(waiting);
	const struct head_seen *seen = heads_get(agentd->heads, command->ns);
	const char *instance = taken_out(waiting);
	struct admission_input input = {
		.command = command,
		.needs = waiting->rule->needs,
		.stored = locks_epoch(&agentd->locks, command->ns),
		.locked = locks_held(locks_get(&agentd->locks, command->ns), command->deploy,
				     boot_now_usec()),
	};

	if (seen && seen->known) {
		input.known = true;
		input.head = seen->head;
		input.sequence = seen->sequence;
		input.fresh = waiting->read && seen->done >= waiting->read;
	}
	input.named = input.head && instance && head_instance(input.head, instance, NULL);
	/* The head may have changed since the deploy was opened. */
	if (input.named && !input.fresh)
		return ADMISSION_READ;
	return admission_decide(&input, failure);
}

/* The decision requires a read that began after the command arrived. */
static void read_head(struct commands *commands, struct waiting *waiting)
{
	struct heads *heads = commands->agentd->heads;
	const char *ns = command_of(waiting)->ns;
	const struct head_seen *seen = heads_get(heads, ns);

	if (!waiting->read || (seen && seen->done >= waiting->read))
		waiting->read = heads_read(heads, ns);
}

static void execute(struct commands *commands, struct waiting *waiting)
{
	struct agentd *agentd = commands->agentd;
	const struct agent_command *command = command_of(waiting);
	struct bus_call *call = waiting->call;
	const struct command_rule *rule = waiting->rule;

	waiting_free(commands, waiting);
	if (!(rule->needs & NEEDS_NOTHING))
		locks_renew(&agentd->locks, command->ns, command->deploy, boot_now_usec());
	rule->fn(call, bus_call_request(call), agentd);
}

static void refuse(struct commands *commands, struct waiting *waiting,
		   const struct failure *failure)
{
	bus_call_fail(waiting->call, failure);
	waiting_free(commands, waiting);
}

/* Saves the epoch first, because an unsaved epoch would not fence older deploys after a restart. */
static bool stored(struct commands *commands, struct waiting *waiting)
{
	struct agentd *agentd = commands->agentd;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!agentd->locks.unsaved || locks_save(agentd) >= 0)
		return true;
	locks_failure(agentd, &failure);
	refuse(commands, waiting, &failure);
	return false;
}

/* A resume must not overtake an earlier stop or drain of the same instance that is still waiting
 * for the head, because the earlier command would then undo the resume. */
static bool is_next_in_order(const struct waiting *waiting)
{
	const struct agent_ref *ref = bus_call_request(waiting->call);
	const struct waiting *before = waiting;
	const char *instance;

	if (!(waiting->rule->needs & NEEDS_ORDER))
		return true;
	while ((before = TAILQ_PREV(before, waiting_list, link))) {
		instance = taken_out(before);
		if (instance && streq(instance, ref->instance))
			return false;
	}
	return true;
}

/* Whether the policy refuses the command, and has not been compared with the store since the
 * command arrived. After an election, a policy that has just been set can arrive seconds late. */
static bool policy_may_be_old(const struct agentd *agentd, const struct waiting *waiting)
{
	const struct service *service = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (waiting->rule->service && agentd->follow)
		service = waiting->rule->service(agentd, bus_call_request(waiting->call));
	return service && stream_follow_checked(agentd->follow) < waiting->since &&
	       policies_permit(agentd, command_of(waiting), service, &failure) < 0;
}

static void await_policy(struct commands *commands, struct waiting *waiting, bool late)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (late) {
		failure_set(&failure, FAILURE_NOT_READY, "run `ployzctl doctor`",
			    "cannot read the policy of namespace %s: the store has not answered",
			    command_of(waiting)->ns);
		refuse(commands, waiting, &failure);
		return;
	}
	stream_follow_check(commands->agentd->follow);
	timer_arm_within(commands->retry, HEAD_RETRY_USEC);
}

static void poll(struct commands *commands, struct waiting *waiting)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	bool late = boot_now_usec() - waiting->since > COMMAND_WAIT_USEC;

	if (!containers_known(commands->agentd)) {
		timer_arm_within(commands->retry, HEAD_RETRY_USEC);
		if (!late)
			return;
		/* The caller has already timed out. */
		bus_call_drop(waiting->call);
		waiting_free(commands, waiting);
		return;
	}
	if (waiting->rule->needs & NEEDS_NOTHING) {
		execute(commands, waiting);
		return;
	}
	if (!is_next_in_order(waiting))
		return;
	switch (decide(commands, waiting, &failure)) {
	case ADMISSION_READ:
		read_head(commands, waiting);
		return;
	case ADMISSION_BEHIND:
		if (late) {
			refuse(commands, waiting, &failure);
			return;
		}
		waiting->retry = true;
		timer_arm_within(commands->retry, HEAD_RETRY_USEC);
		return;
	case ADMISSION_ADMITTED:
		if (policy_may_be_old(commands->agentd, waiting))
			await_policy(commands, waiting, late);
		else if (stored(commands, waiting))
			execute(commands, waiting);
		return;
	case ADMISSION_FENCED:
	case ADMISSION_REFUSED:
		refuse(commands, waiting, &failure);
		return;
	}
}

void commands_poll(struct commands *commands)
{
	struct waiting *waiting = TAILQ_FIRST(&commands->list), *next;

	/* Executing a command may add commands but removes none. */
	for (; waiting; waiting = next) {
		next = TAILQ_NEXT(waiting, link);
		poll(commands, waiting);
	}
}

static void on_retry(void *userdata)
{
	struct commands *commands = userdata;
	struct waiting *waiting;

	TAILQ_FOREACH (waiting, &commands->list, link)
		if (waiting->retry) {
			waiting->retry = false;
			waiting->read = 0;
		}
	commands_poll(commands);
}

void commands_head_failed(struct commands *commands, const struct head_seen *seen,
			  const struct failure *failure)
{
	struct waiting *waiting = TAILQ_FIRST(&commands->list), *next;

	for (; waiting; waiting = next) {
		next = TAILQ_NEXT(waiting, link);
		if (waiting->read && waiting->read <= seen->done &&
		    streq(command_of(waiting)->ns, seen->ns))
			refuse(commands, waiting, failure);
	}
	/* Other commands may have been queued behind the refused commands. */
	commands_poll(commands);
}

void commands_take(struct commands *commands, struct bus_call *call,
		   const struct command_rule *rule)
{
	const struct agentd *agentd = commands->agentd;
	struct waiting *waiting;

	if (commands->count == COMMANDS_WAITING_MAX) {
		bus_call_failf(call, FAILURE_UNREACHABLE, "retry in a few seconds",
			       "cannot execute a command on machine %s: %d other commands are "
			       "already waiting",
			       agentd->config->daemon.machine, COMMANDS_WAITING_MAX);
		return;
	}
	waiting = xcalloc(1, sizeof(*waiting));
	waiting->call = call;
	waiting->rule = rule;
	waiting->since = boot_now_usec();
	TAILQ_INSERT_TAIL(&commands->list, waiting, link);
	commands->count++;
	poll(commands, waiting);
}

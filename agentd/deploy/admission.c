/* Admission (pure): decides whether a command may be executed, based on the namespace's head, the
 * stored epoch and the lock. */
#include "agentd/deploy/deploy.h"

/* The deploy that a head authorises: the open deploy or, if there is none, the deploy that wrote
 * the head. */
struct shown {
	const char *deploy;
	int64_t epoch, generation;
	bool open;
};

static struct shown shown_by(const struct head *head)
{
	if (head->open)
		return (struct shown){ head->open->deploy, head->open->epoch,
				       head->open->generation, true };
	return (struct shown){ head->writer, head->epoch, head->generation, false };
}

int64_t admission_epoch(const struct head *head)
{
	return head ? MAX2(shown_by(head).epoch, head->epoch) : 0;
}

int64_t admission_generation(const struct head *head)
{
	return head ? shown_by(head).generation : 0;
}

static enum admission fenced(const struct agent_command *command, struct failure *failure,
			     const char *hint, const char *why)
{
	failure_set(failure, FAILURE_FENCED, hint,
		    "cannot execute a command of deploy %s in namespace %s: %s", command->deploy,
		    command->ns, why);
	return ADMISSION_FENCED;
}

static enum admission not_reached(const struct admission_input *input, struct failure *failure)
{
	const struct agent_command *command = input->command;
	_cleanup_free_ char *why =
		input->head
			? xasprintf("the namespace's last entry in the store is %llu, which "
				    "precedes the deploy's opening entry %lld",
				    (unsigned long long)input->sequence, (long long)command->opened)
			: xasprintf("the store has no entries for the namespace, although the "
				    "deploy was opened at entry %lld",
				    (long long)command->opened);

	return fenced(command, failure, NEXT_DEPLOY, why);
}

static enum admission other_shown(const struct admission_input *input, const struct shown *shown,
				  struct failure *failure)
{
	const struct agent_command *command = input->command;
	_cleanup_free_ char *why =
		xasprintf("the namespace's last entry names deploy %s with epoch %lld and "
			  "generation %lld, but the command has epoch %lld and generation %lld",
			  shown->deploy ? shown->deploy : "(none)", (long long)shown->epoch,
			  (long long)shown->generation, (long long)command->epoch,
			  (long long)command->generation);
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl lease show %s` to see the current holder", command->ns);

	return fenced(command, failure, hint, why);
}

/* Checks a command against this machine's epoch and lock, once the head is known to authorise the
 * command's deploy. */
static enum admission admit_shown(const struct admission_input *input, const struct shown *shown,
				  struct failure *failure)
{
	const struct agent_command *command = input->command;
	_cleanup_free_ char *why = NULL;

	if (input->needs & NEEDS_OPEN && !shown->open)
		return fenced(command, failure, NEXT_DEPLOY, "the deploy is closed");
	/* The request was delayed, and the deploy has ended without replacing the instance. */
	if (input->named && !shown->open)
		return fenced(
			command, failure, NEXT_DEPLOY,
			"the deploy is closed, and the instance belongs to the committed revision");
	if (command->epoch < input->stored && !(input->needs & NEEDS_NO_EPOCH)) {
		why = xasprintf(
			"the command has epoch %lld, but this machine has already seen epoch %lld",
			(long long)command->epoch, (long long)input->stored);
		return fenced(command, failure,
			      "the lease holder will raise its epoch and reopen the deploy", why);
	}
	if (input->needs & NEEDS_LOCK && !input->locked) {
		failure_set(failure, FAILURE_REFUSED, NEXT_DEPLOY,
			    "cannot execute a command of deploy %s in namespace %s: the deploy has "
			    "no lock on this machine (a lock expires %llu s after its holder's "
			    "last message)",
			    command->deploy, command->ns, LOCK_TERM_USEC / 1000000);
		return ADMISSION_REFUSED;
	}
	return ADMISSION_ADMITTED;
}

enum admission admission_decide(const struct admission_input *input, struct failure *failure)
{
	const struct agent_command *command = input->command;
	struct shown shown;

	if (!input->known)
		return ADMISSION_READ;
	if (!input->head || input->sequence < (uint64_t)command->opened) {
		if (!input->fresh)
			return ADMISSION_READ;
		not_reached(input, failure);
		return ADMISSION_BEHIND;
	}
	shown = shown_by(input->head);
	if (streq(shown.deploy, command->deploy) && shown.epoch == command->epoch &&
	    shown.generation == command->generation)
		return admit_shown(input, &shown, failure);
	/* A cached head may be older than the entry that authorises the command. */
	return input->fresh ? other_shown(input, &shown, failure) : ADMISSION_READ;
}

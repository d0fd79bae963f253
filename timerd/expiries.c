/* Removes the branches whose date has passed. Every machine may try: `ns rm --expired` checks the
 * date again, and leased refuses it after a later commit. */
#include "timerd/timerd.h"

#include "lib/bus/head-decode.h"
#include "lib/model/rules/expiry.h"

#define REMOVAL_USEC (3600 * SECOND_USEC)
#define FIRST_RETRY_USEC (60 * SECOND_USEC)
/* Each attempt may add entries to the namespace's log. */
#define LAST_RETRY_USEC (6 * 3600 * SECOND_USEC)
#define TURN_FACTOR 5 /* times due_stagger_usec(), so that the first machine has time to begin */

struct expiring {
	uint64_t due_usec;    /* wall clock */
	uint64_t quiet_usec;  /* boot-time clock: nothing is tried before then */
	uint64_t failed_usec; /* likewise, after a failed attempt */
	uint64_t retry_usec;  /* the delay after the next failure */
	uint64_t fresh_usec;  /* when this machine found it due; 0: not yet */
	int64_t generation;   /* of the store that has its last entry */
};

struct expiries {
	struct timerd *timerd;
	struct map branches; /* namespace → struct expiring */
	struct subprocess *removal;
	char *ns; /* of `removal` */
};

struct expiries *expiries_new(struct timerd *timerd)
{
	struct expiries *expiries = xcalloc(1, sizeof(*expiries));

	expiries->timerd = timerd;
	return expiries;
}

void expiries_free(struct expiries *expiries)
{
	if (!expiries)
		return;
	subprocess_free(expiries->removal);
	map_clear(&expiries->branches, free);
	free(expiries->ns);
	free(expiries);
}

void expiries_take(struct expiries *expiries, const struct stream_entry *entry)
{
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_free_ char *ns = NULL;
	struct expiring *branch = NULL;

	if (!subject_match(SUBJECT_NAMESPACE, entry->subject, &ns, NULL))
		return;
	/* Few heads have a date, and decoding each of them twice would be slow. */
	if (!entry->data ||
	    !memmem(entry->data, entry->size, "\"expires\"", strlen("\"expires\"")) ||
	    head_decode(entry->subject, entry->data, entry->size, &head, NULL) < 0 ||
	    !expiry_usec(head)) {
		free(map_remove(&expiries->branches, ns));
		return;
	}
	branch = map_get(&expiries->branches, ns);
	if (!branch) {
		branch = xcalloc(1, sizeof(*branch));
		map_put(&expiries->branches, ns, branch);
	}
	if (branch->due_usec != expiry_usec(head))
		*branch = (struct expiring){ .due_usec = expiry_usec(head),
					     .retry_usec = FIRST_RETRY_USEC };
	branch->quiet_usec = boot_now_usec() + MIN2(head->lineage->expire, EXPIRY_QUIET_USEC);
	branch->fresh_usec = 0;
	branch->generation = head->generation;
}

static void on_end(int status, const char *output, void *userdata)
{
	struct expiries *expiries = userdata;
	struct expiring *branch = map_get(&expiries->branches, expiries->ns);

	/* A deploy, such as a long migration in a rehearsal, still runs. */
	if (branch && status == failure_exit(FAILURE_LEASE_HELD))
		branch->retry_usec = FIRST_RETRY_USEC;
	else if (status == 0)
		log_notice("removed branch %s, which has expired", expiries->ns);
	else
		log_warning("cannot remove expired branch %s: %s", expiries->ns, output);
	if (branch) {
		branch->failed_usec = boot_now_usec() + branch->retry_usec;
		branch->retry_usec = MIN2(2 * branch->retry_usec, LAST_RETRY_USEC);
		branch->fresh_usec = 0;
	}
	subprocess_free(steal(expiries->removal));
	free(steal(expiries->ns));
	deferred_schedule(expiries->timerd->advance);
}

/* Returns how long this machine still waits before it removes the branch. */
static uint64_t wait_usec(const struct timerd *timerd, const char *ns,
			  const struct expiring *branch)
{
	const int64_t turn = (int64_t)(TURN_FACTOR * due_stagger_usec(&timerd->keyring.members,
								      timerd->machine, ns));
	const int64_t date = (int64_t)(branch->due_usec - time_now_usec());
	const int64_t rest =
		(int64_t)(MAX2(branch->quiet_usec, branch->failed_usec) - boot_now_usec());

	return (uint64_t)MAX2(MAX2(date, rest) + turn, (int64_t)0);
}

static bool may_remove(struct timerd *timerd, char *ns, struct expiring *branch)
{
	const struct operator_record scopes = { .namespaces = (char *[]){ ns, NULL } };
	const uint64_t usec = wait_usec(timerd, ns, branch);

	if (usec) {
		timer_arm_within(timerd->wake, usec);
		return false;
	}
	/* A store from a backup may lack the deploys that have moved the date. */
	if (branch->generation != projection_applied(timerd->projection)->generation ||
	    !follow_may_act(timerd, &scopes, NULL))
		return false;
	if (!branch->fresh_usec)
		branch->fresh_usec = boot_now_usec();
	timer_arm_within(timerd->wake, RENEW_USEC);
	return follow_is_fresh(timerd, branch->fresh_usec) &&
	       clock_verdict(timerd->clock) == CLOCK_AGREES;
}

void expiries_advance(struct expiries *expiries)
{
	struct timerd *timerd = expiries->timerd;

	for (struct map_item *i = NULL; (i = map_next(&expiries->branches, i));) {
		char *const words[] = { "ns",
					"rm",
					i->key,
					"--volumes",
					"--expired",
					"--yes",
					"--why=the branch has expired",
					NULL };

		if (expiries->removal || timerd->daemon->stopping)
			return;
		if (!may_remove(timerd, i->key, i->value))
			continue;
		expiries->ns = xstrdup(i->key);
		expiries->removal = command_ask(timerd, words, "", REMOVAL_USEC, on_end, expiries);
	}
}

/* Waits until every gateway and resolver that may send traffic has applied the log up to a
 * watermark.
 *
 * The proxy of a daemon that is down may still send traffic to a replaced instance, so nothing is
 * removed until every daemon has answered. The exception is a machine that is unreachable from both
 * the lease holder and the machines that run the replaced instances: its daemons have stopped using
 * those instances, and they check their view against the store when connectivity is restored. */
#include "leased/rollout/rollout.h"

struct confirming {
	enum subject_id subject;
	char *machine;
	struct rpc rpc;
	bool done;
	bool unresponsive;   /* the last completed request got no answer */
	struct failure last; /* why the daemon's last answer did not confirm the watermark */
};
struct confirmation {
	struct rollout *rollout;
	struct watermark wanted;
	uint64_t until_usec;
	struct confirming *items;
	size_t n_items;
	struct reaching *reaching; /* NULL: every daemon has answered so far */
};

static const enum subject_id confirm_subjects[] = { SUBJECT_ROUTED_APPLIED, SUBJECT_DNSD_APPLIED };

void confirmation_ask_ahead(struct rollout *r)
{
	const struct applied_request request = { .ns = (char *)r->ns,
						 .wanted = rollout_watermark(r) };
	_cleanup_(strv_freep) char **machines = NULL;

	if (!r->ahead || !r->ops->members(r, &machines))
		return;
	for (char **machine = machines; machine && *machine; machine++)
		for (size_t i = 0; i < ARRAY_SIZE(confirm_subjects); i++)
			ahead_ask(r, (struct ahead_use){ PHASE_CONFIRM, APPLIED_USEC },
				  &(struct ahead_request){ confirm_subjects[i], *machine, &request,
							   APPLIED_USEC });
}

struct confirmation *confirmation_new(struct rollout *r, const struct watermark *wanted)
{
	_cleanup_(strv_freep) char **machines = NULL;
	struct confirmation *confirmation;
	size_t n = 0;

	if (!r->ops->members(r, &machines) || !machines)
		return NULL;
	confirmation = xcalloc(1, sizeof(*confirmation));
	confirmation->rollout = r;
	confirmation->wanted = *wanted;
	confirmation->until_usec = r->now_usec + CONFIRM_USEC;
	confirmation->n_items = strv_count(machines) * ARRAY_SIZE(confirm_subjects);
	confirmation->items = xcalloc(confirmation->n_items, sizeof(*confirmation->items));
	for (char **machine = machines; *machine; machine++)
		for (size_t i = 0; i < ARRAY_SIZE(confirm_subjects); i++) {
			confirmation->items[n].subject = confirm_subjects[i];
			confirmation->items[n++].machine = xstrdup(*machine);
		}
	return confirmation;
}

void confirmation_free(struct confirmation *confirmation)
{
	if (!confirmation)
		return;
	for (size_t i = 0; i < confirmation->n_items; i++) {
		rpc_clear(&confirmation->items[i].rpc);
		free(confirmation->items[i].machine);
		failure_clear(&confirmation->items[i].last);
	}
	free(confirmation->items);
	reaching_free(confirmation->reaching);
	free(confirmation);
}

static void ask(struct confirmation *confirmation, struct confirming *item)
{
	struct rollout *r = confirmation->rollout;
	const struct applied_request request = { .ns = (char *)r->ns,
						 .wanted = confirmation->wanted };

	rpc_ask(r, &item->rpc, item->subject, item->machine, &request, APPLIED_USEC);
}

static void take_unserved(struct rollout *r, const struct confirming *item,
			  const struct applied *applied)
{
	for (char **route = applied->unserved; route && *route; route++)
		strv_push_unique(&r->unserved, xasprintf("%s (machine %s)", *route, item->machine));
}

static void take(struct confirmation *confirmation, struct confirming *item)
{
	const struct applied *applied = item->rpc.answer;

	if (applied->held) {
		failure_set(&item->last, FAILURE_NOT_READY, NULL, "it cannot apply an entry: %s",
			    applied->held);
	} else if (!watermark_reached(&applied->applied, &confirmation->wanted)) {
		_cleanup_free_ char *text = watermark_text(&applied->applied);

		failure_set(&item->last, FAILURE_NOT_READY, NULL,
			    "it has applied entries only up to %s", text);
	} else {
		item->done = true;
		take_unserved(confirmation->rollout, item, applied);
	}
}

/* A timeout must not overwrite the more informative reason from the daemon's last answer. */
static bool is_timeout_after_answer(const struct confirming *item)
{
	return item->rpc.failure.code == FAILURE_TIMEOUT && item->last.code == FAILURE_NOT_READY;
}

static enum phase_result expired(struct confirmation *confirmation, const struct confirming *item)
{
	_cleanup_free_ char *wanted = watermark_text(&confirmation->wanted);

	return rollout_failf(
		confirmation->rollout, FAILURE_CLEANUP_PENDING,
		"fix the error shown by `ployzctl status`, then " NEXT_SWEEP,
		"cannot remove the replaced instances: %s on machine %s has not confirmed %s: %s",
		subjects[item->subject].owner, item->machine, wanted,
		item->last.message ? item->last.message : "it did not answer");
}

/* Returns the machines whose daemons have not confirmed, or NULL if any of those machines cannot
 * safely be skipped. The caller frees the list. */
static char **omitted(const struct confirmation *confirmation)
{
	_cleanup_(strv_freep) char **unresponsive = NULL;

	for (size_t i = 0; i < confirmation->n_items; i++) {
		const struct confirming *item = &confirmation->items[i];

		if (!item->done && !item->unresponsive)
			return NULL;
		if (!item->done)
			strv_push_unique(&unresponsive, xstrdup(item->machine));
	}
	for (char **machine = unresponsive; machine && *machine; machine++)
		if (!reaching_may_omit(confirmation->reaching, *machine, unresponsive))
			return NULL;
	return steal(unresponsive);
}

/* Whether the clean-up can begin without the daemons that have not confirmed. */
static bool may_omit(struct confirmation *confirmation)
{
	struct rollout *r = confirmation->rollout;
	bool unresponsive = false;

	for (size_t i = 0; i < confirmation->n_items; i++)
		unresponsive |= !confirmation->items[i].done && confirmation->items[i].unresponsive;
	if (!unresponsive)
		return false;
	if (!confirmation->reaching)
		confirmation->reaching = reaching_new(r);
	reaching_poll(confirmation->reaching);
	r->omitted = omitted(confirmation);
	for (char **machine = r->omitted; machine && *machine; machine++)
		rollout_note_absent(
			r, *machine,
			"continuing without confirmation from machine %s: it is unreachable "
			"from this machine and from the machines with replaced instances",
			*machine);
	return r->omitted != NULL;
}

enum phase_result confirmation_poll(struct confirmation *confirmation)
{
	struct rollout *r = confirmation->rollout;
	const struct confirming *missing = NULL;

	for (size_t i = 0; i < confirmation->n_items; i++) {
		struct confirming *item = &confirmation->items[i];
		bool behind;

		if (item->done)
			continue;
		if (item->rpc.state == RPC_ANSWERED)
			take(confirmation, item);
		else if (item->rpc.state == RPC_FAILED && !is_timeout_after_answer(item))
			failure_copy(&item->last, &item->rpc.failure);
		if (item->rpc.state == RPC_ANSWERED || item->rpc.state == RPC_FAILED)
			item->unresponsive = item->rpc.state == RPC_FAILED &&
					     failure_is_no_answer(&item->rpc.failure);
		if (item->done)
			continue;
		missing = item;
		/* A daemon that is running but behind is asked again at once; one that is down is
		 * asked at the next tick. */
		behind = item->rpc.state == RPC_FAILED && item->rpc.failure.code == FAILURE_TIMEOUT;
		if (rpc_is_due(&item->rpc, r->now_usec, behind))
			ask(confirmation, item);
	}
	if (!missing || may_omit(confirmation))
		return PHASE_DONE;
	return r->now_usec > confirmation->until_usec ? expired(confirmation, missing) : PHASE_WAIT;
}

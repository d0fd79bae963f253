/* The `sweep` phase: removes instances that are not listed in the namespace's head.
 *
 * A candidate that was never committed is removed now, before the plan: no gateway has ever sent
 * traffic to it. An instance that an earlier head may have listed is removed after the commit,
 * together with the replaced instances, or in the `start` phase if it writes a candidate's volume.
 */
#include "leased/phases/phases.h"

static bool is_stray(const struct rollout *r, const struct instance *instance)
{
	return instance->state != INSTANCE_GONE &&
	       !(r->base && head_instance(r->base, instance->id, NULL));
}

/* Returns a deploy that left a stray instance and whose record has not been read yet, or NULL. The
 * record is needed to decide whether the instance was ever committed. */
static const char *unknown_deploy(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++) {
		const struct agent_listed *listed =
			r->participants[i]->listed ? r->participants[i]->list.answer : NULL;

		for (size_t j = 0; listed && j < listed->n_instances; j++) {
			const struct instance *instance = &listed->instances[j];

			if (is_stray(r, instance) && instance->deploy &&
			    !strv_contains(r->uncommitted, instance->deploy) &&
			    !strv_contains(r->maybe_committed, instance->deploy))
				return instance->deploy;
		}
	}
	return NULL;
}

static void read_record(struct rollout *r, const char *deploy)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_DEPLOY_STATUS, r->ns, deploy);

	read_begin(&r->read, STREAM_STATUS, subject);
}

static void take_record(struct rollout *r, const char *deploy)
{
	void *record = NULL;
	bool is_void = r->read.n_entries &&
		       codec_parse(&deploy_schema, r->read.entries[0].text, r->read.entries[0].size,
				   CODEC_LENIENT, &record, NULL) == 0 &&
		       record_is_void(record);

	deploy_free(record);
	strv_push(is_void ? &r->uncommitted : &r->maybe_committed, xstrdup(deploy));
	read_clear(&r->read);
}

/* `listed` is NULL if the machine has not answered. */
static void add_leftover(struct rollout *r, const char *machine, const char *instance,
			 const struct instance *listed)
{
	*array_add(r->leftovers, r->n_leftovers) = (struct leftover){
		.machine = xstrdup(machine),
		.instance = xstrdup(instance),
		.service = xstrdup(listed ? listed->service : NULL),
		.slot = listed ? listed->slot : -1,
		.writes = listed ? strv_copy(listed->writes) : NULL,
		.image_data = listed && listed->image_data.count,
		.retiring = listed && listed->retiring,
	};
	if (listed && listed->retiring && operation_has(r->request->verb, TRAIT_ONLY_CLEANS))
		rollout_note(r, "%s is finishing its work on machine %s, and is then removed",
			     instance, machine);
	for (size_t i = 0; listed && i < listed->image_data.count; i++)
		rollout_warn(r,
			     "%s leaves the data in its image's VOLUME on machine %s, as "
			     "volume %s/%s, "
			     "until `volume rm` deletes it",
			     instance, machine, r->ns, listed->image_data.items[i].value);
}

/* Adds the instances that an earlier clean-up could not remove, if their machines did not answer
 * the list request. Only the earlier deploy's record lists these instances, and its clean-up stays
 * pending until the machines answer. */
static void add_unlisted(struct rollout *r)
{
	for (size_t i = 0; r->previous && i < r->previous->n_left; i++) {
		const struct left *left = &r->previous->left[i];
		const struct participant *p = rollout_participant(r, left->machine);

		if (p && !p->listed && !(r->base && head_instance(r->base, left->instance, NULL)))
			add_leftover(r, left->machine, left->instance, NULL);
	}
}

static void sort(struct rollout *r, const struct participant *p)
{
	const struct agent_listed *listed = p->listed ? p->list.answer : NULL;

	for (size_t i = 0; listed && i < listed->n_instances; i++) {
		const struct instance *instance = &listed->instances[i];

		if (!is_stray(r, instance))
			continue;
		/* A pre_deploy container has no slot and never appears in a head. */
		if (instance->slot >= 0 && !strv_contains(r->uncommitted, instance->deploy)) {
			add_leftover(r, p->machine, instance->id, instance);
			continue;
		}
		rollout_note(r, "removing %s, which deploy %s left on machine %s", instance->id,
			     instance->deploy ? instance->deploy : "(unknown)", p->machine);
		removal_add(r->removal, p->machine, instance->id, UINT64_MAX, 0);
	}
}

enum phase_result phase_sweep_start(struct rollout *r)
{
	/* This rollout's opening entry directly follows that of the orphaned deploy, so the
	 * orphaned deploy did not commit. */
	if (r->orphan) {
		_cleanup_free_ char *note = xasprintf(
			"leased on machine %s stopped before the deploy finished; deploy %s took "
			"over",
			r->orphan->machine ? r->orphan->machine : "(unknown)", r->request->deploy);

		strv_push(&r->uncommitted, xstrdup(r->orphan->deploy));
		r->ops->close_record(r, r->orphan->deploy, DEPLOY_FAILED, note);
	}
	strv_push(&r->uncommitted, xstrdup(r->request->deploy));
	return phase_sweep_poll(r);
}

static enum phase_result classify(struct rollout *r)
{
	const char *deploy = unknown_deploy(r);

	while (deploy) {
		if (r->read.state == RPC_WAITING)
			return PHASE_WAIT;
		if (r->read.state == RPC_FAILED && rollout_may_retry(r, &r->read.failure)) {
			read_clear(&r->read);
			return PHASE_WAIT;
		}
		if (r->read.state == RPC_FAILED)
			return rollout_fail(r, &r->read.failure);
		if (r->read.state == RPC_IDLE) {
			read_record(r, deploy);
			return PHASE_WAIT;
		}
		take_record(r, deploy);
		deploy = unknown_deploy(r);
	}
	return PHASE_DONE;
}

enum phase_result phase_sweep_poll(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum phase_result result;

	if (!r->removal) {
		result = classify(r);
		if (result != PHASE_DONE)
			return result;
		r->removal = removal_new(r);
		for (size_t i = 0; i < r->n_participants; i++)
			sort(r, r->participants[i]);
		add_unlisted(r);
	}
	result = removal_poll(r->removal, &failure);
	if (result == PHASE_LOST)
		result = rollout_lose(r, &failure);
	/* The record lists the remaining instances for the next holder; this deploy can still
	 * succeed. */
	if (result == PHASE_FAILED) {
		rollout_note(r, "%s", failure.message);
		removal_left(r->removal, r->record);
		result = PHASE_DONE;
	}
	return result;
}

/* The `prepare` phase: fetches the images on every machine that needs them.
 *
 * Each image name is resolved once. If the plan does not identify the image, the first machine that
 * needs the image resolves the name, and the others fetch the same image. */
#include "leased/phases/phases.h"

#include "lib/model/rules/outside.h"
#include "lib/model/rules/room.h"

/* Tests the planned action, not the current one, so that the result does not change when this phase
 * decides to keep the slot's instance. */
static bool needs_image(const struct candidate *c)
{
	return c->service && c->slot->action != SLOT_KEEP;
}

/* In a rollback, one image name may stand for different images in different services. */
static const char *pin_of(const struct candidate *c)
{
	return pairs_get(&c->rollout->pinned, c->service->name);
}

static int pull_of(const struct candidate *c)
{
	return strv_contains(c->rollout->request->pull, c->service->name) ? PULL_ALWAYS
									  : c->service->pull;
}

static bool same_name(const struct candidate *a, const struct candidate *b)
{
	return needs_image(b) && streq(a->service->image, b->service->image) &&
	       pull_of(a) == pull_of(b) && streq(pin_of(a), pin_of(b));
}

static bool same_image(const struct candidate *a, const struct candidate *b)
{
	return same_name(a, b) && streq(a->slot->machine, b->slot->machine) &&
	       streq(a->slot->digest, b->slot->digest);
}

/* Whether candidate `i` is the first candidate on its machine to need this image. Only that
 * candidate requests the image. */
static bool is_first_of_image(const struct rollout *r, size_t i)
{
	if (!needs_image(r->candidates[i]))
		return false;
	for (size_t j = 0; j < i; j++)
		if (same_image(r->candidates[i], r->candidates[j]))
			return false;
	return true;
}

/* Where an image can be fetched from. All fields are NULL until the image name is resolved. */
struct source {
	const char *digest, *reference, *machine;
	struct image_seen *seen; /* the image as that machine has it */
};

static const struct plan_image *planned(const struct rollout *r, const struct candidate *c)
{
	const struct plan_image *found = NULL;

	for (size_t i = 0; i < r->plan->n_images; i++) {
		const struct plan_image *image = &r->plan->images[i];

		if (streq(image->service, c->service->name) &&
		    (!found || strv_contains(image->targets, c->slot->machine)))
			found = image;
	}
	return found;
}

/* Returns false while another machine is resolving the name. */
static bool find_source(const struct rollout *r, const struct candidate *c, struct source *ret)
{
	const struct plan_image *image = planned(r, c);
	const char *reference = strchr(c->service->image, '@')
					? c->service->image
					: pairs_get(&r->request->references, c->service->name);

	*ret = (struct source){ NULL, NULL, NULL, NULL };
	if (image) {
		*ret = (struct source){ image->digest, image->reference, image->machine,
					image->source };
		return true;
	}
	/* A digest means the same image on every machine, whatever its id there. */
	if (pin_of(c) && reference) {
		*ret = (struct source){ pin_of(c), reference, NULL, NULL };
		return true;
	}
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *first = r->candidates[i];

		if (!same_name(c, first))
			continue;
		if (streq(first->slot->machine, c->slot->machine))
			return true;
		if (first->prepared)
			*ret = (struct source){ first->digest, first->reference,
						first->slot->machine, first->seen };
		return first->prepared;
	}
	return true;
}

/* Adds the registry credentials to the request, if there are any for the candidate's machine. The
 * credentials are stored in `login`, whose strings are borrowed from the rollout. */
static void add_login(const struct rollout *r, const struct candidate *c, struct sealed *login,
		      struct agent_prepare *prepare)
{
	const struct secret *secret = logins_get(r, c->service);
	const struct secret_version *last = secret ? secret_version(secret, 0) : NULL;
	const struct recipient *recipient = last ? secret_recipient(last, c->slot->machine) : NULL;

	if (!recipient)
		return;
	*login = (struct sealed){ secret->name, last->version, last->sealed, recipient->key };
	prepare->login = login;
	prepare->login_ns = secret->ns;
}

/* The caller owns the result. A registry refuses an expired login also for a public image. */
static char *pull_hint(const struct rollout *r, const struct candidate *c)
{
	const struct secret *secret = logins_get(r, c->service);
	_cleanup_free_ char *login =
		secret ? xasprintf("%s/%s", secret->ns, registry_host(secret->name)) : nullptr;

	if (!secret)
		return xstrdup("check the image name and that machine's access to the registry; "
			       "for a private image, run `ployzctl registry login NS/HOST`");
	if (!secret_recipient(secret_version(secret, 0), c->slot->machine))
		return xasprintf("run `ployzctl registry login %s` again to seal the credentials "
				 "to that machine",
				 login);
	return xasprintf("if the stored login %s has expired, run `ployzctl registry login %s`, or "
			 "for a public image `ployzctl registry logout %s`; otherwise check the "
			 "image name and that machine's access to the registry",
			 login, login, login);
}

/* A name that is resolved again keeps the committed id if it still means that image. */
static void add_committed(const struct rollout *r, const struct candidate *c,
			  struct agent_prepare *prepare)
{
	const struct head_service *head = r->base ? head_service(r->base, c->service->name) : NULL;
	const char *committed = head ? head->digest : NULL;

	if (prepare->digest)
		return;
	prepare->committed = (char *)(pin_of(c) ?: committed);
	if (head && pull_of(c) == PULL_ALWAYS && streq(prepare->committed, head->digest))
		prepare->reference = head->reference;
}

static void ask(struct rollout *r, struct candidate *c, const struct source *source)
{
	const char *pinned = pin_of(c);
	/* A rollback runs the revision's original image, even if the name now refers to another
	 * one. If no machine has that image, it is pulled by name, and take() compares the id. */
	bool by_id = pinned && source->digest;
	struct agent_prepare prepare = {
		.image = by_id ? (char *)pinned : c->service->image,
		.pull = pull_of(c),
		.digest = (char *)source->digest,
		.reference = (char *)source->reference,
		.from = streq(source->machine, c->slot->machine) ? NULL : (char *)source->machine,
		.source = source->seen,
		.name = source->digest ? c->service->image : NULL,
		.claim = (int)room_claim_of(r->request->verb),
	};
	struct sealed login;

	add_committed(r, c, &prepare);
	add_login(r, c, &login, &prepare);
	rollout_command(r, &prepare.command);
	c->repoll = false;
	rpc_ask(r, &c->rpc, SUBJECT_AGENT_PREPARE, c->slot->machine, &prepare, AGENT_USEC);
}

/* The plan lacks this warning if no machine had the image. */
static void warn_unmounted(struct rollout *r, const struct candidate *c)
{
	struct warning *warning = service_unmounted_warning(c->service, c->seen);
	_cleanup_free_ char *text = warning ? warning_text(warning) : NULL;

	if (warning && plan_add_warning_once(r->plan, warning))
		rollout_warn(r, "%s", text);
}

/* Returns the old slot if its instance is running and already uses the resolved image, and nothing
 * in `plan` requires a new one; otherwise NULL. */
static const struct slot *unchanged_slot(const struct rollout *r, const struct plan *plan,
					 const struct candidate *c)
{
	const struct slot *old =
		r->base && c->slot->old ? head_instance(r->base, c->slot->old, NULL) : NULL;

	if (c->action != SLOT_REPLACE || !old || !c->old_runs || old->restart_pending ||
	    relocation_restarts(r->request->relocation, c->service->name) ||
	    plan_replaces_with(plan, r->base, c->service) || moves_concern(r, c->service) ||
	    plan_changes_owners(plan, c->service->name) || !streq(old->hash, c->hash) ||
	    !streq(old->machine, c->slot->machine))
		return NULL;
	return old;
}

static void keep_old(struct rollout *r, struct candidate *c)
{
	c->action = SLOT_KEEP;
	c->state = CANDIDATE_READY;
	free(c->instance);
	c->instance = xstrdup(c->slot->old);
	rollout_slot(r, c, PROGRESS_READY, "the image has not changed, so the instance is kept");
}

/* The plan has assumed that every pull changes its service, and has replaced the dependents too.
 * Returns whether one of those is kept. */
static bool keep_dependents(struct rollout *r)
{
	_cleanup_free_ struct plan_slot *rows = xcalloc(r->n_candidates + 1, sizeof(*rows));
	const struct plan actual = { .slots = rows, .n_slots = r->n_candidates };
	bool any = false;

	for (size_t i = 0; i < r->n_candidates; i++) {
		rows[i] = *r->candidates[i]->slot;
		rows[i].action = r->candidates[i]->action;
	}
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		const struct slot *slot = unchanged_slot(r, &actual, c);
		const struct instance *old = slot ? participants_instance(r, slot) : NULL;

		if (old && old->state == INSTANCE_READY &&
		    plan_replaces_with(r->plan, r->base, c->service)) {
			keep_old(r, c);
			any = true;
		}
	}
	return any;
}

/* A revision without a change would make the next rollback do nothing. */
static void drop_if_unchanged(struct rollout *r)
{
	_cleanup_free_ char *hash = manifest_hash(r->manifest);
	size_t committed = 0;

	if (!r->base || !r->plan->compared || r->plan->differences.count ||
	    !(streq(hash, r->base->hash) || r->plan->is_committed))
		return;
	for (size_t i = 0; i < r->n_candidates; i++)
		if (r->candidates[i]->action != SLOT_KEEP)
			return;
	for (size_t i = 0; i < r->base->n_services; i++)
		committed += r->base->services[i].n_slots;
	if (committed != r->n_candidates)
		return;
	r->plan->changes = false;
	moves_clear(r);
	planning_unchanged(r);
}

static void settle(struct rollout *r, struct candidate *c, const struct agent_prepared *prepared)
{
	const char *digest = prepared->digest;

	c->prepared = true;
	free(c->digest);
	c->digest = xstrdup(digest);
	free(c->reference);
	c->reference = xstrdup(prepared->reference);
	image_seen_free(c->seen);
	c->seen = codec_copy(&image_seen_schema, prepared->seen);
	warn_unmounted(r, c);
	free(c->hash);
	c->hash = service_hash(c->service, digest);
	if (!c->slot->digest && unchanged_slot(r, r->plan, c))
		keep_old(r, c);
}

static bool has_unmounted_warning(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_warning_details; i++)
		if (warning_is(&plan->warning_details[i], WARNING_IMAGE_VOLUME_UNMOUNTED) &&
		    streq(plan->warning_details[i].object, service))
			return true;
	return false;
}

/* Fails if the pulled image is the service's first with an unmounted VOLUME, and that lies below a
 * mount with data. The next plan knows the image, and needs consent if data would be hidden. */
static enum phase_result check_cover(struct rollout *r, const struct candidate *c,
				     const struct image_seen *seen)
{
	_cleanup_(strv_freep) char **paths = service_unmounted(c->service, seen);

	if (c->slot->digest || !c->slot->old || has_unmounted_warning(r->plan, c->service->name))
		return PHASE_DONE;
	for (char **path = paths; path && *path; path++)
		for (size_t i = 0; i < c->service->n_mounts; i++) {
			const struct mount *mount = &c->service->mounts[i];

			if ((mount->volume || outside_is_host_data(mount)) &&
			    mount_path_is_within(*path, mount->target))
				return rollout_failf(
					r, FAILURE_FAILED,
					NEXT_REPEAT " for a plan that knows the image",
					"cannot replace slot %lld of service %s: its pulled image "
					"has the VOLUME %s, which would hide a part of %s",
					(long long)c->slot->slot, c->service->name, *path,
					mount->target);
		}
	return PHASE_DONE;
}

/* The plan could not check this, because no machine had the image. */
static enum phase_result check_data(struct rollout *r, const struct candidate *c)
{
	_cleanup_(strv_freep) char **paths = service_unmounted(c->service, c->seen);
	const struct head_service *service =
		r->base ? head_service(r->base, c->service->name) : NULL;

	for (size_t i = 0; paths && c->slot->without_data && service && i < service->n_slots; i++) {
		const char *machine = service->slots[i].machine;
		_cleanup_free_ char *hint =
			xasprintf(NEXT_IMAGE_DATA "; if the service is unchanged, " NEXT_REPEAT
						  " to change only the other slots",
				  machine, machine);

		if (service->slots[i].slot == c->slot->slot)
			return rollout_failf(
				r, FAILURE_FAILED, hint,
				"cannot replace slot %lld of service %s: the data in its "
				"image's VOLUME %s is on machine %s",
				(long long)c->slot->slot, c->service->name, paths[0], machine);
	}
	return PHASE_DONE;
}

static enum phase_result take(struct rollout *r, struct candidate *c)
{
	const struct agent_prepared *prepared = c->rpc.answer;
	const char *pinned = pin_of(c);
	_cleanup_free_ char *hint = prepared->state == PREPARED_FAILED ? pull_hint(r, c) : nullptr;

	if (prepared->state == PREPARED_FAILED)
		return rollout_fail_reason(
			r, prepared->hint, hint, "cannot start service %s on machine %s: %s",
			c->service->name, c->slot->machine,
			prepared->reason ? prepared->reason : "its image is not available");
	if (prepared->state != PREPARED_READY)
		return PHASE_WAIT;
	if (pinned && !streq(prepared->digest, pinned))
		return rollout_failf(r, FAILURE_FAILED,
				     "name the image by its digest in the manifest, or deploy a "
				     "manifest instead of rolling back",
				     "cannot roll back service %s on machine %s: image %s is now "
				     "%s, but that revision ran %s",
				     c->service->name, c->slot->machine, c->service->image,
				     prepared->digest ? prepared->digest : "(unknown)", pinned);
	if (prepared->warning)
		rollout_warn(r, "%s", prepared->warning);
	for (size_t i = 0; i < r->n_candidates; i++) {
		if (!same_image(c, r->candidates[i]))
			continue;
		if (check_cover(r, r->candidates[i], prepared->seen) == PHASE_FAILED)
			return PHASE_FAILED;
		settle(r, r->candidates[i], prepared);
		if (check_data(r, r->candidates[i]) == PHASE_FAILED)
			return PHASE_FAILED;
	}
	return PHASE_DONE;
}

static enum phase_result poll_one(struct rollout *r, struct candidate *c)
{
	enum phase_result result;
	struct source source;

	if (!planned(r, c) && c->service->pull != PULL_ALWAYS &&
	    str_starts(c->service->image, IMAGE_BUILT))
		return rollout_failf(
			r, FAILURE_FAILED, NEXT_BUILD,
			"cannot start service %s on machine %s: image %s, which `ployzctl "
			"deploy` has built, is on no machine that answers",
			c->service->name, c->slot->machine, c->service->image);
	if (!find_source(r, c, &source))
		return PHASE_WAIT;
	switch (rpc_verdict(&c->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &c->rpc);
	case VERDICT_ANSWER:
		result = take(r, c);
		if (result != PHASE_WAIT)
			return result;
		break;
	case VERDICT_PENDING:
		break;
	}
	if (rpc_is_due(&c->rpc, r->now_usec, c->repoll))
		ask(r, c, &source);
	return PHASE_WAIT;
}

enum phase_result phase_prepare_start(struct rollout *r)
{
	if (r->nothing || !r->manifest || !r->plan->changes)
		return PHASE_DONE;
	rollout_phase(r, DEPLOY_STARTING, NULL);
	return phase_prepare_poll(r);
}

enum phase_result phase_prepare_poll(struct rollout *r)
{
	enum phase_result result = logins_read(r);
	bool all = true;

	if (result != PHASE_DONE)
		return result;
	for (size_t i = 0; i < r->n_candidates; i++) {
		if (r->candidates[i]->prepared || !is_first_of_image(r, i))
			continue;
		result = failover_blame(r, r->candidates[i], poll_one(r, r->candidates[i]));
		result = healing_judge(r, r->candidates[i], result);
		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		all &= result == PHASE_DONE;
	}
	while (all && r->request->pull && keep_dependents(r))
		continue;
	if (all && r->request->pull)
		drop_if_unchanged(r);
	return all ? PHASE_DONE : PHASE_WAIT;
}

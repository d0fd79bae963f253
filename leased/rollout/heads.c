/* Builds the next entries of a namespace's log (pure). */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/expiry.h"
#include "lib/model/rules/pauses.h"
#include "lib/model/rules/hostname.h"
#include "lib/model/rules/safeguards.h"

#define HASH_ZERO "0000000000000000000000000000000000000000000000000000000000000000"

/* `at` is the time of the last commit; entries that only open or close a deploy leave it
 * unchanged. */
static void stamp(struct head *head, const struct rollout *rollout, const char *now,
		  const char *nonce)
{
	if (!head->revision || !head->at) {
		free(head->at);
		head->at = xstrdup(now);
	}
	free(head->nonce);
	head->nonce = xstrdup(nonce);
	if (!rollout)
		return;
	free(head->writer);
	head->writer = xstrdup(rollout->request->deploy);
	head->epoch = rollout->lease.epoch;
	head->generation = rollout->generation;
}

/* Facts from another store generation may no longer exist, so readers of the head must not wait for
 * those facts. */
static int64_t facts_before(const struct rollout *rollout, const struct head *before)
{
	return before && before->generation == rollout->generation ? before->facts : 0;
}

static struct lineage *lineage_next(const struct rollout *rollout, const char *now)
{
	const struct deploy_request *request = rollout->request;
	struct lineage *lineage = codec_copy(&lineage_schema, rollout_lineage(rollout));

	if (!lineage)
		return NULL;
	if (request->lineage) {
		free(lineage->deploy);
		lineage->deploy = xstrdup(request->deploy);
		free(lineage->operator_);
		lineage->operator_ = xstrdup(request->operator_);
		free(lineage->at);
		lineage->at = xstrdup(rollout->taken ? rollout->taken : now);
		free(steal(lineage->expires));
	}
	/* A store from a backup may lack the deploys that have moved the date. */
	if (rollout->base && rollout->base->generation != rollout->generation)
		free(steal(lineage->expires));
	expiry_commit(lineage, request->verb, now, rollout->lag_usec);
	return lineage;
}

/* A rehearsal has its lineage from its first entry on, so that it expires even without a commit.
 * The date of a removed branch must not apply to what comes after it. */
static void open_lineage(const struct rollout *rollout, struct head *head, const char *now)
{
	const struct deploy_request *request = rollout->request;

	if (request->lineage && request->lineage->rehearsal && head_is_empty(head)) {
		lineage_free(head->lineage);
		head->lineage = lineage_next(rollout, now);
	} else if (head->lineage && !safeguards_lineage(head, request->verb)) {
		expiry_cancel(head->lineage);
	} else if (head->lineage && head->generation != rollout->generation) {
		expiry_commit(head->lineage, VERB_DEPLOY, now, rollout->lag_usec);
	}
}

void head_forget_branch(const struct rollout *rollout, struct head *head)
{
	const struct lineage *wanted = rollout->request->lineage;

	if (!head_is_empty(head) && !safeguards_lineage(rollout->base, rollout->request->verb) &&
	    !(wanted && wanted->rehearsal) && !operation_has(rollout->request->verb, TRAIT_REMOVES))
		lineage_free(steal(head->lineage));
}

struct head *head_opened(const struct rollout *rollout, const struct head *before,
			 uint64_t sequence, const char *now, const char *nonce)
{
	const struct deploy_request *request = rollout->request;
	struct head *head = before ? codec_copy(&head_schema, before) : codec_new(&head_schema);
	struct open_deploy *open = xcalloc(1, sizeof(*open));

	if (!before) {
		head->ns = xstrdup(rollout->ns);
	} else {
		/* Entries that only open or close a deploy carry over the sequence of the last
		 * commit. */
		head->committed = (int64_t)head_committed(before, sequence);
		head->facts = facts_before(rollout, before);
		/* A deploy that was left open may have begun a migration. */
		if (head->open && !operation_has(head->open->verb, TRAIT_ONLY_COPIES))
			head->migrated = head->open->epoch;
		open_deploy_free(steal(head->open));
		free(steal(head->outcome));
	}
	open->deploy = xstrdup(request->deploy);
	open->epoch = rollout->lease.epoch;
	open->generation = rollout->generation;
	open->machine = xstrdup(rollout->self);
	open->verb = xstrdup(request->verb);
	open->operator_ = xstrdup(request->operator_);
	open->since = xstrdup(now);
	open->sources = request->lineage ? lineage_sources(request->lineage) : NULL;
	open->internal = request->lineage && request->lineage->internal;
	open->yields = request_yields(request);
	open->failover = failover_volumes(request, before);
	head->open = open;
	head->routine = request_is_routine(request);
	head->internal = safeguards_next_internal(before, request);
	free(head->copy_of);
	head->copy_of = xstrdup(safeguards_next_copy_of(before, request));
	open_lineage(rollout, head, now);
	stamp(head, rollout, now, nonce);
	return head;
}

struct head *head_closed(const struct head *opened, const char *outcome, const char *now,
			 const char *nonce)
{
	struct head *head = codec_copy(&head_schema, opened);

	open_deploy_free(steal(head->open));
	free(head->outcome);
	head->outcome = xstrdup(outcome);
	stamp(head, NULL, now, nonce);
	return head;
}

/* The plan has a warning of its own for a slot whose machine does not answer. */
static bool is_follower(const struct rollout *rollout, const struct plan_slot *slot)
{
	const struct participant *p = NULL;

	if (!plan_has_follower(rollout->plan, slot->service))
		return false;
	p = rollout_participant(rollout, slot->machine);
	return p && !p->unreachable;
}

static void add_slot(const struct rollout *rollout, struct head_service *service,
		     const struct candidate *candidate)
{
	const struct slot *kept =
		rollout->base ? head_instance(rollout->base, candidate->instance, NULL) : NULL;
	struct slot *slot = array_add(service->slots, service->n_slots);

	slot->slot = candidate->slot->slot;
	slot->instance = xstrdup(candidate->instance);
	slot->machine = xstrdup(candidate->slot->machine);
	slot->address = xstrdup(candidate->address ? candidate->address
				: kept		   ? kept->address
						   : NULL);
	slot->deploy = xstrdup(kept && kept->deploy ? kept->deploy : rollout->request->deploy);
	slot->hash = xstrdup(candidate->hash ? candidate->hash : kept ? kept->hash : NULL);
	slot->restart_pending =
		(kept && kept->restart_pending) ||
		((kept || candidate->slot->finished) && is_follower(rollout, candidate->slot));
	if (!service->digest)
		service->digest = xstrdup(candidate->digest);
}

/* What is known of an image stays in the head for as long as the service runs that image. */
static void describe_image(const struct rollout *rollout, struct head_service *service,
			   const struct head_service *before)
{
	if (before && streq(before->digest, service->digest)) {
		service->reference = xstrdup(before->reference);
		service->built_ms = before->built_ms;
	}
	for (size_t i = 0; i < rollout->n_candidates; i++) {
		const struct candidate *c = rollout->candidates[i];

		if (!c->service || !c->seen || !streq(c->service->name, service->name) ||
		    !streq(c->digest, service->digest))
			continue;
		if (!service->reference)
			service->reference = xstrdup(c->reference);
		service->built_ms = MAX2(service->built_ms, c->seen->built_ms);
	}
}

const char *head_idle_digest(const struct rollout *rollout, const char *service)
{
	const struct head_service *before =
		rollout->base ? head_service(rollout->base, service) : NULL;
	const char *pinned = pairs_get(&rollout->pinned, service);

	if (pinned || !before || strv_contains(rollout->plan->unresolved, service))
		return pinned;
	return before->digest;
}

static void add_service(const struct rollout *rollout, struct head *head,
			const struct service *wanted)
{
	struct head_service *service = head_add_service(head, rollout->manifest, wanted);
	const struct head_service *before =
		rollout->base ? head_service(rollout->base, wanted->name) : NULL;

	for (size_t i = 0; i < rollout->n_candidates; i++) {
		const struct candidate *c = rollout->candidates[i];

		if (!c->service || c->action == SLOT_REMOVE ||
		    !streq(c->service->name, wanted->name))
			continue;
		add_slot(rollout, service, c);
		service->page_status = c->page_status ?: service->page_status;
		service->may_fail |= (c->failed && !reruns_has(rollout, wanted)) ||
				     ((c->action == SLOT_KEEP || c->slot->finished) && before &&
				      before->may_fail);
	}
	reruns_record(rollout, wanted, before, service);
	if (before && !service->page_status)
		service->page_status = before->page_status;
	if (before)
		service->replaced =
			head_service_gone(before, service) ?: strv_copy(before->replaced);
	if (!service->digest)
		service->digest = xstrdup(head_idle_digest(rollout, wanted->name));
	describe_image(rollout, service, before);
	service->near = strv_contains(rollout->plan->near, wanted->name);
}

static void add_new_volumes(const struct rollout *rollout, struct head *head)
{
	for (size_t i = 0; i < rollout->plan->n_volumes; i++) {
		const struct plan_volume *planned = &rollout->plan->volumes[i];
		struct head_volume *volume;

		if (!planned->new_ || head_volume(head, planned->name, planned->machine))
			continue;
		volume = array_add(head->uncommitted, head->n_uncommitted);
		*volume = (struct head_volume){
			.name = xstrdup(planned->name),
			.machine = xstrdup(planned->machine),
			.mode = planned->mode,
			.driver = planned->driver,
			.generation = planned->generation,
			.uncommitted = xstrdup(rollout->request->deploy),
		};
		ancestry_add_gap(volume, 0, rollout->lease.epoch);
	}
}

static void add_open_service(const struct rollout *rollout, struct open_deploy *open,
			     const struct service *wanted)
{
	struct head_service *service = array_add(open->services, open->n_services);
	bool named = false;

	service->name = xstrdup(wanted->name);
	service->aliases = strv_copy(wanted->aliases);
	service->compose_project = xstrdup(wanted->compose_project);
	service->compose_networks = strv_copy(wanted->compose_networks);
	service->stop_grace = wanted->stop_grace;
	for (size_t i = 0; i < rollout->manifest->n_services; i++)
		named |= service_follows(&rollout->manifest->services[i], wanted->name);
	service->followed = named;
	for (size_t i = 0; i < rollout->n_candidates; i++) {
		const struct candidate *c = rollout->candidates[i];

		if (c->service != wanted)
			continue;
		if (named && c->action == SLOT_KEEP)
			add_slot(rollout, service, c);
		else if (c->action == SLOT_REPLACE && c->slot->keeps_address)
			codec_copy_into(&slot_schema, array_add(service->slots, service->n_slots),
					head_instance(rollout->base, c->slot->old, NULL));
	}
}

struct head *head_with_volumes(const struct rollout *rollout, const char *now, const char *nonce)
{
	struct head *head = codec_copy(&head_schema, rollout->head);

	if (head_needs_names(rollout))
		for (size_t i = 0; i < rollout->manifest->n_services; i++)
			add_open_service(rollout, head->open, &rollout->manifest->services[i]);
	add_new_volumes(rollout, head);
	head_forget_branch(rollout, head);
	stamp(head, NULL, now, nonce);
	return head;
}

/* Moves the uncommitted volumes that the plan's instances mount to the committed ones. */
static void commit_volumes(const struct rollout *rollout, struct head *head)
{
	size_t kept = 0;

	for (size_t i = 0; i < head->n_uncommitted; i++) {
		struct head_volume volume = head->uncommitted[i];

		if (volumes_use(rollout, volume.name, volume.machine) == VOLUME_UNUSED) {
			head->uncommitted[kept++] = volume;
			continue;
		}
		free(steal(volume.uncommitted));
		*array_add(head->volumes, head->n_volumes) = volume;
	}
	head->n_uncommitted = kept;
}

/* The row is changed in place: a second row would let placerd choose either machine. */
static void move_volumes(const struct rollout *rollout, struct head *head)
{
	for (size_t i = 0; i < rollout->n_moves; i++) {
		const struct move *move = rollout->moves[i];
		const struct plan_volume *planned = move->volume;
		struct head_volume *volume =
			(struct head_volume *)head_volume(head, planned->name, planned->from);

		if (move->survey.role == ROLE_SNAPSHOT)
			continue;
		if (!volume) {
			volume = array_add(head->volumes, head->n_volumes);
			volume->name = xstrdup(planned->name);
		}
		ancestry_add_ancestor(volume, move->source_epoch);
		/* Without a gap, a lower generation would mean that the store has lost a commit. */
		if (move_retired(move) != SIDE_SOURCE &&
		    (!streq(volume->machine, planned->machine) ||
		     move->sides[SIDE_TARGET].generation < volume->generation))
			ancestry_add_gap(volume, move->source_epoch, rollout->lease.epoch);
		if (move->survey.role != ROLE_MOVE)
			ancestry_set_rewound(volume, move->source_epoch, rollout->lease.epoch);
		/* A backup of another store has none of the writes before its download. */
		if (operation_has(rollout->request->verb, TRAIT_FROM_BACKUP) && planned->fill &&
		    planned->fill->temporary && !planned->fill->epoch)
			ancestry_add_rewind(volume, 1, move->source_epoch);
		free(volume->machine);
		volume->machine = xstrdup(planned->machine);
		volume->driver = planned->driver;
		volume->generation = move->sides[SIDE_TARGET].generation;
	}
}

/* A volume stays in the head even after the service that mounted it is removed. */
static void add_volumes(const struct rollout *rollout, struct head *head)
{
	const struct head *base = rollout->base, *last = rollout->head;

	for (size_t i = 0; base && i < base->n_volumes; i++)
		codec_copy_into(&head_volume_schema, array_add(head->volumes, head->n_volumes),
				&base->volumes[i]);
	for (size_t i = 0; last && i < last->n_uncommitted; i++)
		codec_copy_into(&head_volume_schema,
				array_add(head->uncommitted, head->n_uncommitted),
				&last->uncommitted[i]);
	add_new_volumes(rollout, head);
	move_volumes(rollout, head);
	commit_volumes(rollout, head);
	for (size_t i = 0; i < rollout->plan->n_volumes; i++) {
		const struct plan_volume *planned = &rollout->plan->volumes[i];
		struct head_volume *volume =
			(struct head_volume *)head_volume(head, planned->name, planned->machine);

		/* An existing volume keeps its location, but its mode may have changed. */
		if (volume)
			volume->mode = planned->mode;
	}
	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct volume *spec =
			manifest_volume(rollout->manifest, head->volumes[i].name);

		if (spec)
			head->volumes[i].unsaved = !spec->backup;
	}
	pauses_take_manifest(head, rollout->manifest, base);
}

/* The pauses of jobs depend on both fields. `head` has its lineage. */
static void add_origin(const struct rollout *rollout, struct head *head)
{
	const struct head *base = rollout->base;

	if (!base)
		return;
	head->first_revision = base->first_revision;
	if (operation_has(rollout->request->verb, TRAIT_GOES_BACK)) {
		if (!streq(rollout->release_branch, head_branch(head)))
			head->former_branch = xstrdup(rollout->release_branch);
		return;
	}
	if (!base->n_services)
		head->first_revision = head->revision;
	if (!head_is_empty(base) && !rollout->request->lineage)
		head->former_branch = xstrdup(base->former_branch);
}

/* The jobs that a restore adds begin paused, so that a drill does not run them. */
static void add_restoration(const struct rollout *rollout, struct head *head)
{
	const struct head *base = rollout->base;
	const bool restores = operation_has(rollout->request->verb, TRAIT_FROM_BACKUP);
	_cleanup_free_ char *opened = xasprintf("%llu", (unsigned long long)rollout->opened);

	if (restores)
		head->restored = xstrdup(rollout->request->backup);
	if (base && (base->n_services || operation_has(rollout->request->verb, TRAIT_GOES_BACK))) {
		if (!restores)
			head->restored = xstrdup(base->restored);
		head->held_jobs = strv_copy(base->held_jobs);
	}
	for (size_t i = 0; restores && i < head->n_services; i++) {
		const struct head_service *job = &head->services[i];
		const struct head_service *before = base ? head_service(base, job->name) : NULL;

		if (!job->schedule || (before && before->schedule))
			continue;
		strv_push_unique(&head->held_jobs, xstrdup(job->name));
		pairs_add(&head->held_since, job->name, opened);
	}
	for (char **job = head->held_jobs; base && job && *job; job++)
		if (!pairs_get(&head->held_since, *job) && pairs_get(&base->held_since, *job))
			pairs_add(&head->held_since, *job, pairs_get(&base->held_since, *job));
}

static void add_hostnames(const struct rollout *rollout, struct head *head)
{
	for (size_t i = 0; i < rollout->hostnames.count; i++) {
		const struct pair *entry = &rollout->hostnames.items[i];

		if (hostname_is_valid(entry->value) && !hostnames_is_default(entry))
			pairs_add(&head->hostnames, entry->key, entry->value);
	}
}

static void add_builds(struct head *head, char *const *keys)
{
	for (; keys && *keys; keys++)
		strv_push_unique(&head->builds, xstrdup(*keys));
}

/* A rollback beyond the project's first revision may bring another project back. */
static void set_project(struct head *head, const struct head *base,
			const struct deploy_request *request)
{
	const bool goes_beyond = base && operation_has(request->verb, TRAIT_GOES_BACK) &&
				 (request->to ?: base->revision - 1) < base->project_since;
	const bool keeps =
		base && (request->project ? streq(request->project, base->project) : !goes_beyond);

	head->project = xstrdup(keeps ? base->project : request->project);
	if (head->project)
		head->project_since = keeps ? base->project_since : head->revision;
}

struct head *head_next(const struct rollout *rollout, const char *now, const char *nonce)
{
	const struct deploy_request *request = rollout->request;
	struct head *head = codec_new(&head_schema);

	head->ns = xstrdup(rollout->ns);
	head->revision = (rollout->base ? rollout->base->revision : 0) + 1;
	head->deploy = xstrdup(request->deploy);
	head->verb = xstrdup(request->verb);
	head->operator_ = xstrdup(request->operator_);
	head->from = xstrdup(request->from);
	head->why = xstrdup(request->why);
	head->note_hashes = xstrdup(request->note_hashes);
	if (!head->note_hashes && rollout->base && rollout->manifest->n_services &&
	    !operation_has(request->verb, TRAIT_GOES_BACK))
		head->note_hashes = xstrdup(rollout->base->note_hashes);
	set_project(head, rollout->base, request);
	head->hash = xstrdup(rollout->split_hash) ?: manifest_hash(rollout->manifest);
	head->release = rollout->release;
	head->release_number = rollout->release_number;
	head->facts = MAX2(rollout_watermark(rollout).facts, facts_before(rollout, rollout->base));
	for (size_t i = 0; i < rollout->manifest->n_services; i++)
		add_service(rollout, head, &rollout->manifest->services[i]);
	head_take_routes(head, rollout->manifest);
	add_volumes(rollout, head);
	add_hostnames(rollout, head);
	add_builds(head, rollout->base ? rollout->base->builds : NULL);
	add_builds(head, rollout->plan->builds);
	add_builds(head, request->builds);
	head->down = head_is_empty(head) && !request->for_good;
	head->lineage = lineage_next(rollout, now);
	head->internal = safeguards_next_internal(rollout->head, request);
	if (!head->n_services)
		head->copy_of = xstrdup(safeguards_next_copy_of(rollout->head, request));
	add_origin(rollout, head);
	add_restoration(rollout, head);
	stamp(head, rollout, now, nonce);
	return head;
}

size_t head_size(struct rollout *r, size_t *ret_limit)
{
	static const char address[] = "255.255.255.255", digest[] = "sha256:" HASH_ZERO,
			  hash[] = HASH_ZERO;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_free_ char *text = NULL;

	planning_take(r);
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		c->address = c->address ? c->address : xstrdup(address);
		c->digest = c->digest ? c->digest : xstrdup(digest);
		c->hash = c->hash ? c->hash : xstrdup(hash);
	}
	head = head_next(r, r->record->at, r->request->deploy);
	/* The first deploy learns these later. If they counted, it could pass and the next fail. */
	for (size_t i = 0; i < head->n_services; i++) {
		free(steal(head->services[i].reference));
		head->services[i].built_ms = 0;
	}
	text = codec_print(&head_schema, head);
	*ret_limit = HEAD_BYTES_MAX;
	for (size_t i = 0; i < head->n_services; i++)
		*ret_limit += head->services[i].n_slots * HEAD_BYTES_SLOT;
	planning_clear(r);
	return strlen(text);
}

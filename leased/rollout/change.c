/* Decides whether volumes may be removed or adopted, and builds the commit that does so (pure). */
#include "leased/rollout/change.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/copy-ranking.h"

/* --- the request */

int change_check_removal(const struct deploy_request *request, struct failure *failure)
{
	const struct volume_change *change = request->change;
	bool valid = request->ns && name_valid(request->ns) && !request->manifest && change &&
		     strv_count(change->volumes) > 0 && change->generation >= 0;

	for (size_t i = 0; valid && change->volumes[i]; i++)
		valid = name_valid(change->volumes[i]);
	if (valid)
		return 0;
	return failure_set(failure, FAILURE_INVALID, NULL,
			   "cannot execute the request: it must name a namespace and its volumes, "
			   "and must not contain a manifest");
}

int change_check_adoption(const struct deploy_request *request, struct failure *failure)
{
	const struct volume_change *change = request->change;
	int r = change_check_removal(request, failure);

	if (r < 0 || (change->machine && !change->volumes[1] && change->driver != VOLUME_ZFS &&
		      (!change->snapshot || change->snapshot->kind == CAPTURE_MANUAL) &&
		      (!change->source || volume_engine_name_valid(change->source))))
		return r;
	return failure_set(failure, FAILURE_INVALID, NULL,
			   "cannot execute the request: it must name one volume and its machine, "
			   "and a source must be the name of an engine volume");
}

bool change_imports(const struct rollout *r)
{
	return r->request->change && operation_has(r->request->verb, TRAIT_IMPORTS);
}

bool change_adopts(const struct rollout *r)
{
	return r->request->change && operation_has(r->request->verb, TRAIT_ADOPTS);
}

bool change_commits(const struct rollout *r)
{
	return r->request->change && !r->request->change->snapshot;
}

/* An adoption takes the place of every record of the volume, unless each machine has its own. */
static bool drops(const struct rollout *r, const struct head_volume *record)
{
	const struct volume_change *change = r->request->change;
	bool here = !change->machine || streq(record->machine, change->machine);

	if (!change_commits(r) || !strv_contains(change->volumes, record->name))
		return false;
	if (change_adopts(r))
		return here || record->mode != VOLUME_SHARED;
	return here && (!change->generation || record->generation == change->generation);
}

const struct head_volume *change_dropped(const struct rollout *r, const char *volume)
{
	const struct head_volume *record;

	for (size_t i = 0; (record = head_volume_at(r->head, i)); i++)
		if (streq(record->name, volume) && drops(r, record))
			return record;
	return NULL;
}

/* --- the judgement */

/* Whether ployzctl deletes the copy after the commit of this removal. */
static bool is_to_be_deleted(const struct rollout *r, const char *machine,
			     const struct volume_copy *copy)
{
	const struct volume_change *change = r->request->change;

	return change && !change_adopts(r) &&
	       (!change->machine || streq(change->machine, machine)) &&
	       (!change->generation || change->generation == copy->generation);
}

char *change_offer(const struct rollout *r, const struct manifest *manifest, const char *volume,
		   const struct head_volume *record)
{
	size_t count = r->n_participants;
	_cleanup_free_ struct member *members = xcalloc(count + 1, sizeof(*members));
	_cleanup_free_ struct volume_listed *kept = xcalloc(count + 1, sizeof(*kept));
	_cleanup_free_ struct copy_holder *machines = xcalloc(count + 1, sizeof(*machines));
	char *offer;

	for (size_t i = 0; i < count; i++) {
		const struct participant *p = r->participants[i];
		const struct volume_listed *listed = p->rpc.answer;

		/* A `placement` that needs more than the id leads to an adoption. */
		members[i] = (struct member){ .id = p->machine, .life_cycle = MACHINE_ACTIVE };
		machines[i] = (struct copy_holder){ &members[i], listed ? &kept[i] : NULL };
		for (size_t j = 0; listed && j < listed->n_copies; j++)
			if (!is_to_be_deleted(r, p->machine, &listed->copies[j]))
				*array_add(kept[i].copies, kept[i].n_copies) = listed->copies[j];
	}
	offer = copy_ranking_offer(&(struct copy_search){ .head = r->head,
							  .volume = volume,
							  .record = record,
							  .manifest = manifest,
							  .machines = machines,
							  .n_machines = count,
							  .offsite_unknown = true });
	for (size_t i = 0; i < count; i++)
		free(kept[i].copies);
	return offer;
}

/* Returns the offer for the volume of an adoption, unless its record may name usable data. */
static char *adoption_offer(const struct rollout *r, const struct manifest *manifest)
{
	const char *volume = r->request->change->volumes[0];
	const struct head_volume *record = change_dropped(r, volume);
	const struct participant *p = record ? rollout_participant(r, record->machine) : NULL;
	const struct volume_copy *copy = NULL;
	_cleanup_free_ char *offer = change_offer(r, manifest, volume, record);

	if (offer && p && !p->rpc.answer)
		return xasprintf("start machine %s; if it is dead, %s", p->machine, offer);
	if (p && p->rpc.answer)
		copy = volume_listed_find(p->rpc.answer, r->ns, volume, record->generation);
	if (copy && volume_copy_is_complete(copy) && copy->state != COPY_REPLACED)
		return NULL;
	return steal(offer);
}

static enum phase_result refuse(struct rollout *r, const char *volume, const struct failure *why)
{
	return rollout_failf(r, FAILURE_REFUSED, why->hint, "cannot %s volume %s/%s: %s",
			     change_imports(r)	? "import"
			     : change_adopts(r) ? "adopt"
						: "remove",
			     r->ns, volume, why->message);
}

/* Returns a committed service that mounts the volume on `machine` (NULL: anywhere), or NULL. */
static const char *mounted_by(const struct rollout *r, const struct manifest *manifest,
			      const char *volume, const char *machine)
{
	for (size_t i = 0; manifest && i < r->head->n_services; i++) {
		const struct head_service *service = &r->head->services[i];
		const struct service *spec = manifest_service(manifest, service->name);
		bool there = false;

		for (size_t j = 0; j < service->n_slots; j++)
			there |= !machine || streq(service->slots[j].machine, machine);
		for (size_t j = 0; there && spec && j < spec->n_mounts; j++)
			if (streq(spec->mounts[j].volume, volume))
				return service->name;
	}
	return NULL;
}

static int check_answered(const struct participant *p, struct failure *why)
{
	_cleanup_free_ char *hint =
		xasprintf("repeat the command when the machine answers; if it is gone for good, "
			  "first run `ployzctl machine rm --force %s`",
			  p->machine);

	if (p->rpc.answer)
		return 0;
	return failure_set(why, FAILURE_REFUSED, hint, "machine %s does not list its copies%s%s",
			   p->machine, p->rpc.failure.message ? ": " : "",
			   p->rpc.failure.message ? p->rpc.failure.message : "");
}

static int refuse_second_copy(const struct rollout *r, const struct head_volume *record,
			      const char *service, struct failure *why)
{
	const struct volume_change *change = r->request->change;
	_cleanup_(strbuf_clear) struct strbuf hint = STRBUF_INIT;

	if (change_imports(r))
		strbuf_puts(&hint, "import under another name; or, ");
	else if (service && !streq(record->machine, change->machine))
		strbuf_printf(&hint, "to move that data, run `ployzctl migrate %s/%s --to %s`; ",
			      r->ns, service, change->machine);
	strbuf_puts(&hint, "to delete it, ");
	if (service)
		strbuf_printf(&hint, "deploy a manifest without service %s, then ", service);
	strbuf_printf(&hint, "run `ployzctl volume rm %s/%s --on %s --generation %lld`", r->ns,
		      record->name, record->machine, (long long)record->generation);
	return failure_set(why, FAILURE_REFUSED, hint.text,
			   "its record names usable data on machine %s", record->machine);
}

/* Whether the copy to adopt is from a commit that the store has lost. */
static bool adopts_newer(const struct rollout *r, const struct head_volume *record)
{
	const struct volume_change *change = r->request->change;
	const struct volume_copy *copy =
		volume_listed_find(rollout_participant(r, change->machine)->rpc.answer, r->ns,
				   record->name, change->generation);

	return copy && ancestry_has_succeeded(record, copy);
}

/* A record without usable data may be dropped even if a slot mounts it: that slot cannot run. */
static int check_record(const struct rollout *r, const struct manifest *manifest,
			const struct head_volume *record, struct failure *why)
{
	const struct participant *p = rollout_participant(r, record->machine);
	const char *service = mounted_by(r, manifest, record->name, record->machine);
	const struct volume_copy *copy;
	bool usable;

	if (!p || (change_adopts(r) && adopts_newer(r, record)))
		return 0;
	if (check_answered(p, why) < 0)
		return -EHOSTUNREACH;
	copy = volume_listed_find(p->rpc.answer, r->ns, record->name, record->generation);
	usable = volume_copy_is_complete(copy) && copy->state != COPY_REPLACED;
	/* A restored store leaves a sealed copy in doubt, and only an adoption ends that. */
	if (change_adopts(r))
		return usable && copy->state != COPY_SEALED
			       ? refuse_second_copy(r, record, service, why)
			       : 0;
	if (usable && service)
		return volume_refuse_mounted(r->ns, service, record->machine, why);
	return volume_copy_check_unused(copy, r->head, record->machine, why);
}

/* Returns the newest complete copy that is replaced, or that is not, or NULL. */
static const struct volume_copy *newest(const struct volume_listed *listed,
					const struct volume_change *change, bool replaced)
{
	const struct volume_copy *found = NULL;

	for (size_t i = 0; i < listed->n_copies; i++) {
		const struct volume_copy *copy = &listed->copies[i];

		if (volume_copy_is_complete(copy) && copy->state != COPY_KEPT &&
		    (copy->state == COPY_REPLACED) == replaced &&
		    (!change->generation || copy->generation == change->generation) &&
		    (!found || copy->generation > found->generation))
			found = copy;
	}
	return found;
}

static bool has_snapshot(const struct volume_listed *listed)
{
	for (size_t i = 0; i < listed->n_copies; i++)
		if (listed->copies[i].state == COPY_KEPT)
			return true;
	return false;
}

static int choose_copy(struct rollout *r, const struct manifest *manifest,
		       const struct volume_listed *listed, struct failure *why)
{
	struct volume_change *change = r->request->change;
	const struct volume_copy *copy = newest(listed, change, false);
	_cleanup_free_ char *hint = NULL, *offer = NULL;

	if (copy) {
		change->generation = copy->generation;
		r->adopted_driver = copy->driver;
		r->adopts_in_place = copy->capture != NULL;
		return 0;
	}
	copy = newest(listed, change, true);
	offer = adoption_offer(r, manifest);
	if (!copy)
		return failure_set(
			why, FAILURE_REFUSED,
			offer
				?: "run `ployzctl volume ls` to find a copy, or name a volume of "
				   "the container engine with --from",
			"machine %s has %s of it", change->machine,
			has_snapshot(listed) ? "only a standby or snapshots" : "no copy");
	hint = xasprintf("%s%sto go back to that data, repeat the command with `--from %s`",
			 offer ?: "", offer ? "; or, " : "", copy->engine_name);
	return failure_set(why, FAILURE_REFUSED, hint,
			   "machine %s has only a copy that a move has replaced", change->machine);
}

static int64_t next_generation(const struct rollout *r)
{
	const struct head_volume *record = change_dropped(r, r->request->change->volumes[0]);
	int64_t highest = MAX2(r->lease.epoch, record ? record->generation : 1);

	for (size_t i = 0; i < r->n_participants; i++) {
		const struct volume_listed *listed = r->participants[i]->rpc.answer;

		for (size_t j = 0; listed && j < listed->n_copies; j++)
			highest = MAX2(highest, listed->copies[j].generation);
	}
	return MIN2(highest, INT64_MAX - 1) + 1;
}

const struct volume_copy *change_snapshot(const struct rollout *r)
{
	const struct volume_change *change = r->request->change;
	const struct participant *p = NULL;
	const struct volume_listed *listed = NULL;

	if (!change_adopts(r) || change_imports(r) || !change->source)
		return NULL;
	p = rollout_participant(r, change->machine);
	listed = p ? p->rpc.answer : NULL;
	for (size_t i = 0; listed && i < listed->n_copies; i++)
		if (listed->copies[i].capture &&
		    streq(listed->copies[i].engine_name, change->source))
			return &listed->copies[i];
	return NULL;
}

/* An adoption copies to a plain directory, and shares no blocks. */
static void choose_in_place(struct rollout *r, const struct volume_listed *listed)
{
	const struct volume_copy *copy = change_snapshot(r);

	if (!copy || copy->capture->kind == CAPTURE_EXPORT || listed->free_bytes < 0 ||
	    listed->free_bytes >= room_for_copy(MAX2(copy->bytes, (int64_t)0)))
		return;
	r->adopts_in_place = true;
	r->adopted_driver = copy->driver;
	r->request->change->generation = copy->generation;
}

static void find_ancestor(struct rollout *r)
{
	const struct volume_copy *copy = change_snapshot(r);
	const struct head_volume *record =
		copy ? head_volume(r->head, r->request->change->volumes[0], NULL) : NULL;

	if (record && streq(copy->ns, r->ns) && streq(copy->volume, record->name) &&
	    ancestry_of(record, copy) == ANCESTRY_ANCESTOR)
		r->adopted_epoch = ancestry_epoch(copy);
}

static int choose_generation(struct rollout *r, const struct manifest *manifest,
			     struct failure *why)
{
	struct volume_change *change = r->request->change;
	const struct participant *p = rollout_participant(r, change->machine);
	const struct volume_listed *listed = p ? p->rpc.answer : NULL;

	if (!p)
		return failure_set(why, FAILURE_REFUSED, "run `ployzctl machine ls`",
				   "machine %s is not a member", change->machine);
	if (!listed)
		return failure_set(why, FAILURE_REFUSED, NEXT_STATUS,
				   "machine %s does not list its copies", change->machine);
	if (!change->source && !change_imports(r))
		return choose_copy(r, manifest, listed, why);
	if (listed->problem)
		return failure_set(why, FAILURE_REFUSED, listed->hint, "%s", listed->problem);
	change->generation = next_generation(r);
	r->adopted_driver = change_imports(r) ? change->driver : VOLUME_AUTO;
	r->adoption_fits = change->moment && change->snapshot &&
			   listed->free_bytes - listed->superseded_bytes >=
				   room_for_copy(change->snapshot->bytes) +
					   room_reserve(CLAIM_ORDINARY, listed->disk_bytes);
	choose_in_place(r, listed);
	find_ancestor(r);
	return 0;
}

static bool is_adopted_already(const struct rollout *r)
{
	const struct volume_change *change = r->request->change;
	const struct head_volume *record =
		head_volume(r->head, change->volumes[0], change->machine);
	const struct volume_copy *copy =
		volume_listed_find(rollout_participant(r, change->machine)->rpc.answer, r->ns,
				   change->volumes[0], change->generation);

	return record && record->generation == change->generation && copy &&
	       copy->state == COPY_LIVE;
}

/* A removal that names a machine or a generation may leave other copies. No failover is offered,
 * because it needs the record. */
static char *removal_offer(const struct rollout *r)
{
	const struct head_volume *record = change_dropped(r, r->request->change->volumes[0]);

	if (change_adopts(r) || !record || record->mode == VOLUME_SHARED)
		return NULL;
	return change_offer(r, NULL, record->name, record);
}

/* The commit keeps the release, so a rollback to the new revision deploys the same manifest. */
static char *describe(const struct rollout *r, const struct manifest *manifest)
{
	const struct volume_change *change = r->request->change;
	_cleanup_free_ char *volumes = strv_join(change->volumes, ", ");
	_cleanup_free_ char *offer = removal_offer(r);
	const char *service = NULL;
	struct strbuf text = STRBUF_INIT;

	if (change->snapshot)
		return xasprintf("machine %s has snapshot %s of volume %s", change->machine,
				 change->snapshot->name, volumes);
	for (char **volume = change->volumes; *volume && !service; volume++)
		service =
			mounted_by(r, manifest, *volume, change_adopts(r) ? NULL : change->machine);
	if (change_adopts(r))
		strbuf_printf(&text, "volume %s is now recorded on machine %s", volumes,
			      change->machine);
	else
		strbuf_printf(&text, "removed the record%s %s",
			      change->volumes[1] ? "s of volumes" : " of volume", volumes);
	if (r->adopts_in_place && change->source)
		strbuf_printf(&text, ", as %s itself, because there is no room for a copy",
			      change->source);
	/* The command that has named the archive continues with a deploy. */
	if (change_imports(r) && change->source)
		return strbuf_steal(&text);
	if (service && offer)
		strbuf_printf(&text, "; %s", offer);
	else if (service)
		strbuf_printf(&text,
			      "; to start service %s on %s, run `ployzctl rollback %s --to %lld`",
			      service, change_adopts(r) ? "it" : "a new, empty volume", r->ns,
			      (long long)r->head->revision + 1);
	else if (change_adopts(r))
		strbuf_puts(&text, "; to use it, mount it in the manifest and run `ployzctl deploy "
				   "-f FILE`");
	return strbuf_steal(&text);
}

enum phase_result change_judge(struct rollout *r, const struct manifest *manifest)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	const struct head_volume *record;
	bool changes = change_adopts(r);

	if (changes && choose_generation(r, manifest, &why) < 0)
		return refuse(r, r->request->change->volumes[0], &why);
	r->nothing = changes && is_adopted_already(r);
	for (size_t i = 0; !r->nothing && (record = head_volume_at(r->head, i)); i++) {
		if (!drops(r, record))
			continue;
		if (check_record(r, manifest, record, &why) < 0)
			return refuse(r, record->name, &why);
		changes = true;
	}
	r->nothing |= !changes;
	free(r->outcome);
	r->outcome = r->nothing ? xstrdup("nothing to change") : describe(r, manifest);
	return PHASE_DONE;
}

/* --- the commit */

static void drop_records(const struct rollout *r, struct head_volume *records, size_t *count)
{
	size_t kept = 0;

	for (size_t i = 0; i < *count; i++)
		if (drops(r, &records[i]))
			codec_clear(&head_volume_schema, &records[i]);
		else
			records[kept++] = records[i];
	*count = kept;
}

static void set_text(char **field, const char *text)
{
	free(*field);
	*field = xstrdup(text);
}

/* The record is a committed one, so that no deploy creates an empty volume for it. Nothing shows
 * from which snapshots the data descends, unless the record has named this very copy. */
static void add_record(const struct rollout *r, struct head *head)
{
	const struct volume_change *change = r->request->change;
	const struct head_volume *before = head_volume(r->head, change->volumes[0], NULL);
	struct head_volume *record = array_add(head->volumes, head->n_volumes);

	*record = (struct head_volume){
		.name = xstrdup(change->volumes[0]),
		.machine = xstrdup(change->machine),
		.mode = before ? before->mode : VOLUME_EXCLUSIVE,
		.driver = r->adopted_driver ? r->adopted_driver : VOLUME_DIR,
		.generation = change->generation,
		.unsaved = before && before->unsaved,
		.max_pause = before ? before->max_pause : 0,
		.pause_budget = before ? before->pause_budget : 0,
	};
	for (size_t i = 0; before && i < before->n_gaps; i++)
		ancestry_add_gap(record, before->gaps[i].after, before->gaps[i].before);
	if (before && streq(before->machine, record->machine) &&
	    before->generation == record->generation)
		return;
	ancestry_add_gap(record, r->adopted_epoch, r->lease.epoch);
	ancestry_set_rewound(record, r->adopted_epoch, r->lease.epoch);
}

struct head *change_head(const struct rollout *r, const char *now, const char *nonce)
{
	struct head *head = head_closed(r->head, NULL, now, nonce);

	head->revision++;
	head->committed = 0;
	set_text(&head->deploy, r->request->deploy);
	set_text(&head->verb, r->request->verb);
	set_text(&head->operator_, r->request->operator_);
	set_text(&head->from, r->request->from);
	set_text(&head->why, r->request->why);
	set_text(&head->at, now);
	drop_records(r, head->volumes, &head->n_volumes);
	drop_records(r, head->uncommitted, &head->n_uncommitted);
	if (!change_adopts(r))
		return head;
	add_record(r, head);
	head_forget_branch(r, head);
	return head;
}

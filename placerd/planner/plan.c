/* Plan (pure): computes the actions of a deploy from a manifest, the committed state and the
 * machines. */
#include "placerd/planner/copy-memory.h"
#include "placerd/planner/branch-values.h"
#include "placerd/planner/reruns.h"
#include "placerd/planner/old-writers.h"
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

#include "lib/model/namespace/operations.h"
#include "lib/model/rules/safeguards.h"

static struct placing placing_of(struct planning *planning, const struct service *service)
{
	const struct plan_input *input = planning->input;
	struct placing placing = { .planning = planning, .service = service };

	placing.head = input->head ? head_service(input->head, service->name) : NULL;
	placing.before = placing.head && input->before
				 ? manifest_service(input->before, service->name)
				 : NULL;
	placing.pinned = input->digests ? pairs_get(input->digests, service->name) : NULL;
	if (input->relocation && !placing.pinned && placing.head)
		placing.pinned = placing.head->digest;
	placing.update = service_update(input->manifest, service, &placing.why_update);
	image_find(&placing);
	return placing;
}

static size_t service_index(const struct manifest *manifest, const char *name)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (streq(manifest->services[i].name, name))
			return i;
	return manifest->n_services;
}

/* Orders the plan's slots by the service's position in the manifest, then by slot number; removals
 * come last. */
static int compare_rows(const void *a, const void *b, void *userdata)
{
	const struct plan_slot *x = a, *y = b;
	size_t i = service_index(userdata, x->service), j = service_index(userdata, y->service);
	bool x_removed = x->action == SLOT_REMOVE, y_removed = y->action == SLOT_REMOVE;
	int by_name;

	if (x_removed != y_removed)
		return x_removed ? 1 : -1;
	if (i != j)
		return i < j ? -1 : 1;
	by_name = strcmp(x->service, y->service);
	if (by_name)
		return by_name;
	return x->slot < y->slot ? -1 : x->slot > y->slot;
}

static void warn_unreachable(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct machine_view *view = planning->hosts[i].view;

		if (view->probe)
			continue;
		strv_push(&planning->plan->unreachable, xstrdup(view->member->id));
		plan_warn(planning, WARNING_MACHINE_UNREACHABLE, OBJECT_OF(view->member->id),
			  NEXT_NONE, "machine %s %s%s%s", view->member->id,
			  host_absence(&planning->hosts[i]), view->probe_error ? ": " : "",
			  view->probe_error ?: "");
	}
}

static void warn_open(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	const struct open_deploy *open = input->head ? input->head->open : NULL;

	if (!open || (input->deploy && streq(open->deploy, input->deploy)))
		return;
	plan_warn(planning, WARNING_DEPLOY_OPEN, OBJECT_OF(planning->plan->ns), NEXT_NONE,
		  "deploy %s of this namespace has been open since %s on machine %s%s%s: this plan "
		  "does not include its changes",
		  open->deploy, open->since ? open->since : "an unknown time",
		  open->machine ? open->machine : "unknown", open->operator_ ? ", started by " : "",
		  open->operator_ ? open->operator_ : "");
}

/* Whether the namespace's committed manifest is no longer in the store. */
static bool manifest_missing(const struct plan_input *input)
{
	return input->head && input->head->hash && input->head->revision && !input->before;
}

static void warn_missing(struct planning *planning)
{
	const struct plan_input *input = planning->input;

	if (manifest_missing(input))
		plan_warn(planning, WARNING_MANIFEST_MISSING, OBJECT_OF(planning->plan->ns),
			  NEXT_NONE,
			  "the committed manifest (revision %lld, entry %lld of " STREAM_MANIFESTS
			  ") is not in the store: instances are compared only by their hash, and "
			  "this deploy stores its manifest again",
			  (long long)input->head->revision, (long long)input->head->release);
	for (size_t i = 0; i < input->n_others; i++) {
		const struct namespace_view *other = &input->others[i];

		if (other->head->n_services && !other->manifest)
			plan_warn(planning, WARNING_MANIFEST_MISSING, OBJECT_OF(other->head->ns),
				  NEXT_NONE,
				  "the committed manifest of namespace %s is not in the store: the "
				  "memory and CPU requests of its instances are not counted",
				  other->head->ns);
	}
}

/* Whether the plan does anything other than keep every committed instance. */
static bool slots_change(const struct planning *planning)
{
	const struct plan *plan = planning->plan;
	const struct head *head = planning->input->head;
	size_t committed = 0;

	for (size_t i = 0; head && i < head->n_services; i++)
		committed += head->services[i].n_slots;
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_KEEP)
			return true;
	/* A committed slot that is missing from the plan is on an unavailable machine. */
	return plan->n_slots != committed;
}

static void find_changes(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	struct plan *plan = planning->plan;
	bool committed = input->head && input->head->revision > 0;

	if (committed)
		plan->changes = !planning->same_manifest || (input->for_good && input->head->down);
	else
		plan->changes = input->manifest->n_services || input->manifest->n_volumes ||
				input->manifest->grants.count;
	plan->changes |= manifest_missing(input);
	/* The committed manifest may have another hash than an earlier version gave it. */
	if (input->relocation)
		plan->changes = false;
	/* A refused plan always counts as a change. */
	plan->changes |= plan->n_refusals > 0 || slots_change(planning) || volumes_change(planning);
	for (size_t i = 0; i < plan->n_routes; i++)
		plan->changes |= plan->routes[i].action != ROUTE_KEEP;
	plan->removes_all = committed && input->head->n_services && !input->manifest->n_services;
	if (plan->removes_all)
		plan_warn(planning, WARNING_REMOVES_ALL, OBJECT_OF(plan->ns), NEXT_NONE,
			  "this plan removes everything in namespace %s", plan->ns);
}

static void warn_host_network(struct planning *planning, const struct service *service)
{
	if (service->host_network && !privileges_unlimited(planning->plan->ns) &&
	    (service->n_routes || planning->n_placings > 1))
		plan_warn(planning, WARNING_HOST_NETWORK, OBJECT_OF(service->name), NEXT_NONE,
			  "service %s uses the host's network: routes and other services cannot "
			  "reach it by its name",
			  service->name);
}

/* Such a service runs where its volume is. If it came first, it would decide that place, and of a
 * volume that was shared it could choose a copy that the other services have not written. */
static bool follows_volume(const struct placing *placing)
{
	const struct service *service = placing->service;

	for (size_t i = 0; service->replicas == REPLICAS_GLOBAL && i < service->n_mounts; i++)
		if (volume_binds(placing->planning, &service->mounts[i]))
			return true;
	return false;
}

/* The order in which services get the machines' capacity. */
enum turn { TURN_ORDINARY, TURN_FOLLOWS_VOLUME, TURN_BYSTANDER, TURNS };

static enum turn turn_of(const struct placing *placing)
{
	if (placing->bystander)
		return TURN_BYSTANDER;
	return follows_volume(placing) ? TURN_FOLLOWS_VOLUME : TURN_ORDINARY;
}

static bool may_follow(const struct placing *placing)
{
	return placing->service->replace_with || placing->service->follow_addresses;
}

/* With several regions, a service's dependencies are placed first, so that it can follow them. */
static void place_service(struct placing *placing, enum turn turn, bool *placed)
{
	struct planning *planning = placing->planning;
	char *const *names = planning->has_regions ? placing->service->depends_on : NULL;

	if (turn_of(placing) != turn || placed[placing - planning->placings])
		return;
	placed[placing - planning->placings] = true;
	for (; names && *names; names++) {
		struct placing *dependency = plan_placing(planning, *names);

		if (dependency)
			place_service(dependency, turn, placed);
	}
	if (!paths_refuse_failover(placing))
		slots_place(placing);
	warn_host_network(planning, placing->service);
	renewal_check(placing);
	if (!may_follow(placing))
		image_plan(placing);
}

static void plan_services(struct planning *planning, enum turn turn)
{
	_cleanup_free_ bool *placed = xcalloc(planning->n_placings + 1, sizeof(*placed));

	/* Existing slots are handled first, so that new slots get only the remaining capacity. */
	for (size_t i = 0; i < planning->n_placings; i++)
		if (turn_of(&planning->placings[i]) == turn)
			slots_stay(&planning->placings[i]);
	for (size_t i = 0; i < planning->n_placings; i++)
		place_service(&planning->placings[i], turn, placed);
}

static void plan_deploy(struct planning *planning)
{
	volumes_check(planning);
	renewal_plan(planning);
	reruns_find(planning);
	routes_check(planning);
	for (size_t i = 0; i < planning->n_placings; i++)
		slots_select(&planning->placings[i]);
	bystanders_plan(planning);
	for (enum turn turn = TURN_ORDINARY; turn < TURNS; turn++)
		plan_services(planning, turn);
	slots_replace_with(planning);
	for (size_t i = 0; i < planning->n_placings; i++)
		if (may_follow(&planning->placings[i]))
			image_plan(&planning->placings[i]);
	slots_remove_services(planning);
}

/* Whether the manifest has exactly the committed services. */
static bool has_committed_services(const struct planning *planning)
{
	const struct head *head = planning->input->head;

	for (size_t i = 0; i < planning->n_placings; i++)
		if (!planning->placings[i].head)
			return false;
	return head && head->n_services == planning->n_placings;
}

/* A committed slot holds its ports until the clean-up, whether it moves or not. */
static void claim_ports(const struct placing *placing)
{
	for (size_t i = 0; i < placing->head->n_slots; i++) {
		struct host *host = host_find(placing->planning, placing->head->slots[i].machine);

		if (host)
			host_claim(host, placing->planning->plan->ns, placing->service);
	}
}

/* A relocation changes neither routes nor the manifest, so a policy that has become stricter since
 * the commit refuses it only if a new instance would lack a privilege. */
static void plan_relocation(struct planning *planning)
{
	const struct relocation *relocation = planning->input->relocation;

	if (!has_committed_services(planning)) {
		plan_refuse(planning, NULL, "run the command again",
			    "cannot move slots of namespace %s: the request lacks the committed "
			    "manifest",
			    planning->plan->ns);
		return;
	}
	for (size_t i = 0; i < planning->n_placings; i++)
		if (!relocation_restarts(relocation, planning->placings[i].service->name))
			claim_ports(&planning->placings[i]);
	if (relocation->restart)
		restart_plan(planning);
	else if (relocation->service)
		migrate_plan(planning);
	else if (relocation->from)
		drain_plan(planning);
	else
		rebalance_plan(planning);
	slots_replace_with(planning);
	for (size_t i = 0; i < planning->n_placings; i++)
		image_plan(&planning->placings[i]);
}

static void plan_slots(struct planning *planning)
{
	const struct manifest *manifest = planning->input->manifest;
	struct plan *plan = planning->plan;

	for (size_t i = 0; i < manifest->n_services; i++)
		*array_add(planning->placings, planning->n_placings) =
			placing_of(planning, &manifest->services[i]);
	diff_plan(planning);
	paths_find(planning);
	copy_memory_plan(planning);
	if (!quota_check_limits(planning))
		return;
	if (planning->input->relocation)
		plan_relocation(planning);
	else
		plan_deploy(planning);
	held_check(planning);
	quota_check(planning);
	followers_reconnect(planning);
	for (size_t i = 0; i < planning->n_placings; i++) {
		obstacle_warn(&planning->placings[i]);
		reruns_plan(&planning->placings[i]);
		hazards_plan(&planning->placings[i]);
		paths_plan_new(&planning->placings[i]);
	}
	if (plan->n_slots)
		qsort_r(plan->slots, plan->n_slots, sizeof(*plan->slots), compare_rows,
			(void *)manifest);
	old_writers_plan(planning);
	jobs_plan(planning);
	stuck_warn(planning);
	local_warn_apart(planning);
	firewall_warn(planning);
	if (!planning->input->relocation)
		slots_warn_unready(planning);
}

/* Frees everything except the plan. */
static void planning_clear(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		free(planning->placings[i].kept);
		free(planning->placings[i].lost);
		free(planning->placings[i].near_data);
		build_clear(&planning->placings[i].build);
	}
	free(planning->placings);
	hosts_free(planning);
	head_free(planning->wanted);
	free(planning->listens);
	map_clear(&planning->hashes, free);
}

static bool is_committed(const struct plan_input *input, const char *hash)
{
	_cleanup_free_ char *before = nullptr;

	if (!input->head)
		return false;
	if (input->before == input->manifest)
		return true;
	before = input->has_split_hash ? manifest_hash(input->before) : nullptr;
	return streq(hash, before ?: input->head->hash);
}

static struct plan *make(const struct plan_input *input)
{
	_cleanup_(planning_clear) struct planning planning = {
		.input = input,
		.wanted = codec_new(&head_schema),
		.plan = codec_new(&plan_schema),
	};
	struct plan *plan = planning.plan;

	plan->ns = xstrdup(input->manifest->ns);
	plan->head = (int64_t)input->entry;
	plan->sequence = (int64_t)input->sequence;
	plan->revision = input->head ? input->head->revision : 0;
	plan->hash = manifest_hash(input->manifest);
	planning.same_manifest = is_committed(input, plan->hash);
	plan->is_committed = planning.same_manifest && !streq(plan->hash, input->head->hash);
	planning.wanted->ns = xstrdup(plan->ns);
	for (size_t i = 0; i < input->manifest->n_services; i++)
		head_add_service(planning.wanted, input->manifest, &input->manifest->services[i]);
	head_take_routes(planning.wanted, input->manifest);
	listens_make(&planning);
	hosts_make(&planning);
	warn_unreachable(&planning);
	warn_open(&planning);
	warn_missing(&planning);
	paths_check_branches(&planning);
	branch_values_check_env(&planning);
	plan_slots(&planning);
	owners_take_over(&planning);
	participants_plan(&planning);
	spares_plan(&planning);
	volumes_plan(&planning);
	emptied_warn(&planning);
	routes_plan(&planning);
	followers_await_routes(&planning);
	ports_plan(&planning);
	find_changes(&planning);
	renewal_snapshots(&planning);
	diff_traffic(&planning);
	return plan;
}

struct plan *plan_make(const struct plan_input *input)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	const struct lineage *lineage = safeguards_lineage(input->head, VERB_DEPLOY);
	const bool protects = lineage && (lineage->auth || lineage->tls);
	struct plan_input completed = *input;
	struct plan *plan = NULL;

	/* The simulation of a recovery plans the committed manifest many times. */
	if (input->manifest == input->before)
		return make(input);
	/* leased does the same, so that no client can remove the protection of a branch. */
	if (protects) {
		completed.manifest = manifest = codec_copy(&manifest_schema, input->manifest);
		safeguards_apply(lineage, input->head, manifest);
	}
	plan = make(&completed);
	branch_values_check_secrets(plan, input);
	return plan;
}

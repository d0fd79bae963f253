/* Loss (pure decision): what stops with some machines, and what the commands of a recovery bring
 * back. */
#include "placerd/recovery/recovery.h"

#include "lib/model/namespace/published.h"
#include "lib/model/rules/outside.h"

static bool answers(const struct scenario *scenario, const char *machine)
{
	const struct machine_view *view = scenario_machine(scenario, machine);

	return view && view->probe;
}

/* Whether the store keeps its quorum. A removal always keeps the quorum, because the store is moved
 * first. */
static bool keeps_quorum(const struct scenario *scenario)
{
	const struct risk_request *request = scenario->input->request;
	size_t count = 0;

	for (char **store = request->stores; store && *store; store++)
		count += answers(scenario, *store);
	return request->removed || 2 * count > strv_count(request->stores);
}

/* --- what stops */

static bool is_hit(const struct scenario *scenario, const struct head_service *service)
{
	for (size_t i = 0; i < service->n_slots; i++)
		if (strv_contains(scenario->lost, service->slots[i].machine))
			return true;
	return false;
}

/* Whether the service has run to completion, so that its loss stops no dependent service. */
static bool has_finished(const struct scenario *before, const struct head_service *service)
{
	const struct host host = { .view = scenario_machine(before, service->slots[0].machine) };
	const struct instance *instance =
		host.view ? host_instance(&host, service->slots[0].instance) : NULL;

	return instance && instance->finished;
}

/* The cluster before and after the loss. */
struct comparison {
	struct scenario before, after;
	struct risk_loss *loss;
};

static void comparison_clear(struct comparison *comparison)
{
	scenario_clear(&comparison->before);
	scenario_clear(&comparison->after);
}

/* Returns a service (borrowed) that stops, and on which this one depends, also through others. */
static const char *stopped_dependency(const struct comparison *c, const struct namespace_view *view,
				      const char *name)
{
	_cleanup_(strv_freep) char **needed = NULL;

	if (view->manifest)
		dependencies_add(view->manifest, manifest_service(view->manifest, name), &needed);
	for (char **other = needed; other && *other; other++) {
		const struct head_service *service = head_service(view->head, *other);

		if (service && is_hit(&c->after, service) && !scenario_ready(&c->after, service) &&
		    !has_finished(&c->before, service))
			return service->name;
	}
	return NULL;
}

/* Returns the image's VOLUME paths without a mount, for an instance that no machine lists. Adds a
 * note if the image is unknown too. */
static char **possible_image_data(const struct comparison *c, const struct namespace_view *view,
				  const struct service *spec)
{
	const struct image_seen *image =
		scenario_image(&c->before, NULL, head_service(view->head, spec->name)->digest);

	if (!image)
		strv_push_unique(
			&c->loss->notes,
			xasprintf("%s: if the image of service %s has a VOLUME without a mount, "
				  "that data has no copy",
				  view->head->ns, spec->name));
	return service_unmounted(spec, image);
}

/* Takes ownership of `what`. The application comes back without data that the manifest declines. */
static void add_outside(const struct comparison *c, const struct service *spec, const char *target,
			char *what)
{
	_cleanup_free_ char *text = what;

	if (spec && outside_is_declined(spec, target))
		strv_push_unique(&c->loss->notes,
				 xasprintf("%s has no copy, as `backup_exclude` permits", text));
	else
		strv_push_unique(&c->loss->uncopied, steal(text));
}

static void add_uncopied(const struct comparison *c, const struct namespace_view *view,
			 const char *name, const struct slot *slot)
{
	const struct service *spec = view->manifest ? manifest_service(view->manifest, name) : NULL;
	const struct host host = { .view = scenario_machine(&c->before, slot->machine) };
	const struct instance *instance = host.view ? host_instance(&host, slot->instance) : NULL;
	_cleanup_(strv_freep) char **paths = NULL;

	for (size_t i = 0; spec && i < spec->n_mounts; i++)
		if (outside_is_host_data(&spec->mounts[i]))
			add_outside(c, spec, spec->mounts[i].target,
				    xasprintf("host path %s of service %s/%s", spec->mounts[i].bind,
					      view->head->ns, name));
	for (size_t i = 0; instance && i < instance->image_data.count; i++)
		strv_push(&paths, xstrdup(instance->image_data.items[i].key));
	if (!instance && spec)
		paths = possible_image_data(c, view, spec);
	for (char **path = paths; path && *path; path++)
		add_outside(c, spec, *path,
			    xasprintf("the image's VOLUME %s of service %s/%s", *path,
				      view->head->ns, name));
}

/* Adds the data that the services without slots have left in their images' VOLUMEs. */
static void add_left(const struct comparison *c, const struct namespace_view *view,
		     const struct machine_view *machine)
{
	const struct volume_listed *listed = machine && view->manifest ? machine->copies : nullptr;

	for (size_t i = 0; listed && i < listed->n_image_data; i++) {
		const struct volume_copy *copy = &listed->image_data[i];
		const struct service *spec =
			copy->state == COPY_REPLACED && outside_is_current(view->head, copy)
				? manifest_service(view->manifest, copy->service)
				: nullptr;

		if (spec && !service_mounts_path(spec, copy->target))
			add_outside(c, spec, copy->target,
				    xasprintf("the image's VOLUME %s of service %s/%s",
					      copy->target, copy->ns, copy->service));
	}
}

/* No plan shows that the registry will accept the login. The planner itself refuses an image that
 * cannot be pulled. */
static bool needs_registry(const struct scenario *after, const struct namespace_view *view,
			   const struct head_service *service)
{
	const struct offsite_saved *saved =
		offsite_saved_of(after->input->request->offsite, view->head->ns);
	const struct service *spec =
		view->manifest ? manifest_service(view->manifest, service->name) : nullptr;

	return spec && spec->pull != PULL_NEVER && service->reference &&
	       scenario_answering(after) && !scenario_ready(after, service) &&
	       !scenario_image(after, nullptr, service->digest) &&
	       !(saved && strv_contains(saved->images, service->digest));
}

static void add_service(const struct comparison *c, const struct namespace_view *view,
			const struct head_service *service)
{
	const struct head *head = view->head;
	const char *needs = stopped_dependency(c, view, service->name);
	struct risk_service *row = NULL;

	if (!service->n_slots || (!needs && !is_hit(&c->after, service)))
		return;
	row = array_add(c->loss->services, c->loss->n_services);
	*row = (struct risk_service){ .ns = xstrdup(head->ns),
				      .service = xstrdup(service->name),
				      .replicas = (int64_t)service->n_slots,
				      .left = scenario_ready(&c->after, service),
				      .needs = xstrdup(needs) };
	for (size_t i = 0; i < head->n_routes; i++)
		if (streq(head->routes[i].service, service->name))
			strv_push(&row->routes, xstrdup(head->routes[i].key));
	for (size_t i = 0; i < service->n_slots; i++)
		if (strv_contains(c->after.lost, service->slots[i].machine))
			add_uncopied(c, view, service->name, &service->slots[i]);
	if (is_hit(&c->after, service) && needs_registry(&c->after, view, service))
		strv_push(&c->loss->pulled, xasprintf("%s/%s", head->ns, service->name));
}

/* --- what returns */

static const struct namespace_view *view_of(const struct scenario *scenario,
					    const struct risk_service *row)
{
	const struct namespace_view *view = scenario->namespaces;

	while (!streq(view->head->ns, row->ns))
		view++;
	return view;
}

static void add_ports(const struct comparison *c, struct risk_service *row)
{
	const struct namespace_view *old = view_of(&c->before, row), *new = view_of(&c->after, row);
	_cleanup_(published_clear) struct published_ports before = { 0 };
	struct published_ports after = { 0 };

	published_add_committed(&before, old->manifest, head_service(old->head, row->service),
				NULL);
	published_add_committed(&after, new->manifest, head_service(new->head, row->service),
				c->after.lost);
	published_compare(&after, &before);
	row->ports = after.ports;
	row->n_ports = after.n_ports;
}

static void judge_service(const struct scenario *scenario, struct risk_service *row)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", row->ns, row->service);
	const struct namespace_view *view = view_of(scenario, row);
	const struct head_service *service = head_service(view->head, row->service);
	const char *reason = map_get(&scenario->reasons, key);

	row->recovered = scenario_ready(scenario, service);
	if (!view->manifest)
		reason = "its manifest is not in the store";
	if (scenario_missing(scenario, view, service))
		row->reason = xstrdup(reason ?: "no other machine can take it");
}

/* Returns whether a deploy brings something back. */
static bool recover_namespace(struct scenario *scenario, struct namespace_view *view,
			      struct risk_loss *loss)
{
	_cleanup_(volumes_clear) struct planned_failover failover = { 0 };
	bool has_machine = false;

	if (!scenario_concerns(scenario, view->head))
		return false;
	has_machine = scenario_answering(scenario);
	failover_begin(&failover, scenario, view);
	volumes_rank(&failover);
	if (has_machine)
		volumes_choose(&failover);
	else
		volumes_choose_saved(&failover);
	volumes_report(&failover, loss);
	return has_machine && failover_commit(&failover, loss);
}

/* Activates one answering machine if none is active, because nothing starts on a drained
 * machine. */
static void activate_one(struct scenario *scenario)
{
	const struct member *drained = NULL;

	for (size_t i = 0; i < scenario->n_machines; i++) {
		const struct machine_view *view = &scenario->machines[i];

		if (view->probe && view->member->life_cycle == MACHINE_ACTIVE)
			return;
		if (view->probe && !drained)
			drained = view->member;
	}
	if (!drained)
		return;
	scenario_activate(scenario, drained);
	scenario_command(scenario, "machine activate %s", drained->id);
}

/* Adds the commands that `failover` leaves to the operator; they need the store. Without a majority
 * of witnesses, only its removal makes a machine count as lost. */
static void prepare(struct scenario *scenario, const struct risk_loss *loss)
{
	if (!loss->changes)
		scenario_command(scenario, "recover");
	if (!liveness_is_majority(scenario_answering(scenario), scenario->n_machines - 1))
		for (char *const *machine = scenario->lost; *machine; machine++)
			scenario_remove(scenario, *machine);
	activate_one(scenario);
	if (!loss->changes && strv_count(scenario->commands) == 1)
		strv_free(steal(scenario->commands));
}

static void recover(struct scenario *scenario, struct risk_loss *loss)
{
	_cleanup_free_ char *machines = strv_join(scenario->lost, " ");
	bool deploys = false;

	prepare(scenario, loss);
	for (size_t i = 0; i < scenario->n_namespaces; i++)
		deploys |= recover_namespace(scenario, &scenario->namespaces[i], loss);
	if (!deploys)
		strv_free(steal(scenario->commands));
	if (deploys || !loss->changes)
		scenario_command(scenario, "failover %s%s", machines,
				 scenario->input->request->leave_paths ? " --leave-paths" : "");
	for (size_t i = 0; i < loss->n_services; i++)
		judge_service(scenario, &loss->services[i]);
}

/* Judges whether the service returns from the revision in the backup. Skips the checks of manifest
 * and image for a record of an earlier version, which lists neither. */
static void judge_restored(const struct scenario *scenario, struct risk_service *row,
			   struct risk_loss *loss)
{
	const struct offsite_saved *saved =
		offsite_saved_of(scenario->input->request->offsite, row->ns);
	const struct head *head = view_of(scenario, row)->head;
	const struct head_service *service = head_service(head, row->service);

	if (!saved) {
		row->reason = xstrdup("no off-site backup has its namespace");
		return;
	}
	if (saved->hash && !streq(saved->hash, head->hash))
		strv_push_unique(
			&loss->uncopied,
			xasprintf("the changes of the manifest of %s since its last backup",
				  row->ns));
	if (saved->hash && !service->reference && !strv_contains(saved->images, service->digest))
		row->reason = xstrdup("neither the backup nor a registry has its present image");
	row->recovered = row->reason ? 0 : row->replicas;
}

/* Plans the recovery when no machine is left. Plans no deploys, because the new machines are not
 * known. */
static void restore_cluster(struct scenario *scenario, struct risk_loss *loss)
{
	const struct offsite_state *offsite = scenario->input->request->offsite;

	for (size_t i = 0; i < scenario->n_namespaces; i++)
		recover_namespace(scenario, &scenario->namespaces[i], loss);
	for (size_t i = 0; i < loss->n_services; i++)
		judge_restored(scenario, &loss->services[i], loss);
	if (!offsite || !offsite->n_saved) {
		strv_push(&loss->uncopied, xstrdup("the manifests, secrets and certificates"));
		return;
	}
	scenario_command(scenario, "init CLUSTER");
	scenario_command(scenario, "offsite restore --from RECOVERY-FILE");
}

static bool is_complete(const struct risk_loss *loss)
{
	for (size_t i = 0; i < loss->n_services; i++)
		if (loss->services[i].reason)
			return false;
	for (size_t i = 0; i < loss->n_volumes; i++)
		if (loss->volumes[i].copy == RISK_NO_COPY)
			return false;
	return !loss->uncopied && !loss->pulled;
}

/* Drops the services that keep running and recover in full, so that an answer for 200 machines fits
 * into one message. */
static void drop_unharmed(struct risk_loss *loss)
{
	size_t kept = 0;

	for (size_t i = 0; i < loss->n_services; i++) {
		struct risk_service *row = &loss->services[i];

		if (row->left && !row->needs && !row->reason)
			codec_clear(&risk_service_schema, row);
		else
			loss->services[kept++] = *row;
	}
	loss->n_services = kept;
}

void loss_plan(const struct recovery_input *input, char *const *lost, struct risk_loss *ret)
{
	_cleanup_(comparison_clear) struct comparison c = { .loss = ret };

	scenario_begin(&c.before, input, NULL);
	scenario_begin(&c.after, input, lost);
	ret->machines = strv_copy(lost);
	ret->changes = keeps_quorum(&c.after);
	for (size_t i = 0; i < c.after.n_namespaces; i++) {
		const struct namespace_view *view = &c.after.namespaces[i];

		for (size_t j = 0; j < view->head->n_services; j++)
			add_service(&c, view, &view->head->services[j]);
		for (char *const *machine = lost; machine && *machine; machine++)
			add_left(&c, view, scenario_machine(&c.before, *machine));
	}
	if (scenario_answering(&c.after))
		recover(&c.after, ret);
	else
		restore_cluster(&c.after, ret);
	for (size_t i = 0; i < ret->n_services; i++)
		add_ports(&c, &ret->services[i]);
	if (strv_count(c.after.commands))
		ret->commands = steal(c.after.commands);
	ret->complete = is_complete(ret);
	if (!input->request->machines)
		drop_unharmed(ret);
}

/* Bus: the requests that agentd serves. */
#include "agentd/agentd.h"
#include "agentd/instance/sockets.h"
#include "agentd/watch/disks.h"
#include "agentd/deploy/takeover.h"
#include "agentd/image/bases.h"
#include "agentd/instance/succession.h"
#include "agentd/reseal.h"
#include "lib/model/rules/safeguards.h"

static void answer_instance(struct bus_call *call, const struct agentd *agentd, const char *id)
{
	const struct agent_instance answer = queries_describe(agentd, facts_get(agentd->facts, id));

	bus_call_ok(call, &answer);
}

static bool id_valid(struct bus_call *call, const char *what, const char *id)
{
	if (id && instance_id_valid(id))
		return true;
	bus_call_failf(call, FAILURE_INVALID, "use only a-z, 0-9, hyphens and dots",
		       "cannot execute a command for %s '%.80s': the id is invalid", what,
		       id ? id : "");
	return false;
}

static bool engine_available(struct bus_call *call, const struct agentd *agentd)
{
	const char *machine = agentd->config->daemon.machine;

	if (agentd->daemon->stopping) {
		bus_call_failf(call, FAILURE_UNREACHABLE, "retry when agentd has restarted",
			       "cannot execute a command on machine %s: its agentd is stopping",
			       machine);
		return false;
	}
	if (agentd->engine->up && agentd->adopted)
		return true;
	bus_call_failf(call, FAILURE_ENGINE,
		       "run `docker info` on that machine to check the engine",
		       "cannot reach the container engine on machine %s: %s", machine,
		       agentd->engine->error ? agentd->engine->error
					     : "agentd has not listed the containers yet");
	return false;
}

/* Refuses a service that no valid manifest can contain; such a request suggests a stolen daemon
 * password. */
static bool is_permitted(struct bus_call *call, const struct agent_command *command,
			 const struct service *service, const struct volume *volumes,
			 size_t n_volumes)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (container_permit(command->ns, service, volumes, n_volumes, &failure) == 0)
		return true;
	bus_call_fail(call, &failure);
	return false;
}

/* Refuses a service that violates the namespace's policy; placerd never plans such a service. */
static bool is_within_policy(struct bus_call *call, const struct agentd *agentd,
			     const struct agent_command *command, const struct service *service)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (policies_permit(agentd, command, service, &failure) == 0)
		return true;
	bus_call_fail(call, &failure);
	return false;
}

/* Completes `generations`, to which `volumes` refers, and refuses a copy that is not usable. */
static bool choose_copies(struct bus_call *call, const struct agentd *agentd,
			  const struct agent_command *command, const struct service *service,
			  const struct volume_set *volumes, struct pairs *generations)
{
	const struct head_seen *seen = heads_get(agentd->heads, command->ns);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	mounts_choose(service, seen->head, agentd->config->daemon.machine, generations);
	if (mounts_permit(agentd, command, service, volumes, &failure) == 0)
		return true;
	bus_call_fail(call, &failure);
	return false;
}

/* An instance is not started without a network, or if its fact cannot be published. */
static bool may_start(struct bus_call *call, const struct agentd *agentd, const char *ns,
		      const struct service *service)
{
	const struct failure *refused = facts_refused(agentd->facts, ns);
	const char *problem;

	if (!service->name || !name_valid(service->name)) {
		bus_call_failf(
			call, FAILURE_INVALID, "give the service a valid name",
			"cannot start a service on machine %s: the service has no valid name",
			agentd->config->daemon.machine);
		return false;
	}
	if (refused) {
		bus_call_fail(call, refused);
		return false;
	}
	problem = agentd->network.error ? agentd->network.error : filter_problem(agentd->filter);
	if (!problem)
		return true;
	bus_call_failf(call, FAILURE_NOT_READY,
		       "retry when `ployzctl status` reports the machine as ready",
		       "cannot start service %s on machine %s: %s", service->name,
		       agentd->config->daemon.machine, problem);
	return false;
}

static void fail_unsaved(struct bus_call *call, const struct agentd *agentd)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	locks_failure(agentd, &failure);
	bus_call_fail(call, &failure);
}

/* --- locks */

static struct instance_use *uses_of(const struct agentd *agentd, size_t *ret_count)
{
	struct instance_use *uses = NULL;

	*ret_count = 0;
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		const struct control *control = i->value;
		struct instance_use *use;

		if (!control->service || states_is_end((enum instance_state)control->fact->state))
			continue;
		use = array_add(uses, *ret_count);
		*use = (struct instance_use){ control->fact->ns,
					      control->fact->service,
					      control->fact->deploy,
					      control->service->resources.memory,
					      control->service->resources.cpus,
					      control->service };
	}
	return uses;
}

static bool reservation_fits(const struct agentd *agentd, const struct agent_lock *lock,
			     struct failure *failure)
{
	struct capacity capacity = { agentd->engine->memory, (double)agentd->engine->cpus, NULL,
				     0 };
	_cleanup_free_ struct instance_use *uses = uses_of(agentd, &capacity.n_uses);

	capacity.uses = uses;
	return reservations_fit(&agentd->locks, lock, &capacity, boot_now_usec(), failure) >= 0;
}

static void answer_locked(struct bus_call *call, const struct agentd *agentd, const char *ns)
{
	struct agent_locked answer = { NULL, 0 };

	list_instances(agentd, ns, &answer.instances, &answer.n_instances);
	bus_call_ok(call, &answer);
	codec_clear(&agent_locked_schema, &answer);
}

static void execute_lock(struct bus_call *call, void *object, void *userdata)
{
	struct agentd *agentd = userdata;
	const struct agent_lock *order = object;
	const char *ns = order->command.ns;
	const struct lock *lock = locks_get(&agentd->locks, ns);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *before = NULL, *after = NULL;
	bool other;

	if (!reservation_fits(agentd, order, &failure)) {
		bus_call_fail(call, &failure);
		return;
	}
	before = locks_encode(&agentd->locks);
	if (lock && lock->last_deploy && !streq(lock->last_deploy, order->command.deploy))
		progress_forget_reader(agentd, lock->last_deploy);
	other = locks_take(&agentd->locks, order, boot_now_usec());
	abort_locked(agentd->aborts, ns, order->command.deploy);
	after = locks_encode(&agentd->locks);
	/* A plain renewal changes no saved field, so it needs no write. */
	if ((!json_equal(before, after) || agentd->locks.unsaved) && locks_save(agentd) < 0) {
		locks_release(&agentd->locks, ns, order->command.deploy);
		locks_ended(agentd);
		fail_unsaved(call, agentd);
		return;
	}
	timer_arm_within(agentd->lapse, LOCK_TERM_USEC);
	if (other) {
		facts_forget(agentd->facts, ns, &agentd->controls);
		images_forget(agentd->images, ns);
		records_forget(agentd->records, ns);
		runs_sweep(agentd->runs, ns, order->command.deploy);
	}
	answer_locked(call, agentd, ns);
}

static void execute_unlock(struct bus_call *call, void *object, void *userdata)
{
	struct agentd *agentd = userdata;
	const struct agent_command *command = &((const struct agent_unlock *)object)->command;

	if (locks_release(&agentd->locks, command->ns, command->deploy)) {
		/* Force the head to be read again if a late command arrives. */
		heads_forget(agentd->heads, command->ns);
		agentd->locks.unsaved = true;
		locks_ended(agentd);
	}
	bus_call_ok(call, NULL);
}

/* --- instances */

static void execute_prepare(struct bus_call *call, void *object, void *userdata)
{
	struct agentd *agentd = userdata;

	if (engine_available(call, agentd))
		images_prepare(agentd->images, object, call);
}

static struct control *control_of_order(struct agentd *agentd, const struct agent_start *order)
{
	struct instance *fact = codec_new(&instance_schema);
	struct control *control;

	fact->id = xstrdup(order->instance);
	fact->ns = xstrdup(order->command.ns);
	fact->service = xstrdup(order->service->name);
	fact->slot = order->slot;
	fact->deploy = xstrdup(order->command.deploy);
	fact->epoch = order->command.epoch;
	fact->image = xstrdup(order->service->image);
	fact->digest = xstrdup(order->digest);
	fact->hash = service_hash(order->service, order->digest);
	fact->exit_code = -1;
	fact->internal = order->internal;
	fact->copy = order->copy;
	if (order->address_of)
		fact->address = xstrdup(facts_get(agentd->facts, order->address_of)->address);
	for (size_t i = 0; i < order->service->n_ports; i++) {
		struct port *port = array_add(fact->ports, fact->n_ports);

		codec_copy_into(&port_schema, port, &order->service->ports[i]);
	}
	control = control_new(agentd, facts_add(agentd->facts, fact));
	facts_state(agentd->facts, fact, INSTANCE_PULLING, NULL, order->command.deploy);
	return control;
}

/* Refuses to create an instance whose removal request arrived before this request. */
static bool is_removed(struct bus_call *call, const struct agentd *agentd, const char *ns,
		       const char *instance)
{
	if (!locks_refuses(&agentd->locks, ns, instance))
		return false;
	bus_call_failf(call, FAILURE_REFUSED, NEXT_DEPLOY,
		       "cannot start %s: its deploy has removed it", instance);
	return true;
}

/* Whether the deploy was presumed aborted: its holder was disconnected until the lock expired, and
 * has now reacquired the lock. The old instance is running again and uses the volumes that the new
 * instance would mount. */
static bool is_aborted(struct bus_call *call, const struct agentd *agentd,
		       const struct agent_start *order)
{
	const struct agent_command *command = &order->command;

	if (!abort_is_presumed(agentd->aborts, command->ns, command->deploy))
		return false;
	bus_call_failf(call, FAILURE_REFUSED, NEXT_DEPLOY,
		       "cannot start %s: machine %s lost contact with the deploy and has resumed "
		       "the committed instances",
		       order->instance, agentd->config->daemon.machine);
	return true;
}

/* An instance with an id from another namespace would take over that container's name and
 * traffic. */
static bool is_own_id(struct bus_call *call, const struct agent_start *order)
{
	const struct agent_command *command = &order->command;
	_cleanup_free_ char *id =
		instance_id(command->ns, order->service->name, order->slot, command->deploy);

	if (streq(order->instance, id))
		return true;
	bus_call_failf(call, FAILURE_INVALID, NULL,
		       "cannot start %.80s: the instance for slot %lld of service %s in namespace "
		       "%s, deploy %s, must have the id %s",
		       order->instance, (long long)order->slot, order->service->name, command->ns,
		       command->deploy, id);
	return false;
}

/* With another address, the dependents that the plan keeps would lose the service. */
static bool has_address_to_take(struct bus_call *call, const struct agentd *agentd,
				const struct agent_start *order)
{
	const struct instance *old =
		order->address_of ? facts_get(agentd->facts, order->address_of) : NULL;

	if (!order->address_of || succession_may_take_address(order, old))
		return true;
	bus_call_failf(call, FAILURE_REFUSED, NEXT_DEPLOY,
		       "cannot start %s: the instance whose address it takes has disappeared",
		       order->instance);
	return false;
}

/* An adopted instance that has not started takes its service from the repeated request. */
static bool may_repeat(struct bus_call *call, const struct control *control,
		       const struct agent_start *order)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (control->order ||
	    (control->fact->state != INSTANCE_PULLING &&
	     control->fact->state != INSTANCE_CREATED) ||
	    policies_permit_privileges(control->agentd, order->command.ns, order->service,
				       &failure) == 0)
		return true;
	bus_call_fail(call, &failure);
	return false;
}

static bool can_isolate(struct bus_call *call, const struct agentd *agentd, const char *ns,
			const struct service *service)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!filter_isolates(agentd->config))
		failure_set(&failure, FAILURE_REFUSED,
			    "remove `isolation = off` from its ployz.conf, and restart agentd",
			    "cannot isolate namespace %s: machine %s has no packet filter", ns,
			    agentd->config->daemon.machine);
	else if (safeguards_check_service(ns, service, &failure) == 0)
		return true;
	bus_call_fail(call, &failure);
	return false;
}

static void execute_start(struct bus_call *call, void *object, void *userdata)
{
	struct agentd *agentd = userdata;
	struct agent_start *order = object;
	const struct instance *fact = facts_get(agentd->facts, order->instance);
	struct control *control = control_get(agentd, order->instance);
	const struct failure *refused;

	if (!id_valid(call, "instance", order->instance) ||
	    is_removed(call, agentd, order->command.ns, order->instance))
		return;
	if (fact && (!streq(fact->ns, order->command.ns) || fact->slot == INSTANCE_RUN_SLOT)) {
		bus_call_failf(call, FAILURE_INVALID, NULL,
			       "cannot start %s in namespace %s: it is an instance of namespace %s",
			       order->instance, order->command.ns, fact->ns);
		return;
	}
	if (!choose_copies(call, agentd, &order->command, order->service, VOLUME_SET(order),
			   &order->generations))
		return;
	if (control && !may_repeat(call, control, order))
		return;
	if (!control && !fact) {
		if (!engine_available(call, agentd) ||
		    !may_start(call, agentd, order->command.ns, order->service) ||
		    !is_own_id(call, order) ||
		    (order->internal &&
		     !can_isolate(call, agentd, order->command.ns, order->service)) ||
		    !is_permitted(call, &order->command, order->service, order->volumes,
				  order->n_volumes) ||
		    !is_within_policy(call, agentd, &order->command, order->service) ||
		    is_aborted(call, agentd, order) || !has_address_to_take(call, agentd, order))
			return;
		control = control_of_order(agentd, order);
		stored_mark(agentd, order->command.ns, order->digest);
	}
	if (control && order->report_listening)
		sockets_follow(control);
	if (control)
		control_order(control, order);
	refused = facts_refused(agentd->facts, order->command.ns);
	/* Fail the request if the instance's state cannot be published. */
	if (refused)
		bus_call_fail(call, refused);
	else
		answer_instance(call, agentd, order->instance);
}

static void execute_run(struct bus_call *call, void *object, void *userdata)
{
	struct agentd *agentd = userdata;
	struct agent_run *order = object;
	_cleanup_free_ char *name = NULL;
	struct agent_ran answer;

	if (!engine_available(call, agentd) ||
	    !may_start(call, agentd, order->command.ns, order->service) ||
	    (order->internal && !can_isolate(call, agentd, order->command.ns, order->service)) ||
	    !is_permitted(call, &order->command, order->service, order->volumes,
			  order->n_volumes) ||
	    !is_within_policy(call, agentd, &order->command, order->service))
		return;
	if (!order->service->pre_deploy) {
		bus_call_failf(call, FAILURE_INVALID, NULL,
			       "cannot run the pre_deploy command of service %s: the service has "
			       "no such command",
			       order->service->name);
		return;
	}
	name = container_run_name(order);
	if (is_removed(call, agentd, order->command.ns, name) ||
	    !choose_copies(call, agentd, &order->command, order->service, VOLUME_SET(order),
			   &order->generations))
		return;
	stored_mark(agentd, order->command.ns, order->digest);
	runs_order(agentd->runs, order, &answer);
	bus_call_ok(call, &answer);
	codec_clear(&agent_ran_schema, &answer);
}

static void execute_probe(struct bus_call *call, void *object, void *userdata)
{
	struct agentd *agentd = userdata;

	if (engine_available(call, agentd))
		queries_serve(agentd->queries, call, object);
}

/* A committed instance may be removed only once a later head no longer lists it. */
static bool is_committed(struct bus_call *call, const struct agentd *agentd,
			 const struct agent_ref *ref)
{
	const struct head_seen *seen = heads_get(agentd->heads, ref->command.ns);

	if (!seen || !seen->head || !head_instance(seen->head, ref->instance, NULL))
		return false;
	bus_call_failf(call, FAILURE_REFUSED,
		       "deploy a manifest that no longer needs this instance",
		       "cannot remove %s: it is committed in namespace %s", ref->instance,
		       ref->command.ns);
	return true;
}

static void command(struct bus_call *call, struct agentd *agentd, const struct agent_ref *ref,
		    enum event event)
{
	const struct instance *fact;
	struct control *control;

	if (!id_valid(call, "instance", ref->instance) || !engine_available(call, agentd))
		return;
	control = control_get(agentd, ref->instance);
	fact = facts_get(agentd->facts, ref->instance);
	if (fact && !streq(fact->ns, ref->command.ns)) {
		bus_call_failf(call, FAILURE_INVALID, NULL,
			       "cannot execute a command for %s in namespace %s: it is an instance "
			       "of namespace %s",
			       ref->instance, ref->command.ns, fact->ns);
		return;
	}
	if (event == EVENT_REMOVE && is_committed(call, agentd, ref))
		return;
	/* Record the removal, so that a delayed start or run request is refused. */
	if (event == EVENT_REMOVE && (!fact || fact->slot == INSTANCE_RUN_SLOT) &&
	    locks_refuse(&agentd->locks, ref->command.ns, ref->instance))
		agentd->locks.unsaved = true;
	if (abort_command(agentd->aborts, &ref->command, ref->instance, event) < 0) {
		fail_unsaved(call, agentd);
		return;
	}
	if (control && event == EVENT_REMOVE && ref->retire && !control->fact->job)
		control_set_retiring(control);
	if (control && event == EVENT_REMOVE && ref->after_run && control->job.step >= JOB_STARTING)
		records_set_flag(agentd->records, ref->instance, RECORD_REPLACED, true);
	else if (control)
		control_command(control, event, ref->grace_ms, ref->command.deploy);
	else if (event == EVENT_REMOVE)
		runs_remove(agentd->runs, ref->instance);
	answer_instance(call, agentd, ref->instance);
}

static void execute_drain(struct bus_call *call, void *object, void *userdata)
{
	command(call, userdata, object, EVENT_DRAIN);
}

static void execute_stop(struct bus_call *call, void *object, void *userdata)
{
	command(call, userdata, object, EVENT_STOP);
}

static void execute_resume(struct bus_call *call, void *object, void *userdata)
{
	command(call, userdata, object, EVENT_RESUME);
}

static void execute_remove(struct bus_call *call, void *object, void *userdata)
{
	command(call, userdata, object, EVENT_REMOVE);
}

static void execute_seal(struct bus_call *call, void *object, void *userdata)
{
	if (engine_available(call, userdata))
		seal_serve(userdata, call, object);
}

static void answer_list(struct bus_call *call, void *request, void *userdata)
{
	list_answer(userdata, call, request);
}

/* Only a plan needs to know what has been written to the VOLUMEs of images. */
static void execute_list(struct bus_call *call, void *object, void *userdata)
{
	const struct agent_list *request = object;

	if (strv_count(request->images) > LIST_IMAGES_MAX)
		bus_call_failf(
			call, FAILURE_TOO_LARGE, "request fewer images",
			"cannot list containers: the request has %zu images, but the limit is %d",
			strv_count(request->images), LIST_IMAGES_MAX);
	else if (request->focus || request->images)
		image_scans_serve(userdata, request->focus, call, answer_list);
	else
		answer_list(call, object, userdata);
}

static void answer_fence(struct bus_call *call, void *object, void *userdata)
{
	const struct agent_command *command = object;

	list_fenced(userdata, call, command->ns);
}

static void execute_fence(struct bus_call *call, void *object, void *userdata)
{
	image_scans_serve(userdata, ((const struct agent_command *)object)->ns, call, answer_fence);
}

static void execute_copy_list(struct bus_call *call, void *object, void *userdata)
{
	image_scans_serve(userdata, ((const struct volume_list *)object)->ns, call, catalog_serve);
}

static void execute_copy_remove(struct bus_call *call, void *object, void *userdata)
{
	if (!image_data_remove(userdata, call, object))
		remover_serve(call, object, userdata);
}

/* It needs neither the store nor the adoption. A page reports the containers that cannot be read.
 */
static void on_logs(struct bus_call *call, void *object, void *userdata)
{
	const struct agent_logs *request = object;
	struct agentd *agentd = userdata;

	if (agentd->engine->up || request->page || request->stop || request->deploy ||
	    request->replaced || engine_available(call, agentd))
		logs_serve(agentd->logs, call, request);
}

static void execute_image_copy(struct bus_call *call, void *object, void *userdata)
{
	const struct image_copy *order = object;
	struct agentd *agentd = userdata;
	struct agent_prepared answer;

	if (!engine_available(call, agentd))
		return;
	if (!layers_digest_valid(order->digest)) {
		bus_call_failf(call, FAILURE_INVALID, NULL,
			       "cannot copy image %.100s: '%.100s' is not an image id",
			       order->image, order->digest);
		return;
	}
	images_copy(agentd->images, order, &answer);
	bus_call_ok(call, &answer);
	codec_clear(&agent_prepared_schema, &answer);
}

static void execute_image_offer(struct bus_call *call, void *object, void *userdata)
{
	const struct image_offer *request = object;
	struct agentd *agentd = userdata;
	struct image_offered answer;

	if (!engine_available(call, agentd))
		return;
	if (!layers_digest_valid(request->digest)) {
		bus_call_failf(call, FAILURE_INVALID, NULL,
			       "cannot export image '%.100s': it is not an image id",
			       request->digest);
		return;
	}
	exports_offer(agentd->exports, request, &answer);
	bus_call_ok(call, &answer);
	codec_clear(&image_offered_schema, &answer);
}

/* --- the endpoints */

static const char *instance_of_ref(const void *request)
{
	return ((const struct agent_ref *)request)->instance;
}

static const struct service *service_of_run(_unused_ const struct agentd *agentd,
					    const void *request)
{
	return ((const struct agent_run *)request)->service;
}

/* A repeated request is not checked against the policy. */
static const struct service *service_of_start(const struct agentd *agentd, const void *request)
{
	const struct agent_start *order = request;

	return facts_get(agentd->facts, order->instance) ? NULL : order->service;
}

/* The admission rule of each command. Removal needs no lock, because a deploy removes leftover
 * instances before it takes the lock. */
static const struct command_rule rules[SUBJECT_COUNT] = {
	[SUBJECT_AGENT_LOCK] = { .fn = execute_lock },
	[SUBJECT_AGENT_UNLOCK] = { .fn = execute_unlock },
	[SUBJECT_AGENT_PREPARE] = { .fn = execute_prepare },
	[SUBJECT_AGENT_RUN] = { execute_run, .needs = NEEDS_LOCK | NEEDS_OPEN,
				.service = service_of_run },
	[SUBJECT_AGENT_START] = { execute_start, .needs = NEEDS_LOCK | NEEDS_OPEN,
				  .service = service_of_start },
	[SUBJECT_AGENT_PROBE] = { .fn = execute_probe },
	[SUBJECT_AGENT_DRAIN] = { execute_drain, .needs = NEEDS_LOCK, .instance = instance_of_ref },
	[SUBJECT_AGENT_STOP] = { execute_stop, .needs = NEEDS_LOCK, .instance = instance_of_ref },
	[SUBJECT_AGENT_RESUME] = { execute_resume, .needs = NEEDS_LOCK | NEEDS_ORDER },
	[SUBJECT_AGENT_REMOVE] = { execute_remove, .instance = instance_of_ref },
	[SUBJECT_COPY_SEAL] = { execute_seal, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_AGENT_TAKEOVER] = { takeover_serve, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_AGENT_FENCE] = { execute_fence, .needs = NEEDS_NO_EPOCH },
	[SUBJECT_AGENT_LIST] = { execute_list, .needs = NEEDS_NOTHING },
	[SUBJECT_IMAGE_COPY] = { execute_image_copy, .needs = NEEDS_NOTHING },
	[SUBJECT_IMAGE_OFFER] = { execute_image_offer, .needs = NEEDS_NOTHING },
	[SUBJECT_IMAGE_SAVE] = { execute_image_offer, .needs = NEEDS_NOTHING },
	[SUBJECT_COPY_LIST] = { execute_copy_list, .needs = NEEDS_NOTHING },
	[SUBJECT_COPY_RECEIVE] = { passes_receive, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_SEND] = { passes_send, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_CONFIRM] = { passes_confirm, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_ABORT] = { removals_abort, .needs = NEEDS_OPEN },
	[SUBJECT_COPY_ADOPT] = { adoption_serve, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_CLONE] = { snapshots_clone, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_FREEZE] = { snapshots_freeze, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_THAW] = { snapshots_thaw, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_KEEP] = { snapshots_keep, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_TRIM] = { .fn = snapshots_trim },
	[SUBJECT_COPY_GUARD] = { guard_serve, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_PROVIDE] = { creation_provide, .needs = NEEDS_LOCK | NEEDS_OPEN },
	[SUBJECT_COPY_EXPORT] = { archives_export, .needs = NEEDS_NOTHING },
	[SUBJECT_COPY_IMPORT] = { archives_import, .needs = NEEDS_NOTHING },
	[SUBJECT_COPY_REMOVE] = { execute_copy_remove, .needs = NEEDS_NOTHING },
	[SUBJECT_COPY_ACCEPT] = { guard_accept, .needs = NEEDS_NOTHING },
	[SUBJECT_COPY_RENEW] = { stamps_renew, .needs = NEEDS_NOTHING },
};

static void take(struct bus_call *call, struct agentd *agentd, enum subject_id subject)
{
	const struct agent_command *command = bus_call_request(call);

	if (!(rules[subject].needs & NEEDS_NOTHING)) {
		if (!id_valid(call, "deploy", command->deploy))
			return;
		progress_set_reader(agentd, command->deploy, call);
	}
	commands_take(agentd->commands, call, &rules[subject]);
}

#define ENDPOINT(name, subject)                                                        \
	static void name(struct bus_call *call, _unused_ void *object, void *userdata) \
	{                                                                              \
		take(call, userdata, subject);                                         \
	}
ENDPOINT(on_lock, SUBJECT_AGENT_LOCK)
ENDPOINT(on_unlock, SUBJECT_AGENT_UNLOCK)
ENDPOINT(on_prepare, SUBJECT_AGENT_PREPARE)
ENDPOINT(on_run, SUBJECT_AGENT_RUN)
ENDPOINT(on_start, SUBJECT_AGENT_START)
ENDPOINT(on_probe, SUBJECT_AGENT_PROBE)
ENDPOINT(on_drain, SUBJECT_AGENT_DRAIN)
ENDPOINT(on_stop, SUBJECT_AGENT_STOP)
ENDPOINT(on_resume, SUBJECT_AGENT_RESUME)
ENDPOINT(on_remove, SUBJECT_AGENT_REMOVE)
ENDPOINT(on_copy_seal, SUBJECT_COPY_SEAL)
ENDPOINT(on_takeover, SUBJECT_AGENT_TAKEOVER)
ENDPOINT(on_fence, SUBJECT_AGENT_FENCE)
ENDPOINT(on_image_copy, SUBJECT_IMAGE_COPY)
ENDPOINT(on_image_offer, SUBJECT_IMAGE_OFFER)
ENDPOINT(on_image_save, SUBJECT_IMAGE_SAVE)
ENDPOINT(on_copy_list, SUBJECT_COPY_LIST)
ENDPOINT(on_copy_receive, SUBJECT_COPY_RECEIVE)
ENDPOINT(on_copy_send, SUBJECT_COPY_SEND)
ENDPOINT(on_copy_confirm, SUBJECT_COPY_CONFIRM)
ENDPOINT(on_copy_abort, SUBJECT_COPY_ABORT)
ENDPOINT(on_copy_adopt, SUBJECT_COPY_ADOPT)
ENDPOINT(on_copy_clone, SUBJECT_COPY_CLONE)
ENDPOINT(on_copy_freeze, SUBJECT_COPY_FREEZE)
ENDPOINT(on_copy_thaw, SUBJECT_COPY_THAW)
ENDPOINT(on_copy_keep, SUBJECT_COPY_KEEP)
ENDPOINT(on_copy_trim, SUBJECT_COPY_TRIM)
ENDPOINT(on_copy_guard, SUBJECT_COPY_GUARD)
ENDPOINT(on_copy_provide, SUBJECT_COPY_PROVIDE)
ENDPOINT(on_copy_export, SUBJECT_COPY_EXPORT)
ENDPOINT(on_copy_import, SUBJECT_COPY_IMPORT)
ENDPOINT(on_copy_remove, SUBJECT_COPY_REMOVE)
ENDPOINT(on_copy_accept, SUBJECT_COPY_ACCEPT)
ENDPOINT(on_copy_renew, SUBJECT_COPY_RENEW)

/* Without the store, the adoption may be far off. A plan still waits for it. */
static void on_list(struct bus_call *call, void *object, void *userdata)
{
	const struct agent_list *request = object;
	struct agentd *agentd = userdata;

	if (facts_are_unreadable(agentd->facts) && !request->focus &&
	    strv_count(request->images) <= LIST_IMAGES_MAX)
		list_answer(agentd, call, request);
	else
		take(call, agentd, SUBJECT_AGENT_LIST);
}

static void on_applied(struct bus_call *call, _unused_ void *object, void *userdata)
{
	applied_add(userdata, call);
}

static json_t *lock_status(const struct lock *lock)
{
	return json_pack("{s:I, s:b, s:s*, s:o}", "epoch", (json_int_t)lock->epoch, "held",
			 lock->held, "deploy", lock->deploy, "out_of_service", abort_status(lock));
}

static json_t *status(void *userdata)
{
	struct agentd *agentd = userdata;
	json_t *network = json_pack("{s:s, s:s, s:b}", "name", agentd->config->network, "bridge",
				    agentd->config->bridge, "ready", agentd->network.ready);
	json_t *locks = json_object();

	if (agentd->network.subnet)
		json_object_set_new(network, "subnet", json_string(agentd->network.subnet));
	for (struct map_item *i = NULL; (i = map_next(&agentd->locks.map, i));)
		if (((const struct lock *)i->value)->held || !map_get(&agentd->removed, i->key))
			json_object_set_new(locks, i->key, lock_status(i->value));
	return json_pack("{s:o, s:o, s:o, s:o, s:o, s:b, s:I, s:o, s:o*, s:o}", "engine",
			 engine_status(agentd->engine), "network", network, "filter",
			 filter_status(agentd->filter), "facts",
			 facts_status(agentd->facts, &agentd->removed), "locks", locks, "adopted",
			 agentd->adopted, "instances", (json_int_t)agentd->controls.count,
			 "standbys", snapshots_standbys(agentd), "signals_denied",
			 runtime_watch_status(agentd), "room",
			 disk_watch_status(agentd->disk_watch));
}

int agentd_serve(struct agentd *agentd)
{
	static const struct bus_endpoint verbs[] = {
		{ SUBJECT_AGENT_LOCK, on_lock },
		{ SUBJECT_AGENT_UNLOCK, on_unlock },
		{ SUBJECT_AGENT_PREPARE, on_prepare },
		{ SUBJECT_AGENT_START, on_start },
		{ SUBJECT_AGENT_RUN, on_run },
		{ SUBJECT_AGENT_PROBE, on_probe },
		{ SUBJECT_AGENT_DRAIN, on_drain },
		{ SUBJECT_AGENT_STOP, on_stop },
		{ SUBJECT_AGENT_RESUME, on_resume },
		{ SUBJECT_AGENT_REMOVE, on_remove },
		{ SUBJECT_AGENT_TAKEOVER, on_takeover },
		{ SUBJECT_AGENT_PROJECT, project_serve },
		{ SUBJECT_AGENT_FENCE, on_fence },
		{ SUBJECT_AGENT_LIST, on_list },
		{ SUBJECT_AGENT_LOGS, on_logs },
		{ SUBJECT_AGENT_FIREWALL, trial_serve },
		{ SUBJECT_IMAGE_COPY, on_image_copy },
		{ SUBJECT_IMAGE_OFFER, on_image_offer },
		{ SUBJECT_IMAGE_SAVE, on_image_save },
		{ SUBJECT_IMAGE_LIST, stored_serve },
		{ SUBJECT_IMAGE_REMOVE, stored_serve },
		{ SUBJECT_AGENT_USAGE, usage_serve },
		{ SUBJECT_AGENT_APPLIED, on_applied },
		{ SUBJECT_AGENT_REBIND, reseal_rebind },
		{ SUBJECT_AGENT_RESEAL, reseal_serve },
		{ SUBJECT_AGENT_COMPARE, reseal_compare },
		{ SUBJECT_AGENT_OPEN, reseal_open },
		{ SUBJECT_AGENT_LEND, reseal_lend },
		{ SUBJECT_AGENT_LEND_KEY, reseal_lend },
		{ SUBJECT_COPY_LIST, on_copy_list },
		{ SUBJECT_COPY_RECEIVE, on_copy_receive },
		{ SUBJECT_COPY_SEND, on_copy_send },
		{ SUBJECT_COPY_SEAL, on_copy_seal },
		{ SUBJECT_COPY_CONFIRM, on_copy_confirm },
		{ SUBJECT_COPY_ABORT, on_copy_abort },
		{ SUBJECT_COPY_ADOPT, on_copy_adopt },
		{ SUBJECT_COPY_CLONE, on_copy_clone },
		{ SUBJECT_COPY_FREEZE, on_copy_freeze },
		{ SUBJECT_COPY_THAW, on_copy_thaw },
		{ SUBJECT_COPY_KEEP, on_copy_keep },
		{ SUBJECT_COPY_TRIM, on_copy_trim },
		{ SUBJECT_COPY_GUARD, on_copy_guard },
		{ SUBJECT_COPY_PROVIDE, on_copy_provide },
		{ SUBJECT_COPY_EXPORT, on_copy_export },
		{ SUBJECT_COPY_IMPORT, on_copy_import },
		{ SUBJECT_COPY_REMOVE, on_copy_remove },
		{ SUBJECT_COPY_ACCEPT, on_copy_accept },
		{ SUBJECT_COPY_RENEW, on_copy_renew },
		{ SUBJECT_AGENT_EXEC, process_serve },
		{ SUBJECT_AGENT_SPAWN, process_serve },
		{ SUBJECT_AGENT_JOB, process_serve_job },
		{ SUBJECT_AGENT_DOWNLOAD, spool_serve_file },
		{ SUBJECT_AGENT_UPLOAD, spool_serve_file },
		{ SUBJECT_AGENT_FORWARD, forward_serve },
		{ SUBJECT_AGENT_QUOTES, quotes_serve },
		{ SUBJECT_IMAGE_UPLOAD, load_serve_build },
		{ SUBJECT_IMAGE_LOAD, load_serve_image },
		{ SUBJECT_IMAGE_LAYERS, bases_serve },
		{ SUBJECT_IMAGE_OWN_LAYERS, bases_serve },
	};

	agentd->daemon->health_ops = &agentd_health;
	return daemon_serve(agentd->daemon, verbs, ARRAY_SIZE(verbs), status, agentd);
}

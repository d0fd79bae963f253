/* Compares what the manifests ask for with what the machines run, and describes each readiness
 * problem and its next step (pure). */
#include "lib/model/namespace/operations.h"
#include "lib/model/rules/bound.h"
#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/crash-loop.h"
#include "lib/model/rules/domain.h"
#include "ployzctl/client/workload/workload.h"

#define REDEPLOY "`ployzctl rollback %s --to %lld` (the current revision)"

/* One service of one namespace. */
struct service_case {
	const struct workload *workload;
	const struct head *head;
	const struct head_service *service;
	const struct service *spec; /* NULL: the manifest is not available */
};

static struct service_case service_of(const struct workload *workload, const struct head *head,
				      const struct head_service *service)
{
	return (struct service_case){ workload, head, service,
				      workload_spec(workload, head, service) };
}

/* --- machines */

/* Without the label `arch`, the engine's architecture counts. */
static bool has_arch(const struct workload *workload, const struct member *member,
		     const char *wanted)
{
	const struct machine_facts *facts = snapshot_machine_facts(workload->snapshot, member->id);
	const struct agent_listed *listed = workload_response(workload, member->id)->listed;
	const char *arch = listed ? listed->arch : facts ? facts->arch : NULL;

	return !wanted || streq(pairs_get(&member->labels, "arch") ?: arch, wanted);
}

bool readiness_region_is_closed(const struct snapshot *snapshot, const char *name)
{
	for (size_t i = 0; i < snapshot->n_regions; i++)
		if (streq(snapshot->regions[i]->name, name))
			return domain_is_closed(snapshot->regions[i]);
	return false;
}

/* Whether a machine answers, and its state and `placement` admit the service. Only a plan can tell
 * whether the machine also has room. */
static bool is_eligible(const struct service_case *s, const struct response *response)
{
	static const struct placement anywhere;
	const struct placement *placement = s->spec ? &s->spec->placement : &anywhere;
	const struct member *member = snapshot_member(s->workload->snapshot, response->machine);

	return response->contact >= CONTACT_FACTS && member->life_cycle == MACHINE_ACTIVE &&
	       !readiness_region_is_closed(s->workload->snapshot, member->region) &&
	       copy_ranking_admits(placement, member) &&
	       has_arch(s->workload, member, pairs_get(&placement->labels, "arch"));
}

static size_t slots_on(const struct head_service *service, const char *machine)
{
	size_t count = 0;

	for (size_t i = 0; i < service->n_slots; i++)
		count += streq(service->slots[i].machine, machine);
	return count;
}

/* Whether the service could run on a machine other than `machine`. */
static bool has_alternative(const struct service_case *s, const char *machine)
{
	for (size_t i = 0; i < s->workload->n_responses; i++)
		if (!streq(s->workload->responses[i].machine, machine) &&
		    is_eligible(s, &s->workload->responses[i]))
			return true;
	return false;
}

/* --- volumes */

/* Returns the first volume that the service mounts, or NULL. If `binding` is set, only volumes that
 * exist on a single machine count. */
static const struct head_volume *mounted_volume(const struct service_case *s, bool binding)
{
	for (size_t i = 0; s->spec && i < s->spec->n_mounts; i++) {
		const char *name = s->spec->mounts[i].volume;
		const struct head_volume *volume = name ? head_volume(s->head, name, NULL) : NULL;

		if (volume && !(binding && volume->mode == VOLUME_SHARED))
			return volume;
	}
	return NULL;
}

/* Whether no member holds the volume's data, so that no deploy can mount the volume. Beside a
 * committed volume, an uncommitted one lacks the data. */
static bool is_lost(const struct workload *workload, const struct head *head, const char *name)
{
	const struct head_volume *first = head_volume(head, name, NULL), *volume;

	for (size_t i = 0; first && (volume = head_volume_at(head, i)); i++)
		if (streq(volume->name, name) && workload_response(workload, volume->machine) &&
		    (first->uncommitted || !volume->uncommitted))
			return false;
	return first && first->mode != VOLUME_SHARED;
}

static bool mounts(const struct service *spec, const char *volume)
{
	return spec && service_mounts(spec, volume);
}

static char *continuation(const struct service_case *s, const struct head_volume *volume)
{
	return lost_volumes_offer(s->workload, s->head, volume, NULL);
}

static void add_lost_volume(const struct workload *workload, const struct head *head,
			    const struct head_volume *volume, struct problem_list *problems)
{
	_cleanup_(strbuf_clear) struct strbuf users = STRBUF_INIT;
	bool complete;
	_cleanup_free_ char *offer = lost_volumes_offer(workload, head, volume, &complete);

	for (size_t i = 0; i < head->n_services; i++)
		if (mounts(service_of(workload, head, &head->services[i]).spec, volume->name))
			strbuf_printf(&users, "%s%s/%s", users.size ? ", " : " of ", head->ns,
				      head->services[i].name);
	if (!offer && !complete)
		offer = xasprintf(NEXT_SHOW_COPIES, head->ns, volume->name);
	if (!offer && head->lineage)
		offer = xasprintf("run `ployzctl ns rm %s --volumes`", head->ns);
	if (!offer)
		offer = xasprintf(
			"`ployzctl volume show %s/%s` lists other copies, and how to adopt one; to "
			"give up the lost one, run `ployzctl volume rm %s/%s --on %s --yes`; %s",
			head->ns, volume->name, head->ns, volume->name, volume->machine,
			users.size ? "then deploy the namespace again"
				   : "until then no deploy can mount it");
	problem_add(problems, PROBLEM_VOLUME_LOST, OBJECT_OF(head->ns, volume->name),
		    next_step_new("%s", offer), "volume %s/%s%s lost: machine %s was removed",
		    head->ns, volume->name, users.size ? users.text : "", volume->machine);
}

static const struct head_volume *lost_mount(const struct service_case *s)
{
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(s->head, i)); i++)
		if (mounts(s->spec, volume->name) && is_lost(s->workload, s->head, volume->name))
			return volume;
	return NULL;
}

/* Returns a volume of the service whose machine has listed its copies without that one, or NULL. */
static const struct head_volume *missing_mount(const struct service_case *s)
{
	for (size_t i = 0; i < s->head->n_volumes; i++) {
		const struct head_volume *volume = &s->head->volumes[i];
		const struct response *response = workload_response(s->workload, volume->machine);

		if (mounts(s->spec, volume->name) && volume->mode != VOLUME_SHARED && response &&
		    response->copies && !s->head->open &&
		    !volume_copy_is_complete(volume_listed_find(response->copies, s->head->ns,
								volume->name, volume->generation)))
			return volume;
	}
	return NULL;
}

/* --- next steps */

static bool is_global(const struct service_case *s)
{
	return s->spec && s->spec->replicas == REPLICAS_GLOBAL;
}

static char *unobserved_step(const struct service_case *s, const struct response *response)
{
	const struct head_volume *volume = mounted_volume(s, true);
	const char *machine = response->machine;
	_cleanup_free_ char *start =
		response->contact == CONTACT_NO_ENGINE
			? xasprintf("start the container engine on machine %s", machine)
			: xasprintf("start machine %s or its agentd", machine);
	_cleanup_free_ char *standby = volume ? continuation(s, volume) : NULL;

	if (strv_contains(s->workload->narrow, machine))
		return xasprintf("correct the MTU of the path to machine %s first", machine);
	if (response->presence == PRESENCE_SILENT)
		return xasprintf("restore the requests to machine %s first", machine);
	if (standby && response->presence == PRESENCE_ANSWERS)
		return xasprintf("%s; to use another copy of volume %s/%s instead, turn that "
				 "machine off, and run `ployzctl doctor` again",
				 start, s->head->ns, volume->name);
	if (standby)
		return xasprintf("%s; if it is dead, %s", start, standby);
	if (volume)
		return xasprintf("%s: the service cannot run elsewhere, because volume %s/%s is "
				 "there",
				 start, s->head->ns, volume->name);
	if (!has_alternative(s, machine))
		return steal(start);
	if (response->presence != PRESENCE_ANSWERS && !is_global(s))
		return xasprintf("%s; if it is dead, run `ployzctl failover %s`", start, machine);
	return xasprintf("%s, or run `ployzctl machine drain %s` to %s the instance", start,
			 machine, is_global(s) ? "give up" : "replace");
}

bool readiness_is_healable(const struct service *service)
{
	return !service_has_volume(service) && !service_stays_bound(service) && !service->once &&
	       service->replicas != REPLICAS_GLOBAL && service->update != UPDATE_STOP_FIRST;
}

static void add_remedy(const struct service_case *s, const char *machine, struct remedies *ret)
{
	if (!mounted_volume(s, false) && has_alternative(s, machine))
		ret->has_instances = true;
}

struct remedies readiness_remedies(const struct workload *workload, const char *machine)
{
	_cleanup_(strv_freep) char **offered = NULL;
	_cleanup_free_ char *failover = xasprintf("ployzctl failover %s", machine);
	struct remedies remedies = { .data = lost_volumes_offers(workload, machine, &offered) };

	remedies.has_failover = strv_contains(offered, failover);
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++) {
			const struct service_case s =
				service_of(workload, head, &head->services[j]);

			if (slots_on(s.service, machine))
				add_remedy(&s, machine, &remedies);
		}
	}
	return remedies;
}

/* Whether `restart` would work: every slot's machine must answer. */
static bool may_restart(const struct service_case *s)
{
	for (size_t i = 0; i < s->service->n_slots; i++) {
		const struct response *response =
			workload_response(s->workload, s->service->slots[i].machine);

		if (!response || response->contact < CONTACT_FACTS)
			return false;
	}
	return true;
}

/* Returns the command that replaces an instance that has ended. Redeploying the revision also does
 * that, and can use another machine. */
static char *replacement(const struct service_case *s)
{
	if (may_restart(s))
		return xasprintf("`ployzctl restart %s/%s`", s->head->ns, s->service->name);
	return xasprintf(REDEPLOY, s->head->ns, (long long)s->head->revision);
}

static char *unhealthy_step(const struct service_case *s, const struct instance *instance)
{
	const struct head_checks *checks = s->service->checks;
	struct strbuf step = STRBUF_INIT;

	strbuf_printf(&step, "run `ployzctl logs %s/%s`", s->head->ns, s->service->name);
	if (may_restart(s))
		strbuf_printf(&step, ", and `ployzctl restart %s/%s` if the process hangs",
			      s->head->ns, s->service->name);
	if (checks && checks->restart_after) {
		_cleanup_free_ char *limit = duration_human(checks->restart_after);

		strbuf_printf(&step,
			      "; `ready.restart_after` restarts it after %s of failed probes",
			      limit);
	} else if (!(s->spec && s->spec->restart == RESTART_NO)) {
		strbuf_puts(&step, "; to restart it automatically, set `ready.restart_after` (in a "
				   "Compose file, `x-ployz: {ready: {restart_after: 1m}}`)");
	}
	if (workload_is_slow(instance)) {
		_cleanup_free_ char *scale = workload_scale_step(s->workload, s->head, s->service);

		strbuf_printf(&step, "; if it is only overloaded, %s instead", scale);
	}
	return step.text;
}

/* Returns the step for an instance that is not ready. Does not advise `logs` for a removed
 * container, which has no logs. */
static char *next_step(const struct service_case *s, const struct slot *slot,
		       const struct slot_state *state)
{
	const struct response *response = workload_response(s->workload, slot->machine);
	const struct head_volume *lost = lost_mount(s);
	const char *ns = s->head->ns;
	_cleanup_free_ char *command = replacement(s);
	const struct head_volume *unusable = lost ?: missing_mount(s);
	char *offer = unusable ? continuation(s, unusable)
			       : lost_volumes_offer_removed(s->workload, s->head, s->service);

	if (offer)
		return offer;
	if (lost)
		return xasprintf("adopt or remove the lost volume %s/%s first", ns, lost->name);
	if (state->unknown)
		return unobserved_step(s, response);
	if (!state->ended && state->last && state->last->unhealthy)
		return unhealthy_step(s, state->last);
	if (!state->ended)
		return xasprintf("run `ployzctl logs %s/%s`", ns, s->service->name);
	if (state->last && state->last->state == INSTANCE_FAILED && !state->last->lost)
		return xasprintf("run `ployzctl logs %s/%s`, then %s to replace the instance", ns,
				 s->service->name, command);
	if (!response && !has_alternative(s, slot->machine))
		return xasprintf("add a machine that the service may use, or change its "
				 "`placement`; then deploy namespace %s again",
				 ns);
	return xasprintf("run %s to %s the instance", command,
			 !response && is_global(s) ? "give up" : "replace");
}

/* --- readiness problems */

/* Whether the open deploy seems to be removing an instance that was ready. The deploy may have
 * committed between the read of the head and the machines' answers. */
static bool is_being_replaced(const struct service_case *s, const struct instance *fact,
			      const struct slot_state *state)
{
	return s->head->open && fact && fact->state == INSTANCE_READY && !state->unknown &&
	       (!state->last || state->last->state == INSTANCE_DRAINING ||
		state->last->state == INSTANCE_STOPPED || state->last->state == INSTANCE_GONE);
}

static bool is_restarting(const struct slot_state *state)
{
	return state->last && !state->unknown && instance_keeps_crashing(state->last);
}

static void add_restarting(const struct service_case *s, const struct slot *slot,
			   const struct instance *instance, struct problem_list *problems)
{
	problem_add(
		problems, PROBLEM_INSTANCE_RESTARTING, OBJECT_OF(slot->instance),
		next_step_new("run `ployzctl logs %s/%s`", s->head->ns, s->service->name),
		"instance %s of %s/%s on machine %s restarts repeatedly (%lld exits in a row)%s%s",
		slot->instance, s->head->ns, s->service->name, slot->machine,
		(long long)instance->recent_exits, instance->ended ? ": the last time, " : "",
		instance->ended ?: "");
}

/* Returns whether the slot's instance is ready. An unreachable store is one problem, and is not
 * repeated for each instance that it hides. */
static bool check_slot(const struct service_case *s, const struct slot *slot,
		       struct problem_list *problems)
{
	const struct slot_state state = workload_state(s->workload, slot->machine, slot->instance);
	const struct response *response = workload_response(s->workload, slot->machine);
	const struct instance *fact =
		snapshot_instance(s->workload->snapshot, slot->machine, slot->instance);
	_cleanup_free_ char *next = NULL;
	struct problem *problem;

	if (state.ready && is_restarting(&state))
		add_restarting(s, slot, state.last, problems);
	if (state.ready || is_being_replaced(s, fact, &state) ||
	    (response && response->contact == CONTACT_CUT_OFF))
		return state.ready;
	next = next_step(s, slot, &state);
	/* Leaves a restart loop undated, because only the time of the last exit is recorded, and
	 * not the start of the loop. */
	if (is_restarting(&state)) {
		problem_add(
			problems, PROBLEM_INSTANCE_RESTARTING, OBJECT_OF(slot->instance),
			next_step_new("%s", next),
			"instance %s of %s/%s on machine %s restarts repeatedly (%lld exits in a "
			"row), and is %s%s%s",
			slot->instance, s->head->ns, s->service->name, slot->machine,
			(long long)state.last->recent_exits, state.label, state.reason ? ": " : "",
			state.reason ?: "");
		return false;
	}
	problem = problem_add(problems, PROBLEM_INSTANCE_NOT_READY, OBJECT_OF(slot->instance),
			      next_step_new("%s", next),
			      "instance %s of %s/%s on machine %s %s%s%s", slot->instance,
			      s->head->ns, s->service->name, slot->machine, state.label,
			      state.reason ? ": " : "", state.reason ? state.reason : "");
	if (fact && streq(instance_state_label(fact->state), state.label))
		problem_date(problem, fact->since);
	return false;
}

/* Returns the number of eligible machines on which a global service has no slot. */
static size_t check_global(const struct service_case *s, struct problem_list *problems)
{
	size_t missing = 0;

	for (size_t i = 0; !mounted_volume(s, true) && i < s->workload->n_responses; i++) {
		const struct response *response = &s->workload->responses[i];

		if (!is_eligible(s, response) || slots_on(s->service, response->machine))
			continue;
		missing++;
		problem_add(problems, PROBLEM_REPLICAS_MISSING,
			    OBJECT_OF(s->head->ns, s->service->name, response->machine),
			    next_step_new("run `ployzctl heal` to start one, or to see why the "
					  "machine cannot take it"),
			    "global service %s/%s has no instance on machine %s", s->head->ns,
			    s->service->name, response->machine);
	}
	return missing;
}

bool readiness_lacks_global(const struct workload *workload, const struct head *head)
{
	_cleanup_(problem_list_clear) struct problem_list discarded = { NULL, 0 };

	for (size_t i = 0; i < head->n_services; i++) {
		const struct service_case s = service_of(workload, head, &head->services[i]);

		if (is_global(&s) && check_global(&s, &discarded))
			return true;
	}
	return false;
}

struct tally readiness_service(const struct workload *workload, const struct head *head,
			       const struct head_service *service, struct problem_list *problems)
{
	_cleanup_(problem_list_clear) struct problem_list discarded = { NULL, 0 };
	const struct service_case s = service_of(workload, head, service);
	struct tally tally = { .wanted = service->n_slots };

	if (!problems)
		problems = &discarded;
	for (size_t i = 0; i < service->n_slots; i++)
		tally.ready += check_slot(&s, &service->slots[i], problems);
	if (is_global(&s)) {
		tally.wanted += check_global(&s, problems);
	} else if (s.spec && (size_t)s.spec->replicas > service->n_slots) {
		tally.wanted = (size_t)s.spec->replicas;
		problem_add(problems, PROBLEM_REPLICAS_MISSING, OBJECT_OF(head->ns, service->name),
			    next_step_new("run " REDEPLOY " to start the others", head->ns,
					  (long long)head->revision),
			    "service %s/%s has only %zu of %zu replicas", head->ns, service->name,
			    service->n_slots, tally.wanted)
			->severity = (int64_t)(tally.wanted - service->n_slots) - 1;
	}
	return tally;
}

struct tally readiness_namespace(const struct workload *workload, const struct head *head,
				 struct problem_list *problems)
{
	const struct head_volume *volume;
	struct tally sum = { 0, 0 };

	for (size_t i = 0; problems && (volume = head_volume_at(head, i)); i++)
		if (volume == head_volume(head, volume->name, NULL) &&
		    is_lost(workload, head, volume->name))
			add_lost_volume(workload, head, volume, problems);
	for (size_t i = 0; i < head->n_services; i++) {
		struct tally tally =
			readiness_service(workload, head, &head->services[i], problems);

		sum.ready += tally.ready;
		sum.wanted += tally.wanted;
	}
	return sum;
}

void readiness_problems(const struct workload *workload, struct problem_list *problems)
{
	problem_list_extend(problems, &workload->unread);
	for (size_t i = 0; i < workload->snapshot->n_heads; i++)
		if (workload_covers(workload, workload->snapshot->heads[i].head->ns))
			readiness_namespace(workload, workload->snapshot->heads[i].head, problems);
	readiness_standbys(workload, problems);
}

/* Notes a service whose replicas are all on one machine. Skips a service that mounts a volume, is
 * bound or whose machine is down, because `rebalance` would move none of these. */
static void check_crowding(const struct service_case *s, struct problem_list *notes)
{
	const struct head_service *service = s->service;
	const char *machine = service->n_slots > 1 ? service->slots[0].machine : NULL;
	const struct response *response = machine ? workload_response(s->workload, machine) : NULL;

	if (response && response->contact >= CONTACT_FACTS && s->spec &&
	    !mounted_volume(s, false) && !service_stays_bound(s->spec) &&
	    slots_on(service, machine) == service->n_slots && has_alternative(s, machine))
		problem_add(notes, PROBLEM_REPLICAS_CROWDED,
			    OBJECT_OF(s->head->ns, s->service->name),
			    next_step_new("run `ployzctl rebalance %s`", s->head->ns),
			    "all %zu replicas of %s/%s are on machine %s, although other machines "
			    "are free",
			    service->n_slots, s->head->ns, service->name, machine);
}

static size_t load_of(const struct snapshot *snapshot, const char *machine)
{
	size_t count = 0;

	for (size_t i = 0; i < snapshot->n_heads; i++)
		count += head_instances_on(snapshot->heads[i].head, machine);
	return count;
}

/* Whether one move within a region would spread the service better, or else the load. */
static bool is_emptier(const struct service_case *s, const char *to, const char *from)
{
	const struct snapshot *snapshot = s->workload->snapshot;
	const struct member *source = snapshot_member(snapshot, from);
	const size_t there = slots_on(s->service, to) + 1, here = slots_on(s->service, from);

	if (!source || !streq(source->region, snapshot_member(snapshot, to)->region))
		return false;
	return there < here ||
	       (there == here && load_of(snapshot, to) + 1 < load_of(snapshot, from));
}

static void check_healed(const struct service_case *s, struct problem_list *notes)
{
	if (!operation_has(s->head->verb, TRAIT_UNBALANCES) || !s->spec ||
	    !readiness_is_healable(s->spec))
		return;
	for (size_t i = 0; i < s->service->n_slots; i++)
		for (size_t j = 0; j < s->workload->n_responses; j++) {
			const struct response *response = &s->workload->responses[j];
			const struct slot *slot = &s->service->slots[i];

			if (!streq(slot->deploy, s->head->deploy) || !is_eligible(s, response) ||
			    !is_emptier(s, response->machine, slot->machine))
				continue;
			problem_add(notes, PROBLEM_REPLICAS_CROWDED,
				    OBJECT_OF(s->head->ns, s->service->name),
				    next_step_new("run `ployzctl rebalance %s`", s->head->ns),
				    "`heal` has moved a replica of %s/%s to machine %s, and "
				    "machine %s now has fewer",
				    s->head->ns, s->service->name, slot->machine,
				    response->machine);
			return;
		}
}

void readiness_crowding(const struct workload *workload, struct problem_list *notes)
{
	for (size_t i = 0; i < workload->snapshot->n_heads; i++) {
		const struct head *head = workload->snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_services; j++) {
			const struct service_case s =
				service_of(workload, head, &head->services[j]);

			check_crowding(&s, notes);
			check_healed(&s, notes);
		}
	}
}

void readiness_json(const struct workload *workload, const struct head *head, json_t *list)
{
	for (size_t i = 0; i < head->n_services; i++) {
		struct tally tally = readiness_service(workload, head, &head->services[i], NULL);

		json_array_append_new(list, json_pack("{s:s, s:s, s:I, s:I}", "namespace", head->ns,
						      "service", head->services[i].name, "ready",
						      (json_int_t)tally.ready, "wanted",
						      (json_int_t)tally.wanted));
	}
}

void readiness_annotate(const struct workload *workload, const struct head *head, json_t *json)
{
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 };
	json_t *list = json_array();

	readiness_json(workload, head, list);
	json_object_set_new(json, "readiness", list);
	problem_list_extend(&problems, &workload->unread);
	readiness_namespace(workload, head, &problems);
	json_object_update_new(json, codec_encode(&problem_list_schema, &problems));
}

/* The requests that leased serves.
 *
 * Endpoints: deploy, rollback, migrate, sweep, attach, cancel, lease.list, lease.show, lease.break,
 * policy.set, secret.set, secret.rm. leased sends placerd.plan, the verbs of agentd,
 * routed.applied, routed.drained and dnsd.applied. It writes intent.namespace.*, intent.route.*,
 * intent.policy.*, manifest.*, secret.sealed.*.*, status.deploy.*.* and the leases. */
#include "leased/leased.h"
#include "leased/record-table.h"
#include "leased/sharing.h"

#include "lib/daemon/health.h"
#include "lib/base/previous-release.h"

/* Replies with the record, or with an error if `ns` is set and the deploy belongs to another
 * namespace. */
static void answer_record(struct bus_call *call, const struct deploy *record, const char *ns)
{
	const struct deploy_accepted accepted = { record->deploy, (struct deploy *)record };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (record_check_namespace(record, ns, &failure) < 0)
		bus_call_fail(call, &failure);
	else
		bus_call_ok(call, &accepted);
}

/* Serves every subject of operations.def. */
static void on_operation(struct bus_call *call, void *body, void *userdata)
{
	struct deploy_request *request = body;
	struct leased *leased = userdata;
	const struct deploy *record = execution_record(leased, request->deploy);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (admission_check(bus_call_subject(call), request, &failure) < 0) {
		bus_call_fail(call, &failure);
		return;
	}
	readers_add(leased, request->deploy, request_namespace(request), call);
	if (record)
		answer_record(call, record, request_namespace(request));
	else
		attach_or_execute(leased, call, request);
}

static void on_attach(struct bus_call *call, void *request, void *userdata)
{
	const struct deploy_ref *ref = request;
	struct leased *leased = userdata;
	const struct deploy *record = execution_record(leased, ref->deploy);
	const struct execution *execution = execution_find(leased, ref->deploy);

	readers_add(leased, ref->deploy, ref->ns, call);
	/* The client asks again, so that its next command finds the lease free. */
	if (execution && !execution->rollout->ended &&
	    deploy_phase_is_end((enum deploy_phase)execution->rollout->record->phase)) {
		bus_call_ok(call, &(struct deploy_accepted){ .deploy = ref->deploy });
		return;
	}
	if (record && record->phase != DEPLOY_UNKNOWN) {
		answer_record(call, record, ref->ns);
		return;
	}
	attach_serve(leased, call, ref);
}

static void on_cancel(struct bus_call *call, void *request, void *userdata)
{
	const struct deploy_ref *ref = request;
	struct leased *leased = userdata;
	struct execution *execution = execution_find(leased, ref->deploy);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!execution) {
		_cleanup_free_ char *hint = xasprintf(
			"run `ployzctl deploy show %s` to find the right machine", ref->deploy);

		bus_call_failf(call, FAILURE_NOT_FOUND, hint,
			       "cannot cancel deploy %s: machine %s is not executing it",
			       ref->deploy, leased->machine);
		return;
	}
	if (record_check_namespace(execution->rollout->record, ref->ns, &failure) < 0) {
		bus_call_fail(call, &failure);
		return;
	}
	if (rollout_cancel(execution->rollout, ref->operator_) < 0) {
		_cleanup_free_ char *hint =
			xasprintf("run `ployzctl deploy attach %s` to see the outcome, or "
				  "`ployzctl rollback %s` to restore the previous revision",
				  ref->deploy, execution->rollout->ns);

		bus_call_failf(call, FAILURE_INVALID, hint,
			       "cannot cancel deploy %s: it is already committing or cleaning up",
			       ref->deploy);
		return;
	}
	answer_record(call, execution->rollout->record, NULL);
}

static void on_yield(struct bus_call *call, void *request, void *userdata)
{
	const struct deploy_ref *ref = request;
	const struct execution *execution = execution_find(userdata, ref->deploy);

	if (execution)
		rollout_yield(execution->rollout);
	bus_call_ok(call, NULL);
}

/* --- leases */

static void view(const struct leased *leased, const struct lease *lease, uint64_t revision,
		 struct lease_view *ret)
{
	uint64_t quiet = lease_watch_quiet(leased->watch, lease->ns, revision);

	*ret = (struct lease_view){
		.lease = *lease, /* borrowed for the answer */
		.revision = (int64_t)revision,
		.quiet_ms = (int64_t)(quiet / 1000),
	};
	if (lease->state == LEASE_HELD && quiet < LEASE_TERM_USEC)
		ret->free_in_ms = (int64_t)((LEASE_TERM_USEC - quiet) / 1000);
}

static void view_undecodable(const struct lease_seen *seen, struct lease_view *ret)
{
	*ret = (struct lease_view){
		.lease = *seen->lease, /* borrowed for the answer */
		.revision = (int64_t)seen->revision,
		.quiet_ms = -1,
		.error = seen->error,
	};
}

static bool leases_are_known(struct bus_call *call, const struct leased *leased)
{
	if (lease_watch_is_live(leased->watch))
		return true;
	if (reattachment_delays(leased->reattachment, call))
		return false;
	bus_call_failf(call, FAILURE_NO_QUORUM, NEXT_STATUS,
		       "cannot read the leases: the store does not answer");
	return false;
}

static void on_lease_list(struct bus_call *call, void *request, void *userdata)
{
	char *const *namespaces = ((const struct lease_list_request *)request)->namespaces;
	struct leased *leased = userdata;
	struct lease_list list = { 0 };

	if (!leases_are_known(call, leased))
		return;
	for (struct map_item *i = NULL; (i = map_next(lease_watch_all(leased->watch), i));) {
		const struct lease_seen *seen = i->value;

		if (!namespaces || seen->lease->state == LEASE_HELD ||
		    strv_contains(namespaces, seen->lease->ns))
			view(leased, seen->lease, seen->revision,
			     array_add(list.leases, list.n_leases));
	}
	for (struct map_item *i = NULL; (i = map_next(lease_watch_undecodable(leased->watch), i));)
		view_undecodable(i->value, array_add(list.leases, list.n_leases));
	bus_call_ok(call, &list);
	free(list.leases);
}

static void no_lease(struct bus_call *call, const char *ns)
{
	bus_call_failf(call, FAILURE_NOT_FOUND, "run `ployzctl lease ls` to list the leases",
		       "cannot find the lease of namespace %s: the namespace has never had a lease",
		       ns);
}

static void on_lease_show(struct bus_call *call, void *request, void *userdata)
{
	struct leased *leased = userdata;
	const struct lease_ref *ref = request;
	const struct lease_seen *seen, *undecodable;
	struct lease_view answer;

	if (!leases_are_known(call, leased))
		return;
	seen = map_get(lease_watch_all(leased->watch), ref->ns);
	undecodable = map_get(lease_watch_undecodable(leased->watch), ref->ns);
	if (!seen && !undecodable) {
		no_lease(call, ref->ns);
		return;
	}
	if (seen)
		view(leased, seen->lease, seen->revision, &answer);
	else
		view_undecodable(undecodable, &answer);
	bus_call_ok(call, &answer);
}

struct breaking {
	LIST_ENTRY(breaking) entry;
	struct leased *leased;
	struct bus_call *call;
	struct lease_breaking *write;
};

static void breaking_free(struct breaking *breaking)
{
	LIST_REMOVE(breaking, entry);
	lease_breaking_free(breaking->write);
	free(breaking);
}

void breakings_free(struct leased *leased)
{
	while (!LIST_EMPTY(&leased->breakings))
		breaking_free(LIST_FIRST(&leased->breakings));
}

static void on_broken(const struct failure *failure, const struct lease *lease, uint64_t revision,
		      void *userdata)
{
	struct breaking *breaking = userdata;
	const struct lease_ref *ref = bus_call_request(breaking->call);
	struct lease_view answer;

	if (failure) {
		bus_call_fail(breaking->call, failure);
	} else {
		log_notice("lease of namespace %s broken by %s%s%s", lease->ns,
			   ref->operator_ ? ref->operator_ : "an unnamed operator",
			   ref->why ? ": " : "", ref->why ? ref->why : "");
		view(breaking->leased, lease, revision, &answer);
		bus_call_ok(breaking->call, &answer);
	}
	breaking_free(breaking);
}

static void on_lease_break(struct bus_call *call, void *request, void *userdata)
{
	const struct lease_ref *ref = request;
	struct leased *leased = userdata;
	struct breaking *breaking;

	breaking = xcalloc(1, sizeof(*breaking));
	breaking->leased = leased;
	breaking->call = call;
	LIST_INSERT_HEAD(&leased->breakings, breaking, entry);
	breaking->write =
		lease_break(leased->daemon->bus, ref->ns, ref->operator_, on_broken, breaking);
}

static void on_secret_set(struct bus_call *call, _unused_ void *request, void *userdata)
{
	sealing_set(userdata, call);
}

static void on_secret_rm(struct bus_call *call, _unused_ void *request, void *userdata)
{
	sealing_remove(userdata, call);
}

/* --- status and endpoints */

static json_t *status(void *userdata)
{
	const struct leased *leased = userdata;
	json_t *rollouts = json_array();
	const struct execution *execution;

	LIST_FOREACH (execution, &leased->executions, entry) {
		const struct rollout *r = execution->rollout;

		if (!r->ended)
			json_array_append_new(
				rollouts, json_pack("{s:s, s:s, s:s}", "deploy", r->request->deploy,
						    "namespace", r->ns, "phase",
						    deploy_phase_names[r->record->phase]));
	}
	return json_pack("{s:s, s:b, s:I, s:I, s:o, s:o, s:b, s:o*}", "incarnation",
			 leased->incarnation, "leases_watched", lease_watch_is_live(leased->watch),
			 "leases", (json_int_t)lease_watch_all(leased->watch)->count, "executed",
			 (json_int_t)leased->executed, "rollouts", rollouts, "log",
			 projection_status(leased->projection), PREVIOUS_LEASED_FLAG, true,
			 "present", present_status(leased->present));
}

static void check(struct problem_list *list, void *userdata)
{
	const struct leased *leased = userdata;

	check_projection(list, leased->projection);
}

static const struct health_ops leased_health = { .check = check };

int leased_serve(struct leased *leased)
{
	static const struct bus_endpoint verbs[] = {
		{ SUBJECT_DEPLOY, on_operation },
		{ SUBJECT_ROLLBACK, on_operation },
		{ SUBJECT_SWEEP, on_operation },
		{ SUBJECT_MIGRATE, on_operation },
		{ SUBJECT_ATTACH, on_attach },
		{ SUBJECT_COPY_ATTACH, on_attach },
		{ SUBJECT_VOLUME_RM, on_operation },
		{ SUBJECT_VOLUME_ADOPT, on_operation },
		{ SUBJECT_VOLUME_IMPORT, on_operation },
		{ SUBJECT_VOLUME_SNAPSHOT, on_operation },
		{ SUBJECT_VOLUME_RESTORE, on_operation },
		{ SUBJECT_BRANCH, on_operation },
		{ SUBJECT_RECOVER, on_operation },
		{ SUBJECT_FAILOVER, on_operation },
		{ SUBJECT_CANCEL, on_cancel },
		{ SUBJECT_YIELD, on_yield },
		{ SUBJECT_RECORD_INDEX, indexer_serve },
		{ SUBJECT_LEASE_LIST, on_lease_list },
		{ SUBJECT_LEASE_SHOW, on_lease_show },
		{ SUBJECT_LEASE_BREAK, on_lease_break },
		{ SUBJECT_POLICY_SET, policy_serve },
		{ SUBJECT_ROUTE_PAUSE, policy_serve_pause },
		{ SUBJECT_ROUTE_TRUST, policy_serve_trust },
		{ SUBJECT_SECRET_SET, on_secret_set },
		{ SUBJECT_SECRET_RM, on_secret_rm },
		{ SUBJECT_SECRET_SEAL, sealing_share },
		{ SUBJECT_SECRET_EXTEND, sealing_share },
	};
	/* A rollout checks the store itself. */
	static const enum subject_id writers[] = { SUBJECT_POLICY_SET,	SUBJECT_ROUTE_PAUSE,
						   SUBJECT_ROUTE_TRUST, SUBJECT_SECRET_SET,
						   SUBJECT_SECRET_RM,	SUBJECT_SECRET_SEAL,
						   SUBJECT_COUNT };

	leased->daemon->writers = writers;
	leased->daemon->health_ops = &leased_health;
	return daemon_serve(leased->daemon, verbs, ARRAY_SIZE(verbs), status, leased);
}

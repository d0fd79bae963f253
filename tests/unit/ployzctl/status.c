/* Tests each problem that `ployzctl status` can list, one at a time. */
#include "lib/daemon/check.h"
#include "lib/model/cluster/store.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "tests/lib/quorums.h"
#include "tests/tap.h"

#define NEXT_LOG(unit) "see its log: journalctl -u ployz-" unit
#define NEXT_RESTART(unit) "run `systemctl restart ployz-" unit "`, or " NEXT_LOG(unit)

#define M1 (char *)"m1"

/* A healthy one-machine cluster; each row changes one detail. */
static struct slot slot = { .instance = (char *)"i1", .machine = M1 };
static struct head_service service = { .name = (char *)"web", .slots = &slot, .n_slots = 1 };
static struct head_route route = { .key = (char *)"a.test/", .service = (char *)"web" };
static struct head head;
static struct snapshot_head snapshot_head_;
static struct member member, *members[] = { &member };
static struct instance instance;
static struct instances instances = { .machine = M1, .ns = (char *)"shop", .instances = &instance };
static struct snapshot_facts facts;
static struct snapshot snapshot;
static struct route_server server;
static struct route_view view;
static struct route_list routes;
static struct observed_routes observed_routes;
static struct stream_usage stream;
static struct store_usage usage;
static struct open_deploy open_deploy = { .deploy = (char *)"d2", .machine = M1 };
static struct left left = { .instance = (char *)"i0", .machine = M1 };
static char *unserved[] = { (char *)"a.test/: in use", NULL };
static char *superseded[] = { (char *)"d1", NULL };
static struct deploy deploys[2], *records_of[] = { &deploys[0], &deploys[1] };
static struct records records;
static struct ployzctl ctl = { .machine = "m1", .local = "m1" };
static struct observed observed[3];
static struct agent_listed listed;
static struct response response;
static struct status status;

static void build(const char *leased, const char *routed)
{
	ctl.options.machine = NULL;
	head = (struct head){ .ns = (char *)"shop",
			      .revision = 3,
			      .deploy = (char *)"d1",
			      .services = &service,
			      .n_services = 1,
			      .routes = &route,
			      .n_routes = 1 };
	snapshot_head_ = (struct snapshot_head){ &head, 10, 0 };
	member = (struct member){ .id = M1, .life_cycle = MACHINE_ACTIVE };
	instance = (struct instance){ .id = (char *)"i1", .state = INSTANCE_READY };
	instances.n_instances = 1;
	facts = (struct snapshot_facts){ &instances, 5 };
	snapshot = (struct snapshot){ .applied = { 1, 12, 6 },
				      .heads = &snapshot_head_,
				      .n_heads = 1,
				      .members = members,
				      .n_members = 1,
				      .instances = &facts,
				      .n_instances = 1 };
	server = (struct route_server){ .instance = (char *)"i1", .state = ROUTE_SERVER_READY };
	view = (struct route_view){ .key = (char *)"a.test/",
				    .ns = (char *)"shop",
				    .service = (char *)"web",
				    .servers = &server,
				    .n_servers = 1 };
	routes = (struct route_list){ .applied = { 1, 11, 6 }, .routes = &view, .n_routes = 1 };
	observed_routes = (struct observed_routes){ M1, &routes };
	stream = (struct stream_usage){ .stream = (char *)"PLOYZ_INTENT" };
	usage = (struct store_usage){ .streams = &stream, .n_streams = 1 };
	deploys[0] = (struct deploy){
		.deploy = (char *)"d1", .ns = (char *)"shop", .machine = M1, .phase = DEPLOY_DONE
	};
	deploys[1] = (struct deploy){
		.deploy = (char *)"d2", .ns = (char *)"shop", .machine = M1, .phase = DEPLOY_FAILED
	};
	records = (struct records){ .items = records_of, .count = 2 };
	observed[0] = (struct observed){ .machine = M1,
					 .daemon = (char *)"leased",
					 .answer = json_loads(leased, 0, NULL) };
	observed[1] = (struct observed){ .machine = M1,
					 .daemon = (char *)"routed",
					 .answer = json_loads(routed, 0, NULL) };
	observed[2] = (struct observed){ .machine = M1, .daemon = (char *)"dnsd" };
	listed = (struct agent_listed){ .instances = &instance, .n_instances = 1 };
	response = (struct response){ .machine = M1, .contact = CONTACT_LISTED, .listed = &listed };
	status = (struct status){ .ctl = &ctl,
				  .snapshot = &snapshot,
				  .records = &records,
				  .usage = &usage,
				  .observed = observed,
				  .n_observed = 2,
				  .routes = &observed_routes,
				  .n_routes = 1 };
	status.workload = (struct workload){ .snapshot = &snapshot,
					     .responses = &response,
					     .n_responses = 1 };
}

static void nothing(void)
{
}
static void mirror(void)
{
	snapshot.mirror = true;
}
static void undecoded(void)
{
	static char *errors[] = { (char *)"cannot decode entry 4 on x", NULL };

	snapshot.errors = errors;
}
static void no_records(void)
{
	status.records = NULL;
	status.records_error = (char *)"no answer";
}
static void no_leases(void)
{
	status.leases_error = (char *)"no answer";
}
static void no_usage(void)
{
	status.usage = NULL;
	status.usage_error = (char *)"no answer";
}
static void stream_full(void)
{
	stream.alarm = true;
}
static void daemon_silent(void)
{
	json_decref(observed[0].answer);
	observed[0].answer = NULL;
	observed[0].error = (char *)"does not answer";
}
static void daemon_failing(void)
{
	daemon_silent();
	observed[0].logged = (char *)"bad option";
}
static void slow_answer(void)
{
	status.asked_usec = 3600 * 1000000ull;
	status.now_usec = 3660 * 1000000ull;
}
static void standby_ahead(void)
{
	static struct head_volume volume = { .name = (char *)"data",
					     .machine = M1,
					     .generation = 1 };
	static struct capture capture = { .kind = CAPTURE_STANDBY,
					  .taken = (char *)"1970-01-01T01:01:00.000Z" };
	static struct volume_copy copy = {
		.ns = (char *)"shop", .volume = (char *)"data", .generation = 2, .capture = &capture
	};
	static struct standby standby = { (char *)"m2", &copy };

	head.volumes = &volume;
	head.n_volumes = 1;
	status.workload.standbys = &standby;
	status.workload.n_standbys = 1;
}
static void standby_recent(void)
{
	standby_ahead();
	status.now_usec = 3650 * 1000000ULL;
}
static void machine_away(void)
{
	daemon_silent();
	json_decref(observed[1].answer);
	observed[1].answer = NULL;
	observed[0].machine = observed[1].machine = (char *)"m2";
	observed[2].answer = json_pack("{s:[{s:s, s:s}, {s:s, s:s, s:s}]}", "problems", "what",
				       "cannot reach machine m2", "peer", "m2", "what",
				       "cannot reach machine m3", "peer", "m3", "next", "wait");
	status.n_observed = 3;
}
static void volumes_away(void)
{
	static struct head_volume volumes[] = {
		{ .name = (char *)"data", .machine = (char *)"m2" },
		{ .name = (char *)"here", .machine = M1 },
		{ .name = (char *)"cache", .machine = (char *)"m2", .mode = VOLUME_SHARED },
		{ .name = (char *)"new", .machine = (char *)"m2", .uncommitted = (char *)"d2" },
	};
	static struct response both[2];

	machine_away();
	json_array_clear(json_object_get(observed[2].answer, "problems"));
	head.volumes = volumes;
	head.n_volumes = 3;
	head.uncommitted = &volumes[3];
	head.n_uncommitted = 1;
	both[0] = response;
	both[1].machine = (char *)"m2";
	status.workload.responses = both;
	status.workload.n_responses = 2;
}
static void machine_alone(void)
{
	machine_away();
	mirror();
}
static void store_away(void)
{
	machine_alone();
	observed[0].daemon = (char *)"meshd";
	json_decref(observed[2].answer);
	observed[2].answer = json_pack("{s:[], s:{s:i, s:i}}", "problems", "mesh", "machines", 2,
				       "reachable", 1);
}
/* m1, m2 and m3 run the store, and the mesh reaches `reachable` of m1's four peers. */
static void outage(int reachable)
{
	_cleanup_(quorum_freep) struct quorum *quorum = quorum_of("abc", 2, 2);

	store_away();
	for (size_t i = 0; i < quorum->n_seats; i++) {
		free(quorum->seats[i].machine);
		quorum->seats[i].machine = xasprintf("m%zu", i + 1);
	}
	json_decref(observed[2].answer);
	observed[2].answer =
		json_pack("{s:[], s:{s:i, s:i}, s:o}", "problems", "mesh", "machines", 4,
			  "reachable", reachable, "quorum", codec_encode(&quorum_schema, quorum));
	observed[0].machine = observed[1].machine = (char *)"m2";
}
static void election(void)
{
	outage(3);
}
static void quorum_lost(void)
{
	outage(2);
}
static void leases_leaderless(void)
{
	status.leases_error = (char *)"cannot read the leases: the store does not answer";
	status.leaderless = true;
}
static void daemon_elsewhere(void)
{
	daemon_silent();
	observed[0].machine = observed[1].machine = (char *)"m2";
}
static void machine_removed(void)
{
	member.life_cycle = MACHINE_REMOVED;
	status.workload.n_responses = 0;
}
static void self_removed(void)
{
	machine_away();
	machine_removed();
	snapshot.n_heads = 0;
	json_array_clear(json_object_get(observed[2].answer, "problems"));
}
static void machine_mistaken(void)
{
	daemon_silent();
	ctl.options.machine = M1;
	snapshot.n_members = 0;
}
static void instance_creating(void)
{
	instance.state = INSTANCE_PULLING;
}

static void instance_unready(void)
{
	instance.state = INSTANCE_UNREADY;
	instance.reason = (char *)"probe failed";
}
static void instance_gone(void)
{
	instance.state = INSTANCE_GONE;
	instance.reason = (char *)"no container";
}
static void instance_failed(void)
{
	instance.state = INSTANCE_FAILED;
	instance.reason = (char *)"it ended";
}
static void instance_failed_and_lost(void)
{
	instance_failed();
	instance.lost = true;
}
static void instance_absent(void)
{
	listed.n_instances = 0;
}
static void instance_unobserved(void)
{
	response = (struct response){ .machine = M1, .contact = CONTACT_NO_ENGINE };
	server.state = ROUTE_SERVER_DOWN;
}
static void route_error(void)
{
	view.error = (char *)"in use";
}
static void route_missing(void)
{
	routes.n_routes = 0;
}
static void route_missing_not_applied(void)
{
	routes.n_routes = 0;
	routes.applied.intent = 9;
}
static void route_down(void)
{
	server.state = ROUTE_SERVER_DOWN;
}
static void route_down_not_applied(void)
{
	server.state = ROUTE_SERVER_DOWN;
	routes.applied.facts = 4;
}
static void route_without_slots(void)
{
	service.n_slots = 0;
	view.n_servers = 0;
}
static void unknown(void)
{
	deploys[1].phase = DEPLOY_UNKNOWN;
}
static void pending(void)
{
	deploys[1].phase = DEPLOY_CLEANUP_PENDING;
	deploys[1].left = &left;
	deploys[1].n_left = 1;
}
static void pending_superseded(void)
{
	deploys[0].phase = DEPLOY_CLEANUP_PENDING;
	deploys[1].phase = DEPLOY_DONE;
	deploys[1].supersedes = superseded;
}
static void pending_failed(void)
{
	pending_superseded();
	deploys[1].phase = DEPLOY_FAILED;
}
static void done_with_left(void)
{
	deploys[0].left = &left;
	deploys[0].n_left = 1;
}
static void unserved_now(void)
{
	deploys[0].unserved = unserved;
	view.error = (char *)"in use";
}
static void unserved_gateway_silent(void)
{
	deploys[0].unserved = unserved;
	observed_routes.list = NULL;
}
static void unserved_once(void)
{
	deploys[0].unserved = unserved;
}
static void unserved_of_earlier(void)
{
	deploys[1].unserved = unserved;
	observed_routes.list = NULL;
}
static void executed(void)
{
	head.open = &open_deploy;
	deploys[1].phase = DEPLOY_STARTING;
}
static void orphan_cleaning(void)
{
	deploys[0].phase = DEPLOY_CLEANING;
}
static void open_without_record(void)
{
	head.open = &open_deploy;
	records.count = 1;
}
static void open_after_end(void)
{
	head.open = &open_deploy;
	deploys[1].at = (char *)"1970-01-01T01:00:00.000Z";
	status.asked_usec = status.now_usec = 3630 * 1000000ULL;
}
static void open_just_before_end(void)
{
	open_after_end();
	status.asked_usec = 3629 * 1000000ULL;
	status.now_usec = 3700 * 1000000ULL;
}
static void open_with_slow_clock(void)
{
	open_after_end();
	status.asked_usec = status.now_usec = 3500 * 1000000ULL;
}
static void open_after_lost_lease(void)
{
	static struct error lost = { .code = FAILURE_LEASE_LOST };

	head.open = &open_deploy;
	deploys[1].failure = &lost;
}

#define IDLE "{\"problems\":[],\"rollouts\":[]}"
#define BUSY "{\"problems\":[],\"rollouts\":[{\"deploy\":\"d2\"}]}"
#define FINE "{\"problems\":[],\"log\":{\"applied\":{}}}"
#define CLOCK(time) "{\"problems\":[],\"time\":\"1970-01-01T" time ".000Z\"}"
#define OLDER                                                                                 \
	"routed of machine m1 cannot report its problems: it runs an older version; upgrade " \
	"Ployz on that machine"
#define I1 "instance i1 of shop/web on machine m1 "
#define ELECTION \
	"it may be electing a leader; if it is still down in 30 s, run `ployzctl quorum show`"
#define MIRRORS "store unreachable: using the local mirrors of machine m1; "
#define ELSEWHERE                                                                                  \
	"leased of machine m2 unreachable: does not answer; on that machine, run `systemctl "      \
	"restart ployz-leased`, or see its log: journalctl -u ployz-leased / routed of machine "   \
	"m2: a; on that machine, see its log: journalctl -u ployz-routed / routed of machine m2: " \
	"b; run `ployzctl ps`"
#define LOGS "; run `ployzctl logs shop/web`"
#define NOT_SERVED "not served by the gateway of machine m1: "

static const struct {
	const char *name;
	void (*change)(void);
	const char *leased, *routed;
	const char *expected; /* joined by ` / ` */
} rows[] = {
	{ "nothing", nothing, IDLE, FINE, "" },
	{ "the store", mirror, IDLE, FINE,
	  "store unreachable: using the local mirrors of machine m1; on the machine that runs "
	  "the store, " NEXT_RESTART("store") },
	{ "an entry", undecoded, IDLE, FINE,
	  "cannot decode entry 4 on x; its last good entry stays in effect" },
	{ "deploy records", no_records, IDLE, FINE,
	  "cannot read the deploy records: no answer; " NEXT_LOG("store") },
	{ "leases", no_leases, IDLE, FINE,
	  "cannot read the leases: no answer; " NEXT_LOG("leased") },
	{ "usage", no_usage, IDLE, FINE,
	  "cannot read the store's usage: no answer; " NEXT_LOG("meshd") },
	{ "a stream over 80 %", stream_full, IDLE, FINE,
	  "stream PLOYZ_INTENT nearly full: 80 % of its limit or more is used; run `ployzctl store "
	  "compact`" },
	{ "a daemon that does not answer", daemon_silent, IDLE, FINE,
	  "leased of machine m1 unreachable: does not answer; " NEXT_RESTART("leased") },
	{ "a machine none of whose daemons answers, listed once", machine_away, IDLE, FINE,
	  "machine m2 does not answer: its instances receive no traffic; start the machine, or run "
	  "`ployzctl doctor` there; if it does not return, run `ployzctl machine rm --force m2` / "
	  "dnsd of machine m1: cannot reach machine m3; wait" },
	{ "its volumes are named before its removal", volumes_away, IDLE, FINE,
	  "machine m2 does not answer: its instances receive no traffic, and it holds volumes "
	  "shop/data, shop/cache (shared), shop/new (uncommitted); start the machine, or run "
	  "`ployzctl doctor` there; if it does not return, run `ployzctl machine rm --force m2`, "
	  "which gives up that data" },
	{ "a machine that reaches no other one", machine_alone, IDLE, FINE,
	  "machine m1 cannot reach any other machine: its links are down, or "
	  "it was removed from the cluster; "
	  "start the others, or check that no firewall blocks the mesh's UDP port (51820 by "
	  "default), "
	  "then run `ployzctl machine ls` on another machine; if the others have "
	  "new addresses, run `ployzctl machine endpoint MACHINE ADDRESS`; if all "
	  "other machines are lost, run `ployzctl recover` here / " MIRRORS
	  "on the machine that runs the store, " NEXT_RESTART("store") " / "
								       "dnsd of machine m1: cannot "
								       "reach machine m3; wait" },
	{ "a machine that reaches others, but not the store", store_away, IDLE, FINE,
	  "store unreachable: using the local mirrors of machine m1; on the machine that runs "
	  "the store, " NEXT_RESTART("store") " / cannot query other machines: the store is "
					      "unreachable; run `ployzctl machine rtt m1` to see "
					      "which machines are reachable" },
	{ "an election needs no recovery", election, IDLE, FINE,
	  MIRRORS ELECTION " / cannot query other machines: the store is unreachable; " ELECTION },
	{ "a lost majority may need one", quorum_lost, IDLE, FINE,
	  "the store has "
	  "no quorum; start the machines that `ployzctl quorum show` cannot reach, or run "
	  "`ployzctl recover` if they are lost / " MIRRORS
	  "run `ployzctl quorum show` to see which of its machines answer" },
	{ "leases that the store does not serve", leases_leaderless, IDLE, FINE,
	  "cannot read the leases: the store does not answer; run `ployzctl quorum show` to check "
	  "the store" },
	{ "steps on another machine say so", daemon_elsewhere, IDLE,
	  "{\"problems\":[{\"what\":\"a\"},{\"what\":\"b\",\"next\":\"run `ployzctl ps`\"}]}",
	  ELSEWHERE },
	{ "a machine that knows of its removal", self_removed, IDLE, FINE,
	  "machine m1 cannot reach any other machine: it was removed from the cluster; run the "
	  "command on a member" },
	{ "an instance of a removed machine", machine_removed, IDLE, FINE,
	  I1 "gone: its machine was removed; add a machine that the service may use, or change its "
	     "`placement`; then deploy namespace shop again" },
	{ "a machine that the cluster does not have", machine_mistaken, IDLE, FINE,
	  "machine m1 is not a member of the cluster; pass one of the machines listed above to "
	  "--machine" },
	{ "the problems of a daemon", nothing, IDLE,
	  "{\"problems\":[{\"what\":\"one\",\"next\":\"do it\"},{\"what\":\"two\"}]}",
	  "routed of machine m1: one; do it / routed of machine m1: two; " NEXT_LOG("routed") },
	{ "a next step that is this verb", nothing, IDLE,
	  "{\"problems\":[{\"what\":\"stale\",\"next\":\"" NEXT_STATUS "\",\"generic\":true}]}",
	  "routed of machine m1: stale; " NEXT_LOG("routed") },
	{ "fields decide, also for a kind of a newer version", nothing, IDLE,
	  "{\"problems\":[{\"what\":\"a; "
	  "b\",\"next\":\"ask\",\"kind\":\"future\",\"generic\":true}]}",
	  "routed of machine m1: a; b; " NEXT_LOG("routed") },
	{ "other keys are not problems", nothing, IDLE, "{\"problems\":[],\"error\":\"x\"}", "" },
	{ "a daemon without a list", nothing, IDLE, "{}", OLDER },
	{ "a list that cannot be decoded", nothing, IDLE, "{\"problems\":[1]}", OLDER },
	{ "a daemon that cannot start", daemon_failing, IDLE, FINE,
	  "leased of machine m1 cannot start: bad option; " NEXT_LOG("leased") },
	{ "a clock within the time of the request", slow_answer, IDLE, CLOCK("01:01:30"), "" },
	{ "a clock that is ahead", slow_answer, IDLE, CLOCK("01:11:00"),
	  "the clock of machine m1 is 10 min ahead of the local clock; " NEXT_CLOCK },
	{ "a clock that is behind", slow_answer, IDLE, CLOCK("00:50:00"),
	  "the clock of machine m1 is 10 min behind the local clock; " NEXT_CLOCK },
	{ "a standby with a time in the future", standby_ahead, IDLE, FINE,
	  "the standby of volume shop/data on machine m2 has an unknown age: its time "
	  "1970-01-01T01:01:00.000Z is in the future; if the clocks are right, run `ployzctl "
	  "volume "
	  "standby shop/data --on m2`" },
	{ "one within the usual difference of clocks", standby_recent, IDLE, FINE, "" },
	{ "an instance that is being created", instance_creating, IDLE, FINE, I1 "creating" LOGS },
	{ "an instance that is not ready", instance_unready, IDLE, FINE,
	  I1 "unready: probe failed" LOGS },
	{ "an instance that has ended", instance_failed, IDLE, FINE,
	  I1 "failed: it ended" LOGS ", then `ployzctl restart shop/web` to replace the instance" },
	{ "one whose container was then removed", instance_failed_and_lost, IDLE, FINE,
	  I1 "failed: it ended; run `ployzctl restart shop/web` to "
	     "replace the instance" },
	{ "an instance whose container is gone", instance_gone, IDLE, FINE,
	  I1 "gone: no container; run `ployzctl restart shop/web` to "
	     "replace the instance" },
	{ "an instance that is ready only in the facts", instance_absent, IDLE, FINE,
	  I1 "gone: its container no longer exists; run `ployzctl restart shop/web` to replace "
	     "the instance" },
	{ "an instance whose engine is down, which explains its route", instance_unobserved, IDLE,
	  FINE,
	  I1 "unknown: its machine's container engine does not answer; start the container engine "
	     "on machine m1" },
	{ "a route with an error, listed once", route_error, IDLE,
	  "{\"problems\":[{\"what\":\"a.test/ in use\",\"next\":\"free it\"}]}",
	  "routed of machine m1: a.test/ in use; free it" },
	{ "a route that the gateway lacks", route_missing, IDLE, FINE,
	  "route a.test/ of namespace shop missing from the gateway on machine m1; " NEXT_LOG(
		  "routed") },
	{ "a route that the gateway has not read yet", route_missing_not_applied, IDLE, FINE, "" },
	{ "a route without a ready server", route_down, IDLE, FINE,
	  "route a.test/ of namespace shop " NOT_SERVED "no server; run `ployzctl route ls`" },
	{ "facts that the gateway has not read yet", route_down_not_applied, IDLE, FINE, "" },
	{ "a route of a service with no replicas", route_without_slots, IDLE, FINE, "" },
	{ "an unknown outcome", unknown, IDLE, FINE,
	  "deploy d2 of namespace shop has an unknown outcome: the commit was not acknowledged; "
	  "run `ployzctl deploy attach d2`" },
	{ "a pending clean-up", pending, IDLE, FINE,
	  "deploy d2 of namespace shop has a pending clean-up: 1 instance not removed; run "
	  "`ployzctl deploy sweep shop` when every machine answers" },
	{ "a pending clean-up that a later deploy has taken over", pending_superseded, IDLE, FINE,
	  "" },
	{ "one that a deploy would have taken over with its commit", pending_failed, IDLE, FINE,
	  "deploy d1 of namespace shop has a pending clean-up: 0 instances not removed; run "
	  "`ployzctl deploy sweep shop` when every machine answers" },
	{ "instances that a finished deploy left", done_with_left, IDLE, FINE,
	  "deploy d1 of namespace shop left 1 instance behind; run `ployzctl deploy sweep shop`" },
	{ "an unserved route", unserved_now, IDLE, FINE,
	  "deploy d1 of namespace shop has an unserved route: a.test/: in use; run `ployzctl route "
	  "ls`" },
	{ "an unserved route, while a gateway does not answer", unserved_gateway_silent, IDLE, FINE,
	  "deploy d1 of namespace shop has an unserved route: a.test/: in use; run `ployzctl route "
	  "ls`" },
	{ "an unserved route that is served by now", unserved_once, IDLE, FINE, "" },
	{ "an unserved route of an earlier deploy", unserved_of_earlier, IDLE, FINE, "" },
	{ "a deploy under way", executed, BUSY, FINE, "" },
	{ "an open deploy that no leased executes", executed, IDLE, FINE,
	  "deploy d2 of namespace shop stopped in phase starting: no leased is executing it; run "
	  "`ployzctl deploy attach d2`" },
	{ "a clean-up that no leased executes", orphan_cleaning, IDLE, FINE,
	  "deploy d1 of namespace shop stopped in phase cleaning: no leased is executing it; run "
	  "`ployzctl deploy attach d1`" },
	{ "an open deploy without a record", open_without_record, IDLE, FINE,
	  "deploy d2 of namespace shop stopped: no leased is executing it; run `ployzctl deploy "
	  "sweep shop`" },
	{ "an open deploy that lost its lease", open_after_lost_lease, IDLE, FINE,
	  "deploy d2 of namespace shop lost its lease and is still open in the log; run `ployzctl "
	  "deploy sweep shop`" },
	{ "a deploy that could not close its entry", open_after_end, IDLE, FINE,
	  "deploy d2 of namespace shop has ended, but is still open in the log; run `ployzctl "
	  "deploy sweep shop`" },
	{ "a deploy that has ended since the head was read", open_just_before_end, IDLE, FINE, "" },
	{ "a deploy whose end is in the future of this clock", open_with_slow_clock, IDLE, FINE,
	  "" },
	{ "an open deploy without a record, under way", open_without_record, BUSY, FINE, "" },
};

/* A cluster of the machines a, b and c, as a sees it. */
static void test_summary(const char *seats, bool c_answers, bool mirrors, const char *error,
			 const char *expected)
{
	_cleanup_(quorum_freep) struct quorum *quorum = quorum_of(seats, 2, 2);
	_cleanup_json_ json_t *answer =
		json_pack("{s:o}", "quorum", codec_encode(&quorum_schema, quorum));
	struct member a = { .id = (char *)"a", .life_cycle = MACHINE_ACTIVE }, b = a, c = a;
	struct member *all[] = { &a, &b, &c };
	struct observed answers[] = {
		{ .machine = (char *)"a", .answer = answer },
		{ .machine = (char *)"c", .answer = c_answers ? answer : NULL },
		{ .machine = (char *)"c" },
	};
	struct ployzctl on_a = { .local = "a" };
	const struct snapshot three = { .members = all, .n_members = 3, .mirror = mirrors };
	const struct status seen = {
		.ctl = &on_a, .snapshot = &three, .observed = answers, .n_observed = 3
	};
	_cleanup_free_ char *text = NULL;

	b.id = (char *)"b";
	c.id = (char *)"c";
	if (error)
		json_object_set_new(json_object_get(answer, "quorum"), "error", json_string(error));
	text = status_store_summary(&seen);
	if (!ok(text && strstr(text, expected), "%s", expected))
		tap_show("got", text);
}

int main(void)
{
	test_summary("abc", true, false, NULL, "tolerates the loss of one");
	test_summary("abc", false, false, NULL, "it needs 2 of them, and 2 answer");
	test_summary("abc", true, true, NULL, "this machine cannot use it");
	test_summary("abc", true, false, "not current", "see its problems");
	test_summary("a", true, false, NULL, "run `ployzctl quorum set 3`");
	test_summary("a", false, false, NULL,
		     "add or start a third machine to remove this limitation");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **texts = NULL;
		_cleanup_(problem_list_freep) struct problem_list *problems = NULL;
		_cleanup_free_ char *joined = NULL;

		service.n_slots = 1;
		build(rows[i].leased, rows[i].routed);
		rows[i].change();
		problems = status_problems(&status);
		/* tests/unit/ployzctl/causes.c has the problems of sites. */
		for (size_t j = 0; j < problems->n_problems; j++)
			if (!problem_is_site(&problems->problems[j]))
				strv_push(&texts, problem_text(&problems->problems[j]));
		joined = strv_join(texts, " / ");
		is(joined ? joined : "", rows[i].expected, rows[i].name);
		json_decref(observed[0].answer);
		json_decref(observed[1].answer);
		json_decref(observed[2].answer);
	}
	return tap_done();
}

/* Tests that `protect` lists as protected only what would survive, and names a step for the rest.
 */
#include "ployzctl/automation/protect/protect.h"
#include "tests/lib/parsed.h"
#include "tests/lib/timetable.h"

#define MACHINES_MAX 3
#define NOW_USEC (120 * MINUTE_USEC)
#define HOUR_AGO "1970-01-01T01:00:00Z"

#define HEAL "protect-heal runs=heal on-outage"
#define STANDBY "protect-standby runs=volume,standby,--all"
#define BACKUP OFFSITE_SCHEDULE " runs=offsite,backup"
#define ALL HEAL ";" STANDBY ";" BACKUP

#define WEB(keys) "'web':{'image':'w'" keys "}"
#define BIND(keys) ",'mounts':[{'bind':'/srv','target':'/s'" keys "}]"

#define ADD_MACHINE "; run `ployzctl machine add USER@HOST`"
#define PROTECT "; run `ployzctl protect`"
#define PROBLEM "no: its text; its step"
#define HEALED                                                                                   \
	"yes: schedule protect-heal replaces those of a dead machine every 15m, and 5s into an " \
	"outage; see `ployzctl schedule show protect-heal`"
#define UNHEALED "no: it is not healed, because "
#define FAIL_OVER "if its machine dies, run `ployzctl failover MACHINE`"
#define ONE_STORE "no: it runs on one machine, without which nothing is healed; it needs three"
#define REFRESHED(name)                                      \
	"yes: its standby is 60 min old, and schedule " name \
	" refreshes it every 15m; if its machine dies, run `ployzctl failover MACHINE`"
#define NO_BACKUPS \
	"no: nothing is saved outside the cluster; run `ployzctl protect --offsite REPOSITORY`"
#define NO_ALERTS "no: nobody is notified of problems; run `ployzctl protect --webhook URL`"

/* The first word selects the items whose object contains it. The further words describe how the
 * cluster differs from one in which everything is protected; `problem` is one that `doctor`
 * reports, about `of`. The other inputs are the timetable and a service. */
static const struct row rows[] = {
	{ "replicas are healed", { "replicas", ALL }, HEALED },
	{ "not without a schedule",
	  { "replicas", STANDBY },
	  "no: nothing replaces those of a dead machine" PROTECT },
	{ "nor on one machine",
	  { "replicas machines=1", ALL },
	  "no: healing needs a second machine" ADD_MACHINE },
	{ "nor while it is paused",
	  { "replicas", HEAL " paused" },
	  "no: schedule protect-heal is paused; run `ployzctl schedule resume protect-heal`" },
	{ "nor if its operator is removed",
	  { "replicas problem=schedule-orphaned of=protect-heal", ALL },
	  PROBLEM },
	{ "nor if it fails", { "replicas problem=schedule-failed of=protect-heal", ALL }, PROBLEM },
	{ "the failure of another schedule does not matter",
	  { "replicas problem=schedule-failed of=other", ALL },
	  HEALED },
	{ "a slow schedule gets advice",
	  { "replicas", "mine runs=heal" },
	  "yes: schedule mine replaces those of a dead machine every 15m; to heal within seconds, "
	  "run `ployzctl schedule rm mine` and `ployzctl protect`" },

	{ "a healed service is not listed", { "service", ALL, WEB("") }, "" },
	{ "one that must not run twice is",
	  { "shop/web", ALL, WEB(",'update':'stop-first'") },
	  UNHEALED "it has `update: stop-first`; " FAIL_OVER },
	{ "so is one that writes to a host path",
	  { "shop/web machines=2", ALL, WEB(BIND("") ",'movable':true") },
	  UNHEALED
	  "it can write to the host path /srv; keep that data in a volume; or, if its machine "
	  "dies, run `ployzctl migrate shop/web --to MACHINE`, which leaves the data behind" },
	{ "one that only reads there is listed with the key",
	  { "shop/web", ALL, WEB(BIND(",'readonly':true")) },
	  UNHEALED "the host path /srv binds it to its machine; if it works on any machine, set "
		   "`movable: true` (in a Compose file, under `x-ployz`), and deploy again" },
	{ "and is healed with it",
	  { "service", ALL, WEB(BIND(",'readonly':true") ",'movable':true") },
	  "" },
	{ "a pinned service is listed",
	  { "shop/web", ALL, WEB(",'placement':{'machines':['m0']}") },
	  "no: its `placement` permits only one machine; name a second one there, and deploy "
	  "again" },
	{ "not one with a second machine",
	  { "service", ALL, WEB(",'placement':{'machines':['m0','m1']}") },
	  "" },
	{ "a volume stands for its service",
	  { "service", ALL, WEB(",'mounts':[{'volume':'data','target':'/d'}]") },
	  "" },
	{ "a global service needs no healing",
	  { "service", ALL, WEB(",'replicas':'global'") },
	  "" },
	{ "nor one without replicas", { "service", ALL, WEB(",'replicas':0" BIND("")) }, "" },
	{ "nor one that runs once", { "service once", ALL, WEB(BIND("")) }, "" },
	{ "the services of a branch are not listed", { "service branch", ALL, WEB(BIND("")) }, "" },
	{ "nor those of a single machine", { "service machines=1", ALL, WEB(BIND("")) }, "" },

	{ "three stores survive a machine",
	  { "store", ALL },
	  "yes: it runs on 3 machines; see `ployzctl quorum show`" },
	{ "one does not", { "store stores=1", ALL }, ONE_STORE "; run `ployzctl quorum set 3`" },
	{ "nor two", { "store stores=2", ALL }, ONE_STORE "; run `ployzctl quorum set 3`" },
	{ "two machines need a third first",
	  { "store stores=1 machines=2", ALL },
	  ONE_STORE ADD_MACHINE },
	{ "a single machine has no such item", { "store stores=1 machines=1", ALL }, "" },
	{ "an unknown quorum is not protected",
	  { "store stores=0", ALL },
	  "no: meshd does not answer; " NEXT_STATUS },
	{ "nor one that lacks a machine",
	  { "store problem=machine-unreachable of=m2", ALL },
	  PROBLEM },
	{ "nor an unhealthy one", { "store problem=quorum-unhealthy", ALL }, PROBLEM },

	{ "a refreshed standby protects its volume",
	  { "shop/data", ALL },
	  REFRESHED("protect-standby") },
	{ "also with a schedule for that volume",
	  { "shop/data scheduled", "mine runs=volume,standby,shop/data in=shop" },
	  REFRESHED("mine") },
	{ "a standby without a schedule does not",
	  { "shop/data", HEAL },
	  "no: no schedule keeps a standby" PROTECT },
	{ "nor a schedule without a standby",
	  { "shop/data new", ALL },
	  "no: it has no standby yet; run `ployzctl schedule run protect-standby`" },
	{ "nor a paused schedule",
	  { "shop/data", STANDBY " paused" },
	  "no: schedule protect-standby is paused; run `ployzctl schedule resume "
	  "protect-standby`" },
	{ "nor one whose operator is removed",
	  { "shop/data problem=schedule-orphaned of=protect-standby", ALL },
	  PROBLEM },
	{ "nor a stale standby", { "shop/data problem=standby-stale of=shop/data", ALL }, PROBLEM },
	{ "nor one whose failover would be refused",
	  { "shop/data problem=failover-refused of=shop/data", ALL },
	  PROBLEM },
	{ "a volume that has gone back in time is not protected",
	  { "shop/data problem=volume-rewound of=shop/data", ALL },
	  PROBLEM },
	{ "the problem of another volume does not matter",
	  { "shop/data problem=standby-stale of=shop/logs", ALL },
	  REFRESHED("protect-standby") },
	{ "an obstacle to the next refresh is named",
	  { "shop/data obstacle", ALL },
	  "no: no room; free some" },
	{ "so is the loss of the volume's machine",
	  { "shop/data obstacle failed problem=machine-unreachable of=m0", ALL },
	  PROBLEM },
	{ "not that of another machine",
	  { "shop/data obstacle failed problem=machine-unreachable of=m1", ALL },
	  "no: no room; free some" },
	{ "nor a machine whose volume answers",
	  { "shop/data problem=machine-unreachable of=m0", ALL },
	  REFRESHED("protect-standby") },
	{ "the volumes of a branch are not listed", { "volume branch", ALL }, "" },
	{ "an unused volume is not protected",
	  { "shop/data unused", ALL },
	  "no: no service mounts it, so it is not refreshed; for one copy, run `ployzctl volume "
	  "standby shop/data`" },
	{ "nor a shared one",
	  { "shop/data shared", ALL },
	  "no: a shared volume has no standby; give it another `mode`, and deploy again" },
	{ "nor one that declines a standby",
	  { "shop/data declined", ALL },
	  "no: the manifest declines a standby; remove `standby: false` or `backup: false`, and "
	  "deploy again" },
	{ "nor the VOLUME of an image",
	  { "shop/cache image-data=shop/cache", ALL },
	  "no: a VOLUME of an image has no standby, and its service is not healed; mount a named "
	  "volume there; `ployzctl plan` then names the steps" },

	{ "an engine with live-restore is not listed", { "Docker", ALL }, "" },
	{ "one without it is",
	  { "Docker stopping=m0", ALL },
	  "no: its restart stops the containers of machine m0; there, unless Docker is in a swarm, "
	  "put `{\"live-restore\": "
	  "true}` into /etc/docker/daemon.json beside its other settings, and run `systemctl "
	  "reload docker`" },
	{ "a swarm node gets no such advice",
	  { "Docker stopping=m0 swarm", ALL },
	  "no: its restart stops the containers of machine m0, and swarm mode permits no other "
	  "setting; before an upgrade of Docker, move the replicas away with `ployzctl machine "
	  "drain MACHINE`" },

	{ "a recent backup protects",
	  { "backups", ALL },
	  "yes: off-site backup: the last complete one is 60 min old; see `ployzctl offsite ls`" },
	{ "not without settings", { "backups unset", ALL }, NO_BACKUPS },
	{ "nor without its schedule", { "backups", HEAL }, NO_BACKUPS },
	{ "nor before the first run",
	  { "backups unrecorded", ALL },
	  "no: none is complete yet; run `ployzctl offsite backup`" },
	{ "nor before the first complete one",
	  { "backups completed=0", ALL },
	  "no: none is complete yet; run `ployzctl offsite backup`" },
	{ "nor while it is paused",
	  { "backups", BACKUP " paused" },
	  "no: schedule " OFFSITE_SCHEDULE
	  " is paused; run `ployzctl schedule resume " OFFSITE_SCHEDULE "`" },
	{ "nor if it is overdue", { "backups problem=offsite-overdue", ALL }, PROBLEM },

	{ "a webhook notifies",
	  { "alerts", ALL },
	  "yes: problems are posted to alert first; try `ployzctl alert test first`" },
	{ "also after an alert with only a heartbeat",
	  { "alerts heartbeat", ALL },
	  "yes: problems are posted to alert second; try `ployzctl alert test second`" },
	{ "a heartbeat alone does not", { "alerts heartbeat hooks=1", ALL }, NO_ALERTS },
	{ "a cluster may have no alert", { "alerts hooks=0", ALL }, NO_ALERTS },
	{ "a webhook that fails does not notify",
	  { "alerts problem=alert-undelivered of=first/webhook", ALL },
	  PROBLEM },
};

/* --- the cluster of a row */

static void add_machines(const struct words *options, struct status *status,
			 struct snapshot *snapshot)
{
	const int64_t stores = word_number(options, "stores", MACHINES_MAX);
	json_t *seats = json_array();

	for (int64_t i = 0; i < word_number(options, "machines", MACHINES_MAX); i++) {
		struct member *member = codec_new(&member_schema);
		_cleanup_free_ char *key = xasprintf("%c%041dA=", 'A' + (int)i, 0);

		member->id = xasprintf("m%d", (int)i);
		member->life_cycle = MACHINE_ACTIVE;
		*array_add(snapshot->members, snapshot->n_members) = member;
		*array_add(status->observed, status->n_observed) = (struct observed){
			.machine = xstrdup(member->id),
			.answer = json_pack("{s:{s:b, s:b}}", "engine", "live_restore",
					    !streq(member->id, word(options, "stopping")), "swarm",
					    word(options, "swarm") != NULL),
		};
		if (i < stores)
			json_array_append_new(seats, json_pack("{s:s,s:s}", "machine", member->id,
							       "public_key", key));
	}
	if (stores && status->observed)
		json_object_set_new(status->observed->answer, "quorum",
				    json_pack("{s:O}", "seats", seats));
	json_decref(seats);
}

static void add_namespace(const struct words *options, const char *service, struct status *status,
			  struct snapshot *snapshot)
{
	struct head *head = parsed(
		&head_schema, "{'namespace':'shop','volumes':[{'name':'data','machine':'m0'}]}");
	struct release *release = NULL;

	*array_add(snapshot->heads, snapshot->n_heads) = (struct snapshot_head){ .head = head };
	if (word(options, "branch"))
		head->lineage = codec_new(&lineage_schema);
	if (!service)
		return;
	release = codec_new(&release_schema);
	release->manifest =
		parsed(&manifest_schema,
		       "{'namespace':'shop','volumes':{'data':{}},'services':{%s}}", service);
	release->manifest->services->once = word(options, "once");
	map_put(&status->workload.releases, "shop", release);
}

static void add_backups_and_alerts(const struct words *options, struct status *status,
				   struct snapshot *snapshot)
{
	_cleanup_free_ char *subject = secret_subject(SYSTEM_NAMESPACE, OFFSITE_SECRET);
	struct secret *settings = codec_new(&secret_schema);

	if (!word(options, "unset"))
		array_add(settings->versions, settings->n_versions)->version = 1;
	map_put(&status->keyring.secrets, subject, settings);
	if (!word(options, "unrecorded")) {
		status->offsite = codec_new(&offsite_state_schema);
		status->offsite->completed_s = word_number(options, "completed", 3600);
	}
	for (int64_t i = 0; i < word_number(options, "hooks", 2); i++) {
		struct alert *alert = codec_new(&alert_schema);

		alert->name = xstrdup(i ? "second" : "first");
		if (i || !word(options, "heartbeat"))
			alert->webhook = xstrdup("hooks.example");
		*array_add(snapshot->alerts, snapshot->n_alerts) = alert;
	}
}

static struct standby_site site_of(const struct words *options)
{
	static const char *const coverages[] = {
		[COVERAGE_WANTED] = "wanted",	    [COVERAGE_BRANCH] = "branch",
		[COVERAGE_UNUSED] = "unused",	    [COVERAGE_SHARED] = "shared",
		[COVERAGE_SCHEDULED] = "scheduled", [COVERAGE_DECLINED] = "declined",
	};
	struct standby_site site = { .ns = "shop",
				     .volume = "data",
				     .taken = word(options, "new") ? NULL : HOUR_AGO,
				     .machine = word(options, "obstacle") ? NULL : "m1",
				     .obstacle = { .message = "no room", .hint = "free some" },
				     .failed = word(options, "failed") };

	for (size_t i = 0; i < ARRAY_SIZE(coverages); i++)
		if (word(options, coverages[i]))
			site.coverage = (enum coverage)i;
	return site;
}

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct ployzctl ctl = { .machine = "m0", .local = "m0" };
	struct snapshot *snapshot = xcalloc(1, sizeof(*snapshot));
	struct standby_site site = site_of(options);
	struct problem problem = { .kind = word(options, "problem"),
				   .object = word(options, "of"),
				   .what = "its text",
				   .next = "its step" };
	const struct problem_list problems = { &problem, problem.kind != NULL };
	struct protect_state state = {
		.status = { .ctl = &ctl,
			    .snapshot = snapshot,
			    .owned = snapshot,
			    .now_usec = NOW_USEC,
			    .timetable = timetable_parse(input[1]) },
		.sites = { &site, 1 },
		.image_data = (char *[]){ word(options, "image-data"), NULL },
	};
	_cleanup_(protect_list_freep) struct protect_list *list = NULL;

	add_machines(options, &state.status, snapshot);
	add_namespace(options, input[2], &state.status, snapshot);
	add_backups_and_alerts(options, &state.status, snapshot);
	state.heal = schedule_choice_healer(&state.status.timetable);
	state.standby = coverage_schedule(&state.status.timetable, NULL, NULL);
	list = protect_list_make(&state, &problems, NOW_USEC);
	for (const struct protect_item *item = list->items; item < list->items + list->n_items;
	     item++)
		if (strstr(item->object, options->text))
			strbuf_printf(result, "%s: %s; %s", item->protected_ ? "yes" : "no",
				      item->detail, item->next);
	status_clear(&state.status);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}

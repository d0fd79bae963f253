/* Tests which migrations and finished services run again when a volume gets earlier data. */
#include "tests/lib/move-rows.h"

#include "lib/model/rules/restore-placement.h"

/* clang-format off */
#define COMMAND ",'pre_deploy':{'command':['m']}"
#define ONCE ",'once':true"
#define SEED ",'may_finish':true"
#define NEEDS(name) ",'depends_on':['" name "']"
#define PATH(more) ",'mounts':[{'bind':'/srv','target':'/s'" more "}],'create_paths':['/srv']"
#define DB_PATH ",'mounts':[{'volume':'data','target':'/v'},{'bind':'/srv','target':'/s'}],'create_paths':['/srv']"
#define APP(more) SHOP(SERVICE("app", more) "," SERVICE("db", MOUNTS("data")), "'data':{}")
#define WITH_KV(more) SHOP(SERVICE("app", more) "," SERVICE("db", MOUNTS("data")) "," \
	SERVICE("kv", MOUNTS("more")), "'data':{},'more':{}")
#define BROKER_AND(more, needs) SHOP(SERVICE("app", ",'depends_on':['mq'" needs "]" more) "," SERVICE("db", MOUNTS("data")) "," \
	SERVICE("mq", ""), "'data':{}")
#define BROKER(more) BROKER_AND(more, "")
#define ALONE(more) SHOP(SERVICE("app", MOUNTS("data") more), "'data':{}")
#define KEPT "app.0@m2=ready db.0@m1"
#define LOST "app.0@m1 db.0@m1"
#define KV " kv.0@m2=ready"
#define REPEATED "; listed; migration-repeated"
#define NAMED "; migration-missing: ployzctl restart shop/app"

/* Machine m1 is lost, and volume `data` gets a copy of epoch 6 on m2. The service `app` has last run at epoch 7.
 * edit() describes the words of `edits`. */
static const struct rerun_row {
	const char *name, *manifest, *running, *edits, *expected;
} rerun_rows[] = {
	{ "a command runs again beside a kept instance", APP(COMMAND), KEPT, "", "keep" REPEATED },
	{ "and before a new one", APP(COMMAND), LOST, "", "start" REPEATED },
	{ "not if the copy is newer", APP(COMMAND), KEPT, "ran=5", "keep" },
	{ "the snapshot of its own deploy is older", APP(COMMAND), KEPT, "ran=6", "keep" REPEATED },
	{ "a command is safe on other data", WITH_KV(COMMAND NEEDS("kv")), KEPT KV, "", "keep" REPEATED },
	{ "a service without a migration is not concerned", APP(""), KEPT, "", "keep" },
	{ "nor one without replicas", APP(COMMAND ",'replicas':0"), "db.0@m1", "", "" },
	{ "a command that cannot run anywhere is named", APP(COMMAND ON("m1")), LOST, "", "stays; listed" NAMED " --pre-deploy" },
	{ "so is that of a service that has been left out", APP(COMMAND), KEPT, "skipped", "keep; listed" NAMED " --pre-deploy" },
	{ "a later failover repeats what an earlier one could not", APP(COMMAND), LOST, "ran=5 unmigrated", "start" REPEATED },

	{ "a service that runs once is replaced where it is", APP(ONCE), KEPT, "", "replace" REPEATED },
	{ "also if its container has been removed", APP(ONCE), "app.0@m2 db.0@m1", "", "start" REPEATED },
	{ "or it leaves the lost machine", APP(ONCE), LOST, "", "start" REPEATED },
	{ "it moves without a run if the copy has its work", APP(ONCE), LOST, "ran=5", "start finished" },
	{ "and is otherwise kept", APP(ONCE), KEPT, "ran=5", "keep" },
	{ "also if it follows the database", APP(ONCE NEEDS("db") ",'replace_with':['db']"), KEPT, "ran=5 finished", "keep" },
	{ "it runs if it depends on the database", WITH_KV(ONCE ",'depends_on':['kv','db']"), KEPT KV, "", "replace" REPEATED },
	{ "or mounts the volume", ALONE(ONCE), "app.0@m1", "", "start" REPEATED },
	{ "it is only named if its own data stays", WITH_KV(ONCE NEEDS("kv")), KEPT KV, "", "keep" NAMED },
	{ "unless that goes back too", WITH_KV(ONCE NEEDS("kv")), KEPT " kv.0@m1", "both", "replace" REPEATED },
	{ "one that has been left out is not replaced", APP(ONCE), KEPT, "skipped", "keep; listed" NAMED },
	{ "it initialises an empty volume", ALONE(ONCE), "app.0@m1", "empty ran=5", "start; service-runs-again" },
	{ "it prepares the host path of another machine", ALONE(ONCE), "app.0@m1", "ran=5 path leave", "start creates; service-runs-again" },

	{ "it runs if its dependency has no volume and was lost", BROKER(ONCE), KEPT " mq.0@m1", "ran=5", "replace" REPEATED },
	{ "not if that still runs", BROKER(ONCE), LOST " mq.0@m2=ready", "ran=5", "start finished" },
	{ "it is named if it may also have written to a volume", BROKER_AND(ONCE, ",'db'"), LOST " mq.0@m1", "ran=5", "start finished" NAMED },
	{ "and so is a seed", BROKER(SEED), LOST " mq.0@m1", "ran=5 finished", "start finished" NAMED },

	{ "a seed is named", APP(SEED), KEPT, "finished", "keep" NAMED },
	{ "and leaves the lost machine without a run", APP(SEED), LOST, "finished", "start finished" NAMED },
	{ "also with the volume", ALONE(SEED), "app.0@m1", "finished", "start finished" NAMED },
	{ "it is not named if the copy is newer", APP(SEED), LOST, "finished ran=5", "start finished" },
	{ "a worker that could finish starts", APP(SEED), LOST, "", "start" },
	{ "a job has no run to repeat", APP(",'schedule':{'cron':'0 3 * * *'}"), LOST, "finished", "start" },

	{ "a restore names a command", APP(COMMAND), KEPT, "restore", "keep" NAMED " --pre-deploy" },
	{ "and a service that runs once", APP(ONCE), KEPT, "restore", "keep" NAMED },
	{ "it does not run one that mounts the volume", ALONE(ONCE), "app.0@m2=ready", "restore", "replace finished" NAMED },
	{ "which keeps its host path", ALONE(ONCE), "app.0@m2=ready", "restore path", "replace finished" NAMED },
	{ "it is silent about newer data", APP(COMMAND), KEPT, "restore ran=5", "keep" },
	{ "a rollback brings its own commands", APP(COMMAND), KEPT, "restore image=1", "keep" },
	{ "also those of the first service", APP(COMMAND), KEPT, "restore image=0", "keep" },

	{ "an old head goes by the instance", APP(COMMAND), KEPT, "ran=0 instance=5", "keep" },
	{ "which may be newer than the copy", APP(COMMAND), KEPT, "ran=0 instance=7", "keep" REPEATED },
	{ "without one, a command is repeated", APP(COMMAND), LOST, "ran=0", "start" REPEATED },
	{ "and a service that runs once is named", APP(ONCE), LOST, "ran=0", "start finished" NAMED },
	{ "a backup has the epoch of its data", APP(COMMAND), KEPT, "download=8", "keep" },
	{ "which may be unknown", APP(COMMAND), KEPT, "ran=1 download=0", "keep" REPEATED },
	{ "a snapshot that has moved is as old as before", APP(COMMAND), KEPT, "ran=5 captured=4", "keep" REPEATED },

	{ "a host path stops the failover", ALONE(""), "app.0@m1", "path",
	  "the contents of its host path /srv stay on machine m1; to accept that, run `ployzctl failover m1 --leave-paths`" },
	{ "also if the failover changes the placement", ALONE(""), "app.0@m1", "path pinned",
	  "the contents of its host path /srv stay on machine m1; to accept that, run `ployzctl failover m1 --leave-paths`" },
	{ "a restore is refused too", ALONE(""), "app.0@m1", "path restore", "the contents of its host path /srv stay on machine m1" },
	{ "unless the operator leaves it", ALONE(""), "app.0@m1", "path leave", "start creates" },
	{ "a service without a lost volume stays with its path", APP(PATH("")), LOST, "leave", "stays" },
	{ "a path that is only read stops nothing", APP(PATH(",'readonly':true")), LOST, "", "start" },
};
/* clang-format on */

struct rerun_case {
	struct world world;
	struct plan_input input;
	struct failover_terms *terms;
	struct manifest *adapted;
	struct fill fills[2];
	struct capture capture;
	struct volume_copy copy;
	struct volume_listed listed;
};

static void edit_service(struct rerun_case *c, const char *word, int64_t number)
{
	struct head_service *app = c->world.head->services;
	struct probe *probe = c->world.probes[1];

	assert(probe);
	if (streq(word, "ran"))
		app->ran_epoch = number;
	if (streq(word, "instance"))
		probe->instances->epoch = number;
	if (streq(word, "unmigrated"))
		app->unmigrated = xstrdup(UNMIGRATED_PRE_DEPLOY);
	if (streq(word, "skipped"))
		pairs_add(&c->terms->skipped, "app", "it did not start");
	if (streq(word, "finished") && probe->n_instances)
		probe->instances->finished = true;
	else if (streq(word, "finished"))
		strv_push(&c->terms->finished, xstrdup(app->slots->instance));
	if (streq(word, "image")) {
		free(app[number].digest);
		app[number].digest = xstrdup("id-other");
	}
}

static void edit(struct rerun_case *c, const char *word, int64_t number)
{
	edit_service(c, word, number);
	if (streq(word, "restore"))
		c->input.failover = NULL;
	if (streq(word, "leave"))
		c->terms->leave_paths = true;
	if (streq(word, "pinned")) {
		c->input.manifest = c->adapted = codec_copy(&manifest_schema, c->world.before);
		c->world.before->services->placement.machines = strv_split("m1", " ");
		c->adapted->services->placement.machines = strv_split("m2", " ");
	}
	if (streq(word, "both"))
		c->input.n_fills = 2;
	if (streq(word, "download") || streq(word, "empty")) {
		c->fills->temporary = true;
		c->fills->epoch = number;
	}
	if (streq(word, "empty"))
		c->fills->snapshot = (char *)RESTORATION_EMPTY;
	if (streq(word, "captured"))
		c->capture.epoch = number;
}

static char *describe(const struct plan *plan)
{
	struct strbuf text = STRBUF_INIT;

	if (plan->n_refusals)
		return xstrdup(strstr(plan->refusals->message, "the contents"));
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];

		if (!streq(row->service, "app"))
			continue;
		strbuf_puts(&text, row->stays ? "stays" : slot_action_names[row->action]);
		strbuf_puts(&text, row->finished ? " finished" : "");
		strbuf_puts(&text, row->new_paths ? " creates" : "");
	}
	strbuf_puts(&text, strv_contains(plan->migrations, "app") ? "; listed" : "");
	strbuf_puts(&text, plan_has_follower(plan, "app") ? "; follows" : "");
	for (size_t i = 0; i < plan->n_warning_details; i++) {
		const struct warning *warning = &plan->warning_details[i];
		const char *command = strchr(warning->next ?: "", '`');

		if (str_starts(warning->kind, "migration") ||
		    warning_is(warning, WARNING_SERVICE_RUNS_AGAIN))
			strbuf_printf(&text, "; %s", warning->kind);
		if (warning_is(warning, WARNING_MIGRATION_MISSING) && command)
			strbuf_printf(&text, ": %.*s", (int)strcspn(command + 1, "`"), command + 1);
	}
	return strbuf_steal(&text);
}

static void begin(struct rerun_case *c, const struct rerun_row *row)
{
	const bool has_path = strstr(row->edits, "path");
	const char *mounts = strstr(row->manifest, MOUNTS("data"));
	_cleanup_free_ char *manifest =
		has_path ? xasprintf("%.*s" DB_PATH "%s", (int)(mounts - row->manifest),
				     row->manifest, mounts + strlen(MOUNTS("data")))
			 : xstrdup(row->manifest);

	make_world(&c->world, "m1 unreachable; m2");
	commit(&c->world, manifest, row->running);
	c->world.policy = from_text(&policy_schema, "{'namespace':'shop','host_paths':['/srv']}");
	c->world.head->services->ran_epoch = 7;
	c->terms = from_text(&failover_terms_schema, "{'machines':['m1']}");
	c->fills[0] = (struct fill){ .volume = (char *)"data",
				     .machine = (char *)"m2",
				     .from = (char *)"m2",
				     .generation = 7,
				     .snapshot = (char *)"standby" };
	c->fills[1] = c->fills[0];
	c->fills[1].volume = (char *)"more";
	c->copy = (struct volume_copy){ .ns = (char *)"shop",
					.volume = (char *)"data",
					.generation = 7,
					.capture = &c->capture };
	c->listed = (struct volume_listed){ .copies = &c->copy, .n_copies = 1 };
	c->world.views[1].copies = &c->listed;
	c->input = input_of(&c->world, c->world.before);
	c->input.failover = c->terms;
	c->input.fills = c->fills;
	c->input.n_fills = 1;
}

static void try_rerun(const struct rerun_row *row)
{
	struct rerun_case c = { .terms = NULL };
	_cleanup_(strv_freep) char **words = strv_split(row->edits, " ");
	_cleanup_(plan_freep) struct plan *plan = NULL;
	_cleanup_free_ char *text = NULL;

	begin(&c, row);
	for (char **word = words; word && *word; word++) {
		_cleanup_(strv_freep) char **parts = strv_split(*word, "=");

		edit(&c, parts[0], strtoll(parts[1] ?: "0", NULL, 10));
	}
	equip(&c.world, c.world.before);
	plan = plan_make(&c.input);
	warnings_check(plan);
	text = describe(plan);
	is(text ?: "", row->expected, row->name);
	failover_terms_free(c.terms);
	manifest_free(c.adapted);
	end_world(&c.world);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rerun_rows); i++)
		try_rerun(&rerun_rows[i]);
	return tap_done();
}

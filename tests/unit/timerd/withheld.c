/* Tests that timerd removes no branch, runs no schedule and replaces no record of the backups while
 * one of its checks refuses. timerd runs from start to exit, with a fake store and a fake clock. */
#include "timerd/timerd.h"

#include "tests/lib/store.h"
#include "tests/tap.h"

#define BRANCH SUBJECT_PREFIX "intent.namespace.pr"
#define SCHEDULE SUBJECT_PREFIX "intent.schedule.prune"
#define RUNS SUBJECT_PREFIX "status.schedule.prune"
#define BACKUPS SUBJECT_PREFIX "status.offsite.state"
#define OPERATOR SUBJECT_PREFIX "intent.operator.own"
#define KEY "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
#define OTHER_KEY "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c"
#define REMOVAL "ns rm pr --volumes --expired --yes --why=the branch has expired\n"
#define PRUNING "image prune --yes\n"

constexpr int64_t DAY_S = 86400;

int program_main(int argc, char **argv);

struct subprocess {
	bool is_stopped;
};

static struct world {
	struct daemon daemon;
	struct timerd *timerd;
	struct store_stream *intent, *facts, *statuses;
	int64_t behind_s[3];	    /* the clocks of m2, m3 and the store, from that of m1 */
	bool has_no_voters;	    /* m2 and m3 do not answer */
	const char *silent;	    /* the stream about which the store answers nothing */
	struct strbuf commands;	    /* a line for each start of ployzctl */
	struct subprocess *process; /* the one that runs, or nullptr */
	char *answer;		    /* to the last request */
	void (*test)(const void *row);
	const void *row;
} world;

/* --- ployzctl, which never ends by itself */

struct subprocess *subprocess_start(sd_event *, char *const *argv, char *const *, uint64_t,
				    subprocess_fn, void *)
{
	_cleanup_free_ char *words = nullptr;

	for (argv++; str_starts(*argv, "--");)
		argv++;
	words = strv_join(argv, " ");
	strbuf_printf(&world.commands, "%s\n", words);
	return world.process = xcalloc(1, sizeof(*world.process));
}

struct subprocess *subprocess_ask(sd_event *loop, char *const *argv, char *const *environment,
				  const char *, uint64_t timeout_usec, subprocess_fn fn,
				  void *userdata)
{
	return subprocess_start(loop, argv, environment, timeout_usec, fn, userdata);
}

char *subprocess_answer(const struct subprocess *, size_t)
{
	abort();
}

void subprocess_stop(struct subprocess *process, uint64_t)
{
	process->is_stopped = true;
}

void subprocess_free(struct subprocess *process)
{
	if (process == world.process)
		world.process = nullptr;
	free(process);
}

static const char *commands(void)
{
	return world.commands.text ?: "";
}

/* --- the bus */

/* Returns the text with " for each '. The caller frees it. */
static char *_printf_(1, 0) quoted(const char *format, va_list args)
{
	char *text = xvasprintf(format, args);

	for (char *at = text; (at = strchr(at, '\''));)
		*at = '"';
	return text;
}

static void _printf_(3, 4)
	put(struct store_stream *to, const char *subject, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	_cleanup_free_ char *text = quoted(format, args);
	va_end(args);
	store_put(to, subject, text);
}

static void _printf_(2, 3) ask(const char *verb, const char *format, ...)
{
	_cleanup_free_ char *subject = xasprintf(SUBJECT_PREFIX "m1.timerd.%s", verb);
	struct bus_subscription *endpoint = fake_subscriptions;
	va_list args;

	va_start(args, format);
	_cleanup_free_ char *text = quoted(format, args);
	va_end(args);
	while (!store_matches(endpoint->subject, subject))
		endpoint = endpoint->next;
	free(steal(world.answer));
	fake_deliver(endpoint, subject, "_INBOX.test", nullptr, text, strlen(text));
	store_pass(SECONDS(20));
}

static void answer_has(const char *part)
{
	if (!ok(world.answer && strstr(world.answer, part), "  the answer has `%s`", part))
		tap_show("answer", world.answer);
}

static void on_published(const char *subject, const char *data, size_t size)
{
	if (streq(subject, "_INBOX.test"))
		world.answer = xstrndup(data, size);
	else if (subject[0] == '$')
		store_published(subject, data, size);
}

static void on_logged(int level, const char *line)
{
	if (level < LOG_DEBUG && getenv("SHOW"))
		printf("# %8.3f %s\n", (double)fake_now / 1e6, line);
}

static uint64_t clock_of(size_t other)
{
	return time_now_usec() - (uint64_t)world.behind_s[other] * SECOND_USEC;
}

/* Answers for the other machines. The store reports its time with the state of a stream. */
static bool on_request(struct bus_request *request)
{
	if (strstr(request->subject, ".timerd.clock")) {
		const uint64_t usec = clock_of(strstr(request->subject, ".m3.") != nullptr);

		if (!store_deals(request, world.has_no_voters ? STORE_SILENT : STORE_ANSWERS))
			store_reply_json(request, json_pack("{s:{s:I}}", "ok", "now_ms",
							    (json_int_t)(usec / 1000)));
		return true;
	}
	store_clock_usec = world.behind_s[2] < 0 ? 0 : clock_of(2);
	return world.silent && strstr(request->subject, world.silent) &&
	       store_deals(request, STORE_SILENT);
}

/* --- the skeleton of the daemon */

int daemon_new(const char *name, const char *, const struct config_row *, daemon_check_fn,
	       void *config, int, char **, struct daemon **ret)
{
	struct timerd_config *own = config;

	own->ployzctl = xstrdup("ployzctl");
	own->daemon = (struct daemon_config){ .machine = xstrdup("m1"),
					      .bus = xstrdup("fake"),
					      .credentials = xstrdup("/dev/null"),
					      .state = xstrdup("/dev/null") };
	/* timerd only tests whether there is a guard. */
	world.daemon = (struct daemon){
		.name = name, .config = config, .bus = &fake_bus, .guard = (struct guard *)&world
	};
	*ret = &world.daemon;
	/* Only the watch of the wall clock uses this loop, which never runs. */
	return sd_event_new(&world.daemon.loop) < 0 ? -EIO : 1;
}

int daemon_open_bus(struct daemon *)
{
	return 1;
}

int daemon_serve(struct daemon *daemon, const struct bus_endpoint *verbs, size_t count,
		 bus_status_fn status, void *userdata)
{
	world.timerd = userdata;
	world.timerd->own.name = xstrdup("own");
	world.timerd->own.public_key = xstrdup(KEY);
	return bus_serve(daemon->bus, daemon->name, "m1", verbs, count, status, userdata);
}

int daemon_loop(struct daemon *)
{
	store_pass(SECONDS(1));
	world.test(world.row);
	return 0;
}

void daemon_free(struct daemon *daemon)
{
	sd_event_unref(daemon->loop);
	bus_services_free(&fake_bus);
	while (fake_subscriptions)
		bus_subscription_free(fake_subscriptions);
}

void health_changed(struct health *)
{
}

static void put_operator(const char *key, const char *scopes)
{
	put(world.intent, OPERATOR, "{'name':'own','key':'%s',%s}", key, scopes);
}

#define ALL_SCOPES "'namespaces':['*'],'system':true,'cluster':true"

static void put_member(const char *id, const char *life_cycle)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MEMBER, id, nullptr);

	put(world.intent, subject, "{'id':'%s','life_cycle':'%s'}", id, life_cycle);
}

static void with_timerd(void (*test)(const void *row), const void *row)
{
	store_reset();
	store_elsewhere = on_request;
	fake_published = on_published;
	fake_logged = on_logged;
	world = (struct world){ .intent = store_stream(STORE_DOMAIN, STREAM_INTENT, 0, 1),
				.facts = store_stream(STORE_DOMAIN, STREAM_FACTS, 1, 1),
				.statuses = store_stream(STORE_DOMAIN, STREAM_STATUS, 1, 1),
				.test = test,
				.row = row };
	put_member("m1", "active");
	put_member("m2", "active");
	put_member("m3", "active");
	put_operator(KEY, ALL_SCOPES);
	if (program_main(1, (char *[]){ (char *)"timerd", nullptr }) != EXIT_SUCCESS)
		ok(false, "timerd runs");
	strbuf_clear(&world.commands);
	free(world.answer);
}

/* --- conditions under which nothing may run; each function creates its condition, or ends it */

static void clock_ahead(bool on)
{
	for (size_t i = 0; i < 3; i++)
		world.behind_s[i] = on ? 30 * DAY_S : 0;
}

static void clock_ahead_with_store(bool on)
{
	world.behind_s[0] = world.behind_s[1] = on ? 30 * DAY_S : 0;
}

static void clock_ahead_alone(bool on)
{
	world.has_no_voters = true;
	world.behind_s[2] = on ? 30 * DAY_S : 0;
}

static void clock_unknown(bool on)
{
	world.has_no_voters = true;
	world.behind_s[2] = on ? -1 : 0;
}

static void log_silent(bool on)
{
	world.silent = on ? STREAM_INTENT : nullptr;
}

static void runs_silent(bool on)
{
	world.silent = on ? STREAM_STATUS : nullptr;
}

static void few_scopes(bool on)
{
	put_operator(KEY, on ? "'namespaces':['other']" : ALL_SCOPES);
}

static void other_key(bool on)
{
	put_operator(on ? OTHER_KEY : KEY, ALL_SCOPES);
}

static void stopping(bool on)
{
	world.daemon.stopping = on;
	turns_reconsider(world.timerd);
	deferred_schedule(world.timerd->advance);
}

static const struct condition {
	const char *name;
	void (*set)(bool on);
} conditions[] = {
	{ "the clock is ahead of all others", clock_ahead },
	{ "the clock agrees only with that of the store", clock_ahead_with_store },
	{ "the clock is ahead of the store, and no machine answers", clock_ahead_alone },
	{ "no other clock is known", clock_unknown },
	{ "the store does not confirm the view of the log", log_silent },
	{ "the store does not confirm the view of the runs", runs_silent },
	{ "the machine's operator lacks a scope", few_scopes },
	{ "the machine's operator has another key", other_key },
	{ "timerd is stopping", stopping },
};

/* Checks that nothing runs during the condition, and that `command` runs after it. */
static void check_withheld(const struct condition *condition, const char *command)
{
	store_pass(SECONDS(300));
	is(commands(), "", condition->name);
	condition->set(false);
	store_pass(SECONDS(300));
	is(commands(), command, "  the command runs afterwards");
}

/* --- branches */

/* `left_s` is the time until the branch's date. */
static void put_branch(int64_t left_s, int generation)
{
	_cleanup_free_ char *date = time_format(time_now_usec() + (uint64_t)left_s * SECOND_USEC);

	put(world.intent, BRANCH,
	    "{'namespace':'pr','revision':1,'deploy':'d1','generation':%d,"
	    "'services':[{'name':'web'}],"
	    "'lineage':{'source':'shop','expire':'24h','expires':'%s'}}",
	    generation, date);
}

static void test_branch_condition(const void *row)
{
	const struct condition *condition = row;

	condition->set(true);
	put_branch(-60, 1);
	check_withheld(condition, REMOVAL);
}

static void test_branch_dates(const void *)
{
	put_branch(600, 1);
	store_pass(SECONDS(590));
	is(commands(), "", "a branch stays until its date");
	put_branch(600, 1);
	store_pass(SECONDS(590));
	is(commands(), "", "  and until the later date of a deploy");
	put(world.intent, BRANCH,
	    "{'namespace':'pr','revision':2,'deploy':'d2','generation':1,"
	    "'services':[{'name':'web'}],'lineage':{'source':'shop'}}");
	store_pass(SECONDS(600));
	is(commands(), "", "  and for good when it has lost its date");
	put_branch(-60, 0);
	store_pass(SECONDS(600));
	is(commands(), "", "  and if its date is from before a restore of the store");
	for (int i = 0; i < 3; i++) {
		put_branch(-60, 1);
		store_pass(SECONDS(110));
	}
	is(commands(), "", "  and while its log gets entries");
	store_pass(SECONDS(600));
	is(commands(), REMOVAL, "  then one command removes it");
}

/* --- schedules */

static void put_schedule(const char *times, bool paused)
{
	_cleanup_free_ char *now = time_format(time_now_usec());

	put(world.intent, SCHEDULE,
	    "{'name':'prune','id':'s1','times':{%s},'timeout':'1h','creator':'own','at':'%s',"
	    "'command':['image','prune','--yes'],'namespaces':['*'],'paused':%s}",
	    times, now, paused ? "true" : "false");
}

#define OFTEN "'every':'1m'"
#define RARELY "'cron':'0 3 29 2 *'"

static void test_schedule_condition(const void *row)
{
	const struct condition *condition = row;

	condition->set(true);
	put_schedule(OFTEN, false);
	check_withheld(condition, PRUNING);
}

static void test_run_condition(const void *row)
{
	const struct condition *condition = row;

	condition->set(true);
	put_schedule(RARELY, false);
	ask("schedule.run", "{'name':'prune','operator':'own'}");
	is(commands(), "", condition->name);
	answer_has("\"error\"");
	condition->set(false);
	store_pass(SECONDS(60));
	ask("schedule.run", "{'name':'prune','operator':'own'}");
	is(commands(), PRUNING, "  the next request runs it");
}

static void not_a_member(bool on)
{
	put_member("m1", on ? "removed" : "active");
}

/* Another machine writes each state first. */
static void write_first(void)
{
	put(world.statuses, RUNS, "%s", store_last_of(world.statuses, RUNS)->data);
}

static void test_lost_claim(const void *)
{
	put_schedule(RARELY, false);
	store_pass(SECONDS(10));
	store_interfere = write_first;
	ask("schedule.run", "{'name':'prune','operator':'own'}");
	is(commands(), "", "another machine has written first");
	answer_has("another machine");
	store_interfere = nullptr;
	store_appends = STORE_SILENT;
	ask("schedule.run", "{'name':'prune','operator':'own'}");
	is(commands(), "", "the store does not confirm the claim");
	answer_has("\"error\"");
}

static void remove_schedule(void)
{
	put(world.intent, SCHEDULE, "{'name':'prune','action':'remove'}");
	store_pass(SECONDS(1));
}

static void lose_store(void)
{
	store_appends = STORE_SILENT;
	store_pass(GIVE_UP_USEC);
}

static void lose_claim(void)
{
	put(world.statuses, RUNS, "{'id':'s1','runs':[{'number':1,'outcome':'unknown'}]}");
	store_pass(SECONDS(1));
}

static void reach_limit(void)
{
	store_pass(SECONDS(3600));
}

static const struct ending {
	const char *name;
	void (*cause)(void);
} endings[] = {
	{ "  it is stopped when its schedule is removed", remove_schedule },
	{ "  it is stopped when its claim cannot be renewed", lose_store },
	{ "  it is stopped when another machine has ended its claim", lose_claim },
	{ "  it is stopped at its limit", reach_limit },
};

static void test_ending(const void *row)
{
	const struct ending *ending = row;

	put_schedule(RARELY, false);
	ask("schedule.run", "{'name':'prune','operator':'own'}");
	store_pass(SECONDS(100));
	ask("schedule.run", "{'name':'prune','operator':'own'}");
	is(commands(), PRUNING, "a schedule does not run twice at once");
	ok(world.process && !world.process->is_stopped, "  the first run continues");
	ending->cause();
	ok(world.process && world.process->is_stopped, "%s", ending->name);
}

static void test_kept_schedule(const void *)
{
	put_schedule(OFTEN, true);
	const uint64_t last = world.intent->last;

	store_pass(SECONDS(300));
	is(commands(), "", "a paused schedule does not run");
	ask("schedule.add", "{'name':'prune','times':{" RARELY "},'timeout':'1h',"
			    "'command':['ps'],'operator':'own'}");
	answer_has("a different schedule has this name");
	ask("schedule.change", "{'name':'prune','action':'remove','operator':'stranger'}");
	answer_has("lacks a scope");
	ok(world.intent->last == last, "  neither request has replaced it");
}

/* --- the record of the backups, which is also the lock of their repository */

static void test_backups(const void *)
{
	static const struct {
		const char *name, *stored, *request, *answer;
	} rows[] = {
		{ "the record of another run stays", "'chain':{}",
		  "'sequence':0,'state':{'run':'second','serial':9,'chain':{}}",
		  "another command has taken it" },
		{ "a late renewal does not replace the result of its run", "'chain':{}",
		  "'state':{'run':'first','serial':4,'chain':{}}", "\"ok\"" },
		{ "a run without a chain does not drop the pinned backups",
		  "'chain':{'pinned':['b1']}", "'state':{'run':'first','serial':6}",
		  "backups that must stay" },
		{ "nor the dismissed ones", "'chain':{'dismissed':['b1']}",
		  "'state':{'run':'first','serial':6}", "backups that must stay" },
		{ "nor those of another cluster", "'chain':{'rival':'b1'}",
		  "'state':{'run':'first','serial':6}", "backups that must stay" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		put(world.statuses, BACKUPS, "{'run':'first','serial':5,%s}", rows[i].stored);
		const uint64_t last = world.statuses->last;

		ask("offsite.record", "{%s}", rows[i].request);
		ok(world.statuses->last == last, "%s", rows[i].name);
		answer_has(rows[i].answer);
	}
}

static void test_volumes_of_run(const void *with_volumes)
{
	_cleanup_free_ char *now = time_format(time_now_usec());

	put(world.intent, SCHEDULE,
	    "{'name':'prune','id':'s1','times':{%s},'timeout':'1h','creator':'own','at':'%s',"
	    "'command':['run','shop/web','run'],'namespaces':['shop']%s}",
	    OFTEN, now, with_volumes ? ",'with_volumes':true" : "");
	store_pass(SECONDS(300));
	is(commands(), with_volumes ? "run shop/web run\n" : "run --no-volumes shop/web run\n",
	   with_volumes ? "a new schedule of `run` has volumes" : "an earlier one has none");
}

int main(void)
{
	puts("# an expired branch is not removed");
	for (size_t i = 0; i < ARRAY_SIZE(conditions); i++)
		with_timerd(test_branch_condition, &conditions[i]);
	with_timerd(test_branch_dates, nullptr);
	puts("# a due schedule does not run");
	for (size_t i = 0; i < ARRAY_SIZE(conditions); i++)
		with_timerd(test_schedule_condition, &conditions[i]);
	with_timerd(test_schedule_condition,
		    &(struct condition){ "the machine is removed", not_a_member });
	puts("# `schedule run` starts nothing");
	for (size_t i = 0; i < ARRAY_SIZE(conditions); i++)
		with_timerd(test_run_condition, &conditions[i]);
	with_timerd(test_lost_claim, nullptr);
	puts("# runs and records");
	for (size_t i = 0; i < ARRAY_SIZE(endings); i++)
		with_timerd(test_ending, &endings[i]);
	with_timerd(test_kept_schedule, nullptr);
	with_timerd(test_volumes_of_run, "yes");
	with_timerd(test_volumes_of_run, nullptr);
	with_timerd(test_backups, nullptr);
	store_reset();
	return tap_done();
}

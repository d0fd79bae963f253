/* Tests which problems alerts send and when, which ones a check cannot see, and the formats. */

#include "ployzctl/automation/alerts/alerts.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "tests/tap.h"

#define NOW "2026-01-01T00:00:00.000Z"
#define TARGET(name_) "{\"alert\":{\"name\":\"" name_ "\",\"version\":1,\"webhook\":\"a.test\"}}"

static struct alert_order *order_new(const char *targets)
{
	_cleanup_free_ char *text = xasprintf("{\"machine\":\"m1\",\"targets\":[%s]}", targets);
	void *order = NULL;

	codec_parse(&alert_order_schema, text, strlen(text), CODEC_STRICT, &order, NULL);
	return order;
}

static bool is_blind(_unused_ const struct problem *problem, const void *userdata)
{
	return *(const bool *)userdata;
}

/* The memory passes through its text, as it does between two checks. */
static void decide(struct alert_order *order, const struct problem_list *problems, int second,
		   bool blind)
{
	_cleanup_json_ json_t *json = codec_encode(&alert_memory_schema, &order->memory);

	codec_clear(&alert_memory_schema, &order->memory);
	codec_decode(&alert_memory_schema, json, CODEC_STRICT, &order->memory, NULL);
	alert_memory_advance(&order->memory, (uint64_t)second * 1000000);
	alert_decide(order, &(struct alert_findings){ problems, is_blind, &blind, blind, NOW });
}

/* Each letter is a problem, whose text differs in each check. `p` is a long pause. A digit after it
 * is its severity. `?` makes the check blind. */
static void check(struct alert_order *order, int second, const char *letters)
{
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };

	for (const char *c = letters; *c; c++)
		if (*c >= 'a')
			problem_add(&list, *c == 'p' ? PROBLEM_PAUSE_LONG : PROBLEM_DISK_FULL,
				    OBJECT_OF(((char[]){ *c, 0 })), NEXT_NONE, "%c at %d", *c,
				    second);
		else if (list.problems && *c >= '0' && *c <= '9')
			list.problems[list.n_problems - 1].severity = *c - '0';
	decide(order, &list, second, strchr(letters, '?'));
}

/* Appends `+a` for a new problem, `=a` for a reminder and `-a` for an end. */
static void add_owed(const struct alert_order *order, const char *alert, struct strbuf *out)
{
	for (size_t i = 0; i < order->memory.n_problems; i++) {
		const struct alert_problem *entry = &order->memory.problems[i];

		if (alert_is_owed(entry, &(struct alert){ .name = (char *)alert }))
			strbuf_printf(out, "%c%s", "-+="[entry->open + entry->repeated],
				      entry->problem.object);
	}
}

static void owes(const struct alert_order *order, const char *alert, const char *expected,
		 const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf out = STRBUF_INIT;

	add_owed(order, alert, &out);
	is(out.text ?: "", expected, name);
}

/* A check is SECOND:LETTERS; with `!`, the webhook fails. */
static const struct {
	const char *name, *checks, *sent;
} histories[] = {
	{ "a short problem", "0:a 15:a 19:a 20: 40:", "" },
	{ "once after 20 s, and once at its end", "0:a 15:a 20:a 35:a 50: 65:", "20+a 50-a " },
	{ "an interruption starts the wait again", "0:a 10: 15:a 30:a 35:a", "35+a " },
	{ "problems that begin together", "0:ab 10:abc 20:abc 30:bc", "20+a+b 30-a+c " },
	{ "a problem that comes and goes", "0:a 20:a 30: 40:a 60:a 70: 80:a 619:a 620:a",
	  "20+a 30-a 620+a " },
	{ "a reminder each day", "0:a 20:a 86419:a 86420:a 86435:a", "20+a 86420=a " },
	{ "but none of a long pause", "0:ap 20:ap 86420:ap 172820:ap", "20+a+p 86420=a 172820=a " },
	{ "a blind check ends nothing", "0:a 20:a 35:? 86500:? 86515:", "20+a 86515-a " },
	{ "and announces only what it finds", "0:a 10:?b 20:?b 30:?b 35:a", "30+b 35+a-b " },
	{ "a failed message is sent again", "0:a 20:a! 35:a! 50:a 65:a", "50+a " },
	{ "an end replaces an undelivered start", "0:a 20:a! 35:! 50:", "50-a " },
	{ "an undelivered end waits while the problem is back",
	  "0:a 20:a 35:! 50:a 65:", "20+a 65-a " },
	{ "a problem that becomes worse is sent again at once, and once",
	  "0:a 20:a 35:a1 50:a1 65:a2 80:", "20+a 35+a 65+a 80-a " },
	{ "but not if it improves", "0:a1 20:a1 35:a 50:a", "20+a " },
	{ "or alternates", "0:a 20:a 35:a1 50:a 65:a1 80:a 95:a1", "20+a 35+a " },
	{ "a reminder does not lower its mark", "0:a1 20:a1 86420:a 86435:a1", "20+a 86420=a " },
	{ "its end does", "0:a1 20:a1 30: 700:a 720:a 735:a1", "20+a 30-a 720+a 735+a " },
	{ "a rise does not shorten the first wait", "0:a 10:a1 20:a1 35:a1", "20+a " },
	{ "a reboot does not count as time", "900:a 1:a 20:a 21:a", "21+a " },
};

static void test_histories(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(histories); i++) {
		_cleanup_(alert_order_freep) struct alert_order *order = order_new(TARGET("ops"));
		_cleanup_(strv_freep) char **checks = strv_split(histories[i].checks, " ");
		_cleanup_(strbuf_clear) struct strbuf sent = STRBUF_INIT;

		for (char **step = checks; *step; step++) {
			_cleanup_(strbuf_clear) struct strbuf owed = STRBUF_INIT;
			char *letters = NULL;
			const int second = (int)strtol(*step, &letters, 10);

			check(order, second, letters + 1);
			add_owed(order, "ops", &owed);
			if (!owed.size || strchr(letters, '!'))
				continue;
			strbuf_printf(&sent, "%d%s ", second, owed.text);
			alert_delivered(&order->memory, &(struct alert){ .name = (char *)"ops" },
					true);
		}
		is(sent.text ?: "", histories[i].sent, histories[i].name);
	}
}

static void test_alerts(void)
{
	_cleanup_(alert_order_freep) struct alert_order *order =
		order_new(TARGET("ops") "," TARGET("chat"));

	check(order, 0, "a");
	is_int(order->memory.check_ms, 15000, "checks are 15 s apart");
	check(order, 1, "?");
	is_int(order->memory.check_ms, 5000, "or 5 s, while a new problem cannot be confirmed");
	check(order, 17, "a");
	is_int(order->memory.check_ms, 3000, "one is due when a problem has lasted 20 s");
	check(order, 20, "a");
	alert_delivered(&order->memory, &(struct alert){ .name = (char *)"ops" }, true);
	check(order, 35, "a");
	owes(order, "ops", "", "an alert that has its message");
	owes(order, "chat", "+a", "does not keep another from getting it");
	order->targets[0].alert.version++;
	check(order, 50, "a");
	owes(order, "ops", "+a", "an alert with a new URL gets the open problems");
	is_int((long long)order->memory.n_deliveries, 2, "and its old state is dropped");
	check(order, 65, "");
	check(order, 65 + 86400, "");
	is_int((long long)order->memory.n_problems, 0, "an undelivered end is dropped after a day");
}

static void test_merge(void)
{
	_cleanup_(alert_order_freep) struct alert_order *alone = order_new(TARGET("ops"));
	_cleanup_(alert_order_freep) struct alert_order *stored = order_new(TARGET("ops"));

	check(alone, 0, "a");
	check(alone, 20, "ab");
	alert_delivered(&alone->memory, &(struct alert){ .name = (char *)"ops" }, true);
	ok(alert_memory_is_unshared(&alone->memory), "the store lacks what was sent without it");
	check(stored, 0, "");
	alert_memory_merge(&stored->memory, &alone->memory);
	is_int((long long)stored->memory.n_problems, 1, "only that is merged");
	check(stored, 15, "");
	owes(stored, "ops", "-a", "so another machine sends its end");
}

/* --- limits */

static void test_limits(void)
{
	_cleanup_(alert_order_freep) struct alert_order *order = order_new(TARGET("ops"));
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
	_cleanup_free_ char *quotes = memset(xcalloc(1, 3000), '"', 2999), *text = NULL;
	const struct alert_problem *entry = NULL;

	for (int i = 0; i < 40 * 30; i++) {
		_cleanup_free_ char *object = xasprintf("%d%s", i, quotes);

		problem_add(&list, (enum problem_kind)(i / 30), OBJECT_OF(object),
			    next_step_new("%s", quotes), "%s", object);
	}
	decide(order, &list, 0, false);
	decide(order, &list, 20, false);
	text = codec_print(&alert_memory_schema, &order->memory);
	ok(strlen(text) < ALERT_MEMORY_MAX / 2, "1,200 long problems fit into the memory");
	entry = alert_memory_problem(
		&order->memory,
		&(struct problem){ .kind = list.problems[1199].kind, .object = (char *)"*" });
	ok(entry && entry->open && str_starts(entry->problem.what, "30 more of this kind"),
	   "the last kind is still announced");
	for (int format = ALERT_SLACK; format <= ALERT_NTFY; format++) {
		_cleanup_(alert_message_clear) struct alert_message message = { .body = NULL };
		_cleanup_json_ json_t *json = NULL;
		const char *shown = NULL;

		order->targets[0].alert.format = format;
		alert_message(order, &order->targets[0].alert, NOW, &message);
		json = json_loads(message.body, 0, NULL);
		shown = json ? json_string_value(json_object_get(json, "text")) : message.body;
		ok(strlen(shown) <= (json ? 2000 : 4096) &&
			   strstr(shown, " more; `ployzctl doctor`"),
		   "a message for %s counts what does not fit", alert_format_names[format]);
	}
}

/* --- causes */

/* The letters are a machine, an instance and a site. With the machine, it is the cause. */
static void check_causes(struct alert_order *order, int second, const char *letters)
{
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
	const struct problem_cause cause = { (char *)"machine-unreachable", (char *)"m" };

	if (strchr(letters, 'i'))
		problem_add(&list, PROBLEM_INSTANCE_NOT_READY, OBJECT_OF("i"),
			    next_step_new("read"), "instance");
	if (strchr(letters, 's'))
		problem_add(&list, PROBLEM_SITE_DOWN, OBJECT_OF("s"), next_step_new("start"),
			    "site");
	for (size_t i = 0; strchr(letters, 'm') && i < list.n_problems; i++)
		list.problems[i].cause = codec_copy(&problem_cause_schema, &cause);
	if (strchr(letters, 'm'))
		problem_add(&list, PROBLEM_MACHINE_UNREACHABLE, OBJECT_OF("m"),
			    next_step_new("start"), "machine");
	decide(order, &list, second, false);
}

#define MACHINE "problem: machine\n  next: start\n"
#define SITE "problem: site\n  cause: machine\n  next: start\n"
#define ONE_MORE "  and 1 more with the same cause\n"

static void test_causes(void)
{
	static const struct {
		const char *name, *checks, *sent;
	} rows[] = {
		{ "the effect, the cause and one step",
		  "0:ism 20:ism 35:", SITE ONE_MORE "ended: site\n  ended: machine\n" ONE_MORE },
		{ "a later effect sends nothing", "0:m 20:m 30:im 50:im", MACHINE },
		{ "unless it is a site", "0:m 20:m 30:sm 50:sm", MACHINE SITE },
		{ "an effect may end a little after its cause",
		  "0:im 20:im 35:i 50:", MACHINE ONE_MORE "ended: machine\n" },
		{ "one that stays gets its own step", "0:im 20:im 35:i 50:i 55:i 70:i 85:",
		  MACHINE ONE_MORE
		  "ended: machine\nstill open: instance\n  next: read\nended: instance\n" },
	};
	const struct alert alert = { .name = (char *)"ops",
				     .format = ALERT_NTFY,
				     .webhook = (char *)"a.test" };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(alert_order_freep) struct alert_order *order = order_new(TARGET("ops"));
		_cleanup_(strv_freep) char **checks = strv_split(rows[i].checks, " ");
		_cleanup_(strbuf_clear) struct strbuf sent = STRBUF_INIT;

		for (char **step = checks; *step; step++) {
			_cleanup_(alert_message_clear) struct alert_message message = { 0 };

			check_causes(order, (int)strtol(*step, NULL, 10), *step);
			if (alert_message(order, &alert, NOW, &message))
				strbuf_puts(&sent, message.body);
			alert_delivered(&order->memory, &alert, false);
		}
		is(sent.text ?: "", rows[i].sent, rows[i].name);
	}
}

/* --- what a chat gets, and when */

/* The problems `b` and `B` are of a branch, and a schedule will repair `r`. `d` is a disk that is
 * nearly full, and `D` the same one when it is full. */
static void check_chat(struct alert_order *order, int second, const char *letters)
{
	static const struct {
		const char *what, *object;
		enum problem_kind kind;
	} kinds[] = {
		{ "s", "a/s", PROBLEM_SITE_DOWN },	   { "t", "a/t", PROBLEM_SITE_DOWN },
		{ "b", "b/b", PROBLEM_SITE_DOWN },	   { "e", "a/s", PROBLEM_SITE_ERRORS },
		{ "m", "m", PROBLEM_MACHINE_UNREACHABLE }, { "d", "d", PROBLEM_DISK_FULL },
		{ "c", "c", PROBLEM_CLOCK_SKEWED },	   { "r", "a/r", PROBLEM_STANDBY_MISSING },
		{ "R", "a/r", PROBLEM_STANDBY_MISSING },   { "L", "a/l", PROBLEM_VOLUME_LOST },
		{ "B", "b/c", PROBLEM_SITE_DOWN },	   { "p", "a", PROBLEM_ROUTES_PAUSED },
		{ "D", "d", PROBLEM_DISK_FULL },
	};
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++) {
		const char *what = kinds[i].what;
		struct problem *problem = NULL;

		if (!strstr(letters, what))
			continue;
		problem = problem_add(&list, kinds[i].kind, OBJECT_OF(kinds[i].object), NEXT_NONE,
				      "%s", what);
		problem->branch = strcasecmp(what, "b") == 0 ? xstrdup("b") : NULL;
		problem->scheduled = streq(what, "r");
		problem->severity = streq(what, "D");
	}
	decide(order, &list, second, false);
}

/* Returns the time and the lines of each message. */
static char *chat_history(const char *history, enum alert_format format)
{
	_cleanup_(alert_order_freep) struct alert_order *order = order_new(TARGET("ops"));
	_cleanup_(strv_freep) char **checks = strv_split(history, " ");
	struct alert *alert = &order->targets[0].alert;
	struct strbuf sent = STRBUF_INIT;

	alert->format = format;
	for (char **step = checks; *step; step++) {
		_cleanup_(alert_message_clear) struct alert_message message = { 0 };
		const int second = (int)strtol(*step, NULL, 10);

		check_chat(order, second, *step);
		if (alert_message(order, alert, NOW, &message))
			strbuf_printf(&sent, "%d %s", second,
				      format == ALERT_JSON ? "" : message.body);
		alert_delivered(&order->memory, alert, message.body);
	}
	return strbuf_steal(&sent);
}

static void test_chat(void)
{
	static const char *const rows[][4] = {
		{ "a later problem waits 5 min", "0:d 20:dc 40:dc 319:dc 320:dc",
		  "20 problem: d\n320 problem: c\n", "20 40 " },
		{ "and is not sent if it ends before", "0:d 20:dc 40:dc 60:d 400:d",
		  "20 problem: d\n", "20 40 60 " },
		{ "a machine or a site is sent at once, with what has waited",
		  "0:d 20:dc 40:dcm 60:dcms 80:dcms",
		  "20 problem: d\n60 problem: m\nproblem: c\n80 problem: s\n", "20 40 60 80 " },
		{ "the end of an outage is sent with its last site, apart from a branch",
		  "0:stb 20:stb 40:tb 60:b",
		  "20 problem: s\nproblem: t\nproblem: branch b: b\n60 ended: s\nended: "
		  "t\n",
		  "20 40 60 " },
		{ "the errors of a site that is down are left out",
		  "0:s 20:se 40:se 60: 400:", "20 problem: s\n60 ended: s\n", "20 40 60 " },
		{ "unless they outlast it", "0:s 20:se 40:se 60:e 150:e",
		  "20 problem: s\n60 ended: s\n150 problem: e\n", "20 40 60 " },
		{ "a maintenance page and its end are sent at once", "0:d 20:dp 40:dp 60:d",
		  "20 problem: d\n40 problem: p\n60 ended: p\n", "20 40 60 " },
		{ "damage to data is sent at once", "0:d 20:dL 40:dL",
		  "20 problem: d\n40 problem: L\n", "20 40 " },
		{ "so is a disk that has become full", "0:d 20:d 40:D",
		  "20 problem: d\n40 problem: D\n", "20 40 " },
		{ "but not one that is only nearly full", "0:c 20:cd 40:cd 320:cd",
		  "20 problem: c\n320 problem: d\n", "20 40 " },
		{ "one site is not the end of a branch's outage", "0:bB 20:bB 400:B 800:",
		  "20 problem: branch b: b\n  and 1 more\n400 ended: b\n"
		  "800 ended: branch b: B\n",
		  "20 400 800 " },
		{ "what a schedule repairs is not sent", "0:r 20:r 600:r 900:", "", "20 900 " },
		{ "unless that fails", "0:r 20:r 900:R 1300:", "900 problem: R\n1300 ended: R\n",
		  "20 1300 " },
		{ "an end that has waited is still sent after a short return",
		  "0:d 20:d 590:dm 610:dm 615:m 620:dm 640:dm 650:m 1000:m",
		  "20 problem: d\n610 problem: m\n1000 ended: d\n", "20 610 615 640 650 " },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *chat = chat_history(rows[i][1], ALERT_NTFY);
		_cleanup_free_ char *program = chat_history(rows[i][1], ALERT_JSON);

		is(chat, rows[i][2], rows[i][0]);
		is(program, rows[i][3], "  a program gets each change");
	}
}

/* --- what a check cannot see */

static void test_hidden(void)
{
	static const struct {
		const char *kind, *object, *machine;
		bool with_store, without;
	} rows[] = {
		{ "disk-full", "m1/agentd/x", "m1", false, false },
		{ "disk-full", "m2/agentd/x", "m2", true, true },
		{ "disk-full", "removed/agentd/x", "removed", false, false },
		{ "peer-unreachable", "m1/agentd/m2", "m1", true, true },
		{ "daemon-unreachable", "m1/agentd", NULL, false, false },
		{ "daemon-unreachable", "m2/agentd", NULL, true, true },
		{ "machine-unreachable", "m1", NULL, false, false },
		{ "machine-unreachable", "m2", NULL, false, true },
		{ "route-missing", "m2/shop/a.test/", NULL, true, true },
		{ "instance-restarting", "i2", NULL, true, true },
		{ "instance-restarting", "replaced", NULL, false, true },
		{ "deploy-stopped", "shop/d1", NULL, true, true },
		{ "volume-lost", "shop/data", NULL, false, true },
		{ "store-no-quorum", NULL, NULL, false, true },
	};
	struct slot slot = { .instance = (char *)"i2", .machine = (char *)"m2" };
	struct head_service service = { .slots = &slot, .n_slots = 1 };
	struct snapshot_head head = { .head = &(struct head){ .services = &service,
							      .n_services = 1 } };
	struct snapshot snapshot = { .heads = &head, .n_heads = 1 };
	struct observed observed[] = {
		{ .machine = (char *)"m1", .daemon = (char *)"agentd", .answer = json_true() },
		{ .machine = slot.machine, .daemon = (char *)"agentd" },
	};
	const struct status status = {
		.snapshot = &snapshot,
		.observed = observed,
		.n_observed = ARRAY_SIZE(observed),
		.routes = &(struct observed_routes){ slot.machine, NULL },
		.n_routes = 1,
		.workload = { .snapshot = &snapshot,
			      .responses = &(struct response){ .machine = slot.machine },
			      .n_responses = 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct problem problem = { .kind = (char *)rows[i].kind,
						 .object = (char *)rows[i].object,
						 .machine = (char *)rows[i].machine,
						 .daemon = (char *)"agentd" };
		bool right = status_hides(&problem, &(struct status){ .snapshot = NULL });

		snapshot.mirror = false;
		right &= status_hides(&problem, &status) == rows[i].with_store;
		snapshot.mirror = true;
		right &= status_hides(&problem, &status) == rows[i].without;
		ok(right, "%s %s while m2 is silent", rows[i].kind, rows[i].object ?: "");
	}
}

static void test_hidden_by_deploy(void)
{
	static const struct {
		const char *kind, *object;
		bool hidden;
	} rows[] = {
		{ "standby-missing", "shop/data", true },
		{ "standby-missing", "other/data", false },
		{ "standby-unreachable", "shop/data/m2", true },
		{ "standby-unrelated", "shop/data/m2", true },
		{ "standby-lacks-image", "shop/db/m2", true },
		{ "volume-behind", "shop/data/m2", true },
		{ "volume-lost", "shop/data", false },
		{ "instance-uncommitted", "i1", true },
		{ "instance-uncommitted", "removed", false },
		{ "instance-uncommitted", "*", true },
		{ "standby-missing", "*", true },
		{ "volume-lost", "*", false },
	};
	struct open_deploy deploy = { 0 };
	struct head head = { .ns = (char *)"shop" };
	struct snapshot snapshot = { .heads = &(struct snapshot_head){ .head = &head },
				     .n_heads = 1 };
	struct instance instance = { .id = (char *)"i1", .ns = head.ns };
	struct agent_listed listed = { .instances = &instance, .n_instances = 1 };
	const struct status status = {
		.snapshot = &snapshot,
		.workload = { .responses = &(struct response){ .listed = &listed },
			      .n_responses = 1 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct problem problem = { .kind = (char *)rows[i].kind,
						 .object = (char *)rows[i].object };

		head.open = &deploy;
		ok(status_hides(&problem, &status) == rows[i].hidden,
		   "%s %s during a deploy of shop", rows[i].kind, rows[i].object);
		head.open = NULL;
		ok(!status_hides(&problem, &status), "  it can end after the deploy");
	}
}

/* --- formats */

#define BREAK "\xe2\x80\x8b"

static void test_formats(void)
{
	static const char *const bodies[] = {
		[ALERT_JSON] =
			"{\"alert\":\"ops\",\"machine\":\"m1\",\"time\":\"" NOW "\",\"title\":"
			"\"Ployz alert ops: 1 problem (from machine m1)\",\"test\":false,"
			"\"problems\":[{\"since\":\"" NOW "\",\"what\":\"<!channel> x@here @ada "
			"``` \\\\u001b\\\\u000aTitle: x\",\"next\":\"run `a b@c`\",\"kind\":"
			"\"disk-full\",\"object\":\"a\"}],\"ended\":[]}",
		[ALERT_SLACK] =
			"{\"text\":\"Ployz alert ops: 1 problem (from machine m1)\\n```\\nproblem: "
			"&lt;!channel&gt; x@" BREAK "here @" BREAK
			"ada ''` \\\\u001b\\\\u000aTitle: "
			"x\\n  next: run `a b@c`\\n```\",\"unfurl_links\":false,"
			"\"unfurl_media\":false}",
		[ALERT_NTFY] = "problem: <!channel> x@here @ada ``` \\u001b\\u000aTitle: x\n"
			       "  next: run `a b@c`\n",
	};
	_cleanup_(alert_order_freep) struct alert_order *order = order_new(TARGET("ops"));
	_cleanup_(problem_list_clear) struct problem_list list = { NULL, 0 };
	_cleanup_(alert_message_clear) struct alert_message message = { .body = NULL };
	struct alert *alert = &order->targets[0].alert;
	_cleanup_free_ char *headers = NULL;

	problem_add(&list, PROBLEM_DISK_FULL, OBJECT_OF("a"), next_step_new("run `a b@c`"),
		    "<!channel> x@here @ada ``` \x1b\nTitle: x");
	decide(order, &list, 0, false);
	ok(!alert_message(order, alert, NOW, &message), "no message without a change");
	decide(order, &list, 20, false);
	for (size_t i = 0; i < ARRAY_SIZE(bodies); i++) {
		alert->format = (int)i;
		alert_message_clear(&message);
		alert_message(order, alert, NOW, &message);
		is(message.body, bodies[i], alert_format_names[i]);
	}
	headers = strv_join(message.headers, "|");
	is(headers, "Title: Ployz alert ops: 1 problem (from machine m1)|Priority: high",
	   "the headers have no text of a problem");
}

static void test_urls(void)
{
	static const char *const rows[][2] = {
		{ "https://Hooks.example.com/a/b?c#d", "hooks.example.com" },
		{ "http://ada:word@10.0.0.1:8080?token=a@b", "10.0.0.1:8080" },
		{ "http://[fd00::1]:81/x", "[fd00::1]:81" },
		{ "https://ada:wo/rd@a.test/", "-" },
		{ "https://a@b@c.test/", "-" },
		{ "https://a.test/a b", "-" },
		{ "https://a.test/\r\nHost: b", "-" },
		{ "http://[x]/", "-" },
		{ "http:///x", "-" },
		{ "file:///etc/hostname", "-" },
		{ "a.test/x", "-" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *host = alert_url_host(rows[i][0]),
				    *name = str_line(rows[i][0]);

		is(host ?: "-", rows[i][1], name);
	}
}

static void test_protection(void)
{
	struct alert_problem entry = { .problem.kind = (char *)"failover-refused",
				       .present = true,
				       .wait_ms = 1 };
	struct alert_memory memory = { .problems = &entry, .n_problems = 1 };

	ok(alert_plans_protection(&memory), "the protected volumes are planned when that is due");
	memory.protection_ms = 1;
	ok(!alert_plans_protection(&memory), "and not in every check");
	entry.wait_ms = 0;
	ok(alert_plans_protection(&memory), "but once more before a new problem is sent");
	entry.open = true;
	ok(!alert_plans_protection(&memory), "and not for one that was sent");
}

static void test_backoff(void)
{
	static const struct {
		int64_t failures, asked_s, expected_ms;
		const char *name;
	} rows[] = {
		{ 1, 0, 10000, "a webhook that has failed is called by the next regular check" },
		{ 4, 0, 10000, "four times" },
		{ 5, 0, 30000, "then it waits" },
		{ 6, 0, 60000, "twice as long each time" },
		{ INT64_MAX, 0, 300000, "up to five minutes" },
		{ 1, 600, 602000, "Retry-After counts from the answer" },
		{ 6, 1, 60000, "does not shorten the wait" },
		{ 1, INT64_MAX, 3602000, "and is limited to an hour" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(alert_backoff_ms(rows[i].failures, rows[i].asked_s, 2000),
		       rows[i].expected_ms, rows[i].name);
}

int main(void)
{
	test_histories();
	test_alerts();
	test_merge();
	test_limits();
	test_causes();
	test_chat();
	test_hidden();
	test_hidden_by_deploy();
	test_formats();
	test_urls();
	test_protection();
	test_backoff();
	return tap_done();
}

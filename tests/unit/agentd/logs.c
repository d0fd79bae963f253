/* Tests the pages of output, and the output that outlives its containers, with the fake engine. */
#include "tests/lib/surroundings.h"

#include "agentd/output/kept.h"

#define ALL ",'history':'all'"
#define FOLLOW ALL ",'follow':true,'service':'web'"
#define FOLLOW_LAST FOLLOW ",'grep':['last']"
#define DB "shop.db.0.d1"

static struct deploy_of d1, d2;
static struct written {
	const char *instance, *text;
	uint64_t usec;
} *written;
static size_t n_written;
static struct strbuf lines, notes;
static int pages;

static void says(const char *instance, const char *text)
{
	fake_now += 1001;
	*array_add(written, n_written) = (struct written){ instance, text, time_now_usec() };
}

static void says_often(const char *instance, size_t times)
{
	static char text[1000];

	memset(text, 'x', sizeof(text) - 1);
	while (times--)
		says(instance, text);
}

/* The engine's log. Of the request's limits, it applies only `tail`. */
static void log_of(const char *instance, const char *url, struct strbuf *out)
{
	const char *tail = strstr(url, "tail=");
	long left = tail ? strtol(tail + strlen("tail="), NULL, 10) : -1;
	size_t first = n_written;

	while (first && left)
		left -= streq(written[--first].instance, instance);
	for (size_t i = first; i < n_written; i++)
		if (streq(written[i].instance, instance))
			lines_frame(out, "stdout", written[i].usec, written[i].text,
				    strlen(written[i].text), false);
}

static void ask_page(const char *stream, int page, const char *more)
{
	ask(SUBJECT_AGENT_LOGS, "{'namespace':'shop','stream':'%s','page':%d%s}", stream, page,
	    more);
	pass(0);
}

/* Reads all pages. Returns the beginning of each line; `notes` gets the gaps and errors. */
static const char *read_all(const char *more)
{
	_cleanup_free_ char *id = id_new();

	strbuf_clear(&lines);
	strbuf_clear(&notes);
	for (pages = 1;; pages++) {
		_cleanup_(agent_streaming_freep) struct agent_streaming *page = NULL;

		ask_page(id, pages, more);
		if (!answer.text ||
		    codec_parse(&agent_streaming_schema, answer.text, strlen(answer.text),
				CODEC_LENIENT, (void **)&page, NULL) < 0)
			return code_of(&answer);
		for (size_t i = 0; i < page->n_lines; i++)
			strbuf_printf(&lines, "%.2s ", page->lines[i].message);
		for (char **gap = page->gaps; gap && *gap; gap++)
			strbuf_printf(&notes, "%s\n", *gap);
		for (char **error = page->errors; error && *error; error++)
			strbuf_printf(&notes, "%s\n", *error);
		if (page->caught_up)
			return lines.text ? lines.text : "";
	}
}

static const char *read_at(const char *key, size_t line)
{
	_cleanup_free_ char *time = agent_logs_time(written[line].usec);
	_cleanup_free_ char *more = xasprintf(ALL ",'%s':'%s'", key, time);

	return read_all(more);
}

static void begin(void)
{
	free(steal(written));
	n_written = 0;
	world_with_deploy(&d1);
	engine.log_of = log_of;
	ask_start(&d1, "web", 0, RUNNING);
	ask_start(&d1, "db", 0, RUNNING);
	says(WEB, "w1");
	says(DB, "d1");
	says(WEB, "w2");
	pass(3 * SECOND);
	d2 = (struct deploy_of){ "d2", 6, 0 };
}

static void replace(const char *instance)
{
	open_deploy(&d2, NULL, "");
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, instance);
	pass(1);
}

static size_t directories(void)
{
	_cleanup_(strv_freep) char **names = kept_names(state_path("logs"));

	return strv_count(names) - strv_contains(names, "removals");
}

static void selection(void)
{
	static const struct {
		const char *request, *lines;
	} rows[] = {
		{ ALL, "w1 d1 w2 n1 f1 " },
		{ ",'history':'replaced'", "w1 d1 w2 n1 " },
		{ ",'history':'none'", "n1 " },
		{ ALL ",'service':'db'", "d1 " },
		{ ALL ",'service':'web','tail':2", "w2 n1 " },
		{ ALL ",'tail':0", "" },
		{ ALL ",'grep':['d','2']", "d1 w2 " },
		{ ALL ",'grep':['w'],'tail':1", "w2 " },
		{ ALL ",'grep':['w1'],'tail':1", "w1 " },
		{ ",'deploy':'d2'", "f1 " },
		{ ",'replaced':['" WEB "']", "w1 w2 " },
		{ ",'since':'noon'", "INVALID" },
	};

	begin();
	replace(WEB);
	replace(DB);
	is(read_at("since", 1), "d1 w2 ", "`since` includes its time");
	is(read_at("until", 1), "w1 d1 ", "and so does `until`");
	is(notes.text, NULL, "a whole record has no gap");
	take_lock(&d2);
	ask_start(&d2, "web", 0, RUNNING);
	ask_start(&d2, "api", 0, RUNNING);
	says("shop.web.0.d2", "n1");
	says("shop.api.0.d2", "f1");
	replace("shop.api.0.d2");
	agentd_restart();
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is(read_all(rows[i].request), rows[i].lines, rows[i].request);
	is(read_all(ALL ",'namespace':'blog','replaced':['" WEB "']"), "",
	   "another namespace gets nothing");
	engine.away = true;
	is(read_all(ALL), "w1 d1 w2 f1 ", "saved lines need no engine");
	has_part(notes.text, "cannot read the output of shop.web.0.d2",
		 "and the others are reported");
	world_end();
}

static void paging(void)
{
	_cleanup_free_ char *first = NULL;

	begin();
	says_often(WEB, 2500);
	replace(WEB);
	is_int((long long)count(read_all(ALL), "xx"), 2500, "a large log arrives whole");
	ok(pages > 9, "in small pages");
	is_int((long long)count(read_all(ALL ",'tail':1200"), "xx"), 1200, "`tail` spans files");
	ask_page("s", 1, ALL);
	first = xstrdup(answer.text);
	ask_page("s", 1, ALL);
	ok(streq(answer.text, first), "a page can be requested again");
	ask_page("s", 3, ALL);
	is_answer("INVALID", "none can be left out");
	pass(10 * LOGS_TERM_USEC);
	ask_page("s", 2, ALL);
	is_answer("ok", "a reader may pause");
	agentd_restart();
	ask_page("s", 3, ALL);
	is_answer("NOT_FOUND", "a lost stream does not begin again silently");
	for (int i = 0; i < LOGS_STREAMS_MAX; i++)
		read_all("");
	is(read_all(""), "d1 ", "streams that have ended do not count against the limit");
	world_end();
}

static void says_in_whole_second(const char *text)
{
	says(WEB, text);
	written[n_written - 1].usec -= time_now_usec() % SECOND;
}

static void begin_whole_seconds(void)
{
	engine.podman = true;
	begin();
	pass(SECOND - time_now_usec() % SECOND);
	engine.hold = "follow=1";
}

/* Removes the followed container. Returns the follower's next pages (borrowed). */
static const char *pages_after_removal(int first, const char *request)
{
	replace(WEB);
	engine.hold = NULL;
	strbuf_clear(&lines);
	for (int page = first; page < first + 4; page++) {
		ask_page("s", page, request);
		pass(5 * SECOND);
		strbuf_printf(&lines, "%s", answer.text);
	}
	return lines.text;
}

/* The engine sends one line to a follower, and only the saved log has the next one. */
static void whole_seconds(void)
{
	const char *rest = NULL;

	begin_whole_seconds();
	says_in_whole_second("last-one");
	ask_page("s", 1, FOLLOW_LAST);
	has_part(answer.text, "last-one", "a follower gets a line with a time in whole seconds");
	says_in_whole_second("last-two");
	rest = pages_after_removal(2, FOLLOW_LAST);
	is_int((long long)count(rest, "last-one"), 0, "the saved log does not repeat it");
	is_int((long long)count(rest, "last-two"), 1, "but adds a later line of that second");
	is_int((long long)count(rest, "complete record"), 0, "and reports no gap");
	world_end();

	begin_whole_seconds();
	says_in_whole_second("last-one");
	ask_page("s", 1, FOLLOW_LAST);
	n_written = 0;
	says_in_whole_second("last-two");
	has_part(pages_after_removal(2, FOLLOW_LAST), "last-two",
		 "also after a rotation within that second");
	world_end();

	begin_whole_seconds();
	says_in_whole_second("last-");
	ask_page("s", 1, FOLLOW_LAST);
	written[n_written - 1].text = "last-word";
	has_part(pages_after_removal(2, FOLLOW_LAST), "last-word",
		 "a line that was sent incomplete arrives whole");
	world_end();

	begin_whole_seconds();
	says_in_whole_second("last-one");
	says_in_whole_second("last-two");
	ask_page("s", 1, FOLLOW ",'tail':1");
	is_int((long long)count(pages_after_removal(2, FOLLOW ",'tail':1"), "last-two"), 0,
	       "a line of `tail` is not repeated");
	world_end();
}

/* The saved log begins in the middle of the lines that a follower has got with its last second. */
static void saved_part_of_second(void)
{
	const char *rest = NULL;

	begin_whole_seconds();
	says_in_whole_second("last-one");
	says_in_whole_second("last-two");
	ask_page("s", 1, FOLLOW_LAST);
	pass(2 * SECOND);
	fake_end(awaited("follow=1"), 0, 200);
	for (size_t i = 0; i + 1 < n_written; i++)
		written[i].instance = NULL;
	rest = pages_after_removal(2, FOLLOW_LAST);
	is_int((long long)count(rest, "last-two"), 0,
	       "a line is not repeated if a rotation has deleted an earlier one of its second");
	world_end();
}

static void follower_falls_behind(void)
{
	_cleanup_(strbuf_clear) struct strbuf frame = STRBUF_INIT;
	const char *rest = NULL;

	begin_whole_seconds();
	ask_page("s", 1, FOLLOW_LAST);
	says_in_whole_second("last-one");
	log_of(WEB, "tail=1", &frame);
	says_in_whole_second("last-two");
	fake_piece(awaited("follow=1"), 200, frame.text, frame.size);
	ask_page("s", 2, FOLLOW_LAST);
	pass(2 * SECOND);
	fake_end(awaited("follow=1"), 0, 200);
	rest = pages_after_removal(3, FOLLOW_LAST);
	ok(count(rest, "last-two") == 1 && !count(rest, "last-one"),
	   "the saved log completes a second of which the engine has sent a part");
	world_end();

	begin_whole_seconds();
	ask_page("s", 1, FOLLOW_LAST);
	pass(4 * SECOND);
	n_written = 0;
	says_in_whole_second("last-one");
	is_int((long long)count(pages_after_removal(2, FOLLOW_LAST), "rotated a log"), 1,
	       "a follower is told once of a rotation beyond the lines that it has read");
	world_end();
}

static void eviction(void)
{
	begin();
	agentd->kept->budget.namespace_bytes = 2ULL * KEPT_SEGMENT_BYTES;
	says_often(WEB, 2500);
	says(WEB, "w3");
	replace(DB);
	replace(WEB);
	agentd_restart();
	is(read_all(ALL ",'grep':['w','d']"), "d1 w3 ",
	   "only the noisy service loses its oldest lines");
	has_part(notes.text, "the budget", "which is reported");
	read_at("since", 2000);
	is(notes.text, NULL, "but not for a later time");
	read_all(ALL ",'tail':5");
	is(notes.text, NULL, "or for the last lines");
	agentd->kept->budget.machine_bytes = 3ULL * KEPT_OVERHEAD_BYTES;
	kept_settle(agentd->kept);
	is(read_all(ALL), "d1 ", "a whole container is evicted");
	has_part(notes.text, "record of shop/web on machine m1 begins at", "and that stays known");
	world_end();
}

static void losses(void)
{
	_cleanup_free_ char *container = NULL, *path = NULL;

	begin();
	written[0].instance = NULL;
	is(read_all(ALL), "d1 w2 ", "the engine drops a line");
	has_part(notes.text, "has rotated", "which is reported");
	container = xstrdup(engine_find(WEB)->id);
	replace(WEB);
	read_at("since", 0);
	has_part(notes.text, "has rotated", "also after the removal");
	read_at("since", 2);
	is(notes.text, NULL, "but not for a later time");
	path = kept_segment_path(agentd->kept, map_get(&agentd->kept->logs, container), 0);
	is_int(truncate(path, 10), 0, "a power failure cuts a file");
	is(read_all(ALL), "d1 ", "the other lines remain");
	has_part(notes.text, "damaged", "and the damage is reported");
	engine_remove(DB);
	pass(3 * SECOND);
	read_all(ALL);
	has_part(notes.text, "removed before its output", "so is a removal by another program");
	world_end();

	begin();
	state_replace("logs", "");
	replace(WEB);
	is(engine_state(WEB), "none", "a failed write does not prevent a removal");
	read_all(ALL);
	has_part(notes.text, "the disk was full or not writable", "and the gap is reported");
	world_end();
}

static void interruptions(void)
{
	begin();
	engine.hold = "/logs";
	replace(WEB);
	fake_piece(awaited("/logs"), 200, "w1\n", 3);
	agentd_kill();
	state_replace("logs/shop.web.interrupted", NULL);
	engine.hold = "DELETE";
	agentd_begin();
	ok(!state_exists("logs/shop.web.interrupted"), "an interrupted saving is cleaned up");
	replace(WEB);
	agentd_restart();
	is(read_all(ALL), "w1 d1 w2 ", "a container that is saved and still exists is shown once");
	engine.hold = NULL;
	replace(WEB);
	is(read_all(ALL), "w1 d1 w2 ", "also after it is saved again");
	is_int((long long)directories(), 2, "each container has one directory");
	world_end();

	begin();
	says_often(WEB, 1500);
	engine.hold = "/logs";
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	pass(SAVING_HURRIED_USEC);
	engine.hold = NULL;
	settle();
	is(engine_state(WEB), "none", "a failed deploy does not wait for a large log");
	is_int((long long)count(read_all(ALL), "xx"), 1000, "its last lines are kept");
	has_part(notes.text, "in time", "and the gap is reported");
	engine.hold = "/logs";
	replace(DB);
	pass(2 * SAVING_USEC);
	is(engine_state(DB), "none", "an engine that sends no log does not prevent a removal");
	world_end();
}

static void removed_namespace(void)
{
	static struct head_service service;
	static const struct {
		const char *name;
		struct head head;
		const char *lines;
	} rows[] = {
		{ "a first commit deletes nothing",
		  { .revision = 1, .first_revision = 1, .n_services = 1 },
		  "w1 d1 w2 " },
		{ "a removal deletes the output", { .revision = 2, .first_revision = 1 }, "" },
		{ "also if the machine has missed it",
		  { .revision = 9, .first_revision = 3, .n_services = 1 },
		  "" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct head head = rows[i].head;

		head.ns = (char *)"shop";
		head.services = &service;
		head.generation = 1;
		head.epoch = 6;
		begin();
		replace(WEB);
		lacks_part(read_all(ALL ",'removal':2"), "w1",
			   "a client may know of a removal first");
		kept_take_head(agentd->kept, &head, MACHINE);
		is(read_all(ALL), rows[i].lines, rows[i].name);
		agentd_restart();
		replace(DB);
		is_int((long long)directories(), *rows[i].lines ? 2 : 0,
		       "the same holds for a container that is removed later");
		world_end();
	}
}

static void earlier_version(void)
{
	static const char frames[] = "\1\0\0\0\0\0\0\3o1\n\2\0\0\0\0\0\0\x18"
				     "2026-01-01T00:00:00Z o2\n";
	static const char *const files[] = { "output/shop.d0/web.0", "output/shop.d0/Web.0",
					     "output/shop.d0/web.x",
					     "replaced/output/shop.c9/web.0" };

	begin();
	state_replace("output/shop.d0", NULL);
	state_replace("replaced/output/shop.c9", NULL);
	state_replace("output/shop.d0/web.1", NULL);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (file_write_atomic(state_path(files[i]), frames, sizeof(frames) - 1, 0600) < 0)
			abort();
	agentd_restart();
	is_logged("shop.d0/web.1", 1, "an unreadable file of an earlier version is logged");
	agentd_restart();
	is(read_all(",'deploy':'d0'"), "o1 20 ",
	   "the others are shown, unless they have other names");
	lacks_part(answer.text, "written", "without a time");
	is(read_all(",'replaced':['shop.web.0.c9'],'tail':1"), "20 ",
	   "also for a replaced instance");
	is(read_all(ALL), "w1 d1 w2 ", "they are not merged");
	has_part(notes.text, "--previous", "but named");
	world_end();
}

int main(void)
{
	selection();
	paging();
	whole_seconds();
	saved_part_of_second();
	follower_falls_behind();
	eviction();
	losses();
	interruptions();
	removed_namespace();
	earlier_version();
	free(written);
	strbuf_clear(&lines);
	strbuf_clear(&notes);
	return surroundings_done();
}

/* Output streams: selection, renewal, encoding, the saved output of failed deploys, and the rate
 * limit of pre_deploy commands. */
#include "tests/lib/surroundings.h"

#define RUN "shop.web.-1.d1"

static struct deploy_of d1;

static void logs(const char *more)
{
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s','namespace':'shop'%s}", more);
	pass(0);
}

static void send_frame(struct http_request *request, char stream, const char *text, size_t size)
{
	const char header[8] = { stream,    0, 0, 0, 0, (char)(size >> 16), (char)(size >> 8),
				 (char)size };
	_cleanup_(strbuf_clear) struct strbuf frame = STRBUF_INIT;

	strbuf_add(&frame, header, sizeof(header));
	strbuf_add(&frame, text, size);
	fake_piece(request, 200, frame.text, frame.size);
	pass(0);
}

static void two_services(void)
{
	world_with_deploy(&d1);
	ask_start(&d1, "web", 0, RUNNING);
	ask_start(&d1, "db", 3, RUNNING);
	pass(3 * SECOND);
	progress_clear();
}

static void selection(void)
{
	static const struct {
		const char *request, *answer, *url;
	} rows[] = {
		{ "", "\"instances\":2",
		  "shop.db.3.d1/logs?stdout=1&stderr=1&timestamps=1&follow=0" },
		{ ",'service':'web','tail':1", "\"instances\":1",
		  WEB "/logs?stdout=1&stderr=1&timestamps=1&follow=0&tail=1" },
		{ ",'instance':'shop.db.3.d1','follow':true,'tail':7", "\"instances\":1",
		  "shop.db.3.d1/logs?stdout=1&stderr=1&timestamps=1&follow=0&tail=7" },
		{ ",'since_ms':2000", "\"instances\":2", "&since=1764000001" },
		{ ",'since_ms':0", "\"instances\":2", "&since=1764000003" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		two_services();
		engine.hold = "/logs";
		logs(rows[i].request);
		has_part(answer.text, rows[i].answer, rows[i].request);
		ok(pending(rows[i].url), "  the request to the engine");
		world_end();
	}
}

static void encoding(void)
{
	_cleanup_free_ char *longer = xmalloc(LINE_MAX_BYTES + 2);
	const char *text;

	two_services();
	caller_inbox = "_INBOX.operator.m2.a.1";
	logs(",'service':'db','follow':true");
	caller_inbox = NULL;
	send_frame(pending("/logs"), 2, "plain\n", 6);
	is(progress[0].reader, "_INBOX.operator.m2.a.1", "output is sent to the requesting client");
	text = progress_take();
	has_part(text, "\"stream\":\"stderr\"", "a line has its stream");
	has_part(text, "\"slot\":3", "its slot");
	has_part(text, "\"instance\":\"shop.db.3.d1\"", "and its instance");
	lacks_part(text, "\"bytes\"", "valid text is sent once");
	lacks_part(text, "line truncated", "and is not marked");
	send_frame(pending("/logs"), 1, "a\xff\n", 3);
	has_part(progress_take(), "\"bytes\":\"Yf8=\"", "other bytes are also sent in base64");
	memset(longer, 'x', LINE_MAX_BYTES + 1);
	longer[LINE_MAX_BYTES + 1] = '\n';
	send_frame(pending("/logs"), 1, longer, LINE_MAX_BYTES + 2);
	has_part(progress_take(), "x … (line truncated at 16 KiB)", "a long line is marked");
	world_end();
}

static void same_id(void)
{
	two_services();
	caller_inbox = "_INBOX.operator.m2.a.1";
	logs(",'service':'db','follow':true");
	caller_inbox = "_INBOX.operator.m3.b.1";
	ask(SUBJECT_AGENT_LOGS, "{'stream':'s','namespace':'other','follow':true}");
	caller_inbox = NULL;
	send_frame(pending("/logs"), 1, "private\n", 8);
	is(progress[0].reader, "_INBOX.operator.m2.a.1",
	   "a request for another namespace does not redirect a stream with the same id");
	world_end();
}

static void renewal(void)
{
	two_services();
	logs(",'service':'web','follow':true");
	pass(LOGS_TERM_USEC - 1);
	logs(",'service':'web','follow':true");
	pass(LOGS_TERM_USEC - 1);
	has_part(pending("/logs") ? pending("/logs")->url : NULL, "follow=1",
		 "a renewed stream keeps its request");
	send_frame(pending("/logs"), 1, "2025-11-24T16:00:04.5Z a\n", 25);
	fake_end(pending("/logs"), 0, 200);
	pass(0);
	lacks_part(progress_take(), "\"end\"", "a followed stream outlives its container's output");
	logs(",'service':'web','follow':true");
	pass(6 * SECOND);
	ok(pending("follow=1&since=1764000004.500001000"),
	   "it later asks for all after its last line");
	pass(LOGS_TERM_USEC);
	ok(!pending("/logs"), "a stream that is not renewed ends");
	logs(",'follow':true");
	logs(",'stop':true");
	ok(!pending("/logs"), "so does one that is stopped");
	lacks_part(progress_take(), "\"end\"", "without an end event");
	logs(",'stop':true");
	is_answer("ok", "an unknown stream can be stopped");
	engine.hold = "/logs";
	logs("");
	fake_end(pending("/logs"), 0, 200);
	pass(0);
	lacks_part(progress_take(), "\"end\"", "a stream waits for all of its containers");
	engine.hold = NULL;
	fake_end(pending("/logs"), 0, 200);
	pass(0);
	has_part(progress_take(), "\"end\"", "and then reports its end");
	logs(",'service':'none'");
	has_part(progress_take(), "\"end\"", "a stream without instances ends at once");
	world_end();
}

static void throttling(void)
{
	const uint64_t pause_usec = 1000 * (LOGS_TIME_DIVISOR - 1);
	static char flood[64 * 1024];
	struct http_request *web;

	two_services();
	logs(",'follow':true");
	web = pending(WEB "/logs");
	event_usec = 1000;
	send_frame(web, 1, "a\n", 2);
	fake_now += 1000; /* pass() has set the clock back */
	memset(flood, 'x', sizeof(flood));
	send_frame(web, 1, flood, sizeof(flood));
	send_frame(web, 1, "b\n", 2);
	ok(web->paused, "a container's output pauses after it has used agentd's time");
	pass(pause_usec - 1);
	is_int((long long)n_progress, 1, "for a multiple of that time");
	event_usec = 0;
	pass(1);
	is_int((long long)n_progress, 2, "then it continues");
	ask(SUBJECT_AGENT_LOGS, "{'stream':'t','namespace':'shop','service':'db','follow':true}");
	pass(0);
	event_usec = 1000;
	send_frame(web, 1, "c\n", 2);
	send_frame(pending("/logs"), 1, "e\n", 2);
	send_frame(pending("/logs"), 1, "f\n", 2);
	event_usec = 0;
	pass(1000 * 2 * LOGS_TIME_DIVISOR - 1);
	is_int((long long)n_progress, 4, "the pause grows with the number of busy streams");
	pass(1);
	is_int((long long)n_progress, 5, "and ends too");
	world_end();
}

static void ask_run(void)
{
	ask(SUBJECT_AGENT_RUN,
	    "{%s,'service':{'name':'web','image':'x','pre_deploy':{'command':['x']}}}",
	    command(&d1));
}

static void saved(void)
{
	struct deploy_of d2 = { "d2", 6, 0 };
	const char *text;

	two_services();
	engine.output = (char *)"first line\nsecond line\n";
	ask_ref(SUBJECT_AGENT_REMOVE, &d1, WEB);
	ask_run();
	engine_die(RUN, 1);
	pass(SECOND);
	open_deploy(&d2, NULL, "");
	ask_ref(SUBJECT_AGENT_REMOVE, &d2, "shop.db.3.d1");
	pass(SECOND);
	engine.away = true;
	pass(SECOND);
	progress_clear();
	logs("");
	is_answer("ENGINE", "the output of containers needs the engine");
	logs(",'deploy':'d1','follow':true");
	has_part(answer.text, "\"instances\":2",
		 "saved output does not; only the deploy's own removals are saved");
	text = progress_take();
	is_int((long long)count(text, "first line"), 2, "both containers are sent");
	has_part(text, RUN, "a failed pre_deploy command is included");
	has_part(text, "\"end\"", "and the stream ends");
	logs(",'deploy':'d1','tail':1");
	pass(SECOND);
	text = progress_take();
	ok(count(text, "second line") == 2 && !strstr(text, "first line"),
	   "`tail` limits saved output");
	logs(",'deploy':'d1','tail':0");
	pass(SECOND);
	lacks_part(progress_take(), " line", "also to nothing");
	lacks_part(log_lines, " output", "no error is logged");
	world_end();
}

static void send_lines(size_t lines, size_t length)
{
	_cleanup_free_ char *text = xmalloc(lines * length);

	memset(text, 'x', lines * length);
	for (size_t i = 1; i <= lines; i++)
		text[i * length - 1] = '\n';
	send_frame(pending("/logs"), 1, text, lines * length);
}

static void rate_limit(void)
{
	world_with_deploy(&d1);
	ask_run();
	progress_clear();
	send_lines(503, 2);
	is_int((long long)n_progress, 500, "a command's output is limited to 500 lines a second");
	progress_clear();
	send_lines(1, 2);
	ok(pending("/logs")->paused && !n_progress, "then the engine waits");
	pass(SECOND);
	is_int((long long)n_progress, 2, "until the next second");
	has_part(progress_take(), "(3 lines omitted: more than 500 per second)",
		 "dropped lines are counted");
	pass(SECOND);
	send_lines(255, 1024);
	send_lines(1, 1008);
	ok(!pending("/logs")->paused, "256 KiB a second are forwarded");
	send_lines(1, 2);
	ok(pending("/logs")->paused, "but no more");
	engine.endless_follow = true;
	engine.output = (char *)"the last line\n";
	engine_die(RUN, 1);
	engine.hold = "tail=20";
	pass(2 * SECOND);
	has_part(progress_take(), "output omitted; the last lines follow",
		 "a throttled command skips to its end");
	ok(pending("tail=20"), "and its last lines are read");
	pass(2 * SECOND);
	ask_run();
	has_part(answer.text, "\"failed\"",
		 "an engine that never sends them does not block the result");
	engine.hold = NULL;
	settle();
	world_end();
}

int main(void)
{
	selection();
	encoding();
	same_id();
	renewal();
	throttling();
	saved();
	rate_limit();
	return surroundings_done();
}

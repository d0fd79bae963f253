/* Tests that agentd pauses, stops or starts no writer for a freeze, and captures nothing as one
 * instant, after one of its checks has refused. */
#include "tests/lib/fake-helper.h"

#define SOURCE ",'origin':'shop'"
#define WRITER "writer"

static void begin(const char *state)
{
	machine_begin();
	mount_by(WRITER, OLD, state);
	/* Only the test answers `pause` and `unpause`. */
	engine.hold = "pause";
}

static void freeze(void)
{
	order(SUBJECT_COPY_FREEZE, 1, SOURCE);
}

static void nothing(void)
{
}

static void block_file(void)
{
	state_replace("frozen", nullptr);
}

static void start_command(void)
{
	freezer_defer(agentd->freezer, engine_find(WRITER)->id);
}

static void test_pausing(void)
{
	static const struct {
		const char *state;
		void (*prepare)(void);
		bool pauses;
		const char *name;
	} rows[] = {
		{ "running", nothing, true, "a freeze pauses a writer" },
		{ "running", block_file, false, "  not unless the next agentd would resume it" },
		{ "running", start_command, false, "  not while a command starts in it" },
		{ "paused", nothing, false, "  not one that an operator has paused" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin(rows[i].state);
		rows[i].prepare();
		freeze();
		ok((pending("/pause") != nullptr) == rows[i].pauses, "%s", rows[i].name);
		machine_end();
	}
}

static void test_stopping(void)
{
	static const struct {
		const char *state;
		void (*prepare)(void);
		bool stops;
		const char *name;
	} rows[] = {
		{ "restarting", nothing, true, "a writer that waits for its restart is stopped" },
		{ "restarting", block_file, false, "  not unless the next agentd would start it" },
		{ "running", nothing, false, "  not a running one that cannot be paused" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		begin(rows[i].state);
		freeze();
		rows[i].prepare();
		answer_held("/pause", 409, "{'message':'no'}");
		is_asked("/stop", rows[i].stops, rows[i].name);
		machine_end();
	}
}

/* --- the final pass */

static void hold(void)
{
	freeze();
	answer_held("/pause", 204, nullptr);
}

static void refuse_pause(void)
{
	freeze();
	while (pending("/pause"))
		answer_held("/pause", 500, "{'message':'no'}");
}

static void lapse(void)
{
	order(SUBJECT_COPY_FREEZE, 1, SOURCE ",'max_pause':'1s'");
	answer_held("/pause", 204, nullptr);
	pass(2 * SECOND);
}

static void restart_writer(void)
{
	hold();
	container_start(engine_find(WRITER));
	settle();
}

static void lose_events(void)
{
	hold();
	freezer_engine_lost(agentd->freezer);
}

static void test_final_pass(void)
{
	static const struct {
		void (*prepare)(void);
		const char *reason; /* nullptr: it is sent */
		const char *name;
	} rows[] = {
		{ hold, nullptr, "the final pass reads a frozen copy" },
		{ nothing, "not frozen", "  not one without a freeze" },
		{ freeze, "stay frozen", "  not before the engine has confirmed the pause" },
		{ refuse_pause, "stay frozen", "  not after it has refused" },
		{ lapse, "stay frozen", "  not after the time limit" },
		{ restart_writer, "was started", "  not after a start of the writer" },
		{ lose_events, "interrupted", "  not if such a start could have been missed" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *json = nullptr;
		_cleanup_free_ char *ticket = nullptr, *send = nullptr;

		begin("running");
		order(SUBJECT_COPY_RECEIVE, 6, "");
		json = json_loads(answer.text, 0, nullptr);
		ticket = json_text(json_object_get(json, "ticket"));
		send = xasprintf(SOURCE ",'pass':1,'final':true,'ticket':%s", ticket);
		rows[i].prepare();
		order(SUBJECT_COPY_SEND, 1, send);
		is_step(rows[i].reason ? "failed" : "running", rows[i].reason, rows[i].name);
		machine_end();
	}
}

static void test_thaw(void)
{
	begin("running");
	hold();
	order(SUBJECT_COPY_THAW, 1, SOURCE);
	pass(SECOND);
	answer_held("/unpause", 204, nullptr);
	order(SUBJECT_COPY_THAW, 1, SOURCE);
	is_step("done", nullptr, "a thaw confirms that the freeze has held");
	machine_end();

	begin("running");
	lapse();
	answer_held("/unpause", 204, nullptr);
	order(SUBJECT_COPY_THAW, 1, SOURCE);
	is_step("failed", "stay frozen", "  not one that has lapsed");
	machine_end();
}

int main(void)
{
	test_pausing();
	test_stopping();
	test_final_pass();
	test_thaw();
	return tap_done();
}

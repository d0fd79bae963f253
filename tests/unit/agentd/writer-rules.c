/* Tests when a container starts, waits or fails beside one that has its volume or its address. */
#include "agentd/instance/writer-rules.h"
#include "tests/lib/control-rows.h"

static void share(_unused_ const struct words *options, const char *const *input,
		  struct strbuf *result)
{
	struct described a, b;
	const struct control *first = describe_control(&a, "a", input[0]);

	if (writer_rules_share_address(first,
				       input[1] ? describe_control(&b, "b", input[1]) : first))
		put(result, "shared");
}

static const struct row addresses[] = {
	{ "two instances of a slot have one address", { "address=a", "address=a" }, "shared" },
	{ "or two", { "address=a", "address=b" }, "" },
	{ "or none", { "", "" }, "" },
	{ "an instance does not wait for itself", { "address=a" }, "" },
	{ "nor for another slot", { "address=a", "address=a slot=1" }, "" },
};

static void step(const struct words *options, const char *const *input, struct strbuf *result)
{
	static const char *const names[] = { [WRITER_QUIET] = "start",
					     [WRITER_WAIT] = "wait",
					     [WRITER_INSPECT] = "inspect",
					     [WRITER_CLEAR_POLICY] = "clear the policy" };
	struct described other;

	put(result, names[writer_rules_step(describe_control(&other, "other", input[0]),
					    word(options, "booting"))]);
}

static const struct row steps[] = {
	{ "the other process has ended", { "process=ended" }, "start" },
	{ "it runs", { "" }, "wait" },
	{ "it runs, and keeps its restart policy meanwhile", { "restarts" }, "wait" },
	{ "it may run", { "process=unknown state=stopped" }, "inspect" },
	{ "the engine would start it again", { "process=ended restarts" }, "clear the policy" },
	{ "a pending request may start it", { "process=ended busy" }, "wait" },
	{ "so may a pending update of its policy", { "process=ended updating" }, "wait" },
	{ "and the starts after a boot", { "process=ended booting" }, "wait" },
	{ "only its output is being saved", { "process=ended saving" }, "start" },
};

/* The inputs describe the other instance, and the one that is about to start. */
static void refuse(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct described other, next;

	describe_control(&other, "other", input[0]);
	describe_control(&next, "next", input[1]);
	put(result, writer_rules_refuse(&next.control, &other.control, word(options, "barred"))
			    ? "fails"
			    : "waits");
}

#define NEW "state=created"

static const struct row refusals[] = {
	{ "a new instance beside a ready writer", { "", NEW }, "fails" },
	{ "beside a starting one", { "state=starting", NEW }, "fails" },
	{ "beside an unready one", { "state=unready", NEW }, "fails" },
	{ "the other one has not started either", { NEW, NEW }, "waits" },
	{ "it is draining", { "state=draining", NEW }, "waits" },
	{ "it has failed", { "state=failed", NEW }, "waits" },
	{ "it is being stopped", { "want=stop", NEW }, "waits" },
	{ "or removed", { "want=remove", NEW }, "waits" },
	{ "it is a job", { "finished", NEW }, "waits" },
	{ "its copy is barred", { "barred", NEW }, "waits" },
	{ "a resumed instance", { "", "state=unready" }, "waits" },
	{ "a run of a job", { "", "finished" }, "waits" },
};

/* `for` is the deploy whose own command does not count. */
static void command(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct described run;

	describe_control(&run, "run", input[0]);
	if (writer_rules_command_blocks(word(options, "unknown") ? NULL : &run.fact,
					word(options, "for")))
		put(result, "blocks");
}

static const struct row commands[] = {
	{ "a pre_deploy command runs", { "deploy=d1 state=starting" }, "blocks" },
	{ "for another deploy", { "deploy=d1 state=starting for=d2" }, "blocks" },
	{ "for the same one", { "deploy=d1 state=starting for=d1" }, "" },
	{ "it has ended", { "deploy=d1 state=stopped" }, "" },
	{ "it was removed", { "unknown" }, "" },
};

int main(void)
{
	ROWS_CHECK(addresses, share);
	ROWS_CHECK(steps, step);
	ROWS_CHECK(refusals, refuse);
	ROWS_CHECK(commands, command);
	return tap_done();
}

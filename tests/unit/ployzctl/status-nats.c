/* Tests what `ployzctl doctor` reports about the versions of nats-server. */
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "tests/tap.h"

#define MACHINES 2

/* For the machines a and b: the version of the bus and of the store. `found` has the kinds of the
 * problems, then those of the notes in brackets. */
static const struct {
	const char *name, *versions[MACHINES][2], *found, *what;
} rows[] = {
	{ "the carried version", { { "2.15.1", "2.15.1" }, { "2.15.1" } }, "", NULL },
	{ "two patch releases", { { "2.15.1", "2.15.1" }, { "2.15.10" } }, "", NULL },
	{ "meshds that report nothing", { { NULL }, { NULL } }, "", NULL },
	{ "the oldest series",
	  { { "2.10.27", "2.10.27" }, { "2.10.26" } },
	  "[nats-unmaintained]",
	  NULL },
	{ "two series",
	  { { "2.15.1", "2.15.1" }, { "2.10.27" } },
	  "nats-mixed",
	  ": 2.10.27 on machine b; 2.15.1 on machine a" },
	{ "a store that was not restarted",
	  { { "2.15.1", "2.10.27" }, { "2.15.1" } },
	  "nats-mixed",
	  ": 2.10.27 on machine a; 2.15.1 on machines a" },
	{ "the last vulnerable 2.11",
	  { { "2.11.15" }, { "2.11.14" } },
	  "nats-forbidden",
	  "nats-server 2.11.14 on machine b " },
	{ "the last vulnerable 2.12", { { "2.12.5" }, { "2.12.6" } }, "nats-forbidden", "2.12.5" },
	{ "an early 2.12", { { "2.12.0" }, { "2.12.10" } }, "nats-forbidden", "2.12.0" },
	{ "too old for a change of the seats",
	  { { "2.10.9" }, { "2.10.26" } },
	  "nats-forbidden[nats-unmaintained]",
	  "2.10.9 on machine a cannot replace" },
};

static void test_row(size_t row)
{
	static char names[MACHINES][2] = { "a", "b" };
	struct observed observed[MACHINES];
	struct ployzctl ctl = { 0 };
	const struct status status = { .ctl = &ctl, .observed = observed, .n_observed = MACHINES };
	_cleanup_(problem_list_clear) struct problem_list problems = { NULL, 0 },
							  notes = { NULL, 0 };
	_cleanup_(strbuf_clear) struct strbuf found = STRBUF_INIT;

	for (size_t i = 0; i < MACHINES; i++)
		observed[i] = (struct observed){
			.machine = names[i],
			.answer = json_pack("{s:{s:s*, s:s*}}", "nats_versions", "bus",
					    rows[row].versions[i][0], "store",
					    rows[row].versions[i][1]),
		};
	status_nats_problems(&status, &problems);
	status_nats_notes(&status, &notes);
	for (size_t i = 0; i < problems.n_problems; i++)
		strbuf_puts(&found, problems.problems[i].kind);
	for (size_t i = 0; i < notes.n_problems; i++)
		strbuf_printf(&found, "[%s]", notes.problems[i].kind);
	is(found.text ? found.text : "", rows[row].found, rows[row].name);
	if (rows[row].what)
		ok(problems.n_problems && strstr(problems.problems[0].what, rows[row].what) &&
			   strstr(problems.problems[0].next,
				  "`ployzctl upgrade run --nats-server`"),
		   "  names the machines and the step");
	for (size_t i = 0; i < MACHINES; i++)
		json_decref(observed[i].answer);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(i);
	return tap_done();
}

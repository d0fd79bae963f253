/* Tests the notes of `ployzctl doctor` about what needs a restart. */
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "tests/tap.h"

#define LIBC "\"replaced\":[\"libc.so.6\"]"
#define GATEWAY "\"haproxy\":{\"replaced\":[\"haproxy\",\"libc.so.6\"]}"

/* The statuses of two daemons of machine b, and a part of the only note. */
static const struct {
	const char *name, *agentd, *routed, *note;
} rows[] = {
	{ "nothing is reported", "{}", "{}", NULL },
	{ "invalid lists", "{\"replaced\":[1]}", "{\"replaced\":1}", NULL },
	{ "two daemons", "{" LIBC "}", "{" LIBC "}",
	  ": libc.so.6; on that machine, run `systemctl restart ployz-agentd ployz-routed`" },
	{ "two containers with crun", "{\"signals_denied\":[\"shop/db\",\"shop/db\"]}", "{}",
	  "`ployzctl restart shop/db`" },
	{ "the gateway", "{}", "{" GATEWAY "}", "`systemctl reload ployz-gateway`" },
	{ "both", "{" LIBC "}", "{" GATEWAY "}",
	  "`systemctl reload ployz-gateway && systemctl restart ployz-agentd`" },
};

static void test_row(size_t row)
{
	_cleanup_json_ json_t *agentd = json_loads(rows[row].agentd, 0, NULL);
	_cleanup_json_ json_t *routed = json_loads(rows[row].routed, 0, NULL);
	struct observed observed[] = { { .machine = "a", .daemon = "agentd" },
				       { .machine = "b", .daemon = "agentd", .answer = agentd },
				       { .machine = "b", .daemon = "routed", .answer = routed } };
	struct ployzctl ctl = { .local = "a" };
	const struct status status = { .ctl = &ctl,
				       .observed = observed,
				       .n_observed = ARRAY_SIZE(observed) };
	_cleanup_(problem_list_clear) struct problem_list notes = { NULL, 0 };
	_cleanup_free_ char *text = NULL;

	status_restart_notes(&status, &notes);
	is_int((long long)notes.n_problems, rows[row].note != NULL, rows[row].name);
	if (!notes.n_problems || !rows[row].note)
		return;
	text = problem_text(notes.problems);
	ok(strstr(text, rows[row].note), "  %s", text);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(i);
	return tap_done();
}

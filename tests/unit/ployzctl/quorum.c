/* Tests the text output about the quorum. */
#include "ployzctl/client/quorum/quorum.h"

#include "tests/lib/quorums.h"
#include "tests/lib/printed.h"
#include "tests/tap.h"

static char *summary(const struct quorum_plan *plan)
{
	return quorum_plan_summary(plan, NULL);
}

static char *machines_table(const struct quorum_plan *plan)
{
	return PRINTED(quorum_machines_table, plan);
}

static char *streams_table(const struct quorum_plan *plan)
{
	return PRINTED(quorum_streams_table, plan);
}

static char *upgrades_table(const struct quorum_plan *plan)
{
	return PRINTED(upgrade_table, plan);
}

static const struct {
	char *(*render)(const struct quorum_plan *plan);
	const char *machines, *seats, *conditions, *expected;
} rows[] = {
	{ summary, "a", "a", "", "the store runs on a alone" },
	{ summary, "ab", "a", "",
	  "nothing can be changed; add or start a third machine to remove this limitation" },
	{ summary, "abc", "a", "", "nothing can be changed; run `ployzctl quorum set 3`" },
	{ summary, "abcd", "abc", "", "on a, b, c, and tolerates the loss of one of them" },
	{ summary, "abcde", "abcde", "", "the loss of two of them" },
	{ summary, "abc", "abc", "c:down", "it needs 2 of them, and 2 answer" },
	{ summary, "abc", "a", "c:down", "add or start a third machine to remove this limitation" },
	{ summary, "abc", "b", "b:down", "the store runs on b alone, which does not answer" },
	{ quorum_problem, "abcd", "abc", "d:down", NULL },
	{ quorum_problem, "abc", "abc", "c:down",
	  "machine c, which runs a store, does not answer" },
	{ quorum_problem, "abc", "abc", "c:cut", "machine c cannot use the store" },
	{ machines_table, "abc", "abc", "a:zone a:slow",
	  "|a leader z 251.0 ms 4.0 GiB 2.10.27 -|b follower " },
	{ machines_table, "abcd", "abc", "c:down", "|c unknown - - - - does not answer|d - " },
	{ streams_table, "abc", "bca", "", "|PLOYZ_INTENT 5000 b 3 3 0|" },
	{ upgrades_table, "abcd", "abc", "", "UPGRADING|d 1 2.10.27 - -|b 1 2.10.27 follower " },
	{ upgrades_table, "abc", "abc", "", "quorum step-down c|a 1 2.10.27 leader " },
	{ upgrades_table, "ab", "a", "b:down",
	  "|b - - - start it|a 1 2.10.27 leader let running deploys finish" },
};

/* Takes ownership of `text`. In `part`, one blank separates columns and | separates lines; NULL: no
 * text. */
static void has(char *text, const char *part)
{
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;

	for (const char *c = text; c && *c; c++)
		if (c[0] != ' ' || c[1] != ' ')
			strbuf_printf(&line, "%c", *c == '\n' ? '|' : *c);
	if (!ok(part ? line.size && strstr(line.text, part) : !text, "%s", part ? part : "no text"))
		tap_show("got", text);
	free(text);
}

static void test_problems(void)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = healthy_plan("abc", "abc");

	plan->streams[0].replicas[1].current = false;
	plan->streams[0].replicas[1].lag = 12;
	has(quorum_problem(plan), "the replica of PLOYZ_INTENT on machine b is not current");
	has(PRINTED(quorum_streams_table, plan), "|PLOYZ_INTENT 5000 a 3 2 12|");
	has(summary(plan), "tolerates the loss of one");
	for (size_t i = 0; i < plan->n_streams; i++)
		plan->streams[i].replicas[1].current = false;
	has(summary(plan), "it needs 2 of them, and 2 answer");
	free(steal(plan->streams[0].leader));
	has(quorum_problem(plan), "PLOYZ_INTENT has no leader");
	plan->streams[0].leader = xstrdup("b");
	has(PRINTED(quorum_machines_table, plan), "|a leads 5 of 6 streams ");
	has(PRINTED(quorum_machines_table, plan), "|b leads 1 of 6 streams ");
	has(PRINTED(upgrade_table, plan), "step-down c|a 1 2.10.27 leads 5 of 6 streams ");
	plan->current->unfinished = true;
	has(quorum_problem(plan), "has not finished");
	codec_clear(&stream_view_schema, &plan->streams[--plan->n_streams]);
	has(quorum_problem(plan), "the store has no quorum");
}

static void test_order(enum quorum_method method, const char *seats, const char *expected)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = healthy_plan("abcd", "abc");

	plan->order = codec_new(&quorum_order_schema);
	plan->order->method = method;
	plan->order->next = quorum_of(seats, 3, 6);
	has(quorum_order_text(plan), expected);
}

static void test_recovery(void)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan =
		plan_of("abcd", "a", "c:behind d:outdated");
	struct store_probe *freshest = plan->machines[0].probe;

	plan->order = codec_new(&quorum_order_schema);
	pairs_add(&plan->order->sources, STREAM_INTENT, "a");
	plan->machines[1].probe->mirrors[0].sequence = 4999;
	for (int i = 0; i < 2; i++)
		*array_add(freshest->recent, freshest->n_recent) = (struct entry_name){
			.sequence = 4999 + i,
			.subject = xasprintf("ployz.v1.intent.namespace.n%d", i),
		};
	has(PRINTED(recover_table, plan, 0), "|PLOYZ_INTENT a 2 5000 - yes any entries|");
	has(PRINTED(recover_table, plan, 0),
	    " b 2 4999 - no 1 entry available on a: namespace.n1|");
	has(PRINTED(recover_table, plan, 0),
	    " 1001 entries available on a: namespace.n1, namespace.n0, ...|");
	has(PRINTED(recover_table, plan, 0), " d 1 5000 - no generation 2 (available on a)|");
	freshest->mirrors[0].time_usec = 1000000;
	has(PRINTED(recover_table, plan, 181000000), " yes any entries from the last 3 min");
	plan->machines[1].probe->mirrors[0].seen = 5002;
	has(PRINTED(recover_table, plan, 0),
	    " yes 2 known entries that no mirror has, and any later");
	plan->machines[1].probe->reverted = true;
	has(PRINTED(recover_table, plan, 0),
	    " the entries since the store went back in time (available on a)|");
	has(PRINTED(recover_table, plan, 0),
	    " the entries that the store has lost (available on b)|");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(quorum_plan_freep) struct quorum_plan *plan =
			plan_of(rows[i].machines, rows[i].seats, rows[i].conditions);

		has(rows[i].render(plan), rows[i].expected);
	}
	test_problems();
	test_order(METHOD_MIGRATION, "a", "migrate the store from a, b, c to a as generation 3");
	test_order(METHOD_SEATS, "abd", "move the store from a, b, c to a, b, d");
	test_order(METHOD_SEATS, "abc", "finish moving the store to a, b, c");
	test_order(METHOD_RECOVERY, "d", "create generation 3 of the store on d");
	test_recovery();
	return tap_done();
}

/* Tests the choice of a quorum change for a request, and the orders that a coordinator accepts. */
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"
#include "tests/lib/quorums.h"
#include "tests/tap.h"

/* clang-format off */
#define SET(n, ...) { .verb = QUORUM_SET, .count = n, __VA_ARGS__ }
#define ON(verb_, machine_) { .verb = QUORUM_##verb_, .machine = machine_ }
#define RESTORE(...) { .verb = QUORUM_RECOVER, .backup = &(struct backup_ref){ __VA_ARGS__, "u" } }
#define WITH(...) .with = (char *[]){ __VA_ARGS__, NULL }

/* Machine a plans. An order reads "METHOD by COORDINATOR: SEATS in GENERATION". */
static const struct row {
	const char *machines, *seats, *conditions;
	struct quorum_request request;
	const char *expected;
} orders[] = {
	{ "abc", "abc", "", SET(3), NULL },
	{ "abc", "a", "", ON(SHOW, NULL), NULL },
	{ "abc", "b", "", SET(3), "migration by b: b, a, c in 3" },
	{ "abc", "a", "c:announced", SET(3), "migration by a: a, b, c in 8" },
	{ "abc", "a", "c:absurd", SET(3), "migration by a: a, b, c in 3" },
	{ "abcd", "a", "b:down", SET(3), "migration by a: a, c, d in 3" },
	{ "abcd", "a", "c:misses-b", SET(3), "migration by a: a, b, d in 3" },
	{ "abcd", "abc", "b:down d:misses-b", ON(REPLACE, "c"), "seats by a: a, b, d in 2" },
	{ "abcd", "a", "bc:zone", SET(3), "migration by a: a, b, d in 3" },
	{ "abc", "a", "bc:zone c:region", SET(3), "migration by a: a, b, c in 3" },
	{ "abc", "a", "abc:zone", SET(3), "migration by a: a, b, c in 3" },
	{ "abcd", "a", "d:region", SET(3), "migration by a: a, d, b in 3" },
	{ "abcd", "a", "b:region b:closed", SET(3), "migration by a: a, c, d in 3" },
	{ "abcde", "abcde", "b:region b:closed", SET(3), "seats by a: a, c, d in 2" },
	{ "abcd", "abc", "bcd:zone", ON(VACATE, "c"), "seats by a: a, b, d in 2" },
	{ "abcde", "abc", "abcd:zone", ON(VACATE, "c"), "seats by a: a, b, e in 2" },
	{ "abcd", "abc", "cd:slow", ON(REPLACE, "c"), "seats by a: a, b, d in 2" },
	{ "abcd", "a", "", SET(3, WITH("c", "d")), "migration by a: a, c, d in 3" },
	{ "abcd", "a", "b:slow", SET(3, .force = true), "migration by a: a, c, d in 3" },
	{ "abc", "a", "abc:zone c:patch", SET(3, .force = true), "migration by a: a, b, c in 3" },
	{ "abcd", "a", "b:nats cd:zone", SET(3, .force = true), "migration by a: a, c, d in 3" },
	{ "abc", "abc", "c:nats", SET(3), NULL },
	{ "abc", "abc", "c:nats", SET(1), "migration by a: a in 3" },
	{ "abc", "abc", "c:nats", ON(STEP_DOWN, "b"), "step-down by a: a, b, c in 2" },
	{ "abcde", "abc", "bce:nats", ON(REPLACE, "a"), "seats by b: b, c, e in 2" },
	{ "abcde", "abc", "", SET(5), "seats by a: a, b, c, d, e in 2" },
	{ "abcde", "abcde", "b:down c:draining", SET(3), "seats by a: a, d, e in 2" },
	{ "abcde", "abcde", "ab:zone", SET(3), "seats by a: a, c, d in 2" },
	{ "abc", "abc", "", SET(1, WITH("c")), "migration by c: c in 3" },
	{ "abcd", "abc", "", ON(REPLACE, "a"), "seats by b: b, c, d in 2" },
	{ "abcd", "abc", "cd:zone c:down", ON(REPLACE, "c"), "seats by a: a, b, d in 2" },
	{ "ab", "a", "", ON(VACATE, "a"), "migration by a: b in 3" },
	{ "abc", "abc", "", ON(VACATE, "a"), "migration by b: b in 3" },
	{ "abcde", "abcde", "", ON(VACATE, "b"), "seats by a: a, c, d in 2" },
	{ "abc", "abc", "", ON(STEP_DOWN, "b"), "step-down by a: a, b, c in 2" },
	{ "abc", "abc", "a:cut bc:down", ON(RECOVER, NULL), "recovery by a: a in 3" },
	{ "abc", "abc", "abc:cut abc:silent", ON(RECOVER, NULL), "recovery by a: a in 3" },
	{ "ab", "b", "a:cut a:damaged", ON(RECOVER, NULL), "recovery by a: a in 3" },
	{ "ab", "a", "b:cut b:contradicts", ON(RECOVER, NULL), "recovery by a: a in 3" },
	{ "ab", "a", "b:cut b:contradicts", RESTORE("prod", "store", 1), "recovery by a: a in 3" },
	{ "abc", "abc", "a:cut bc:down", RESTORE("prod", "store", 1), "recovery by a: a in 3" },
	{ "abc", "abc", "a:cut bc:down", RESTORE("prod", "store", 6), "recovery by a: a in 7" },
}, refusals[] = {
	{ "abcd", "a", "", SET(2), "an even number" },
	{ "abcd", "a", "", SET(4), "an even number" },
	{ "abcdefg", "a", "", SET(7), "not supported" },
	{ "ab", "a", "", SET(3), "no other machine is available" },
	{ "abc", "a", "c:down", SET(3, .force = true), "machine c does not answer" },
	{ "abc", "a", "c:misses-b", SET(3, .force = true), "machine c has no link to machine b" },
	{ "abc", "a", "c:draining", SET(3, .force = true), "machine c is draining" },
	{ "abc", "a", "c:cut", SET(3, .force = true), "machine c cannot use the store" },
	{ "abc", "a", "c:behind", SET(3, .force = true), "mirror that is behind" },
	{ "abc", "a", "c:full", SET(3, .force = true), "less than 1536 MiB" },
	{ "abc", "a", "c:version", SET(3), "runs Ployz 2 instead of 1" },
	{ "abc", "a", "c:patch", SET(3), "runs nats-server 2.10.28 instead of 2.10.27" },
	{ "abc", "a", "c:nats", SET(3, .force = true), "runs nats-server 2.15.27 instead of 2.10.27" },
	{ "abcd", "abc", "abcd:old", ON(REPLACE, "c"), "2.10.25, which cannot change the machines" },
	{ "abcd", "abc", "b:nats", ON(REPLACE, "c"), "2.10.27, but machine b runs 2.15.27" },
	{ "abcd", "abc", "a:nats c:down", ON(VACATE, "c"), "2.15.27, but machine b runs 2.10.27" },
	{ "abcde", "abc", "c:nats", SET(5, .force = true), "but machine c runs 2.15.27" },
	{ "abcde", "abcde", "c:nats", SET(3), "but machine c runs 2.15.27" },
	{ "abc", "a", "c:slow", SET(3), "round-trip time of 251 ms" },
	{ "abc", "a", "bc:zone", SET(3), "machine c shares zone z with b" },
	{ "abcd", "abc", "bd:zone", ON(VACATE, "c"), "machine d shares zone z with b" },
	{ "abc", "a", "c:region c:closed", SET(3, .force = true), "machine c is in region r, which is draining or disabled" },
	{ "abc", "a", "", SET(3, WITH("b")), "--with names too few" },
	{ "abc", "a", "", SET(1, WITH("b")), "--with has no effect" },
	{ "abc", "a", "", SET(3, WITH("x")), "cannot find machine x" },
	{ "abc", "abc", "a:cut", SET(1), "machine a cannot use the store" },
	{ "abc", "abc", "a:down", SET(1), "the local bus of machine a" },
	{ "abc", "b", "b:down", SET(3), "meshd does not answer" },
	{ "abc", "abc", "", ON(REPLACE, "c"), "no other machine is available" },
	{ "abcd", "abc", "", ON(REPLACE, "d"), "it has no store" },
	{ "abcd", "abc", "", ON(REPLACE, NULL), "cannot find machine" },
	{ "abcd", "abc", "d:down", ON(VACATE, "c"), "machine d does not answer" },
	{ "a", "a", "", ON(VACATE, "a"), "no other machine is available" },
	{ "ab", "a", "", ON(STEP_DOWN, "a"), "it has the only store" },
	{ "abc", "abc", "a:cut", ON(RECOVER, NULL), "machine b can still use it" },
	{ "abc", "abc", "abc:cut", ON(RECOVER, NULL), "electing a leader" },
	{ "ab", "b", "a:cut a:removed b:down", ON(RECOVER, NULL), "machine a was removed" },
	{ "abc", "abc", "a:cut bc:down", ON(RECOVER, "b"), "no mirror of PLOYZ_INTENT" },
	{ "abc", "abc", "", RESTORE("prod", "store", 2), "it has a quorum" },
	{ "a", "a", "", RESTORE("test", "other", 2), "belongs to cluster test" },
	{ "a", "a", "", RESTORE("prod", "other", 2), "this cluster is not empty" },
	{ "abc", "abc", "a:cut bc:down", RESTORE("prod", "other", 2), "another cluster" },
}, sources[] = { /* of PLOYZ_INTENT and PLOYZ_FACTS */
	{ "abc", "c", "ab:cut c:down", ON(RECOVER, NULL), "a a" },
	{ "abc", "c", "ab:cut c:down a:behind", ON(RECOVER, NULL), "b a" },
	{ "abc", "c", "ab:cut c:down a:outdated b:behind", ON(RECOVER, NULL), "b a" },
	{ "abc", "c", "ab:cut c:down b:behind", ON(RECOVER, "b"), "b b" },
	{ "ab", "a", "b:cut b:reverted b:behind", ON(RECOVER, NULL), "b b" },
	{ "ab", "a", "b:cut b:reverted b:behind b:continued", ON(RECOVER, NULL), "a b" },
	{ "ab", "a", "b:cut b:contradicts b:behind", ON(RECOVER, NULL), "a b" },
	{ "abc", "c", "ab:cut c:down a:hole", ON(RECOVER, NULL), "b a" },
};
/* clang-format on */

static char *name_of(const struct row *row)
{
	return xasprintf("%s of %s [%s], %s: %s", row->seats, row->machines, row->conditions,
			 quorum_verb_names[row->request.verb],
			 row->expected ? row->expected : "no change");
}

static enum failure_code check(const struct quorum_plan *plan, const char *machine)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	choose_check(plan->current, plan->order, machine, &failure);
	return failure.code;
}

/* Adds the ids, as planning.c does. */
static void test_check(struct quorum_plan *plan)
{
	struct quorum_order *order = plan->order;
	struct quorum *next = order->next;

	if (!next->cluster)
		next->cluster = id_new();
	for (size_t i = 0; i < next->n_seats; i++)
		if (!next->seats[i].id)
			next->seats[i].id = id_new();
	is_int(check(plan, order->coordinator), FAILURE_NONE, "its coordinator accepts it");
	is_int(check(plan, "x"), FAILURE_INVALID, "another machine does not");
	next->generation = next->generation == 2 ? 3 : 2;
	is_int(check(plan, order->coordinator), FAILURE_INVALID,
	       "the generation must fit the method");
	plan->current->revision++;
	is_int(check(plan, order->coordinator), FAILURE_STALE, "it is stale after another change");
}

static void test_order(const struct row *row)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan =
		plan_of(row->machines, row->seats, row->conditions);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = name_of(row), *seats = NULL, *text = NULL;

	if (choose_order(plan, &row->request, "a", &failure) < 0 || !plan->order) {
		is(failure.message, row->expected, name);
		return;
	}
	seats = quorum_machines(plan->order->next);
	text = xasprintf("%s by %s: %s in %lld", quorum_method_names[plan->order->method],
			 plan->order->coordinator, seats, (long long)plan->order->next->generation);
	is(text, row->expected, name);
	test_check(plan);
}

static void test_refusal(const struct row *row)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan =
		plan_of(row->machines, row->seats, row->conditions);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = name_of(row);
	int r = choose_order(plan, &row->request, "a", &failure);

	if (!ok(r < 0 && strstr(failure.message, row->expected) && failure.hint, "%s", name))
		tap_show("got", failure.message);
}

static void test_sources(const struct row *row)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan =
		plan_of(row->machines, row->seats, row->conditions);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = name_of(row), *text = NULL;

	if (choose_order(plan, &row->request, "a", &failure) == 0)
		text = xasprintf("%s %s", pairs_get(&plan->order->sources, STREAM_INTENT),
				 pairs_get(&plan->order->sources, STREAM_FACTS));
	is(text, row->expected, name);
}

static void test_may_improve(const char *conditions, bool expected)
{
	static const struct quorum_request three = SET(3);
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = plan_of("abc", "a", conditions);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	ok(choose_order(plan, &three, "a", &failure) < 0 && candidate_may_improve(plan) == expected,
	   "a refusal for [%s] is %s", conditions, expected ? "temporary" : "final");
}

int main(void)
{
	test_may_improve("c:down", true);
	test_may_improve("c:slow", true);
	test_may_improve("c:joining", true);
	test_may_improve("c:cut", true);
	test_may_improve("b:behind", true);
	test_may_improve("c:full", false);
	test_may_improve("c:draining", false);
	test_may_improve("bc:zone", false);
	for (size_t i = 0; i < ARRAY_SIZE(orders); i++)
		test_order(&orders[i]);
	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++)
		test_refusal(&refusals[i]);
	for (size_t i = 0; i < ARRAY_SIZE(sources); i++)
		test_sources(&sources[i]);
	return tap_done();
}

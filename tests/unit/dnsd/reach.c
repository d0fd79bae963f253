/* Tests which instances the resolver returns when their machines are unreachable. */
#include "dnsd/dnsd.h"

#include "tests/tap.h"

/* Each machine m0, m1, m2 has one instance of the committed service and may have a candidate of the
 * open deploy. `states`: r ready, u unready, - none. `reach`: `+` answers, `-` does not, `b`
 * answers again, but the view has not been compared with the store since. `answer`: machines of the
 * instances in the answer, those of candidates after `c`. */
static const struct {
	const char *name, *committed, *candidates, *reach, *answer;
} rows[] = {
	{ "all answer", "rrr", "---", "+++", "012" },
	{ "one does not", "rrr", "---", "+-+", "02" },
	{ "none does: by intent", "rrr", "---", "---", "012" },
	{ "none of those with a ready instance", "rru", "---", "--+", "2" },
	{ "none of those with an instance", "rr-", "---", "--+", "01" },
	{ "one is back", "rrr", "---", "+b+", "02" },
	{ "one is back and nothing else is left", "rrr", "---", "-b-", "1" },
	{ "candidates come first", "rrr", "rr-", "+++", "c01" },
	{ "one of them is not reached", "rrr", "rr-", "-++", "c1" },
	{ "no candidate is reached", "rrr", "r--", "-++", "12" },
	{ "nor anything else", "rrr", "r--", "---", "c0" },
	{ "no committed one is ready", "uuu", "r--", "+++", "c0" },
	{ "and the candidate is not reached", "uuu", "r--", "-++", "12" },
	{ "running ones", "---", "uuu", "+-+", "c02" },
	{ "running ones, not reached", "---", "uuu", "---", "c012" },
};

static void put(struct zone *zone, const char *subject, char *text)
{
	if (zone_entry(zone, subject, 1, text, strlen(text)) != 1)
		printf("# %s: %s\n", subject, zone_error(zone, subject));
	free(text);
}

static void add_fact(struct strbuf *facts, char kind, int machine, char state)
{
	if (state != '-')
		strbuf_printf(facts,
			      "%s{\"id\":\"%c%d\",\"namespace\":\"shop\",\"service\":\"web\","
			      "\"slot\":%d,\"deploy\":\"d%c\",\"state\":\"%s\",\"address\":"
			      "\"10.101.%d.%d\"}",
			      facts->size ? "," : "", kind, machine, machine, kind,
			      state == 'r' ? "ready" : "unready", machine, kind == 'c' ? 3 : 2);
}

static struct zone *make_zone(const char *committed, const char *candidates)
{
	struct strbuf slots = STRBUF_INIT;
	struct zone *zone = zone_new();

	for (int i = 0; i < 3; i++) {
		_cleanup_free_ char *member = xasprintf("ployz.v1.intent.member.m%d", i);
		_cleanup_free_ char *subject = xasprintf("ployz.v1.facts.m%d.shop", i);
		_cleanup_(strbuf_clear) struct strbuf facts = STRBUF_INIT;

		put(zone, member, xasprintf("{\"id\":\"m%d\",\"life_cycle\":\"active\"}", i));
		add_fact(&facts, 'h', i, committed[i]);
		add_fact(&facts, 'c', i, candidates[i]);
		put(zone, subject,
		    xasprintf("{\"machine\":\"m%d\",\"namespace\":\"shop\",\"instances\":[%s]}", i,
			      facts.size ? facts.text : ""));
		if (committed[i] != '-')
			strbuf_printf(&slots,
				      "%s{\"slot\":%d,\"instance\":\"h%d\",\"machine\":\"m%d\"}",
				      slots.size ? "," : "", i, i, i);
	}
	put(zone, "ployz.v1.intent.namespace.shop",
	    xasprintf("{\"namespace\":\"shop\",\"revision\":1,\"deploy\":\"dh\",\"open\":{"
		      "\"deploy\":\"dc\",\"epoch\":1},\"services\":[%s%s%s]}",
		      slots.size ? "{\"name\":\"web\",\"slots\":[" : "",
		      slots.size ? slots.text : "", slots.size ? "]}" : ""));
	strbuf_clear(&slots);
	zone_apply(zone, NULL);
	zone_settle(zone);
	return zone;
}

static void observe(struct observation *observation, const char *reach)
{
	for (uint64_t turn = 1; turn <= 2; turn++) {
		uint64_t now = turn * OBSERVATION_BRIEF_USEC;
		struct reachable_machine machines[3] = { { .machine = (char *)"m0" },
							 { .machine = (char *)"m1" },
							 { .machine = (char *)"m2" } };
		const struct reachability report = { machines, 3 };

		for (int i = 0; i < 3; i++)
			machines[i].reachable = reach[i] == '+' || (turn == 2 && reach[i] == 'b');
		observation_take(observation, "self", &report, now);
		observation_judge(observation, 1, now);
	}
}

static void find(const struct zone *zone, const char *text, struct lookup *ret)
{
	const struct caller caller = { .ns = "shop", .candidate = true };
	uint8_t wire[KNOT_DNAME_MAXLEN];
	struct name name;

	name_write(text, wire);
	name_parse(wire, &name);
	lookup(zone, &caller, &name, KNOT_RRTYPE_A, ret);
}

static char *answer(const struct zone *zone, size_t *ret_count)
{
	struct strbuf text = STRBUF_INIT;
	struct lookup found;

	find(zone, "web", &found);
	strbuf_puts(&text, lookup_is_committed(&found) ? "" : "c");
	for (size_t i = 0; i < found.service->n_slots; i++)
		if (lookup_has(&found, &found.service->slots[i]))
			strbuf_puts(&text, found.service->slots[i].machine + 1);
	*ret_count = lookup_count(&found);
	return strbuf_steal(&text);
}

static void test_why(void)
{
	static const struct {
		const char *reach, *why;
	} reasons[] = {
		{ "+-+", "web in shop, revision 1: 3 of 3 instances are ready; slot 1 left out: "
			 "machine m1 is unreachable from this machine" },
		{ "+b+", "web in shop, revision 1: 3 of 3 instances are ready; slot 1 left out: "
			 "machine m1 is reachable again, but the zone has not been checked against "
			 "the store yet" },
		{ "---", "web in shop, revision 1: 3 of 3 instances are ready; all of their "
			 "machines are unreachable, so the answer includes every instance" },
	};
	const struct caller caller = { .ns = "shop" };
	const struct name name = { .kind = NAME_SERVICE, .service = "web" };

	for (size_t i = 0; i < ARRAY_SIZE(reasons); i++) {
		struct observation observation = { .machines = MAP_INIT };
		struct zone *zone = make_zone("rrr", "---");
		_cleanup_free_ char *why = NULL;
		struct lookup found;

		observe(&observation, reasons[i].reach);
		zone_observe(zone, &observation);
		find(zone, "web", &found);
		why = lookup_why(&found, &name, &caller, KNOT_RRTYPE_A);
		is(why, reasons[i].why, "the reason");
		zone_free(zone);
		observation_clear(&observation);
	}
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct observation observation = { .machines = MAP_INIT };
		struct zone *zone = make_zone(rows[i].committed, rows[i].candidates);
		_cleanup_free_ char *got = NULL, *again = NULL;
		struct lookup slot;
		size_t count;

		observe(&observation, rows[i].reach);
		zone_observe(zone, &observation);
		got = answer(zone, &count);
		is(got, rows[i].answer, rows[i].name);
		is_int((long long)count, (long long)strlen(got + (*got == 'c')),
		       "  the number of instances in the answer");
		find(zone, "0.web.ployz.internal", &slot);
		ok(slot.verdict == LOOKUP_SLOT &&
			   (lookup_has(&slot, slot.slot) || !slot.slot->ready),
		   "  a slot's own name always has its address");
		put(zone, "ployz.v1.intent.member.m0",
		    xstrdup("{\"id\":\"m0\",\"life_cycle\":\"active\",\"subnet\":"
			    "\"10.101.0.0/24\"}"));
		zone_settle(zone);
		again = answer(zone, &count);
		is(again, rows[i].answer, "  a change of the zone keeps it");
		zone_free(zone);
		observation_clear(&observation);
	}
	test_why();
	return tap_done();
}

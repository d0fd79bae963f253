/* Tests that the packet filter's tables are replaced promptly after a change but at a limited rate,
 * and tests the networks in them. */
#include "tests/lib/fake-filter.h"
#include "tests/lib/surroundings.h"

/* --- the log */

/* A container on another machine has changed its address. */
static void change(void)
{
	static const char subject[] = "ployz.v1.facts.m2.shop";
	static int last;
	_cleanup_free_ char *text =
		xasprintf("{\"machine\":\"m2\",\"namespace\":\"shop\",\"instances\":[{\"id\":"
			  "\"shop.web.0.d1\","
			  "\"namespace\":\"shop\",\"service\":\"web\",\"state\":\"ready\","
			  "\"address\":\"10.101.2.%d\"}]}",
			  2 + last++ % 200);

	fake_entry(agentd->projection, subject, 1, text);
	fake_settled(agentd->projection);
	pass(0);
	/* pass() returns at its deadline, regardless of how long the tables took. */
	fake_now = MAX2(fake_now, replaced_usec);
}

/* How often the tables were replaced since the last call. */
static size_t replaced(void)
{
	static size_t before;
	size_t n = updates - before;

	before = updates;
	return n;
}

/* The networks of all machines follow from their records. */
static void pools(void)
{
	static const char member[] = "{\"id\":\"m2\",\"name\":\"m2\",\"life_cycle\":\"active\","
				     "\"subnet\":\"10.77.3.0/24\"}";
	struct filter_view view = { 0 };
	_cleanup_free_ char *before = NULL, *after = NULL;

	world_begin();
	before = filter_collect(agentd, &view, NULL, 0);
	ok(strstr(before, "iifname != \"ployz0\" ip saddr { 10.101.0.0/16 } goto refuse-source"),
	   "containers of other machines have addresses of this machine's /16");
	filter_view_take(&view, "ployz.v1.intent.member.m2", member, strlen(member));
	after = filter_collect(agentd, &view, NULL, 0);
	ok(strstr(after, "ip saddr { 10.101.0.0/16, 10.77.0.0/16 } goto refuse-source"),
	   "and of the others' networks");
	filter_view_clear(&view);
	world_end();
}

int main(void)
{
	struct deploy_of d1 = { "d1", 5, 0 };

	config_.isolation = (char *)FILTER_CLOSED;
	config_.temporary_filter = true;
	world_with_deploy(&d1);
	change();
	ask_start(&d1, "web", 0, RUNNING);
	pass(5 * SECOND);
	ok(replaced() > 0, "the tables are made");
	takes_usec = SECOND / 100;
	change();
	is_int(replaced(), 1, "a change after a while is applied at once");
	change();
	change();
	pass(SECOND / 10);
	is_int(replaced(), 0, "those that follow wait");
	pass(SECOND / 10);
	is_int(replaced(), 1, "and share an update");
	/* The machine was suspended while the tables were replaced. */
	pass(SECOND);
	takes_usec = 60 * SECOND;
	change();
	takes_usec = 0;
	is_int(replaced(), 1, "an update takes a minute");
	change();
	pass(SECOND);
	is_int(replaced(), 1, "the next change is applied within a second all the same");
	world_end();
	pools();
	return tap_done();
}

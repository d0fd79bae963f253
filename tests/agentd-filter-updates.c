/* Tests that the packet filter's tables are replaced promptly after a change but at a limited rate,
 * and tests the networks in them. */
#include "tests/fuzz/fake/projection.h"
#include "tests/lib/surroundings.h"

#include <nftables/libnftables.h>

/* --- the fake kernel: the test sets how long replacing the tables takes */

static size_t updates;
static uint64_t takes_usec, replaced_usec;

struct nft_ctx *nft_ctx_new(_unused_ uint32_t flags)
{
	static char context;

	return (struct nft_ctx *)&context;
}

void nft_ctx_free(_unused_ struct nft_ctx *context)
{
}

int nft_ctx_buffer_error(_unused_ struct nft_ctx *context)
{
	return 0;
}

int nft_ctx_buffer_output(_unused_ struct nft_ctx *context)
{
	return 0;
}

void nft_ctx_set_dry_run(_unused_ struct nft_ctx *context, _unused_ bool dry)
{
}

int nft_run_cmd_from_buffer(_unused_ struct nft_ctx *context, const char *rules)
{
	if (!*rules)
		return 0;
	if (str_starts(rules, "delete table inet ployz0") && !strchr(rules, '\n'))
		return 0;
	if (str_starts(rules, "delete table bridge ployz0") && !strchr(rules, '\n'))
		return 0;
	updates++;
	replaced_usec = fake_now += takes_usec;
	return 0;
}

int filter_links_new(_unused_ sd_event *loop, _unused_ const char *bridge,
		     _unused_ const char *mesh, _unused_ void (*changed)(void *userdata),
		     _unused_ void *userdata, struct filter_links **ret)
{
	*ret = NULL;
	return 0;
}

void filter_links_free(_unused_ struct filter_links *links)
{
}

int filter_events_new(_unused_ sd_event *loop, _unused_ const char *table, _unused_ unsigned *group,
		      _unused_ const struct filter_events_ops *ops, _unused_ void *userdata,
		      struct filter_events **ret)
{
	static char events;

	*ret = (struct filter_events *)&events;
	return 0;
}

void filter_events_free(_unused_ struct filter_events *events)
{
}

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

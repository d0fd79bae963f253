/* The environment of an agentd with a packet filter: that of surroundings.h, a fake kernel, and
 * fake daemons. */
#ifndef PLOYZ_TESTS_FAKE_FILTER_H
#define PLOYZ_TESTS_FAKE_FILTER_H

#include "tests/unit/fuzz/fake/projection.h"
#include "tests/lib/fake-ask.h"

#include <nftables/libnftables.h>

/* --- the fake kernel: the test sets how long replacing the tables takes */

static size_t updates;
static struct strbuf tables; /* the commands of the last update */
static uint64_t takes_usec, replaced_usec;

struct nft_ctx *nft_ctx_new(_unused_ uint32_t flags)
{
	static char context;

	return (struct nft_ctx *)&context;
}

void nft_ctx_free(_unused_ struct nft_ctx *context)
{
	strbuf_clear(&tables);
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
	strbuf_clear(&tables);
	strbuf_puts(&tables, rules);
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

#endif

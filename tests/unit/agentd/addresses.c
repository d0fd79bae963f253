/* Tests which MAC addresses of the engine's list the packet filter gets. */
#include "agentd/watch/watch.h"
#include "tests/tap.h"

#define ADDRESS "10.101.1.2"
#define RANDOM "6e:1b:c0:11:90:7f"

static const struct row {
	const char *what, *network, *address, *mac, *expected;
} rows[] = {
	{ "the usual address is left out", "ployz", ADDRESS, "02:42:0a:65:01:02", NULL },
	{ "a random one is taken", "ployz", ADDRESS, RANDOM, RANDOM },
	{ "but not from another network", "other", ADDRESS, RANDOM, NULL },
	{ "nor an empty one", "ployz", ADDRESS, "", NULL },
	{ "nor one without an IP address", "ployz", "", RANDOM, NULL },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct row *row = &rows[i];
		_cleanup_json_ json_t *list =
			json_pack("[{}, {s:{s:{s:{s:s, s:s}}}}]", "NetworkSettings", "Networks",
				  row->network, "IPAddress", row->address, "MacAddress", row->mac);
		struct pairs macs = address_watch_read(list, "ployz");

		is(pairs_get(&macs, row->address), row->expected, row->what);
		pairs_free(&macs);
	}
	return tap_done();
}

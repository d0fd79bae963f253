/* Tests the addresses that agentd assigns to containers. */
#include "agentd/agentd.h"
#include "tests/tap.h"

#define BRIDGE "10.101.7.1"

static void choose(void)
{
	static const struct {
		const char *taken[4];
		unsigned last;
		const char *expected, *name;
	} rows[] = {
		{ { NULL }, 0, "10.101.7.2", "the first one follows the bridge's" },
		{ { NULL }, 9, "10.101.7.10", "the next one follows the last" },
		{ { "10.101.7.10", "10.101.7.11" }, 9, "10.101.7.12", "taken ones are left out" },
		{ { "10.101.8.2" }, 0, "10.101.7.2", "another network's address takes none" },
		{ { "nonsense", "" }, 0, "10.101.7.2", "nor does what is no address" },
		{ { NULL }, 254, "10.101.7.2", "after the last it begins again" },
		{ { "10.101.7.254" }, 253, "10.101.7.2", "also where the last is taken" },
	};
	struct address_use all = { { false } };
	unsigned last = 7;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct address_use use = { { false } };
		_cleanup_free_ char *chosen = NULL;

		last = rows[i].last;
		for (const char *const *taken = rows[i].taken; *taken; taken++)
			address_take(&use, BRIDGE, *taken);
		chosen = address_choose(&use, BRIDGE, &last);
		is(chosen, rows[i].expected, rows[i].name);
	}
	memset(all.taken, true, sizeof(all.taken));
	is(address_choose(&all, BRIDGE, &last), NULL, "none is left");
	is(address_choose(&all, NULL, &last), NULL, "none without a network");
}

int main(void)
{
	_cleanup_free_ char *mac = address_mac("10.101.7.9");

	choose();
	is(mac, "02:42:0a:65:07:09", "the MAC address follows from the address");
	ok(address_is_on(BRIDGE, "10.101.7.200") && !address_is_on(BRIDGE, "10.101.6.200") &&
		   !address_is_on(BRIDGE, NULL),
	   "whether an address is on the bridge");
	return tap_done();
}

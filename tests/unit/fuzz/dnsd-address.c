/* Fuzzes the parsers of addresses and of resolv.conf.
 *
 * The first byte selects the parser; the rest is the text.
 *
 * covers: dnsd/address.c lib/base/address.c
 *
 * options: -max_len=300 */
#include "dnsd/dnsd.h"
#include "tests/unit/fuzz/fuzz.h"

static void holds_address(const struct address *address)
{
	_cleanup_free_ char *text = address_format(address);
	struct address same;
	uint32_t ipv4;

	HOLDS(address_parse(text, 1, &same) == 0 && address_equal(address, &same));
	HOLDS(!(address_is_loopback(address) && address_is_wildcard(address)));
	address_ipv4(address, &ipv4);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	uint8_t which = cursor_byte(&c);
	_cleanup_free_ char *text = xstrndup((const char *)c.at, cursor_left(&c));
	_cleanup_(strv_freep) char **others = NULL;
	struct address address, *addresses = NULL;
	size_t count;

	if (which & 1) {
		if (address_parse(text, DNSD_PORT, &address) == 0)
			holds_address(&address);
		return 0;
	}
	count = addresses_of_resolv_conf(text, &addresses, &others);
	for (size_t i = 0; i < count; i++)
		holds_address(&addresses[i]);
	free(addresses);
	return 0;
}

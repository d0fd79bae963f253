/* Fuzzes the parsers of a WireGuard device's state, from the kernel and from a userspace program.
 *
 * The first byte selects the format: a netlink message's attributes, or text.
 *
 * covers: meshd/wireguard/wireguard-netlink.c meshd/wireguard/wireguard-text.c
 *         meshd/wireguard/wireguard.c meshd/wireguard/wireguard-compare.c
 *
 * options: -max_len=2000 */
#include "meshd/wireguard/wireguard.h"

#include <libmnl/libmnl.h>
#include <linux/genetlink.h>

#include "tests/unit/fuzz/fuzz.h"

#define DEVICE "ployz-mesh"
#define INPUT_MAX 4000

static bool read_netlink(const struct cursor *c, struct wireguard_device *ret)
{
	union {
		char bytes[INPUT_MAX + 64];
		struct nlmsghdr header;
	} buffer = { .bytes = { 0 } };
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer.bytes);
	size_t size = MIN2(cursor_left(c), (size_t)INPUT_MAX);

	mnl_nlmsg_put_extra_header(header, sizeof(struct genlmsghdr));
	memcpy(mnl_nlmsg_get_payload_tail(header), c->at, size);
	header->nlmsg_len += (uint32_t)size;
	return wireguard_decode(header, ret) >= 0;
}

static bool read_text(const struct cursor *c, struct wireguard_device *ret)
{
	_cleanup_free_ char *text = xstrndup((const char *)c->at, cursor_left(c));

	return wireguard_parse_get(text, ret) == 0;
}

static bool has_duplicates(const struct wireguard_device *device)
{
	for (size_t i = 0; i < device->n_peers; i++)
		if (wireguard_find(device, &device->peers[i].key) != &device->peers[i])
			return true;
	return false;
}

/* Any state that was read must be writable again, in messages of any size. */
static void holds_device(const struct wireguard_device *device)
{
	const struct wireguard_device none = { .port = 0 };
	char buffer[WIREGUARD_MESSAGE_MIN];
	struct wireguard_cursor cursor = { .peer = 0 };
	struct wireguard_changes changes;
	const struct nlmsghdr *header;
	char *text;

	wireguard_compare(device, &none, &changes);
	while ((header =
			wireguard_encode_set(buffer, sizeof(buffer), 1, DEVICE, &changes, &cursor)))
		HOLDS(header->nlmsg_len <= sizeof(buffer));
	HOLDS(cursor.peer == device->n_peers);
	text = wireguard_print_set(&changes);
	HOLDS(str_starts(text, "set=1\n"));
	free(text);
	wireguard_changes_clear(&changes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	struct wireguard_device device = { .port = 0 };
	bool valid = cursor_byte(&c) & 1 ? read_text(&c, &device) : read_netlink(&c, &device);

	if (valid && !has_duplicates(&device))
		holds_device(&device);
	wireguard_device_clear(&device);
	return 0;
}

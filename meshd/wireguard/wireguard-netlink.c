/* Encodes and decodes the generic netlink messages that linux/wireguard.h describes (pure). */
#include "meshd/wireguard/wireguard.h"

#include <assert.h>
#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/genetlink.h>
#include <linux/wireguard.h>

_Static_assert(WIREGUARD_KEY_BYTES == WG_KEY_LEN, "the kernel's keys have the same length");

static struct nlmsghdr *request(void *buffer, uint16_t family, uint16_t flags, uint8_t command,
				const char *device)
{
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct genlmsghdr *generic = mnl_nlmsg_put_extra_header(header, sizeof(*generic));

	header->nlmsg_type = family;
	header->nlmsg_flags = (uint16_t)(NLM_F_REQUEST | flags);
	generic->cmd = command;
	generic->version = WG_GENL_VERSION;
	mnl_attr_put_strz(header, WGDEVICE_A_IFNAME, device);
	return header;
}

struct nlmsghdr *wireguard_encode_get(void *buffer, uint16_t family, const char *device)
{
	return request(buffer, family, NLM_F_DUMP, WG_CMD_GET_DEVICE, device);
}

/* --- encoding changes */

/* Each put_ function returns false if its part does not fit into the message. */

static void put_device(struct nlmsghdr *header, const struct wireguard_changes *changes)
{
	if (changes->set_key)
		mnl_attr_put(header, WGDEVICE_A_PRIVATE_KEY, WG_KEY_LEN,
			     changes->private_key.bytes);
	if (changes->set_port)
		mnl_attr_put_u16(header, WGDEVICE_A_LISTEN_PORT, (uint16_t)changes->port);
	if (changes->clear_mark)
		mnl_attr_put_u32(header, WGDEVICE_A_FWMARK, 0);
}

static bool put_prefix(struct nlmsghdr *header, size_t size, const struct prefix *prefix)
{
	struct nlattr *entry = mnl_attr_nest_start_check(header, size, 0);

	if (!entry)
		return false;
	if (mnl_attr_put_u16_check(header, size, WGALLOWEDIP_A_FAMILY, (uint16_t)prefix->family) &&
	    mnl_attr_put_check(header, size, WGALLOWEDIP_A_IPADDR,
			       prefix_address_bytes(prefix->family), prefix->bytes) &&
	    mnl_attr_put_u8_check(header, size, WGALLOWEDIP_A_CIDR_MASK, (uint8_t)prefix->bits)) {
		mnl_attr_nest_end(header, entry);
		return true;
	}
	mnl_attr_nest_cancel(header, entry);
	return false;
}

/* Addresses that do not fit are sent in the next message. */
static bool put_allowed(struct nlmsghdr *header, size_t size, const struct wireguard_change *change,
			size_t *at)
{
	struct nlattr *list;

	if (*at == change->n_allowed)
		return true;
	list = mnl_attr_nest_start_check(header, size, WGPEER_A_ALLOWEDIPS);
	if (!list)
		return false;
	while (*at < change->n_allowed && put_prefix(header, size, &change->allowed[*at]))
		++*at;
	mnl_attr_nest_end(header, list);
	return *at == change->n_allowed;
}

/* An update must not re-create a peer that another program has removed. */
static uint32_t flags_of(const struct wireguard_change *change, bool continues)
{
	uint32_t flags = 0;

	if (change->remove)
		return WGPEER_F_REMOVE_ME;
	if (!change->add || continues)
		flags |= WGPEER_F_UPDATE_ONLY;
	if (change->replace_allowed && !continues)
		flags |= WGPEER_F_REPLACE_ALLOWEDIPS;
	return flags;
}

static bool put_values(struct nlmsghdr *header, size_t size, const struct wireguard_change *change)
{
	static const unsigned char none[WG_KEY_LEN];

	return (!change->clear_preshared ||
		mnl_attr_put_check(header, size, WGPEER_A_PRESHARED_KEY, sizeof(none), none)) &&
	       (!change->set_endpoint ||
		mnl_attr_put_check(header, size, WGPEER_A_ENDPOINT, change->endpoint.length,
				   &change->endpoint.socket)) &&
	       (!change->set_keepalive ||
		mnl_attr_put_u16_check(header, size, WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL,
				       (uint16_t)change->keepalive));
}

static bool put_peer(struct nlmsghdr *header, size_t size, const struct wireguard_change *change,
		     struct wireguard_cursor *cursor)
{
	struct nlattr *entry = mnl_attr_nest_start_check(header, size, 0);
	bool done;

	if (!entry)
		return false;
	if (!mnl_attr_put_check(header, size, WGPEER_A_PUBLIC_KEY, WG_KEY_LEN, change->key.bytes) ||
	    !mnl_attr_put_u32_check(header, size, WGPEER_A_FLAGS,
				    flags_of(change, cursor->continues)) ||
	    (!cursor->continues && !put_values(header, size, change))) {
		mnl_attr_nest_cancel(header, entry);
		return false;
	}
	done = put_allowed(header, size, change, &cursor->allowed);
	mnl_attr_nest_end(header, entry);
	cursor->continues = !done;
	return done;
}

struct nlmsghdr *wireguard_encode_set(void *buffer, size_t size, uint16_t family,
				      const char *device, const struct wireguard_changes *changes,
				      struct wireguard_cursor *cursor)
{
	struct nlmsghdr *header;
	struct nlattr *list;

	assert(size >= WIREGUARD_MESSAGE_MIN && size <= WIREGUARD_MESSAGE_BYTES);
	if (cursor->begun && cursor->peer == changes->n_peers)
		return NULL;
	header = request(buffer, family, NLM_F_ACK, WG_CMD_SET_DEVICE, device);
	if (!cursor->begun)
		put_device(header, changes);
	cursor->begun = true;
	if (cursor->peer == changes->n_peers)
		return header;
	list = mnl_attr_nest_start(header, WGDEVICE_A_PEERS);
	while (cursor->peer < changes->n_peers &&
	       put_peer(header, size, &changes->peers[cursor->peer], cursor)) {
		cursor->peer++;
		cursor->allowed = 0;
	}
	mnl_attr_nest_end(header, list);
	return header;
}

/* --- decoding the state of a device */

/* Each function handles one attribute at its nesting level. Lengths are checked even though the
 * messages come from the kernel. */

static bool copy(const struct nlattr *attr, void *to, size_t size)
{
	if (mnl_attr_get_payload_len(attr) != size)
		return false;
	memcpy(to, mnl_attr_get_payload(attr), size);
	return true;
}

static int checked(bool valid)
{
	if (valid)
		return MNL_CB_OK;
	errno = EBADMSG;
	return MNL_CB_ERROR;
}

struct raw_prefix {
	uint16_t family;
	uint8_t bits;
	const struct nlattr *address;
};

static int on_prefix_value(const struct nlattr *attr, void *userdata)
{
	struct raw_prefix *raw = userdata;

	switch (mnl_attr_get_type(attr)) {
	case WGALLOWEDIP_A_FAMILY:
		return checked(copy(attr, &raw->family, sizeof(raw->family)));
	case WGALLOWEDIP_A_CIDR_MASK:
		return checked(copy(attr, &raw->bits, sizeof(raw->bits)));
	case WGALLOWEDIP_A_IPADDR:
		raw->address = attr;
		return MNL_CB_OK;
	default:
		return MNL_CB_OK;
	}
}

static int on_prefix(const struct nlattr *attr, void *userdata)
{
	struct wireguard_peer *peer = userdata;
	struct raw_prefix raw = { .address = NULL };
	struct prefix prefix;

	if (mnl_attr_parse_nested(attr, on_prefix_value, &raw) < 0)
		return MNL_CB_ERROR;
	if (!raw.address || prefix_set(&prefix, raw.family, mnl_attr_get_payload(raw.address),
				       mnl_attr_get_payload_len(raw.address), raw.bits) < 0)
		return checked(false);
	*array_add(peer->allowed, peer->n_allowed) = prefix;
	return MNL_CB_OK;
}

static bool read_endpoint(const struct nlattr *attr, struct address *ret)
{
	size_t size = mnl_attr_get_payload_len(attr);
	const struct sockaddr *socket = mnl_attr_get_payload(attr);

	if (size != sizeof(struct sockaddr_in) && size != sizeof(struct sockaddr_in6))
		return false;
	if (socket->sa_family != (size == sizeof(struct sockaddr_in) ? AF_INET : AF_INET6))
		return false;
	*ret = (struct address){ .length = (socklen_t)size };
	memcpy(&ret->socket, socket, size);
	return true;
}

static bool read_handshake(const struct nlattr *attr, uint64_t *ret)
{
	int64_t time[2]; /* struct __kernel_timespec */

	if (!copy(attr, time, sizeof(time)))
		return false;
	*ret = time[0] > 0 ? (uint64_t)time[0] * 1000000u + (uint64_t)time[1] / 1000u : 0;
	return true;
}

static int on_peer_value(const struct nlattr *attr, void *userdata)
{
	static const struct wireguard_key none;
	struct wireguard_peer *peer = userdata;
	struct wireguard_key preshared;
	uint16_t keepalive;

	switch (mnl_attr_get_type(attr)) {
	case WGPEER_A_PRESHARED_KEY:
		if (!copy(attr, &preshared, sizeof(preshared)))
			return checked(false);
		peer->preshared = !wireguard_key_equal(&preshared, &none);
		wireguard_key_clear(&preshared);
		return MNL_CB_OK;
	case WGPEER_A_ENDPOINT:
		return checked(read_endpoint(attr, &peer->endpoint));
	case WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL:
		if (!copy(attr, &keepalive, sizeof(keepalive)))
			return checked(false);
		peer->keepalive = keepalive;
		return MNL_CB_OK;
	case WGPEER_A_LAST_HANDSHAKE_TIME:
		return checked(read_handshake(attr, &peer->handshake));
	case WGPEER_A_RX_BYTES:
		return checked(copy(attr, &peer->received, sizeof(peer->received)));
	case WGPEER_A_TX_BYTES:
		return checked(copy(attr, &peer->sent, sizeof(peer->sent)));
	case WGPEER_A_ALLOWEDIPS:
		return mnl_attr_parse_nested(attr, on_prefix, peer);
	default:
		return MNL_CB_OK;
	}
}

static int on_peer_key(const struct nlattr *attr, void *userdata)
{
	if (mnl_attr_get_type(attr) != WGPEER_A_PUBLIC_KEY)
		return MNL_CB_OK;
	return copy(attr, userdata, WG_KEY_LEN) ? MNL_CB_STOP : checked(false);
}

/* A peer whose addresses do not fit into one message is continued in the next one. */
static int on_peer(const struct nlattr *attr, void *userdata)
{
	struct wireguard_device *device = userdata;
	struct wireguard_peer *peer = device->n_peers ? &device->peers[device->n_peers - 1] : NULL;
	struct wireguard_key key;
	int r = mnl_attr_parse_nested(attr, on_peer_key, &key);

	if (r != MNL_CB_STOP)
		return r < 0 ? r : checked(false);
	if (!peer || !wireguard_key_equal(&peer->key, &key)) {
		peer = array_add(device->peers, device->n_peers);
		peer->key = key;
	}
	return mnl_attr_parse_nested(attr, on_peer_value, peer);
}

static int on_device_value(const struct nlattr *attr, void *userdata)
{
	struct wireguard_device *device = userdata;
	uint16_t port;

	switch (mnl_attr_get_type(attr)) {
	case WGDEVICE_A_PRIVATE_KEY:
		return checked(copy(attr, &device->private_key, WG_KEY_LEN));
	case WGDEVICE_A_LISTEN_PORT:
		if (!copy(attr, &port, sizeof(port)))
			return checked(false);
		device->port = port;
		return MNL_CB_OK;
	case WGDEVICE_A_FWMARK:
		return checked(copy(attr, &device->mark, sizeof(device->mark)));
	case WGDEVICE_A_PEERS:
		return mnl_attr_parse_nested(attr, on_peer, device);
	default:
		return MNL_CB_OK;
	}
}

int wireguard_decode(const struct nlmsghdr *header, void *device)
{
	return mnl_attr_parse(header, sizeof(struct genlmsghdr), on_device_value, device);
}

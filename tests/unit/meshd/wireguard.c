/* Tests WireGuard keys, the changes between wanted and actual state, and both protocols that apply
 * them, against a model of a device. */
#include "meshd/wireguard/wireguard.h"

#include <libmnl/libmnl.h>
#include <linux/genetlink.h>
#include <linux/wireguard.h>

#include "tests/tap.h"

#define DEVICE "ployz-mesh"
#define RANDOM_RUNS 2000
#define PEERS_MAX 12

/* --- keys and prefixes */

static const struct {
	const char *private_key, *public_key, *overlay;
} keys[] = {
	/* RFC 7748, 6.1 */
	{ "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo=",
	  "hSDwCYkwp1R0i33ctD73Wg2/Og0mOBr066SpjqqbTmo=",
	  "fd85:20f0:989:30a7:5474:8b7d:dcb4:3ef7" },
	{ "XasIfmJKikt54X+Lg4AO5m87sSkmGLb9HC+LJ/+I4Os=",
	  "3p7bfXt9wbTTW2HC7OQ1Nz+DQ8hbeGdNrfx+FG+IK08=",
	  "fdde:9edb:7d7b:7dc1:b4d3:5b61:c2ec:e435" },
};

static const struct {
	const char *text;
	bool valid;
} key_texts[] = {
	{ "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo=", true },
	{ "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo", false },
	{ "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo= ", false },
	{ "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCoA", false },
	{ "AAAA", false },
	{ "", false },
	{ NULL, false },
};

static const struct {
	const char *text, *printed; /* NULL: refused */
} prefixes[] = {
	{ "10.101.7.0/24", "10.101.7.0/24" },
	{ "10.101.7.1", "10.101.7.1/32" },
	{ "0.0.0.0/0", "0.0.0.0/0" },
	{ "fd00::1", "fd00::1/128" },
	{ "fd00::/8", "fd00::/8" },
	{ "10.101.7.1/24", NULL },
	{ "10.101.7.0/33", NULL },
	{ "10.101.7.0/", NULL },
	{ "10.101.7/24", NULL },
	{ "fd00::1/64", NULL },
	{ "web", NULL },
	{ "", NULL },
};

static void test_keys(void)
{
	struct wireguard_key key, other;

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		_cleanup_free_ char *text = NULL, *overlay = NULL;

		wireguard_key_parse(keys[i].private_key, &key);
		wireguard_key_public(&key, &other);
		text = wireguard_key_text(&other);
		overlay = overlay_text(&other);
		is(text, keys[i].public_key, "the public key of a private one");
		is(overlay, keys[i].overlay, "  its overlay address");
	}
	for (size_t i = 0; i < ARRAY_SIZE(key_texts); i++)
		ok((wireguard_key_parse(key_texts[i].text, &key) == 0) == key_texts[i].valid,
		   "'%s' is %s key", key_texts[i].text ? key_texts[i].text : "(none)",
		   key_texts[i].valid ? "a" : "no");
	wireguard_key_make(&key);
	wireguard_key_make(&other);
	ok(!wireguard_key_equal(&key, &other), "each new key is another one");
	ok((key.bytes[0] & 7) == 0 && key.bytes[31] >> 6 == 1, "and clamped");
	for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++) {
		struct prefix prefix;
		_cleanup_free_ char *printed =
			prefix_parse(prefixes[i].text, &prefix) == 0 ? prefix_text(&prefix) : NULL;

		is(printed, prefixes[i].printed, prefixes[i].text);
	}
}

/* --- changes. A device in text: `port PEER PEER …`, a peer
 * `name[@endpoint][!][~keepalive][=prefix,prefix…]`;
 * `!` moves the endpoint, `*` is a preshared key, `^` means that there was a handshake. */

static struct wireguard_peer *add_peer(struct wireguard_device *device, char name)
{
	struct wireguard_peer *peer = array_add(device->peers, device->n_peers);

	peer->key.bytes[0] = (unsigned char)name;
	return peer;
}

static void read_peer(struct wireguard_device *device, char *text)
{
	struct wireguard_peer *peer = add_peer(device, *text);
	char *allowed = strchr(text, '='), *keepalive = strchr(text, '~');
	char *endpoint = strchr(text, '@');
	_cleanup_(strv_freep) char **list = allowed ? strv_split(allowed + 1, ",") : NULL;

	peer->moved = strchr(text, '!') != NULL;
	peer->preshared = strchr(text, '*') != NULL;
	peer->handshake = strchr(text, '^') != NULL;
	peer->keepalive = keepalive ? atoi(keepalive + 1) : 0;
	for (char **at = list; at && *at; at++)
		if (prefix_parse(*at, array_add(peer->allowed, peer->n_allowed)) < 0)
			abort();
	if (endpoint) {
		endpoint[strcspn(endpoint, "!~=*")] = '\0';
		if (address_parse(endpoint + 1, 0, &peer->endpoint) < 0)
			abort();
	}
}

static struct wireguard_device read_device(const char *text)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	struct wireguard_device device = { .port = atoi(words[0]) };

	for (char **word = words + 1; *word; word++)
		read_peer(&device, *word);
	return device;
}

static char *describe(const struct wireguard_changes *changes)
{
	struct strbuf text = STRBUF_INIT;

	if (changes->set_port)
		strbuf_printf(&text, "port %d;", changes->port);
	for (size_t i = 0; i < changes->n_peers; i++) {
		const struct wireguard_change *change = &changes->peers[i];

		strbuf_printf(&text, "%s%s%c", text.size ? " " : "",
			      change->add      ? "+"
			      : change->remove ? "-"
					       : "",
			      change->key.bytes[0]);
		if (change->set_endpoint) {
			_cleanup_free_ char *endpoint = address_format(&change->endpoint);

			strbuf_printf(&text, "@%s", endpoint);
		}
		if (change->set_keepalive)
			strbuf_printf(&text, "~%d", change->keepalive);
		if (change->clear_preshared)
			strbuf_puts(&text, "*");
		if (change->replace_allowed)
			strbuf_puts(&text, "=");
		for (size_t j = 0; j < change->n_allowed; j++) {
			_cleanup_free_ char *prefix = prefix_text(&change->allowed[j]);

			strbuf_printf(&text, "%s%s", j || !change->replace_allowed ? "," : "",
				      prefix);
		}
	}
	return strbuf_steal(&text);
}

static const struct {
	const char *name, *wanted, *actual, *changes, *reverts;
} comparisons[] = {
	{ "the same", "1 a@1.1.1.1:1~25=10.0.1.0/24 b", "1 b a@1.1.1.1:1~25=10.0.1.0/24", "",
	  NULL },
	{ "a new device", "7 a@1.1.1.1:1~25=10.0.1.0/24,fd00::1", "0",
	  "port 7; +a@1.1.1.1:1~25,10.0.1.0/24,fd00::1/128", "removed" },
	{ "one more among others", "1 a b c", "1 a c", "+b", "removed" },
	{ "one less", "1 a c", "1 a b c", "-b", "added" },
	{ "the last ones", "1 a", "1 a b c", "-b -c", "added" },
	{ "an endpoint that the peer has changed is kept", "1 a@1.1.1.1:1", "1 a@2.2.2.2:2", "",
	  NULL },
	{ "a missing one is set", "1 a@1.1.1.1:1", "1 a^", "a@1.1.1.1:1",
	  "left without an endpoint" },
	{ "before the first handshake with a peer that begins again", "1 a@1.1.1.1:1 b", "1 a b",
	  "-a +a@1.1.1.1:1", "added" },
	{ "one that is not known any more stays", "1 a", "1 a@1.1.1.1:1", "", NULL },
	{ "a moved one is replaced", "1 a@1.1.1.1:1!", "1 a@2.2.2.2:2", "a@1.1.1.1:1",
	  "left without an endpoint" },
	{ "unless it is there", "1 a@1.1.1.1:1!", "1 a@1.1.1.1:1", "", NULL },
	{ "another keepalive", "1 a~25", "1 a", "a~25", "given a different keepalive interval" },
	{ "a preshared key", "1 a", "1 a*", "a*", "given a preshared key" },
	{ "one more address", "1 a=10.0.1.0/24,10.0.2.0/24", "1 a=10.0.1.0/24", "a,10.0.2.0/24",
	  "given different allowed IPs" },
	{ "the same addresses in another order", "1 a=10.0.1.0/24,10.0.2.0/24",
	  "1 a=10.0.2.0/24,10.0.1.0/24", "", NULL },
	{ "an address too many", "1 a=10.0.1.0/24", "1 a=10.0.1.0/24,0.0.0.0/0", "a=10.0.1.0/24",
	  "given different allowed IPs" },
	{ "all too many", "1 a", "1 a=0.0.0.0/0", "a=", "given different allowed IPs" },
};

static void test_compare(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(comparisons); i++) {
		struct wireguard_device wanted = read_device(comparisons[i].wanted);
		struct wireguard_device actual = read_device(comparisons[i].actual);
		struct wireguard_changes changes;
		_cleanup_free_ char *text = NULL;

		wireguard_compare(&wanted, &actual, &changes);
		text = describe(&changes);
		is(text, comparisons[i].changes, comparisons[i].name);
		ok(wireguard_has_changes(&changes) == (*comparisons[i].changes != '\0'),
		   "  whether anything changes");
		is(changes.n_peers ? wireguard_change_reverts(&changes.peers[0]) : NULL,
		   comparisons[i].reverts, "  what another program has done to the first one");
		wireguard_changes_clear(&changes);
		wireguard_device_clear(&wanted);
		wireguard_device_clear(&actual);
	}
}

/* --- a model of a device: WG_CMD_SET_DEVICE as linux/wireguard.h specifies it. An allowed IP of
 * one peer is removed from the others. */

static void take_prefix(struct wireguard_device *model, const struct prefix *prefix)
{
	for (size_t i = 0; i < model->n_peers; i++) {
		struct wireguard_peer *peer = &model->peers[i];

		for (size_t j = 0; j < peer->n_allowed; j++)
			if (prefix_equal(&peer->allowed[j], prefix))
				peer->allowed[j--] = peer->allowed[--peer->n_allowed];
	}
}

static void give_prefix(struct wireguard_device *model, struct wireguard_peer *peer,
			const struct prefix *prefix)
{
	take_prefix(model, prefix);
	*array_add(peer->allowed, peer->n_allowed) = *prefix;
}

static void remove_peer(struct wireguard_device *model, struct wireguard_peer *peer)
{
	free(peer->allowed);
	*peer = model->peers[--model->n_peers];
	memset(&model->peers[model->n_peers], 0, sizeof(*peer));
}

static const struct nlattr *find(const struct nlattr *nest, int type)
{
	const struct nlattr *attr;

	mnl_attr_for_each_nested(attr, nest) if (mnl_attr_get_type(attr) == type) return attr;
	return NULL;
}

static void apply_peer(struct wireguard_device *model, const struct nlattr *nest)
{
	const struct nlattr *attr = find(nest, WGPEER_A_FLAGS), *entry;
	uint32_t flags = attr ? mnl_attr_get_u32(attr) : 0;
	struct wireguard_key key;
	struct wireguard_peer *peer;

	memcpy(key.bytes, mnl_attr_get_payload(find(nest, WGPEER_A_PUBLIC_KEY)), WG_KEY_LEN);
	peer = wireguard_find(model, &key);
	if (flags & WGPEER_F_REMOVE_ME) {
		if (peer)
			remove_peer(model, peer);
		return;
	}
	if (!peer && (flags & WGPEER_F_UPDATE_ONLY))
		return;
	if (!peer) {
		peer = array_add(model->peers, model->n_peers);
		peer->key = key;
	}
	if (flags & WGPEER_F_REPLACE_ALLOWEDIPS)
		peer->n_allowed = 0;
	if (find(nest, WGPEER_A_PRESHARED_KEY))
		peer->preshared = false;
	if ((attr = find(nest, WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL)))
		peer->keepalive = mnl_attr_get_u16(attr);
	if ((attr = find(nest, WGPEER_A_ENDPOINT))) {
		peer->endpoint.length = mnl_attr_get_payload_len(attr);
		memcpy(&peer->endpoint.socket, mnl_attr_get_payload(attr), peer->endpoint.length);
	}
	if (!(attr = find(nest, WGPEER_A_ALLOWEDIPS)))
		return;
	mnl_attr_for_each_nested(entry, attr)
	{
		const struct nlattr *address = find(entry, WGALLOWEDIP_A_IPADDR);
		struct prefix prefix;

		if (prefix_set(&prefix, mnl_attr_get_u16(find(entry, WGALLOWEDIP_A_FAMILY)),
			       mnl_attr_get_payload(address), mnl_attr_get_payload_len(address),
			       mnl_attr_get_u8(find(entry, WGALLOWEDIP_A_CIDR_MASK))) < 0)
			abort();
		give_prefix(model, peer, &prefix);
	}
}

static void apply_message(struct wireguard_device *model, const struct nlmsghdr *header)
{
	const struct nlattr *attr, *peer;

	mnl_attr_for_each(attr, header, sizeof(struct genlmsghdr))
	{
		switch (mnl_attr_get_type(attr)) {
		case WGDEVICE_A_PRIVATE_KEY:
			memcpy(model->private_key.bytes, mnl_attr_get_payload(attr), WG_KEY_LEN);
			break;
		case WGDEVICE_A_LISTEN_PORT:
			model->port = mnl_attr_get_u16(attr);
			break;
		case WGDEVICE_A_FWMARK:
			model->mark = mnl_attr_get_u32(attr);
			break;
		case WGDEVICE_A_PEERS:
			mnl_attr_for_each_nested(peer, attr) apply_peer(model, peer);
			break;
		default:
			break;
		}
	}
}

/* The number of messages. */
static size_t apply_netlink(struct wireguard_device *model, const struct wireguard_changes *changes,
			    size_t size)
{
	_cleanup_free_ void *buffer = xmalloc(size);
	struct wireguard_cursor cursor = { .peer = 0 };
	const struct nlmsghdr *header;
	size_t count = 0;

	while ((header = wireguard_encode_set(buffer, size, 30, DEVICE, changes, &cursor))) {
		if (header->nlmsg_len > size)
			abort();
		apply_message(model, header);
		count++;
	}
	return count;
}

/* --- the kernel's answer to WG_CMD_GET_DEVICE, with at most `most` addresses in a message */

static void put_allowed(struct nlmsghdr *header, const struct wireguard_peer *peer, size_t from,
			size_t to)
{
	struct nlattr *list = mnl_attr_nest_start(header, WGPEER_A_ALLOWEDIPS);

	for (size_t i = from; i < to; i++) {
		const struct prefix *prefix = &peer->allowed[i];
		struct nlattr *entry = mnl_attr_nest_start(header, 0);

		mnl_attr_put_u8(header, WGALLOWEDIP_A_CIDR_MASK, (uint8_t)prefix->bits);
		mnl_attr_put_u16(header, WGALLOWEDIP_A_FAMILY, (uint16_t)prefix->family);
		mnl_attr_put(header, WGALLOWEDIP_A_IPADDR, prefix_address_bytes(prefix->family),
			     prefix->bytes);
		mnl_attr_nest_end(header, entry);
	}
	mnl_attr_nest_end(header, list);
}

static void put_peer(struct nlmsghdr *header, const struct wireguard_peer *peer)
{
	const int64_t time[2] = { (int64_t)(peer->handshake / 1000000),
				  (int64_t)(peer->handshake % 1000000 * 1000) };
	const unsigned char preshared[WG_KEY_LEN] = { peer->preshared };

	mnl_attr_put(header, WGPEER_A_PRESHARED_KEY, WG_KEY_LEN, preshared);
	mnl_attr_put(header, WGPEER_A_LAST_HANDSHAKE_TIME, sizeof(time), time);
	mnl_attr_put_u16(header, WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL, (uint16_t)peer->keepalive);
	mnl_attr_put_u64(header, WGPEER_A_TX_BYTES, peer->sent);
	mnl_attr_put_u64(header, WGPEER_A_RX_BYTES, peer->received);
	mnl_attr_put_u32(header, WGPEER_A_PROTOCOL_VERSION, 1);
	if (peer->endpoint.length)
		mnl_attr_put(header, WGPEER_A_ENDPOINT, peer->endpoint.length,
			     &peer->endpoint.socket);
}

static int decode_part(struct wireguard_device *ret, const struct wireguard_device *model,
		       const struct wireguard_peer *peer, size_t from, size_t to)
{
	char buffer[4096];
	struct nlmsghdr *header = mnl_nlmsg_put_header(buffer);
	struct nlattr *peers, *entry;

	mnl_nlmsg_put_extra_header(header, sizeof(struct genlmsghdr));
	mnl_attr_put_strz(header, WGDEVICE_A_IFNAME, DEVICE);
	if (!ret->n_peers) {
		mnl_attr_put(header, WGDEVICE_A_PRIVATE_KEY, WG_KEY_LEN, model->private_key.bytes);
		mnl_attr_put_u16(header, WGDEVICE_A_LISTEN_PORT, (uint16_t)model->port);
		mnl_attr_put_u32(header, WGDEVICE_A_FWMARK, model->mark);
	}
	if (peer) {
		peers = mnl_attr_nest_start(header, WGDEVICE_A_PEERS);
		entry = mnl_attr_nest_start(header, 0);
		mnl_attr_put(header, WGPEER_A_PUBLIC_KEY, WG_KEY_LEN, peer->key.bytes);
		if (!from)
			put_peer(header, peer);
		put_allowed(header, peer, from, to);
		mnl_attr_nest_end(header, entry);
		mnl_attr_nest_end(header, peers);
	}
	return wireguard_decode(header, ret);
}

static struct wireguard_device dumped(const struct wireguard_device *model, size_t most)
{
	struct wireguard_device device = { .port = 0 };
	int r = decode_part(&device, model, NULL, 0, 0);

	for (size_t i = 0; r == MNL_CB_OK && i < model->n_peers; i++) {
		const struct wireguard_peer *peer = &model->peers[i];
		size_t from = 0;

		do {
			size_t to = MIN2(from + most, peer->n_allowed);

			r = decode_part(&device, model, peer, from, to);
			from = to;
		} while (r == MNL_CB_OK && from < peer->n_allowed);
	}
	if (r != MNL_CB_OK)
		abort();
	return device;
}

/* --- the text protocol's side of a device */

static void put_hex(struct strbuf *text, const char *name, const struct wireguard_key *key)
{
	_cleanup_free_ char *hex = hex_text(key->bytes, sizeof(key->bytes));

	strbuf_printf(text, "%s=%s\n", name, hex);
}

static struct wireguard_device told(const struct wireguard_device *model)
{
	struct strbuf text = STRBUF_INIT;
	struct wireguard_device device;
	_cleanup_free_ char *owned = NULL;

	put_hex(&text, "private_key", &model->private_key);
	strbuf_printf(&text, "listen_port=%d\n", model->port);
	if (model->mark)
		strbuf_printf(&text, "fwmark=%u\n", model->mark);
	for (size_t i = 0; i < model->n_peers; i++) {
		const struct wireguard_peer *peer = &model->peers[i];
		const struct wireguard_key preshared = { { peer->preshared } };

		put_hex(&text, "public_key", &peer->key);
		put_hex(&text, "preshared_key", &preshared);
		strbuf_puts(&text, "protocol_version=1\n");
		if (peer->endpoint.length) {
			_cleanup_free_ char *endpoint = address_format(&peer->endpoint);

			strbuf_printf(&text, "endpoint=%s\n", endpoint);
		}
		strbuf_printf(&text,
			      "last_handshake_time_sec=%llu\nlast_handshake_time_nsec=%llu\n"
			      "tx_bytes=%llu\nrx_bytes=%llu\npersistent_keepalive_interval=%d\n",
			      (unsigned long long)peer->handshake / 1000000,
			      (unsigned long long)peer->handshake % 1000000 * 1000,
			      (unsigned long long)peer->sent, (unsigned long long)peer->received,
			      peer->keepalive);
		for (size_t j = 0; j < peer->n_allowed; j++) {
			_cleanup_free_ char *prefix = prefix_text(&peer->allowed[j]);

			strbuf_printf(&text, "allowed_ip=%s\n", prefix);
		}
	}
	strbuf_puts(&text, "errno=0\n\n");
	owned = strbuf_steal(&text);
	if (wireguard_parse_get(owned, &device) != 0)
		abort();
	return device;
}

/* Applies each line of a change as wireguard-go does. */
static void apply_text(struct wireguard_device *model, const struct wireguard_changes *changes)
{
	_cleanup_free_ char *text = wireguard_print_set(changes);
	_cleanup_(strv_freep) char **lines = strv_split(text, "\n");
	struct wireguard_peer *peer = NULL;

	if (!streq(lines[0], "set=1"))
		abort();
	for (char **line = lines + 1; *line; line++) {
		char *value = strchr(*line, '=') + 1;
		struct wireguard_key key = { { 0 } };
		struct prefix prefix;

		value[-1] = '\0';
		if (strlen(value) == 2 * WIREGUARD_KEY_BYTES)
			for (size_t i = 0; i < WIREGUARD_KEY_BYTES; i++)
				sscanf(value + 2 * i, "%2hhx", &key.bytes[i]);
		if (streq(*line, "private_key")) {
			model->private_key = key;
		} else if (streq(*line, "listen_port")) {
			model->port = atoi(value);
		} else if (streq(*line, "fwmark")) {
			model->mark = (uint32_t)atoi(value);
		} else if (streq(*line, "public_key")) {
			peer = wireguard_find(model, &key);
			if (!peer && !(line[1] && str_starts(line[1], "update_only="))) {
				peer = array_add(model->peers, model->n_peers);
				peer->key = key;
			}
		} else if (!peer || streq(*line, "update_only")) {
			continue;
		} else if (streq(*line, "remove")) {
			remove_peer(model, peer);
			peer = NULL;
		} else if (streq(*line, "preshared_key")) {
			peer->preshared = false;
		} else if (streq(*line, "endpoint")) {
			address_parse(value, 0, &peer->endpoint);
		} else if (streq(*line, "persistent_keepalive_interval")) {
			peer->keepalive = atoi(value);
		} else if (streq(*line, "replace_allowed_ips")) {
			peer->n_allowed = 0;
		} else if (streq(*line, "allowed_ip")) {
			prefix_parse(value, &prefix);
			give_prefix(model, peer, &prefix);
		} else {
			abort();
		}
	}
}

/* --- any state can be changed into any other, over both protocols */

static unsigned below(unsigned limit)
{
	return (unsigned)random() % limit;
}

/* No two peers have the same address. */
static struct wireguard_device random_device(bool wanted)
{
	struct wireguard_device device = { .port = (int)below(3) + 1 };
	unsigned next = below(8);

	device.private_key.bytes[5] = (unsigned char)below(2);
	device.mark = wanted ? 0 : below(2);
	for (int i = 0; i < PEERS_MAX; i++) {
		struct wireguard_peer *peer;
		_cleanup_free_ char *endpoint =
			xasprintf("%s:%u", i % 2 ? "1.1.1.1" : "[fd00::1]", below(4) + 1);

		if (below(2))
			continue;
		peer = add_peer(&device, (char)('a' + i));
		if (below(3))
			address_parse(endpoint, 0, &peer->endpoint);
		peer->keepalive = below(2) ? 25 : 0;
		peer->preshared = !wanted && !below(4);
		peer->handshake = wanted ? 0 : below(2) * 1766381234567891ull;
		peer->received = wanted ? 0 : below(1000);
		peer->sent = wanted ? 0 : below(1000);
		for (unsigned n = below(24); n > 0; n--) {
			_cleanup_free_ char *text = next % 2 ? xasprintf("10.1.%u.0/24", next)
							     : xasprintf("fd00::%x", next);

			next++;
			prefix_parse(text, array_add(peer->allowed, peer->n_allowed));
		}
	}
	return device;
}

static bool same(const struct wireguard_device *a, const struct wireguard_device *b)
{
	bool equal = a->n_peers == b->n_peers && a->port == b->port && a->mark == b->mark &&
		     wireguard_key_equal(&a->private_key, &b->private_key);

	for (size_t i = 0; equal && i < a->n_peers; i++) {
		const struct wireguard_peer *x = &a->peers[i], *y = &b->peers[i];

		equal = wireguard_key_equal(&x->key, &y->key) &&
			address_equal(&x->endpoint, &y->endpoint) && x->keepalive == y->keepalive &&
			x->preshared == y->preshared && x->handshake == y->handshake &&
			x->received == y->received && x->sent == y->sent &&
			x->n_allowed == y->n_allowed;
		for (size_t j = 0; equal && j < x->n_allowed; j++)
			equal = prefix_equal(&x->allowed[j], &y->allowed[j]);
	}
	return equal;
}

static bool becomes(bool text)
{
	struct wireguard_device wanted = random_device(true), model = random_device(false), read;
	struct wireguard_changes changes, left;
	bool good;

	read = text ? told(&model) : dumped(&model, 1 + below(6));
	good = same(&read, &model);
	wireguard_compare(&wanted, &read, &changes);
	if (text)
		apply_text(&model, &changes);
	else
		apply_netlink(&model, &changes, WIREGUARD_MESSAGE_MIN + 4 * below(200));
	wireguard_compare(&wanted, &model, &left);
	good = good && !wireguard_has_changes(&left);
	wireguard_changes_clear(&changes);
	wireguard_changes_clear(&left);
	wireguard_device_clear(&wanted);
	wireguard_device_clear(&model);
	wireguard_device_clear(&read);
	return good;
}

static void test_protocols(void)
{
	int failed[2] = { 0, 0 };

	for (int i = 0; i < RANDOM_RUNS; i++)
		failed[i % 2] += !becomes(i % 2);
	is_int(failed[0], 0, "netlink: any device is read, and becomes any other");
	is_int(failed[1], 0, "the text protocol: the same");
}

/* 200 machines, as they join and as one of them changes. */
static void test_sizes(void)
{
	struct wireguard_device wanted = { .port = 1 }, model = { .port = 0 };
	struct wireguard_changes changes;

	for (int i = 0; i < 200; i++) {
		struct wireguard_peer *peer = add_peer(&wanted, (char)i);

		peer->key.bytes[1] = 1;
		peer->keepalive = MESH_KEEPALIVE;
		address_parse("192.0.2.1:51820", 0, &peer->endpoint);
		overlay_of(&peer->key, array_add(peer->allowed, peer->n_allowed));
	}
	wireguard_compare(&wanted, &model, &changes);
	is_int((long long)apply_netlink(&model, &changes, WIREGUARD_MESSAGE_BYTES), 1,
	       "200 peers fit into one message");
	wireguard_changes_clear(&changes);
	wanted.peers[7].keepalive = 0;
	wireguard_compare(&wanted, &model, &changes);
	is_int((long long)changes.n_peers, 1, "a change of one sends one");
	is_int((long long)apply_netlink(&model, &changes, WIREGUARD_MESSAGE_BYTES), 1,
	       "in one message");
	wireguard_changes_clear(&changes);
	wireguard_device_clear(&wanted);
	wireguard_device_clear(&model);
}

static const struct {
	const char *text;
	int result;
} answers[] = {
	{ "errno=0\n\n", 0 },
	{ "errno=-22\n\n", -EINVAL },
	{ "errno=22\n\n", -EINVAL },
	{ "listen_port=1\nerrno=0\n\n", 0 },
	{ "listen_port=65536\nerrno=0\n\n", -EBADMSG },
	{ "listen_port=1\n", -EBADMSG },
	{ "private_key=00\nerrno=0\n\n", -EBADMSG },
	{ "errno=0", -EBADMSG },
	{ "hello\n\n", -EBADMSG },
	{ "", -EBADMSG },
};

static void test_answers(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
		_cleanup_free_ char *text = xstrdup(answers[i].text);
		struct wireguard_device device = { .port = 0 };

		is_int(wireguard_parse_get(text, &device), answers[i].result, "an answer");
		wireguard_device_clear(&device);
	}
	is_int(wireguard_parse_errno("errno=0\n\n"), 0, "a change was made");
	is_int(wireguard_parse_errno("errno=-1\n\n"), -EPERM, "or refused");
	is_int(wireguard_parse_errno("error"), -EBADMSG, "or answered by something else");
}

int main(void)
{
	srandom(1);
	test_keys();
	test_compare();
	test_protocols();
	test_sizes();
	test_answers();
	return tap_done();
}

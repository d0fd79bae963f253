/* Encodes and decodes the protocol of userspace WireGuard implementations (pure).
 *
 * As www.wireguard.com/xplatform describes, a message consists of `key=value` lines, with WireGuard
 * keys in hexadecimal, and ends with an empty line. */
#include "meshd/wireguard/wireguard.h"

#include <errno.h>
#include <sodium.h>

/* --- changes */

static void put_key(struct strbuf *text, const char *name, const struct wireguard_key *key)
{
	char hex[2 * WIREGUARD_KEY_BYTES + 1];

	sodium_bin2hex(hex, sizeof(hex), key->bytes, sizeof(key->bytes));
	strbuf_printf(text, "%s=%s\n", name, hex);
	sodium_memzero(hex, sizeof(hex));
}

static void put_values(struct strbuf *text, const struct wireguard_change *change)
{
	static const struct wireguard_key none;

	if (change->clear_preshared)
		put_key(text, "preshared_key", &none);
	if (change->set_endpoint) {
		_cleanup_free_ char *endpoint = address_format(&change->endpoint);

		strbuf_printf(text, "endpoint=%s\n", endpoint);
	}
	if (change->set_keepalive)
		strbuf_printf(text, "persistent_keepalive_interval=%d\n", change->keepalive);
	if (change->replace_allowed)
		strbuf_puts(text, "replace_allowed_ips=true\n");
	for (size_t i = 0; i < change->n_allowed; i++) {
		_cleanup_free_ char *prefix = prefix_text(&change->allowed[i]);

		strbuf_printf(text, "allowed_ip=%s\n", prefix);
	}
}

char *wireguard_print_set(const struct wireguard_changes *changes)
{
	struct strbuf text = { .secret = true };

	strbuf_puts(&text, "set=1\n");
	if (changes->set_key)
		put_key(&text, "private_key", &changes->private_key);
	if (changes->set_port)
		strbuf_printf(&text, "listen_port=%d\n", changes->port);
	if (changes->clear_mark)
		strbuf_puts(&text, "fwmark=0\n");
	for (size_t i = 0; i < changes->n_peers; i++) {
		const struct wireguard_change *change = &changes->peers[i];

		put_key(&text, "public_key", &change->key);
		if (change->remove)
			strbuf_puts(&text, "remove=true\n");
		else if (!change->add)
			strbuf_puts(&text, "update_only=true\n");
		put_values(&text, change);
	}
	strbuf_puts(&text, "\n");
	return strbuf_steal(&text);
}

/* --- the state of a device */

struct parsing {
	struct wireguard_device *device;
	struct wireguard_peer *peer; /* the current peer; NULL while reading the device's values */
	int error;		     /* the errno that the program reports; -1: not yet */
};

static bool read_key(const char *value, struct wireguard_key *ret)
{
	size_t size = 0;

	return strlen(value) == 2 * sizeof(ret->bytes) &&
	       sodium_hex2bin(ret->bytes, sizeof(ret->bytes), value, strlen(value), NULL, &size,
			      NULL) == 0 &&
	       size == sizeof(ret->bytes);
}

static bool read_number(const char *value, int64_t max, int64_t *ret)
{
	return int_parse(value, 0, max, ret) == 0;
}

static bool read_device_value(struct wireguard_device *device, const char *key, const char *value)
{
	int64_t number = 0;

	if (streq(key, "private_key"))
		return read_key(value, &device->private_key);
	if (streq(key, "listen_port")) {
		if (!read_number(value, UINT16_MAX, &number))
			return false;
		device->port = (int)number;
	} else if (streq(key, "fwmark")) {
		if (!read_number(value, UINT32_MAX, &number))
			return false;
		device->mark = (uint32_t)number;
	}
	return true;
}

/* Numeric keys of a peer. The seconds and nanoseconds of the last handshake are added into one
 * field. */
static const struct {
	const char *key;
	size_t offset;
	int64_t multiply, divide;
} counters[] = {
	{ "last_handshake_time_sec", offsetof(struct wireguard_peer, handshake), 1000000, 1 },
	{ "last_handshake_time_nsec", offsetof(struct wireguard_peer, handshake), 1, 1000 },
	{ "rx_bytes", offsetof(struct wireguard_peer, received), 1, 1 },
	{ "tx_bytes", offsetof(struct wireguard_peer, sent), 1, 1 },
};

/* Other keys are ignored. */
static bool read_counter(struct wireguard_peer *peer, const char *key, const char *value)
{
	for (size_t i = 0; i < ARRAY_SIZE(counters); i++) {
		uint64_t *counter = (uint64_t *)(void *)((char *)peer + counters[i].offset);
		int64_t number = 0;

		if (!streq(counters[i].key, key))
			continue;
		if (!read_number(value, INT64_MAX / counters[i].multiply, &number))
			return false;
		*counter += (uint64_t)(number * counters[i].multiply / counters[i].divide);
		break;
	}
	return true;
}

static bool read_preshared(struct wireguard_peer *peer, const char *value)
{
	static const struct wireguard_key none;
	struct wireguard_key key = none;
	bool valid = read_key(value, &key);

	peer->preshared = !wireguard_key_equal(&key, &none);
	wireguard_key_clear(&key);
	return valid;
}

static bool read_peer_value(struct wireguard_peer *peer, const char *key, const char *value)
{
	int64_t number = 0;

	if (streq(key, "preshared_key"))
		return read_preshared(peer, value);
	if (streq(key, "endpoint"))
		return address_parse(value, 0, &peer->endpoint) == 0;
	if (streq(key, "allowed_ip"))
		return prefix_parse(value, array_add(peer->allowed, peer->n_allowed)) == 0;
	if (!streq(key, "persistent_keepalive_interval"))
		return read_counter(peer, key, value);
	if (!read_number(value, UINT16_MAX, &number))
		return false;
	peer->keepalive = (int)number;
	return true;
}

static bool read_line(struct parsing *p, const char *key, const char *value)
{
	int64_t number = 0;

	if (streq(key, "errno")) {
		if (int_parse(value, INT16_MIN, INT16_MAX, &number) < 0)
			return false;
		p->error = (int)(number < 0 ? -number : number);
		return true;
	}
	if (streq(key, "public_key")) {
		p->peer = array_add(p->device->peers, p->device->n_peers);
		return read_key(value, &p->peer->key);
	}
	return p->peer ? read_peer_value(p->peer, key, value)
		       : read_device_value(p->device, key, value);
}

int wireguard_parse_get(char *text, struct wireguard_device *ret)
{
	struct wireguard_device device = { .port = 0 };
	struct parsing p = { .device = &device, .error = -1 };
	bool valid = true;

	for (char *line = text, *next; valid && line && *line && *line != '\n'; line = next) {
		char *end = strchr(line, '\n'), *equals = strchr(line, '=');

		valid = end && equals && equals < end;
		if (!valid)
			break;
		next = end + 1;
		*end = *equals = '\0';
		valid = read_line(&p, line, equals + 1);
	}
	if (!valid || p.error != 0) {
		wireguard_device_clear(&device);
		return valid && p.error > 0 ? -p.error : -EBADMSG;
	}
	*ret = device;
	return 0;
}

int wireguard_parse_errno(const char *text)
{
	struct parsing p = { .error = -1 };
	_cleanup_free_ char *value = NULL;

	if (!str_starts(text, "errno=") || !strchr(text, '\n'))
		return -EBADMSG;
	value = xstrndup(text + strlen("errno="), strcspn(text, "\n") - strlen("errno="));
	return read_line(&p, "errno", value) ? -p.error : -EBADMSG;
}

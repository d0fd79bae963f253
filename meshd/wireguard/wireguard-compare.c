/* Compares the wanted and actual states of a WireGuard device by merging their peers in key order
 * (pure). */
#include "meshd/wireguard/wireguard.h"

typedef const struct wireguard_peer *peer_ref;

static int by_key(const void *a, const void *b)
{
	const peer_ref *x = a, *y = b;

	return memcmp((*x)->key.bytes, (*y)->key.bytes, WIREGUARD_KEY_BYTES);
}

/* Returns the device's peers sorted by key; the caller frees the array. */
static peer_ref *sorted(const struct wireguard_device *device)
{
	peer_ref *refs = xcalloc(device->n_peers + 1, sizeof(*refs));

	for (size_t i = 0; i < device->n_peers; i++)
		refs[i] = &device->peers[i];
	qsort(refs, device->n_peers, sizeof(*refs), by_key);
	return refs;
}

static bool has(const struct wireguard_peer *peer, const struct prefix *prefix)
{
	for (size_t i = 0; i < peer->n_allowed; i++)
		if (prefix_equal(&peer->allowed[i], prefix))
			return true;
	return false;
}

/* Whether the allowed IPs of `actual` are a subset of those of `wanted`. */
static bool is_within(const struct wireguard_peer *actual, const struct wireguard_peer *wanted)
{
	for (size_t i = 0; i < actual->n_allowed; i++)
		if (!has(wanted, &actual->allowed[i]))
			return false;
	return true;
}

static void set_allowed(struct wireguard_change *change, const struct wireguard_peer *wanted,
			const struct wireguard_peer *actual)
{
	change->replace_allowed = !is_within(actual, wanted);
	for (size_t i = 0; i < wanted->n_allowed; i++)
		if (change->replace_allowed || !has(actual, &wanted->allowed[i]))
			*array_add(change->allowed, change->n_allowed) = wanted->allowed[i];
}

static void add_change(struct wireguard_changes *changes, const struct wireguard_change *change)
{
	if (change->add || change->remove || change->set_endpoint || change->set_keepalive ||
	    change->clear_preshared || change->replace_allowed || change->n_allowed)
		*array_add(changes->peers, changes->n_peers) = *change;
}

static void add(struct wireguard_changes *changes, const struct wireguard_peer *wanted)
{
	static const struct wireguard_peer none;
	struct wireguard_change change = {
		.key = wanted->key,
		.add = true,
		.set_endpoint = wanted->endpoint.length > 0,
		.endpoint = wanted->endpoint,
		.set_keepalive = wanted->keepalive > 0,
		.keepalive = wanted->keepalive,
	};

	set_allowed(&change, wanted, &none);
	add_change(changes, &change);
}

static void update(struct wireguard_changes *changes, const struct wireguard_peer *wanted,
		   const struct wireguard_peer *actual)
{
	struct wireguard_change change = {
		.key = wanted->key,
		.set_endpoint =
			wanted->endpoint.length &&
			(!actual->endpoint.length ||
			 (wanted->moved && !address_equal(&wanted->endpoint, &actual->endpoint))),
		.endpoint = wanted->endpoint,
		.set_keepalive = wanted->keepalive != actual->keepalive,
		.keepalive = wanted->keepalive,
		.clear_preshared = actual->preshared,
	};

	set_allowed(&change, wanted, actual);
	add_change(changes, &change);
}

static void drop(struct wireguard_changes *changes, const struct wireguard_peer *actual)
{
	const struct wireguard_change change = { .key = actual->key, .remove = true };

	add_change(changes, &change);
}

/* After a handshake attempt without an endpoint, WireGuard waits 5 s before it retries. Removing
 * and re-adding the peer starts a handshake at once. */
static bool must_recreate(const struct wireguard_peer *wanted, const struct wireguard_peer *actual)
{
	return wanted->endpoint.length && !actual->endpoint.length && !actual->handshake;
}

static void compare_peers(const struct wireguard_device *wanted,
			  const struct wireguard_device *actual, struct wireguard_changes *changes)
{
	_cleanup_free_ peer_ref *w = sorted(wanted), *a = sorted(actual);
	size_t i = 0, j = 0;

	while (i < wanted->n_peers || j < actual->n_peers) {
		int order = i >= wanted->n_peers   ? 1
			    : j >= actual->n_peers ? -1
						   : by_key(&w[i], &a[j]);

		if (order < 0)
			add(changes, w[i++]);
		else if (order > 0)
			drop(changes, a[j++]);
		else if (must_recreate(w[i], a[j]))
			drop(changes, a[j++]); /* the next iteration adds it again */
		else
			update(changes, w[i++], a[j++]);
	}
}

void wireguard_compare(const struct wireguard_device *wanted, const struct wireguard_device *actual,
		       struct wireguard_changes *ret)
{
	*ret = (struct wireguard_changes){
		.set_key = !wireguard_key_equal(&wanted->private_key, &actual->private_key),
		.private_key = wanted->private_key,
		.set_port = wanted->port != actual->port,
		.port = wanted->port,
		.clear_mark = actual->mark != 0,
	};
	compare_peers(wanted, actual, ret);
}

bool wireguard_has_changes(const struct wireguard_changes *changes)
{
	return changes->set_key || changes->set_port || changes->clear_mark || changes->n_peers;
}

void wireguard_changes_clear(struct wireguard_changes *changes)
{
	for (size_t i = 0; i < changes->n_peers; i++)
		free(changes->peers[i].allowed);
	free(changes->peers);
	wireguard_key_clear(&changes->private_key);
	*changes = (struct wireguard_changes){ .port = 0 };
}

const char *wireguard_change_reverts(const struct wireguard_change *change)
{
	if (change->add)
		return "removed";
	if (change->remove)
		return "added";
	if (change->replace_allowed || change->n_allowed)
		return "given different allowed IPs";
	if (change->clear_preshared)
		return "given a preshared key";
	if (change->set_keepalive)
		return "given a different keepalive interval";
	return "left without an endpoint";
}

/* WireGuard keys, IP prefixes and the state of a device (pure). */
#include "meshd/wireguard/wireguard.h"

#include <arpa/inet.h>
#include <sodium.h>

_Static_assert(WIREGUARD_KEY_BYTES == crypto_scalarmult_SCALARBYTES,
	       "WireGuard keys must be X25519 keys");
_Static_assert(WIREGUARD_KEY_BYTES == crypto_scalarmult_BYTES,
	       "WireGuard keys must be X25519 keys");

void wireguard_key_make(struct wireguard_key *ret)
{
	crypto_prepare();
	randombytes_buf(ret->bytes, sizeof(ret->bytes));
	ret->bytes[0] &= 248;
	ret->bytes[31] = (unsigned char)((ret->bytes[31] & 127) | 64);
}

void wireguard_key_public(const struct wireguard_key *private_key, struct wireguard_key *ret)
{
	crypto_prepare();
	crypto_scalarmult_base(ret->bytes, private_key->bytes);
}

bool wireguard_key_equal(const struct wireguard_key *a, const struct wireguard_key *b)
{
	return sodium_memcmp(a->bytes, b->bytes, sizeof(a->bytes)) == 0;
}

char *wireguard_key_text(const struct wireguard_key *key)
{
	return base64_text(key->bytes, sizeof(key->bytes));
}

int wireguard_key_parse(const char *text, struct wireguard_key *ret)
{
	struct wireguard_key key;
	const char *end = NULL;
	size_t size = 0;
	bool valid = text &&
		     sodium_base642bin(key.bytes, sizeof(key.bytes), text, strlen(text), NULL,
				       &size, &end, sodium_base64_VARIANT_ORIGINAL) == 0 &&
		     *end == '\0' && size == sizeof(key.bytes);

	if (valid)
		*ret = key;
	wireguard_key_clear(&key);
	return valid ? 0 : -EINVAL;
}

void wireguard_key_clear(struct wireguard_key *key)
{
	sodium_memzero(key, sizeof(*key));
}

void overlay_of(const struct wireguard_key *public_key, struct prefix *ret)
{
	*ret = (struct prefix){ .family = AF_INET6, .bits = 128, .bytes = { 0xfd } };
	memcpy(ret->bytes + 1, public_key->bytes, sizeof(ret->bytes) - 1);
}

char *overlay_text(const struct wireguard_key *public_key)
{
	char host[INET6_ADDRSTRLEN];
	struct prefix overlay;

	overlay_of(public_key, &overlay);
	return xstrdup(inet_ntop(AF_INET6, overlay.bytes, host, sizeof(host)));
}

void wireguard_device_clear(struct wireguard_device *device)
{
	for (size_t i = 0; i < device->n_peers; i++)
		free(device->peers[i].allowed);
	free(device->peers);
	wireguard_key_clear(&device->private_key);
	*device = (struct wireguard_device){ .port = 0 };
}

struct wireguard_peer *wireguard_find(const struct wireguard_device *device,
				      const struct wireguard_key *key)
{
	for (size_t i = 0; i < device->n_peers; i++)
		/* Public keys need no constant-time comparison. */
		if (memcmp(&device->peers[i].key, key, sizeof(*key)) == 0)
			return &device->peers[i];
	return NULL;
}

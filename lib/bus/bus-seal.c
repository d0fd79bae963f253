/* Encrypts replies and progress events for other machines with the requester's public key, because
 * nats-server 2.10 lets a member's leaf link subscribe to every subject. */
#include <sodium.h>

#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/model/namespace/deploy.h"

#define KEY_VARIANT sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define NONCE_BYTES crypto_aead_xchacha20poly1305_ietf_NPUBBYTES
#define OVERHEAD_BYTES (NONCE_BYTES + crypto_aead_xchacha20poly1305_ietf_ABYTES)
/* Maximum numbers of cached shared keys. During a deploy, leased receives replies from three
 * daemons on each machine. Each run of ployzctl has a new key, so few of those are needed again. */
#define DAEMONS_MAX 1024
#define OPERATORS_MAX 64

struct key_cache {
	struct map keys; /* a peer's public key → crypto_box_BEFORENMBYTES bytes */
	size_t max;
};

struct sealer {
	char *machine;
	char public_key[sodium_base64_ENCODED_LEN(crypto_box_PUBLICKEYBYTES, KEY_VARIANT)];
	unsigned char private_key[crypto_box_SECRETKEYBYTES];
	struct key_cache daemons, operators;
};

struct sealer *sealer_new(const char *machine)
{
	struct sealer *sealer = xcalloc(1, sizeof(*sealer));
	unsigned char key[crypto_box_PUBLICKEYBYTES];

	if (sodium_init() < 0)
		abort();
	sealer->machine = xstrdup(machine);
	sealer->daemons.max = DAEMONS_MAX;
	sealer->operators.max = OPERATORS_MAX;
	crypto_box_keypair(key, sealer->private_key);
	sodium_bin2base64(sealer->public_key, sizeof(sealer->public_key), key, sizeof(key),
			  KEY_VARIANT);
	return sealer;
}

static void shared_free(void *key)
{
	sodium_memzero(key, crypto_box_BEFORENMBYTES);
	free(key);
}

void sealer_free(struct sealer *sealer)
{
	if (!sealer)
		return;
	map_clear(&sealer->daemons.keys, shared_free);
	map_clear(&sealer->operators.keys, shared_free);
	sodium_memzero(sealer->private_key, sizeof(sealer->private_key));
	free(sealer->machine);
	free(sealer);
}

char *sealer_inbox(const struct sealer *sealer, const char *user)
{
	return xasprintf("_INBOX.%s.%s.%s", user, sealer->machine, sealer->public_key);
}

/* Returns the key shared with `peer`, valid until the next call, or NULL if `peer` is not a public
 * key. */
static const unsigned char *shared_key(const struct sealer *sealer, struct key_cache *cache,
				       const char *peer)
{
	unsigned char key[crypto_box_PUBLICKEYBYTES], *shared = map_get(&cache->keys, peer);
	size_t size;

	if (shared)
		return shared;
	if (sodium_base642bin(key, sizeof(key), peer, strlen(peer), NULL, &size, NULL,
			      KEY_VARIANT) < 0 ||
	    size != sizeof(key))
		return NULL;
	shared = xmalloc(crypto_box_BEFORENMBYTES);
	if (crypto_box_beforenm(shared, key, sealer->private_key) < 0) {
		free(shared);
		return NULL;
	}
	if (cache->keys.count >= cache->max)
		map_clear(&cache->keys, shared_free);
	map_put(&cache->keys, peer, shared);
	return shared;
}

/* Returns NULL if the message stays on this machine, or the inbox contains no key, as is the case
 * for standard NATS clients and guests. With `confidential`, a message is sealed on this machine
 * too, because all operators may subscribe to the same subjects. */
static const unsigned char *inbox_key(struct sealer *sealer, const char *inbox, bool confidential)
{
	_cleanup_free_ char *machine = subject_inbox_machine(inbox);
	_cleanup_(strv_freep) char **words = NULL;

	if (!sealer || !machine || (streq(machine, sealer->machine) && !confidential))
		return NULL;
	words = strv_split(inbox, ".");
	return shared_key(sealer,
			  streq(words[1], USER_OPERATOR) ? &sealer->operators : &sealer->daemons,
			  words[3]);
}

static int publish(struct bus *bus, const unsigned char *key, const char *subject,
		   const struct bus_headers *headers, const char *text)
{
	struct bus_headers visible = { .keys = { HEADER_SEALED }, .count = 1 };
	_cleanup_free_ unsigned char *sealed = NULL;
	size_t size = strlen(text);

	if (!key)
		return bus_publish(bus, subject, NULL, headers, text, size);
	visible.values[0] = bus->sealer->public_key;
	for (size_t i = 0; headers && i < headers->count; i++)
		if (!str_starts(headers->keys[i], HEADER_ERROR)) {
			visible.keys[visible.count] = headers->keys[i];
			visible.values[visible.count++] = headers->values[i];
		}
	sealed = xmalloc(size + OVERHEAD_BYTES);
	randombytes_buf(sealed, NONCE_BYTES);
	/* The subject is authenticated, so a captured message cannot be replayed as the reply to
	 * another request. */
	crypto_aead_xchacha20poly1305_ietf_encrypt(
		sealed + NONCE_BYTES, NULL, (const unsigned char *)text, size,
		(const unsigned char *)subject, strlen(subject), NULL, sealed, key);
	return bus_publish(bus, subject, NULL, &visible, sealed, size + OVERHEAD_BYTES);
}

/* A reply to an operator may have a ticket. */
int bus_publish_for(struct bus *bus, const char *inbox, const char *subject,
		    const struct bus_headers *headers, const char *text)
{
	const bool confidential = str_starts(subject, "_INBOX." USER_OPERATOR ".");

	return publish(bus, inbox_key(bus->sealer, inbox, confidential), subject, headers, text);
}

int bus_event_for(struct bus *bus, enum subject_id subject, const char *inbox, const char *id,
		  const void *object)
{
	_cleanup_free_ char *machine = subject_inbox_machine(inbox);
	_cleanup_free_ char *name = subject_make(subject, machine, id);
	_cleanup_free_ char *text = codec_print(subjects[subject].request, object);
	const bool is_output = subject == SUBJECT_PROGRESS &&
			       ((const struct progress *)object)->kind == PROGRESS_LINE;

	return publish(bus, inbox_key(bus->sealer, inbox, is_output), name, NULL, text);
}

bool bus_is_sealed(const struct bus_message *message)
{
	/* The header alone is not enough: the writer of a stream entry can forge it. Delivered
	 * entries always have a reply subject, so bus_is_event() excludes them. */
	return bus_is_event(message) && bus_header(message, HEADER_SEALED);
}

char *sealer_open(struct sealer *sealer, struct bus_message *message)
{
	const unsigned char *key =
		shared_key(sealer, &sealer->daemons, bus_header(message, HEADER_SEALED));
	const unsigned char *sealed = (const unsigned char *)message->data;
	_cleanup_free_ char *text = NULL;

	if (!key || message->size < OVERHEAD_BYTES)
		return NULL;
	text = xcalloc(message->size - OVERHEAD_BYTES + 1, 1);
	if (crypto_aead_xchacha20poly1305_ietf_decrypt(
		    (unsigned char *)text, NULL, NULL, sealed + NONCE_BYTES,
		    message->size - NONCE_BYTES, (const unsigned char *)message->subject,
		    strlen(message->subject), sealed, key) < 0)
		return NULL;
	message->data = text;
	message->size -= OVERHEAD_BYTES;
	return steal(text);
}

/* Encrypts and decrypts secret values and their keys with libsodium (pure). */
#include "lib/crypto/secret.h"

#include <errno.h>
#include <sodium.h>

#include "lib/base/str.h"

#define NONCE_BYTES crypto_aead_xchacha20poly1305_ietf_NPUBBYTES
#define TAG_BYTES crypto_aead_xchacha20poly1305_ietf_ABYTES
#define WRAPPED_BYTES (SECRET_KEY_BYTES + crypto_box_SEALBYTES)
#define SEALED_MAX (NONCE_BYTES + SECRET_VALUE_MAX + TAG_BYTES)

_Static_assert(SECRET_KEY_BYTES == crypto_box_SECRETKEYBYTES, "all keys must have the same length");
_Static_assert(SECRET_KEY_BYTES == crypto_box_PUBLICKEYBYTES, "all keys must have the same length");
_Static_assert(SECRET_KEY_BYTES == crypto_aead_xchacha20poly1305_ietf_KEYBYTES,
	       "all keys must have the same length");

/* Returns false if the text is not valid base64 or decodes to more than `max` bytes. */
static bool decode(const char *text, unsigned char *bytes, size_t max, size_t *ret_size)
{
	const char *end = NULL;

	return text &&
	       sodium_base642bin(bytes, max, text, strlen(text), NULL, ret_size, &end,
				 sodium_base64_VARIANT_ORIGINAL) == 0 &&
	       *end == '\0';
}

static bool decode_exactly(const char *text, unsigned char *bytes, size_t size)
{
	size_t got;

	return decode(text, bytes, size, &got) && got == size;
}

char *secret_private_key(void)
{
	unsigned char key[SECRET_KEY_BYTES];
	char *text;

	crypto_prepare();
	randombytes_buf(key, sizeof(key));
	text = base64_text(key, sizeof(key));
	sodium_memzero(key, sizeof(key));
	return text;
}

char *secret_public_key(const char *private_key)
{
	unsigned char secret[SECRET_KEY_BYTES], public[SECRET_KEY_BYTES];
	char *text = NULL;

	crypto_prepare();
	if (decode_exactly(private_key, secret, sizeof(secret)) &&
	    crypto_scalarmult_base(public, secret) == 0)
		text = base64_text(public, sizeof(public));
	sodium_memzero(secret, sizeof(secret));
	return text;
}

/* Names cannot contain a slash, so the result is unambiguous. */
static char *associated_data(const struct secret_about *about)
{
	return xasprintf("%s/%s/%lld", about->ns, about->name, (long long)about->version);
}

char *secret_seal(const struct secret_about *about, const void *value, size_t size,
		  struct secret_value_key *ret_key)
{
	_cleanup_free_ char *data = associated_data(about);
	_cleanup_free_ unsigned char *sealed = NULL;
	unsigned long long length;

	if (size > SECRET_VALUE_MAX)
		return NULL;
	crypto_prepare();
	sealed = xmalloc(NONCE_BYTES + size + TAG_BYTES);
	randombytes_buf(ret_key->bytes, sizeof(ret_key->bytes));
	randombytes_buf(sealed, NONCE_BYTES);
	crypto_aead_xchacha20poly1305_ietf_encrypt(sealed + NONCE_BYTES, &length, value, size,
						   (const unsigned char *)data, strlen(data), NULL,
						   sealed, ret_key->bytes);
	return base64_text(sealed, NONCE_BYTES + length);
}

int secret_open(const struct secret_about *about, const char *sealed,
		const struct secret_value_key *key, char **ret_value, size_t *ret_size)
{
	_cleanup_free_ char *data = associated_data(about);
	_cleanup_free_ unsigned char *bytes = xmalloc(SEALED_MAX);
	unsigned long long length;
	_cleanup_free_ unsigned char *value = NULL;
	size_t size;

	crypto_prepare();
	if (!decode(sealed, bytes, SEALED_MAX, &size) || size < NONCE_BYTES + TAG_BYTES)
		return -EINVAL;
	value = xcalloc(1, size);
	if (crypto_aead_xchacha20poly1305_ietf_decrypt(
		    value, &length, NULL, bytes + NONCE_BYTES, size - NONCE_BYTES,
		    (const unsigned char *)data, strlen(data), bytes, key->bytes) < 0)
		return -EBADMSG;
	*ret_value = (char *)steal(value);
	*ret_size = length;
	return 0;
}

char *secret_wrap(const struct secret_value_key *key, const char *public_key)
{
	unsigned char public[SECRET_KEY_BYTES], wrapped[WRAPPED_BYTES];

	crypto_prepare();
	/* crypto_box_seal() rejects public keys that would make the shared secret predictable. */
	if (!decode_exactly(public_key, public, sizeof(public)) ||
	    crypto_box_seal(wrapped, key->bytes, sizeof(key->bytes), public) < 0)
		return NULL;
	return base64_text(wrapped, sizeof(wrapped));
}

int secret_unwrap(const char *wrapped, const char *private_key, struct secret_value_key *ret)
{
	unsigned char bytes[WRAPPED_BYTES], secret[SECRET_KEY_BYTES], public[SECRET_KEY_BYTES];
	int r = -EINVAL;

	crypto_prepare();
	if (decode_exactly(wrapped, bytes, sizeof(bytes)) &&
	    decode_exactly(private_key, secret, sizeof(secret)) &&
	    crypto_scalarmult_base(public, secret) == 0)
		r = crypto_box_seal_open(ret->bytes, bytes, sizeof(bytes), public, secret) < 0
			    ? -EACCES
			    : 0;
	sodium_memzero(secret, sizeof(secret));
	return r;
}

void secret_value_free(char *value, size_t size)
{
	if (value)
		sodium_memzero(value, size);
	free(value);
}

void secret_text_free(char *text)
{
	secret_value_free(text, text ? strlen(text) : 0);
}

void secret_key_clear(struct secret_value_key *key)
{
	sodium_memzero(key->bytes, sizeof(key->bytes));
}

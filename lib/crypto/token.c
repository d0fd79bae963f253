/* Encodes and decodes join tokens, and derives the guest's keys from them (pure). */
#include "lib/crypto/token.h"

#include <errno.h>
#include <sodium.h>

#include "lib/base/str.h"
#include "lib/crypto/nkey.h"
#include "lib/crypto/secret.h"
#include "lib/crypto/signature.h"

/* The character after the prefix is the format version. */
#define PREFIX "ployz-"
#define VERSION '1'
#define ID_LENGTH 12 /* length of an id from id_new() */
#define CHECK_BYTES 8
#define TEXT_MAX 64 /* longest text field: an IPv6 address with port, or a machine id */
#define BYTES_MAX 1024
#define HINT "copy the whole token, or create another one with `ployzctl machine invite`"

/* The payload, in this order: id, public key, fingerprint, secret, machine, number of endpoints,
 * each endpoint; then a truncated SHA-256 of those fields. Machine and endpoints have a length
 * prefix. */
struct bytes {
	unsigned char data[BYTES_MAX];
	size_t size, at;
	bool failed; /* a field does not fit or is missing */
};

static void put(struct bytes *to, const void *data, size_t size)
{
	if (size > sizeof(to->data) - to->size) {
		to->failed = true;
		return;
	}
	memcpy(to->data + to->size, data, size);
	to->size += size;
}

/* Returns the next `size` bytes, or NULL. After one failure, all further reads fail. */
static const unsigned char *take(struct bytes *from, size_t size)
{
	const unsigned char *at = from->data + from->at;

	if (from->failed || size > from->size - from->at) {
		from->failed = true;
		return NULL;
	}
	from->at += size;
	return at;
}

static char *base64(const unsigned char *bytes, size_t size, int variant)
{
	size_t length = sodium_base64_encoded_len(size, variant);
	char *text = xmalloc(length);

	return sodium_bin2base64(text, length, bytes, size, variant);
}

static void put_key(struct bytes *to, const char *key)
{
	unsigned char bytes[SECRET_KEY_BYTES];
	size_t size = 0;
	const char *end = NULL;

	if (!key ||
	    sodium_base642bin(bytes, sizeof(bytes), key, strlen(key), NULL, &size, &end,
			      sodium_base64_VARIANT_ORIGINAL) != 0 ||
	    *end || size != sizeof(bytes))
		to->failed = true;
	put(to, bytes, sizeof(bytes));
	sodium_memzero(bytes, sizeof(bytes));
}

static char *take_key(struct bytes *from)
{
	const unsigned char *bytes = take(from, SECRET_KEY_BYTES);

	return bytes ? base64(bytes, SECRET_KEY_BYTES, sodium_base64_VARIANT_ORIGINAL) : NULL;
}

static void check_of(const struct bytes *payload, size_t size, unsigned char *ret)
{
	unsigned char hash[crypto_hash_sha256_BYTES];

	crypto_hash_sha256(hash, payload->data, size);
	memcpy(ret, hash, CHECK_BYTES);
}

/* --- keys */

char *token_secret(void)
{
	return secret_private_key();
}

char *token_signing_key(const char *secret)
{
	_cleanup_(secret_text_freep) char *text = NULL;
	_cleanup_(secret_text_freep) char *public = secret_public_key(secret);

	if (!public)
		return NULL;
	text = xasprintf("ployz guest 1\n%s\n", secret);
	return hash_hex(text, strlen(text));
}

char *token_bus_seed(const char *secret)
{
	_cleanup_(signature_key_freep) char *key = token_signing_key(secret);
	unsigned char bytes[NKEY_BYTES];
	char *seed;

	if (!key)
		return NULL;
	sodium_hex2bin(bytes, sizeof(bytes), key, strlen(key), NULL, NULL, NULL);
	seed = nkey_seed_text(bytes);
	sodium_memzero(bytes, sizeof(bytes));
	return seed;
}

char *token_fingerprint(const char *store)
{
	_cleanup_free_ char *text = xasprintf("ployz store 1\n%s\n", store), *hash = NULL;

	hash = hash_hex(text, strlen(text));
	return xstrndup(hash, 2 * TOKEN_FINGERPRINT_BYTES);
}

/* --- the text */

static void put_fingerprint(struct bytes *to, const char *fingerprint)
{
	unsigned char bytes[TOKEN_FINGERPRINT_BYTES];
	size_t size = 0;

	if (!fingerprint || strlen(fingerprint) != 2 * sizeof(bytes) ||
	    sodium_hex2bin(bytes, sizeof(bytes), fingerprint, strlen(fingerprint), NULL, &size,
			   NULL) != 0 ||
	    size != sizeof(bytes)) {
		to->failed = true;
		return;
	}
	put(to, bytes, sizeof(bytes));
}

static void put_text(struct bytes *to, const char *text)
{
	size_t length = strlen(text);
	unsigned char byte = (unsigned char)length;

	to->failed |= length == 0 || length > TEXT_MAX;
	put(to, &byte, 1);
	put(to, text, length);
}

static void put_endpoints(struct bytes *to, char *const *endpoints)
{
	size_t count = strv_count(endpoints);
	unsigned char byte = (unsigned char)count;

	to->failed |= count == 0 || count > TOKEN_ENDPOINTS_MAX;
	put(to, &byte, 1);
	for (; endpoints && *endpoints && !to->failed; endpoints++)
		put_text(to, *endpoints);
}

char *token_print(const struct token *token)
{
	struct bytes payload = { .size = 0 };
	unsigned char check[CHECK_BYTES];
	_cleanup_(secret_text_freep) char *encoded = NULL;
	char *text = NULL;

	crypto_prepare();
	if (!token->invite || strlen(token->invite) != ID_LENGTH || !name_valid(token->invite) ||
	    !name_valid(token->machine))
		return NULL;
	put(&payload, token->invite, ID_LENGTH);
	put_key(&payload, token->public_key);
	put_fingerprint(&payload, token->fingerprint);
	put_key(&payload, token->secret);
	put_text(&payload, token->machine);
	put_endpoints(&payload, token->endpoints);
	check_of(&payload, payload.size, check);
	put(&payload, check, sizeof(check));
	if (!payload.failed) {
		encoded = base64(payload.data, payload.size,
				 sodium_base64_VARIANT_URLSAFE_NO_PADDING);
		text = xasprintf(PREFIX "%c%s", VERSION, encoded);
	}
	sodium_memzero(&payload, sizeof(payload));
	return text;
}

static bool take_text(struct bytes *from, size_t length, char **ret)
{
	const unsigned char *bytes = take(from, length);

	for (size_t i = 0; bytes && i < length; i++)
		if (bytes[i] <= ' ' || bytes[i] >= 0x7f)
			return false;
	*ret = bytes ? xstrndup((const char *)bytes, length) : NULL;
	return bytes;
}

static bool take_sized(struct bytes *from, char **ret)
{
	const unsigned char *length = take(from, 1);

	return length && *length > 0 && *length <= TEXT_MAX && take_text(from, *length, ret);
}

static bool take_endpoints(struct bytes *from, char ***ret)
{
	const unsigned char *count = take(from, 1);

	if (!count || *count == 0 || *count > TOKEN_ENDPOINTS_MAX)
		return false;
	for (size_t i = 0; i < *count; i++) {
		char *endpoint;

		if (!take_sized(from, &endpoint))
			return false;
		strv_push(ret, endpoint);
	}
	return true;
}

static bool take_token(struct bytes *from, struct token *token)
{
	const unsigned char *fingerprint;

	if (!take_text(from, ID_LENGTH, &token->invite) || !name_valid(token->invite))
		return false;
	token->public_key = take_key(from);
	fingerprint = take(from, TOKEN_FINGERPRINT_BYTES);
	if (!fingerprint)
		return false;
	token->fingerprint = hex_text(fingerprint, TOKEN_FINGERPRINT_BYTES);
	token->secret = take_key(from);
	if (!take_sized(from, &token->machine) || !name_valid(token->machine))
		return false;
	return take_endpoints(from, &token->endpoints) && from->at == from->size;
}

/* Decodes the payload, and verifies and strips its checksum. */
static bool decode(const char *text, struct bytes *ret)
{
	unsigned char check[CHECK_BYTES];
	const char *end = NULL;

	if (sodium_base642bin(ret->data, sizeof(ret->data), text, strlen(text), NULL, &ret->size,
			      &end, sodium_base64_VARIANT_URLSAFE_NO_PADDING) != 0 ||
	    *end || ret->size <= CHECK_BYTES)
		return false;
	ret->size -= CHECK_BYTES;
	check_of(ret, ret->size, check);
	return memcmp(check, ret->data + ret->size, CHECK_BYTES) == 0;
}

int token_parse(const char *text, struct token **ret, struct failure *failure)
{
	_cleanup_(token_freep) struct token *token = xcalloc(1, sizeof(*token));
	struct bytes payload = { .size = 0 };
	bool valid;

	crypto_prepare();
	if (!str_starts(text, PREFIX))
		return failure_set(failure, FAILURE_INVALID, HINT,
				   "cannot use the token: it does not begin with " PREFIX);
	text += strlen(PREFIX);
	if (*text && *text != VERSION)
		return failure_set(failure, FAILURE_INVALID,
				   "install the Ployz version that the cluster runs",
				   "cannot use the token: it is from a different version");
	valid = *text && decode(text + 1, &payload) && take_token(&payload, token);
	sodium_memzero(&payload, sizeof(payload));
	if (!valid)
		return failure_set(failure, FAILURE_INVALID, HINT,
				   "cannot use the token: it is incomplete or was modified");
	*ret = steal(token);
	return 0;
}

void token_free(struct token *token)
{
	if (!token)
		return;
	free(token->invite);
	free(token->machine);
	free(token->public_key);
	strv_free(token->endpoints);
	free(token->fingerprint);
	secret_text_free(token->secret);
	free(token);
}

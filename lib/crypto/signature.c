/* Creates operators' ed25519 keys, and signs and verifies requests (pure). */
#include "lib/crypto/signature.h"

#include <sodium.h>

#include "lib/base/str.h"

_Static_assert(SIGNATURE_KEY_LENGTH == 2 * crypto_sign_SEEDBYTES,
	       "public and private keys must have the same length");
_Static_assert(SIGNATURE_KEY_LENGTH == 2 * crypto_sign_PUBLICKEYBYTES,
	       "public and private keys must have the same length");

struct key_pair {
	unsigned char public[crypto_sign_PUBLICKEYBYTES];
	unsigned char secret[crypto_sign_SECRETKEYBYTES];
};

/* Returns false if the text is not exactly `size` bytes in hex. */
static bool decode(const char *text, unsigned char *bytes, size_t size)
{
	size_t got = 0;

	return text && strlen(text) == 2 * size &&
	       sodium_hex2bin(bytes, size, text, 2 * size, NULL, &got, NULL) == 0 && got == size;
}

static bool key_pair(const char *private_key, struct key_pair *ret)
{
	unsigned char seed[crypto_sign_SEEDBYTES];
	bool valid;

	crypto_prepare();
	valid = decode(private_key, seed, sizeof(seed));
	if (valid)
		crypto_sign_seed_keypair(ret->public, ret->secret, seed);
	sodium_memzero(seed, sizeof(seed));
	return valid;
}

char *signature_text(const struct signed_request *request)
{
	_cleanup_free_ char *hash = hash_hex(request->data, request->size);
	_cleanup_free_ char *schedule =
		request->schedule ? xasprintf("schedule %s\n", request->schedule) : NULL;

	return xasprintf("ployz request 1\noperator %s\nchallenge %s\nsubject %s\nreply %s\n"
			 "sha256 %s\n%s",
			 request->operator_, request->challenge, request->subject, request->reply,
			 hash, schedule ?: "");
}

char *signature_private_key(void)
{
	return hex_random(crypto_sign_SEEDBYTES);
}

char *signature_public_key(const char *private_key)
{
	struct key_pair pair;
	char *text = NULL;

	if (key_pair(private_key, &pair))
		text = hex_text(pair.public, sizeof(pair.public));
	sodium_memzero(&pair, sizeof(pair));
	return text;
}

bool signature_key_valid(const char *public_key)
{
	unsigned char key[crypto_sign_PUBLICKEYBYTES], curve[crypto_scalarmult_curve25519_BYTES];

	crypto_prepare();
	/* The conversion refuses every point outside the main subgroup. */
	return decode(public_key, key, sizeof(key)) &&
	       crypto_sign_ed25519_pk_to_curve25519(curve, key) == 0;
}

char *signature_make(const char *private_key, const char *text)
{
	unsigned char signature[crypto_sign_BYTES];
	struct key_pair pair;
	char *made = NULL;

	if (key_pair(private_key, &pair)) {
		crypto_sign_detached(signature, NULL, (const unsigned char *)text, strlen(text),
				     pair.secret);
		made = hex_text(signature, sizeof(signature));
	}
	sodium_memzero(&pair, sizeof(pair));
	return made;
}

bool signature_valid(const char *public_key, const char *text, const char *signature)
{
	unsigned char key[crypto_sign_PUBLICKEYBYTES], bytes[crypto_sign_BYTES];

	crypto_prepare();
	return decode(public_key, key, sizeof(key)) && decode(signature, bytes, sizeof(bytes)) &&
	       crypto_sign_verify_detached(bytes, (const unsigned char *)text, strlen(text), key) ==
		       0;
}

void signature_key_free(char *private_key)
{
	if (private_key)
		sodium_memzero(private_key, strlen(private_key));
	free(private_key);
}

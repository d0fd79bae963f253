/* Builds the CONNECT line of a leaf link that signs in with an nkey. */
#ifndef PLOYZ_TESTS_LEAF_H
#define PLOYZ_TESTS_LEAF_H

#include <sodium.h>

#include "lib/base/str.h"
#include "lib/crypto/nkey.h"

/* `info` is the server's first line, with the nonce to sign. Returns NULL if either argument is
 * invalid. */
static inline char *leaf_connect(const char *info, const char *seed)
{
	_cleanup_free_ char *key = nkey_public(seed), *nonce = NULL;
	const char *at = strstr(info, "\"nonce\":\"");
	unsigned char bytes[NKEY_BYTES], public_key[crypto_sign_PUBLICKEYBYTES],
		secret[crypto_sign_SECRETKEYBYTES], signature[crypto_sign_BYTES];
	char text[sodium_base64_ENCODED_LEN(sizeof(signature),
					    sodium_base64_VARIANT_URLSAFE_NO_PADDING)];

	if (!at || !key || nkey_seed_parse(seed, bytes) < 0)
		return NULL;
	at += strlen("\"nonce\":\"");
	nonce = xstrndup(at, strcspn(at, "\""));
	crypto_sign_seed_keypair(public_key, secret, bytes);
	crypto_sign_detached(signature, NULL, (const unsigned char *)nonce, strlen(nonce), secret);
	sodium_bin2base64(text, sizeof(text), signature, sizeof(signature),
			  sodium_base64_VARIANT_URLSAFE_NO_PADDING);
	return xasprintf(
		"CONNECT {\"nkey\":\"%s\",\"sig\":\"%s\",\"headers\":true,\"name\":\"local\"}"
		"\r\n",
		key, text);
}

#endif

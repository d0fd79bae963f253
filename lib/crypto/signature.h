/* Signs and verifies operators' requests with ed25519 keys (pure). Keys and signatures are
 * hex-encoded; a private key is the 32-byte seed. */
#ifndef PLOYZ_SIGNATURE_H
#define PLOYZ_SIGNATURE_H

#include "lib/base/mem.h"

#define SIGNATURE_KEY_LENGTH 64 /* length of a public or private key in hex digits */

/* The fields that a signature covers. */
struct signed_request {
	const char *operator_;
	const char *challenge; /* issued by the receiving daemon; see lib/crypto/challenge.h */
	const char *subject;   /* names machine, daemon and verb */
	const char *reply;
	const void *data; /* the body */
	size_t size;
	const char *schedule; /* whose run sends the request, or NULL */
};
/* Returns the text to sign, owned by the caller: one line per field, with the body replaced by its
 * SHA-256 hash. Names and subjects are validated earlier, so no value contains a newline. */
char *signature_text(const struct signed_request *request);

/* Generates a private key; free it with signature_key_free(). */
char *signature_private_key(void);
/* Derives the public key from a private key; the caller owns the result. Returns NULL if the text
 * is not a key. */
char *signature_public_key(const char *private_key);
/* Whether the text is a valid public key; weak keys, for which signatures can be forged, are
 * rejected. */
bool signature_key_valid(const char *public_key);
/* Signs `text`; the caller owns the result. Returns NULL if `private_key` is not a key. */
[[nodiscard]] char *signature_make(const char *private_key, const char *text);
/* Whether the owner of `public_key` has signed this text. */
[[nodiscard]] bool signature_valid(const char *public_key, const char *text, const char *signature);
/* Wipes and frees the key. Accepts NULL. */
void signature_key_free(char *private_key);
DEFINE_CLEANUP(char, signature_key_free);

#endif

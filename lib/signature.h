/* Signs and verifies operators' requests with ed25519 keys (pure). Keys and signatures are hex
 * digits; a private key is the 32-byte seed. */
#ifndef PLOYZ_SIGNATURE_H
#define PLOYZ_SIGNATURE_H

#include "lib/mem.h"

#define SIGNATURE_KEY_LENGTH 64 /* characters of a public or a private key */

/* The fields that a signature covers. */
struct signed_request {
	const char *operator_;
	const char *challenge; /* issued by the receiving daemon; see lib/challenge.h */
	const char *subject;   /* names machine, daemon and verb */
	const char *reply;
	const void *data; /* the body */
	size_t size;
};
/* Returns the text to sign, owned by the caller: one line per field, with the body as its SHA-256.
 * Names and subjects are validated earlier, so no value contains a newline. */
char *signature_text(const struct signed_request *request);

/* A new private key; owned by the caller, freed with signature_key_free. */
char *signature_private_key(void);
/* The public key of a private one; owned by the caller. Returns NULL if the text is not a key. */
char *signature_public_key(const char *private_key);
/* Whether the text is a valid public key; weak keys, for which signatures can be forged, are
 * rejected. */
bool signature_key_valid(const char *public_key);
/* The signature of a text; owned by the caller. Returns NULL if `private_key` is not a key. */
char *signature_make(const char *private_key, const char *text);
/* Whether the owner of `public_key` has signed this text. */
bool signature_valid(const char *public_key, const char *text, const char *signature);
/* Wipes and frees the key. Accepts NULL. */
void signature_key_free(char *private_key);
DEFINE_CLEANUP(char, signature_key_free);

#endif

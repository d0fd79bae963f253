/* NATS user nkeys, the ed25519 keys with which machines authenticate to a nats-server (pure).
 *
 * The text form is the base32 encoding of a type prefix, the 32-byte key and a checksum; see
 * github.com/nats-io/nkeys. */
#ifndef PLOYZ_NKEY_H
#define PLOYZ_NKEY_H

#include "lib/base/mem.h"

#define NKEY_BYTES 32	    /* size of a public key and of a seed */
#define NKEY_LENGTH 56	    /* length of an encoded public key: `U…` */
#define NKEY_SEED_LENGTH 58 /* length of an encoded seed: `SU…` */

/* Returns a new seed (the private key); free it with free_wiped(). */
char *nkey_seed_new(void);
/* Encodes NKEY_BYTES bytes as a seed; free it with free_wiped(). */
char *nkey_seed_text(const unsigned char *bytes);
/* The public key of a seed; owned by the caller. Returns NULL if the text is not a user seed. */
char *nkey_public(const char *seed);
/* The same for an operator's public key, as in signature.h; NULL if the text is not one. */
char *nkey_of_operator(const char *public_key);
/* These functions decode a user's public key or seed into NKEY_BYTES bytes. They return 0, or
 * -EINVAL if the text is invalid. */
int nkey_parse(const char *key, unsigned char *ret);
int nkey_seed_parse(const char *seed, unsigned char *ret);
bool nkey_valid(const char *key);

#endif

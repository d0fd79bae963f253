/* Nkey (pure): the ed25519 keys with which machines sign in at a nats-server, in its text form
 * (base32 of a type, 32 bytes and a checksum; github.com/nats-io/nkeys). Only keys of users are
 * used. */
#ifndef PLOYZ_NKEY_H
#define PLOYZ_NKEY_H

#include "lib/mem.h"

#define NKEY_BYTES 32	    /* of a public key and of a seed */
#define NKEY_LENGTH 56	    /* characters of a public key: `U…` */
#define NKEY_SEED_LENGTH 58 /* characters of a seed: `SU…` */

/* A new seed, the private half; owned by the caller, freed with free_wiped. */
char *nkey_seed_new(void);
/* The seed that consists of these NKEY_BYTES bytes; freed in the same way. */
char *nkey_seed_text(const unsigned char *bytes);
/* The public key of a seed; owned by the caller. NULL: the text is not a user's seed. */
char *nkey_public(const char *seed);
/* The NKEY_BYTES bytes of a user's public key, or of a user's seed. 0; -EINVAL: the text is not
 * one. */
int nkey_parse(const char *key, unsigned char *ret);
int nkey_seed_parse(const char *seed, unsigned char *ret);
bool nkey_valid(const char *key);

#endif

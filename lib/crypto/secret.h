/* Encrypts values so that only chosen machines and operators can decrypt them (pure).
 *
 * Each version of a secret has a random value key; the value is encrypted with it, and the value
 * key is sealed to the public key of each recipient. A sealed value can be decrypted only under the
 * namespace, name and version that it was sealed for. Keys and sealed data are base64 text. */
#ifndef PLOYZ_SECRET_H
#define PLOYZ_SECRET_H

#include "lib/base/mem.h"

#define SECRET_VALUE_MAX (64 * 1024) /* maximum size of a value, in bytes */
#define SECRET_KEY_BYTES 32

/* The identity to which a sealed value is bound. */
struct secret_about {
	const char *ns, *name;
	int64_t version;
};
struct secret_value_key {
	unsigned char bytes[SECRET_KEY_BYTES];
};

/* Generates a private key; free it with secret_text_free(). */
char *secret_private_key(void);
/* Derives the public key from a private key; the caller owns the result. Returns NULL if the text
 * is not a key. */
char *secret_public_key(const char *private_key);

/* Encrypts a value under a new value key; the caller owns the result. Returns NULL if the value
 * exceeds SECRET_VALUE_MAX bytes. */
char *secret_seal(const struct secret_about *about, const void *value, size_t size,
		  struct secret_value_key *ret_key);
/* Seals the value key to a recipient's public key; the caller owns the result. Returns NULL if
 * `public_key` is not a key. */
char *secret_wrap(const struct secret_value_key *key, const char *public_key);
/* Decrypts a value key. Returns 0, -EINVAL if the text is not a sealed key, or -EACCES if it was
 * not sealed to this private key. */
int secret_unwrap(const char *wrapped, const char *private_key, struct secret_value_key *ret);
/* Decrypts a value. *ret_value is NUL-terminated, and *ret_size excludes the NUL; the caller frees
 * the value with secret_value_free(). Returns 0, -EINVAL if the text is not a sealed value, or
 * -EBADMSG if the text was modified or belongs to another key, namespace, name or version. */
int secret_open(const struct secret_about *about, const char *sealed,
		const struct secret_value_key *key, char **ret_value, size_t *ret_size);

/* Both functions wipe and free their argument, and accept NULL. */
void secret_text_free(char *text);
void secret_value_free(char *value, size_t size);
/* Wipes a value key. */
void secret_key_clear(struct secret_value_key *key);
DEFINE_CLEANUP(char, secret_text_free);

#endif

/* Token (pure): the text that a new machine uses to join a cluster. The token contains a one-time
 * secret from which the guest's WireGuard key and signing key are derived. The cluster receives
 * only the public keys. */
#ifndef PLOYZ_TOKEN_H
#define PLOYZ_TOKEN_H

#include "lib/base/failure.h"

#define TOKEN_ENDPOINTS_MAX 8
#define TOKEN_FINGERPRINT_BYTES 16

struct token {
	char *invite;	   /* id of the invite's record */
	char *machine;	   /* id of the inviting machine */
	char *public_key;  /* WireGuard key of the inviting machine, base64 */
	char **endpoints;  /* WireGuard endpoints (address:port) of the inviting machine */
	char *fingerprint; /* fingerprint of the cluster, hex */
	char *secret;	   /* 32 random bytes, base64 */
};
void token_free(struct token *token);
DEFINE_CLEANUP(struct token, token_free);

/* Generates a secret, which is also the guest's WireGuard private key (X25519). Free it with
 * secret_text_free(). */
char *token_secret(void);
/* These functions derive the guest's ed25519 key from the secret, either for lib/crypto/signature
 * (free with signature_key_free()) or as a lib/crypto/nkey seed (free with free_wiped()). Both
 * return NULL if the secret is invalid. */
char *token_signing_key(const char *secret);
char *token_bus_seed(const char *secret);
/* Derives the fingerprint from the random id of a cluster's store; the caller owns it. */
char *token_fingerprint(const char *store);

/* Encodes the token as a single word; free it with secret_text_free(). Returns NULL if a field is
 * not valid. */
char *token_print(const struct token *token);
/* Parses a token. Returns 0, or -EINVAL with `failure` set if it is truncated or modified. */
int token_parse(const char *text, struct token **ret, struct failure *failure);

#endif

/* Declares the keys, certificates and passwords that certd reads and makes (part of certd.h). */
#ifndef PLOYZ_CERTD_X509_H
#define PLOYZ_CERTD_X509_H

#include <openssl/x509v3.h>

#include "lib/model/gateway/tls.h"
#include "lib/model/gateway/passwords.h"
#include "lib/ployz.h"

#define HOUR_S 3600LL
#define DAY_S (24 * HOUR_S)

DEFINE_CLEANUP(X509, X509_free);
DEFINE_CLEANUP(EVP_PKEY, EVP_PKEY_free);

/* --- bundle.c (pure): a certificate with its chain and its key */

/* HAProxy's smallest buffer must hold the command that loads a bundle. */
#define BUNDLE_MAX_BYTES 15000

struct bundle {
	X509 *leaf;
	EVP_PKEY *key;
	char *pem; /* the leaf, its issuers in order, and the key */
	struct certificate certificate;
};
/* Reads PEM blocks in any order, and ignores the text around them. Returns 0, or -EINVAL with a
 * failure whose message is only the reason. Clear the zeroed `ret` in both cases. */
int bundle_read(const char *text, size_t size, struct bundle *ret, struct failure *failure);
/* Checks that the certificate is for `host`, and valid at `now_s` unless that is 0. Returns like
 * bundle_read(). */
int bundle_check(const struct bundle *bundle, const char *host, int64_t now_s,
		 struct failure *failure);
void bundle_clear(struct bundle *bundle);
/* Both append PEM text. */
void bundle_add_certificate(struct strbuf *to, X509 *certificate);
void bundle_add_key(struct strbuf *to, EVP_PKEY *key);
/* Appends the contents of a memory BIO, and frees it. */
void bundle_add_bio(struct strbuf *to, BIO *bio);

/* --- x509.c: the results are PEM, to be freed with secret_text_free(); NULL if OpenSSL fails */

/* Returns a new P-256 key. */
char *x509_key_new(void);
/* Returns the thumbprint of such a key as base64url (RFC 7638), not as PEM. */
char *x509_thumbprint(const char *key);
/* Returns a signing request for one host. */
char *x509_request(const char *key, const char *host);
/* Returns a certificate and its new key: for a host, or of a new CA if `host` is NULL. It is
 * self-signed if `ca` is NULL. */
char *x509_issue(const struct bundle *ca, const char *host, int64_t now_s);

#endif

/* Makes keys, signing requests, and the certificates of the cluster's own CA, with OpenSSL. */
#include "certd/x509.h"

#include <openssl/core_names.h>
#include <openssl/pem.h>
#include <sodium.h>

#define TEMPORARY_NAME "Ployz temporary certificate"
#define CA_LIFE_S (20LL * 365 * DAY_S)
#define CA_START_S 1735689600LL /* 2025-01-01, before any cluster was created */
#define LEAF_LIFE_S (90 * DAY_S)
#define COMMON_NAME_MAX 64 /* RFC 5280 */
#define COORDINATE_BYTES 32
#define SERIAL_BITS 127
#define BASE64URL sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define COORDINATE_TEXT sodium_base64_ENCODED_LEN(COORDINATE_BYTES, BASE64URL)

DEFINE_CLEANUP(X509_REQ, X509_REQ_free);
DEFINE_CLEANUP(BIGNUM, BN_free);
DEFINE_CLEANUP(X509_EXTENSION, X509_EXTENSION_free);

static EVP_PKEY *key_read(const char *pem)
{
	BIO *bio = BIO_new_mem_buf(pem, -1);
	EVP_PKEY *key = bio ? PEM_read_bio_PrivateKey(bio, NULL, NULL, (void *)"") : NULL;

	BIO_free(bio);
	return key;
}

/* lego reads an account's key only in the traditional format. */
char *x509_key_new(void)
{
	_cleanup_(EVP_PKEY_freep) EVP_PKEY *key = EVP_EC_gen("P-256");
	struct strbuf pem = { .secret = true };
	BIO *bio = BIO_new(BIO_s_secmem());

	if (!key || !bio ||
	    !PEM_write_bio_PrivateKey_traditional(bio, key, NULL, NULL, 0, NULL, NULL)) {
		BIO_free(bio);
		return NULL;
	}
	bundle_add_bio(&pem, bio);
	return strbuf_steal(&pem);
}

static bool coordinate(const EVP_PKEY *key, const char *name, char text[static COORDINATE_TEXT])
{
	_cleanup_(BN_freep) BIGNUM *number = NULL;
	unsigned char bytes[COORDINATE_BYTES];

	return EVP_PKEY_get_bn_param(key, name, &number) &&
	       BN_bn2binpad(number, bytes, sizeof(bytes)) > 0 &&
	       sodium_bin2base64(text, COORDINATE_TEXT, bytes, sizeof(bytes), BASE64URL);
}

char *x509_thumbprint(const char *key)
{
	_cleanup_(EVP_PKEY_freep) EVP_PKEY *parsed = key_read(key);
	_cleanup_free_ char *jwk = NULL;
	char x[COORDINATE_TEXT], y[COORDINATE_TEXT], text[COORDINATE_TEXT];
	unsigned char hash[crypto_hash_sha256_BYTES];

	if (!parsed || !coordinate(parsed, OSSL_PKEY_PARAM_EC_PUB_X, x) ||
	    !coordinate(parsed, OSSL_PKEY_PARAM_EC_PUB_Y, y))
		return NULL;
	jwk = xasprintf("{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"%s\",\"y\":\"%s\"}", x, y);
	crypto_hash_sha256(hash, (const unsigned char *)jwk, strlen(jwk));
	return xstrdup(sodium_bin2base64(text, sizeof(text), hash, sizeof(hash), BASE64URL));
}

/* A longer host is named only by the alternative name. */
static bool set_name(X509_NAME *name, const char *common)
{
	return strlen(common) > COMMON_NAME_MAX ||
	       X509_NAME_add_entry_by_NID(name, NID_commonName, MBSTRING_UTF8,
					  (const unsigned char *)common, -1, -1, 0);
}

static char *alternative_name(const char *host)
{
	return xasprintf("%sDNS:%s", strlen(host) > COMMON_NAME_MAX ? "critical," : "", host);
}

char *x509_request(const char *key, const char *host)
{
	_cleanup_(EVP_PKEY_freep) EVP_PKEY *parsed = key_read(key);
	_cleanup_(X509_REQ_freep) X509_REQ *request = X509_REQ_new();
	_cleanup_free_ char *names = alternative_name(host);
	_cleanup_(X509_EXTENSION_freep) X509_EXTENSION *extension =
		X509V3_EXT_conf_nid(NULL, NULL, NID_subject_alt_name, names);
	STACK_OF(X509_EXTENSION) *extensions = sk_X509_EXTENSION_new_null();
	struct strbuf pem = STRBUF_INIT;
	BIO *bio = BIO_new(BIO_s_mem());
	const bool made = parsed && request && extension && bio &&
			  sk_X509_EXTENSION_push(extensions, extension) > 0 &&
			  set_name(X509_REQ_get_subject_name(request), host) &&
			  X509_REQ_add_extensions(request, extensions) &&
			  X509_REQ_set_pubkey(request, parsed) &&
			  X509_REQ_sign(request, parsed, EVP_sha256()) > 0 &&
			  PEM_write_bio_X509_REQ(bio, request);

	sk_X509_EXTENSION_free(extensions);
	if (!made) {
		BIO_free(bio);
		return NULL;
	}
	bundle_add_bio(&pem, bio);
	return strbuf_steal(&pem);
}

static bool add_extension(X509 *certificate, X509 *issuer, int id, const char *value)
{
	_cleanup_(X509_EXTENSION_freep) X509_EXTENSION *extension = NULL;
	X509V3_CTX context = { 0 };

	X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
	extension = X509V3_EXT_conf_nid(NULL, &context, id, value);
	return extension && X509_add_ext(certificate, extension, -1);
}

static bool add_extensions(X509 *certificate, X509 *issuer, const char *host)
{
	_cleanup_free_ char *names = host ? alternative_name(host) : NULL;

	if (!add_extension(certificate, issuer, NID_subject_key_identifier, "hash"))
		return false;
	if (!host)
		return add_extension(certificate, issuer, NID_basic_constraints,
				     "critical,CA:TRUE,pathlen:0") &&
		       add_extension(certificate, issuer, NID_key_usage,
				     "critical,keyCertSign,cRLSign");
	return add_extension(certificate, issuer, NID_basic_constraints, "critical,CA:FALSE") &&
	       add_extension(certificate, issuer, NID_key_usage, "critical,digitalSignature") &&
	       add_extension(certificate, issuer, NID_ext_key_usage, "serverAuth") &&
	       add_extension(certificate, issuer, NID_authority_key_identifier, "keyid:always") &&
	       add_extension(certificate, issuer, NID_subject_alt_name, names);
}

/* A host's certificate begins an hour earlier, for clients whose clocks are behind. Clients keep
 * the CA, so it must be valid now even if the clock is wrong by years, in either direction. */
static bool set_validity(X509 *certificate, bool is_ca, int64_t now_s)
{
	const int64_t start_s = is_ca ? CA_START_S : now_s - HOUR_S;
	const int64_t end_s = is_ca ? MAX2(now_s, CA_START_S) + CA_LIFE_S : now_s + LEAF_LIFE_S;

	return ASN1_TIME_set(X509_getm_notBefore(certificate), start_s) &&
	       ASN1_TIME_set(X509_getm_notAfter(certificate), end_s);
}

char *x509_issue(const struct bundle *ca, const char *host, int64_t now_s)
{
	_cleanup_(EVP_PKEY_freep) EVP_PKEY *key = EVP_EC_gen("P-256");
	_cleanup_(X509_freep) X509 *certificate = X509_new();
	_cleanup_(BN_freep) BIGNUM *serial = BN_new();
	_cleanup_free_ char *id = id_new(), *ca_name = xasprintf("Ployz local CA %s", id);
	const char *common = ca_name;
	X509 *issuer = ca ? ca->leaf : certificate;
	struct strbuf pem = { .secret = true };

	if (host)
		common = ca ? host : TEMPORARY_NAME;
	if (!key || !certificate || !serial || !X509_set_version(certificate, X509_VERSION_3) ||
	    !BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) ||
	    !BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) ||
	    !set_name(X509_get_subject_name(certificate), common) ||
	    !X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) ||
	    !set_validity(certificate, !host, now_s) || !X509_set_pubkey(certificate, key) ||
	    !add_extensions(certificate, issuer, host) ||
	    X509_sign(certificate, ca ? ca->key : key, EVP_sha256()) <= 0)
		return NULL;
	bundle_add_certificate(&pem, certificate);
	bundle_add_key(&pem, key);
	return strbuf_steal(&pem);
}

/* Reads a certificate, its chain and its key from PEM text as people save it (pure). */
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sodium.h>

#include "certd/x509.h"

#define BEGIN "-----BEGIN "
#define DASHES "-----"
#define CERTIFICATES_MAX 32
#define SECURITY_LEVEL 2 /* Debian's default, and so HAProxy's */
#define NAME_MAX_BYTES 256
#define NEXT_BOTH "store one PEM file with the certificate, its chain and its key"

struct blocks {
	X509 *certificates[CERTIFICATES_MAX]; /* NULL once it has its place in the chain */
	size_t count;
	EVP_PKEY *key;
};

static void blocks_clear(struct blocks *blocks)
{
	for (size_t i = 0; i < blocks->count; i++)
		X509_free(blocks->certificates[i]);
	EVP_PKEY_free(blocks->key);
	ERR_clear_error();
}

void bundle_clear(struct bundle *bundle)
{
	X509_free(bundle->leaf);
	EVP_PKEY_free(bundle->key);
	secret_text_free(bundle->pem);
	codec_clear(&certificate_schema, &bundle->certificate);
	*bundle = (struct bundle){ .leaf = NULL };
}

void bundle_add_bio(struct strbuf *to, BIO *bio)
{
	char *data = NULL;
	const long size = BIO_get_mem_data(bio, &data);

	strbuf_add(to, data, (size_t)size);
	BIO_free(bio);
}

void bundle_add_certificate(struct strbuf *to, X509 *certificate)
{
	BIO *bio = BIO_new(BIO_s_mem());

	if (!bio || !PEM_write_bio_X509(bio, certificate))
		mem_exhausted();
	bundle_add_bio(to, bio);
}

void bundle_add_key(struct strbuf *to, EVP_PKEY *key)
{
	BIO *bio = BIO_new(BIO_s_secmem());

	if (!bio || !PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL))
		mem_exhausted();
	bundle_add_bio(to, bio);
}

/* --- blocks */

static int take_der(struct blocks *blocks, bool is_key, const unsigned char *der, size_t size,
		    struct failure *failure)
{
	_cleanup_(EVP_PKEY_freep) EVP_PKEY *key =
		is_key ? d2i_AutoPrivateKey(NULL, &der, (long)size) : NULL;
	_cleanup_(X509_freep) X509 *certificate = is_key ? NULL : d2i_X509(NULL, &der, (long)size);

	if (!key && !certificate)
		return failure_set(failure, FAILURE_INVALID, NEXT_BOTH, "%s is damaged",
				   is_key ? "its key" : "one of its certificates");
	if (key && blocks->key && EVP_PKEY_eq(key, blocks->key) != 1)
		return failure_set(failure, FAILURE_INVALID, NEXT_BOTH,
				   "it has two different keys");
	if (certificate && blocks->count == CERTIFICATES_MAX)
		return failure_set(failure, FAILURE_INVALID, NEXT_BOTH,
				   "it has more than %d certificates", CERTIFICATES_MAX);
	if (certificate)
		blocks->certificates[blocks->count++] = steal(certificate);
	else if (!blocks->key)
		blocks->key = steal(key);
	return 0;
}

/* `label` follows BEGIN. Blocks of other kinds, such as EC PARAMETERS, are ignored. */
static int take_block(struct blocks *blocks, const char *label, struct failure *failure)
{
	const char *body = strstr(label, DASHES), *end = body ? strstr(body, DASHES "END ") : NULL;
	_cleanup_free_ char *kind = xstrndup(label, strcspn(label, "-"));
	const bool is_key = strstr(kind, "PRIVATE KEY");
	unsigned char *der = NULL;
	size_t size = 0, length = 0;
	int r = 0;

	if (!is_key && !streq(kind, "CERTIFICATE"))
		return 0;
	if (!end || end < body + strlen(DASHES))
		return failure_set(failure, FAILURE_INVALID, NEXT_BOTH, "it is truncated");
	body += strlen(DASHES);
	length = (size_t)(end - body);
	if (strstr(kind, "ENCRYPTED") || memmem(body, length, "Proc-Type", strlen("Proc-Type")))
		return failure_set(failure, FAILURE_INVALID,
				   "decrypt it with `openssl pkey -in KEY`, and store it again",
				   "its key is encrypted");
	der = xmalloc(length + 1);
	if (sodium_base642bin(der, length, body, length, " \t\r\n", &size, NULL,
			      sodium_base64_VARIANT_ORIGINAL) < 0)
		size = 0;
	r = take_der(blocks, is_key, der, size, failure);
	free_wiped(der);
	return r;
}

/* PEM is ASCII, so a file in UTF-16 is the same text without its zero bytes. */
static int take_blocks(struct blocks *blocks, const char *text, size_t size,
		       struct failure *failure)
{
	_cleanup_(secret_text_freep) char *ascii = xcalloc(1, size + 1);
	int r = 0;

	for (size_t i = 0, length = 0; i < size; i++)
		if (text[i])
			ascii[length++] = text[i];
	for (const char *at = ascii; r == 0 && (at = strstr(at, BEGIN));) {
		at += strlen(BEGIN);
		r = take_block(blocks, at, failure);
	}
	if (r == 0 && (!blocks->count || !blocks->key))
		return failure_set(failure, FAILURE_INVALID, NEXT_BOTH,
				   "it has no %s in PEM format",
				   blocks->count ? "private key" : "certificate");
	return r;
}

/* --- the chain */

/* Takes the certificate of the key that lasts longest. */
static X509 *take_leaf(struct blocks *blocks)
{
	X509 **best = NULL;

	for (X509 **at = blocks->certificates; at < blocks->certificates + blocks->count; at++)
		if (X509_check_private_key(*at, blocks->key) == 1 &&
		    (!best ||
		     ASN1_TIME_compare(X509_get0_notAfter(*at), X509_get0_notAfter(*best)) > 0))
			best = at;
	return best ? steal(*best) : NULL;
}

/* Clients have their roots, so a root is left out. */
static X509 *take_issuer(struct blocks *blocks, X509 *subject)
{
	for (X509 **at = blocks->certificates; at < blocks->certificates + blocks->count; at++)
		if (*at && X509_check_issued(*at, subject) == X509_V_OK &&
		    X509_self_signed(*at, 0) != 1)
			return steal(*at);
	return NULL;
}

/* Builds the PEM text, and has OpenSSL accept each part as it must for HAProxy. */
static int assemble(struct blocks *blocks, struct bundle *bundle, struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf pem = { .secret = true };
	SSL_CTX *context = SSL_CTX_new(TLS_server_method());
	X509 *last = bundle->leaf;
	bool accepted = false;

	if (!context)
		mem_exhausted();
	ERR_clear_error();
	SSL_CTX_set_security_level(context, SECURITY_LEVEL);
	accepted = SSL_CTX_use_cert_and_key(context, bundle->leaf, bundle->key, NULL, 1) == 1;
	bundle_add_certificate(&pem, bundle->leaf);
	while (accepted && (last = take_issuer(blocks, last))) {
		bundle_add_certificate(&pem, last);
		accepted = SSL_CTX_add0_chain_cert(context, last) == 1;
		if (!accepted)
			X509_free(last);
	}
	SSL_CTX_free(context);
	if (!accepted)
		return failure_set(
			failure, FAILURE_INVALID,
			"get a certificate with SHA-256, and an ECDSA key or an RSA key of "
			"2048 bits",
			"OpenSSL refuses it: %s",
			ERR_reason_error_string(ERR_peek_last_error()) ?: "unknown reason");
	bundle_add_key(&pem, bundle->key);
	if (pem.size > BUNDLE_MAX_BYTES)
		return failure_set(failure, FAILURE_INVALID, "get a certificate with fewer names",
				   "its chain and key take %zu bytes, but the limit is %d",
				   pem.size, BUNDLE_MAX_BYTES);
	bundle->pem = strbuf_steal(&pem);
	return 0;
}

static int64_t seconds_of(const ASN1_TIME *time)
{
	struct tm fields;

	return ASN1_TIME_to_tm(time, &fields) == 1 ? MAX2(timegm(&fields), 0) : 0;
}

static void describe(const X509 *leaf, struct certificate *ret)
{
	const ASN1_INTEGER *serial = X509_get0_serialNumber(leaf);
	char issuer[NAME_MAX_BYTES] = "";

	X509_NAME_get_text_by_NID(X509_get_issuer_name(leaf), NID_commonName, issuer,
				  sizeof(issuer));
	*ret = (struct certificate){
		.serial =
			hex_text(ASN1_STRING_get0_data(serial), (size_t)ASN1_STRING_length(serial)),
		.issuer = str_valid(issuer, strlen(issuer)),
		.not_before_s = seconds_of(X509_get0_notBefore(leaf)),
		.not_after_s = seconds_of(X509_get0_notAfter(leaf)),
	};
}

/* HAProxy loads a key on any curve, but TLS 1.3 has signatures only for these. */
static int check_curve(const EVP_PKEY *key, struct failure *failure)
{
	char curve[NAME_MAX_BYTES] = "without a name";

	if (!EVP_PKEY_is_a(key, "EC"))
		return 0;
	EVP_PKEY_get_group_name(key, curve, sizeof(curve), NULL);
	if (streq(curve, SN_X9_62_prime256v1) || streq(curve, SN_secp384r1) ||
	    streq(curve, SN_secp521r1))
		return 0;
	return failure_set(failure, FAILURE_INVALID, "get a certificate with a P-256 or RSA key",
			   "clients do not support its curve %s", curve);
}

int bundle_read(const char *text, size_t size, struct bundle *ret, struct failure *failure)
{
	_cleanup_(blocks_clear) struct blocks blocks = { .count = 0 };
	const int r = take_blocks(&blocks, text, size, failure);

	if (r < 0)
		return r;
	ret->leaf = take_leaf(&blocks);
	if (!ret->leaf)
		return failure_set(failure, FAILURE_INVALID, NEXT_BOTH,
				   "its key does not match its certificate");
	ret->key = steal(blocks.key);
	describe(ret->leaf, &ret->certificate);
	return check_curve(ret->key, failure) ?: assemble(&blocks, ret, failure);
}

/* --- checks */

static char *first_name(const X509 *leaf)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(leaf, NID_subject_alt_name, NULL, NULL);
	const GENERAL_NAME *first = sk_GENERAL_NAME_value(names, 0);
	const int count = sk_GENERAL_NAME_num(names);
	char common[NAME_MAX_BYTES] = "no host";
	char *text = NULL;

	X509_NAME_get_text_by_NID(X509_get_subject_name(leaf), NID_commonName, common,
				  sizeof(common));
	if (first && first->type == GEN_DNS)
		text = xasprintf("%.*s%s", ASN1_STRING_length(first->d.dNSName),
				 (const char *)ASN1_STRING_get0_data(first->d.dNSName),
				 count > 1 ? " and other hosts" : "");
	GENERAL_NAMES_free(names);
	return text ? text : xstrdup(common);
}

int bundle_check(const struct bundle *bundle, const char *host, int64_t now_s,
		 struct failure *failure)
{
	const struct certificate *certificate = &bundle->certificate;
	const bool early = now_s + HOUR_S < certificate->not_before_s;
	_cleanup_free_ char *text = NULL;

	if (X509_check_host(bundle->leaf, host, 0, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS, NULL) !=
	    1) {
		text = first_name(bundle->leaf);
		return failure_set(failure, FAILURE_INVALID, "store a certificate for that host",
				   "its certificate is for %s, not for %s", text, host);
	}
	if (!now_s || (!early && now_s < certificate->not_after_s))
		return 0;
	text = time_format(
		(uint64_t)(early ? certificate->not_before_s : certificate->not_after_s) * 1000000);
	return failure_set(failure, FAILURE_INVALID, "store a certificate that is valid now",
			   "its certificate %s %.10s", early ? "is not valid before" : "expired on",
			   text);
}

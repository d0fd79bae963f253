/* Tests that certificates and passwords are read as people save them, and that bad ones are refused
 * with their reason. */
#include "certd/certd.h"

#include "tests/tap.h"

#define NOW_S 1800000000LL

/* A chain root → middle → leaf, and the parts of a text, each named by a letter. */
static char *parts['z' + 1];

static void keep(char letter, char key_letter, const char *pem, struct bundle *ret)
{
	struct strbuf certificate = STRBUF_INIT, key = STRBUF_INIT;

	ok(pem && bundle_read(pem, strlen(pem), ret, NULL) == 0, "a new certificate can be read");
	bundle_add_certificate(&certificate, ret->leaf);
	bundle_add_key(&key, ret->key);
	parts[(int)letter] = strbuf_steal(&certificate);
	parts[(int)key_letter] = strbuf_steal(&key);
}

static void make_parts(void)
{
	_cleanup_(bundle_clear) struct bundle root = { NULL }, middle = { NULL }, leaf = { NULL };
	_cleanup_(secret_text_freep) char *first = x509_issue(NULL, NULL, NOW_S), *second = NULL,
					  *third = NULL;

	keep('R', 'r', first, &root);
	second = x509_issue(NULL, NULL, NOW_S);
	keep('M', 'm', second, &middle);
	X509_set_issuer_name(middle.leaf, X509_get_subject_name(root.leaf));
	X509_sign(middle.leaf, root.key, EVP_sha256());
	free(parts['M']);
	{
		struct strbuf signed_again = STRBUF_INIT;

		bundle_add_certificate(&signed_again, middle.leaf);
		parts['M'] = strbuf_steal(&signed_again);
	}
	third = x509_issue(&middle, "*.shop.test", NOW_S);
	keep('L', 'l', third, &leaf);
	parts['t'] = xstrdup("\xef\xbb\xbf"
			     "Bag Attributes\n    subject=CN = shop\n");
	parts['p'] = xstrdup(
		"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n");
	parts['e'] = xstrdup("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: "
			     "4,ENCRYPTED\n\nAAAA\n-----END RSA PRIVATE KEY-----\n");
	parts['d'] = xstrdup("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
	parts['c'] = xstrndup(parts['L'], strlen(parts['L']) / 2);
}

/* Joins the parts; each line ends with `end`, and each byte is followed by `padding` zeros. */
static void join(const char *letters, const char *end, size_t padding, struct strbuf *ret)
{
	strbuf_puts(ret, "");
	for (; *letters; letters++)
		for (const char *p = parts[(int)*letters]; *p; p++) {
			strbuf_add(ret, *p == '\n' ? end : p, *p == '\n' ? strlen(end) : 1);
			strbuf_add(ret, "", padding);
		}
}

static void test_bundles(void)
{
	static const struct {
		const char *letters, *end;
		size_t padding;
		const char *error; /* NULL: the result is the leaf, the middle and the key */
	} rows[] = {
		{ "LMl", "\n", 0, NULL },
		{ "lRML", "\r\n", 0, NULL },
		{ "tMtplLLlt", "\r", 0, NULL },
		{ "LMl", "  \n\n\t", 0, NULL },
		{ "LMl", " ", 0, NULL },
		{ "LMl", "\n", 1, NULL },
		{ "", "\n", 0, "it has no certificate in PEM format" },
		{ "LM", "\n", 0, "it has no private key in PEM format" },
		{ "LMr", "\n", 0, "its key does not match its certificate" },
		{ "Llm", "\n", 0, "it has two different keys" },
		{ "Le", "\n", 0, "its key is encrypted" },
		{ "Ldl", "\n", 0, "one of its certificates is damaged" },
		{ "lc", "\n", 0, "it is truncated" },
	};
	_cleanup_(strbuf_clear) struct strbuf expected = STRBUF_INIT;

	join("LMl", "\n", 0, &expected);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(bundle_clear) struct bundle bundle = { NULL };

		join(rows[i].letters, rows[i].end, rows[i].padding, &text);
		bundle_read(text.text, text.size, &bundle, &failure);
		is(bundle.pem ?: failure.message, rows[i].error ?: expected.text, rows[i].letters);
	}
}

static void test_checks(void)
{
	static const struct {
		const char *host;
		int64_t days;
		const char *error;
	} rows[] = {
		{ "a.shop.test", 0, NULL },
		{ "*.shop.test", 89, NULL },
		{ "shop.test", 0, "its certificate is for *.shop.test, not for shop.test" },
		{ "a.b.shop.test", 0, "its certificate is for *.shop.test, not for a.b.shop.test" },
		{ "a.shop.test", 90, "its certificate expired on 2027-04-15" },
		{ "a.shop.test", -1, "its certificate is not valid before 2027-01-15" },
	};
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(bundle_clear) struct bundle bundle = { NULL };

	join("Ll", "\n", 0, &text);
	bundle_read(text.text, text.size, &bundle, NULL);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

		bundle_check(&bundle, rows[i].host, NOW_S + rows[i].days * DAY_S, &failure);
		is(failure.message, rows[i].error, rows[i].host);
	}
}

static void test_passwords(void)
{
	static const char salted[] = "YW5uOmEgYjpjsalt"; /* ann:a b:c */
	static const struct {
		const char *text, *error;
	} rows[] = {
		{ "ann:a b:c", NULL },
		{ "\xef\xbb\xbf# staff\r\n\r\nann:a b:c\r\nann:a b:c\r", NULL },
		{ "\n", "it has no user" },
		{ "ann:x\r\nsecret\n", "line 2 is not of the form USER:PASSWORD" },
		{ "ann:\n", "line 1 is not of the form USER:PASSWORD" },
		{ "ann:x \n", "line 1 has a space around its user or password" },
		{ "\nann: x", "line 2 has a space around its user or password" },
		{ "ann:old\nann:new\n", "line 2 gives a user a second password" },
		{ "ann:$2y$05$abc\n", "line 1 has the hash of a password" },
	};
	_cleanup_free_ char *digest = hash_hex(salted, strlen(salted));

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(strv_freep) char **digests = NULL;
		_cleanup_free_ char *joined = NULL;

		passwords_read(rows[i].text, strlen(rows[i].text), "salt", &digests, &failure);
		joined = strv_join(digests, " ");
		is(failure.message ?: joined, rows[i].error ?: digest, rows[i].error ?: "one user");
	}
}

static void test_ca_dates(void)
{
	static const int64_t clocks_s[] = { 0, NOW_S, NOW_S + 10000 * DAY_S };

	for (size_t i = 0; i < ARRAY_SIZE(clocks_s); i++) {
		_cleanup_(secret_text_freep) char *pem = x509_issue(NULL, NULL, clocks_s[i]);
		_cleanup_(bundle_clear) struct bundle ca = { NULL };

		bundle_read(pem, strlen(pem), &ca, NULL);
		ok(ca.certificate.not_before_s < NOW_S &&
			   ca.certificate.not_after_s > NOW_S + 5000 * DAY_S,
		   "a CA that is created at %lld s is valid, and lasts", (long long)clocks_s[i]);
	}
}

int main(void)
{
	make_parts();
	test_bundles();
	test_ca_dates();
	test_checks();
	test_passwords();
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		free(parts[i]);
	return tap_done();
}

/* Tests the contents of tokens, and that a truncated or modified token is refused. */
#include "lib/crypto/token.h"

#include "lib/base/str.h"
#include "lib/crypto/secret.h"
#include "lib/crypto/signature.h"
#include "tests/tap.h"

#define KEY "3p7bfXt9wbTTW2HC7OQ1Nz+DQ8hbeGdNrfx+FG+IK08="
#define SECRET "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo="
#define FINGERPRINT "00112233445566778899aabbccddeeff"

static char *const endpoints[] = { (char *)"192.0.2.1:51820", (char *)"[2001:db8::1]:51820", NULL };
static const struct token token = {
	.invite = (char *)"abcdefgh2345",
	.machine = (char *)"mabcdefgh234",
	.public_key = (char *)KEY,
	.endpoints = (char **)endpoints,
	.fingerprint = (char *)FINGERPRINT,
	.secret = (char *)SECRET,
};

static void test_round(const char *text)
{
	_cleanup_(token_freep) struct token *parsed = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *joined = NULL;

	ok(token_parse(text, &parsed, &failure) == 0, "a token is read back");
	if (!parsed)
		return;
	joined = strv_join(parsed->endpoints, " ");
	is(parsed->invite, token.invite, "the invite");
	is(parsed->machine, token.machine, "its issuer");
	is(parsed->public_key, KEY, "the inviter's key");
	is(parsed->fingerprint, FINGERPRINT, "the cluster's fingerprint");
	is(parsed->secret, SECRET, "the secret");
	is(joined, "192.0.2.1:51820 [2001:db8::1]:51820", "the endpoints");
}

/* Each refusal is one sentence with the next step. */
static bool refused(const char *text)
{
	_cleanup_(token_freep) struct token *parsed = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	return token_parse(text, &parsed, &failure) < 0 && !parsed && failure.hint &&
	       str_starts(failure.message, "cannot use the token: ") &&
	       !strstr(failure.message, SECRET);
}

static void test_damage(const char *text)
{
	size_t length = strlen(text), truncated = 0, changed = 0;
	_cleanup_free_ char *longer = xasprintf("%sA", text);

	for (size_t i = 0; i < length; i++) {
		_cleanup_free_ char *part = xstrndup(text, i), *rest = xstrdup(text + i + 1);
		_cleanup_free_ char *other =
			xasprintf("%s%c%s", part, text[i] == 'B' ? 'C' : 'B', rest);

		truncated += refused(part);
		changed += refused(other);
	}
	is_int((long long)truncated, (long long)length, "refused when it is cut anywhere");
	is_int((long long)changed, (long long)length, "and with another character anywhere");
	ok(refused(longer), "or one more");
	ok(refused(""), "or none");
	ok(refused("ployz-1"), "or no payload");
	ok(refused("hello"), "or another text");
}

static void test_invalid(void)
{
	static char *const none[] = { NULL };
	static char *const long_one[] = {
		(char *)"1234567890123456789012345678901234567890123456789012345678901234:1", NULL
	};
	struct token rows[] = { token, token, token, token, token, token, token };

	rows[0].invite = (char *)"short";
	rows[1].public_key = (char *)"AAAA";
	rows[2].secret = NULL;
	rows[3].fingerprint = (char *)"00";
	rows[4].endpoints = (char **)none;
	rows[5].endpoints = (char **)long_one;
	rows[6].machine = (char *)"no id";
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(secret_text_freep) char *text = token_print(&rows[i]);

		ok(!text, "row %zu: a token with an invalid field is not printed", i);
	}
}

static void test_keys(void)
{
	_cleanup_(secret_text_freep) char *one = token_secret(), *two = token_secret();
	_cleanup_(signature_key_freep) char *key = token_signing_key(SECRET);
	_cleanup_(signature_key_freep) char *again = token_signing_key(SECRET);
	_cleanup_(signature_key_freep) char *other = token_signing_key(one);
	_cleanup_(signature_key_freep) char *none = token_signing_key("no secret");
	_cleanup_free_ char *public = signature_public_key(key);
	_cleanup_free_ char *print = token_fingerprint("abc"),
			    *print_other = token_fingerprint("abd");

	ok(!streq(one, two), "each secret is another");
	is(key, again, "a secret has one signing key");
	ok(!streq(key, other), "another secret has another");
	ok(signature_key_valid(public), "which can sign");
	ok(!none, "a text that is no secret has none");
	is_int((long long)strlen(print), 2 * TOKEN_FINGERPRINT_BYTES, "a fingerprint's length");
	ok(!streq(print, print_other), "each cluster has its own");
}

int main(void)
{
	_cleanup_(secret_text_freep) char *text = token_print(&token);

	ok(text != NULL, "a token");
	if (text) {
		is_int((long long)strlen(text), 207, "its length");
		test_round(text);
		test_damage(text);
	}
	test_invalid();
	test_keys();
	return tap_done();
}

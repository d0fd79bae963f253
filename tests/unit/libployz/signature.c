/* Tests the signatures of operators' requests, and the challenges that they contain. */
#include "lib/crypto/signature.h"

#include "lib/base/str.h"
#include "lib/crypto/challenge.h"
#include "tests/tap.h"

#define SEED "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60"
#define PUBLIC "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
#define NOW 1000000000ull

static const struct signed_request request = {
	.operator_ = "ada",
	.challenge = "c1",
	.subject = "ployz.v1.m1.leased.deploy",
	.reply = "_INBOX.operator.x.1",
	.data = "{}",
	.size = 2,
};

/* Each differs from `request` in one part. */
static const struct {
	const char *what;
	struct signed_request request;
} changed[] = {
	{ "another operator",
	  { "bob", "c1", "ployz.v1.m1.leased.deploy", "_INBOX.operator.x.1", "{}", 2, NULL } },
	{ "another challenge",
	  { "ada", "c2", "ployz.v1.m1.leased.deploy", "_INBOX.operator.x.1", "{}", 2, NULL } },
	{ "another machine",
	  { "ada", "c1", "ployz.v1.m2.leased.deploy", "_INBOX.operator.x.1", "{}", 2, NULL } },
	{ "another verb",
	  { "ada", "c1", "ployz.v1.m1.leased.sweep", "_INBOX.operator.x.1", "{}", 2, NULL } },
	{ "another reply subject",
	  { "ada", "c1", "ployz.v1.m1.leased.deploy", "_INBOX.operator.x.2", "{}", 2, NULL } },
	{ "another body",
	  { "ada", "c1", "ployz.v1.m1.leased.deploy", "_INBOX.operator.x.1", "{ }", 3, NULL } },
	{ "a schedule",
	  { "ada", "c1", "ployz.v1.m1.leased.deploy", "_INBOX.operator.x.1", "{}", 2, "nightly" } },
	{ "a part of the body",
	  { "ada", "c1", "ployz.v1.m1.leased.deploy", "_INBOX.operator.x.1", "{}", 1, NULL } },
};

static const struct {
	const char *what, *key;
	bool valid;
} keys[] = {
	{ "a public key", PUBLIC, true },
	{ "none", NULL, false },
	{ "an empty text", "", false },
	{ "a part of a key", "d75a98", false },
	{ "more than a key", PUBLIC "00", false },
	{ "no hex digits", "g75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
	  false },
	{ "the neutral point", "0100000000000000000000000000000000000000000000000000000000000000",
	  false },
	{ "a point of small order",
	  "0000000000000000000000000000000000000000000000000000000000000000", false },
	{ "no point", "0200000000000000000000000000000000000000000000000000000000000000", false },
};

static void test_signature(void)
{
	_cleanup_free_ char *text = signature_text(&request),
			    *public_key = signature_public_key(SEED);
	_cleanup_free_ char *signature = signature_make(SEED, text);
	char *private_key = signature_private_key(), *other = signature_public_key(private_key);

	/* RFC 8032, 7.1, test 1. */
	is(public_key, PUBLIC, "the public key of a private one");
	_cleanup_free_ char *empty = signature_make(SEED, "");
	is(empty,
	   "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e397"
	   "01cf9b4"
	   "6bd25bf5f0595bbe24655141438e7a100b",
	   "the signature of RFC 8032");
	is(text,
	   "ployz request 1\noperator ada\nchallenge c1\nsubject ployz.v1.m1.leased.deploy\n"
	   "reply _INBOX.operator.x.1\n"
	   "sha256 44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a\n",
	   "what is signed");
	ok(signature_valid(PUBLIC, text, signature), "its signature is valid");
	for (size_t i = 0; i < ARRAY_SIZE(changed); i++) {
		_cleanup_free_ char *second = signature_text(&changed[i].request);

		ok(!signature_valid(PUBLIC, second, signature), "refused: %s (signature)",
		   changed[i].what);
	}
	ok(!signature_valid(other, text, signature),
	   "refused: the key of another operator (signature)");
	signature[0] = signature[0] == '0' ? '1' : '0';
	ok(!signature_valid(PUBLIC, text, signature), "refused: a changed signature (signature)");
	ok(!signature_valid(PUBLIC, text, "") && !signature_valid(PUBLIC, text, NULL) &&
		   !signature_valid(NULL, text, signature),
	   "refused: no signature, no key (signature)");
	ok(!signature_make("x", text) && !signature_public_key(NULL),
	   "what is no key signs nothing");
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		ok(signature_key_valid(keys[i].key) == keys[i].valid, "%s is %sa key", keys[i].what,
		   keys[i].valid ? "" : "not ");
	signature_key_free(private_key);
	signature_key_free(NULL);
	free(other);
}

static void test_challenges(void)
{
	struct challenges c = { .current.text = NULL }, other = { .current.text = NULL };
	_cleanup_free_ char *first = xstrdup(challenge_current(&c, NOW)), *second = NULL;
	uint64_t now = NOW + CHALLENGE_TERM_USEC - 1;
	bool all = true;

	ok(strlen(first) == 32, "a challenge has 128 bits");
	ok(!streq(first, challenge_current(&other, NOW)), "each process has its own");
	ok(!challenge_known(&other, first, NOW),
	   "refused: a request for another process (challenge)");
	ok(!challenge_known(&c, NULL, NOW) && !challenge_known(&c, "none", NOW) &&
		   !challenge_known(&c, "", NOW),
	   "refused: a request without one (challenge)");
	is(challenge_current(&c, now), first, "it stays for a term");
	ok(challenge_accept(&c, first, "r1", now), "a request is accepted");
	ok(!challenge_accept(&c, first, "r1", now), "refused: the same request again (challenge)");
	ok(challenge_accept(&c, first, "r2", now), "another one is accepted");
	now += 1;
	second = xstrdup(challenge_current(&c, now));
	ok(!streq(first, second), "the next term has another one");
	ok(challenge_accept(&c, first, "r3", now), "the one before is still accepted");
	ok(!challenge_accept(&c, first, "r1", now),
	   "refused: a request of the term before (challenge)");
	ok(!challenge_known(&c, first, NOW + 2 * CHALLENGE_TERM_USEC),
	   "refused: a request that was held back for two terms (challenge)");
	ok(!challenge_known(&c, second, NOW + 5 * CHALLENGE_TERM_USEC),
	   "nor one that nobody has asked for since");
	now = NOW + 5 * CHALLENGE_TERM_USEC;
	free(first);
	first = xstrdup(challenge_current(&c, now));
	for (int i = 0; i < CHALLENGE_REQUESTS_MAX; i++) {
		_cleanup_free_ char *reply = xasprintf("r%d", i);

		all &= challenge_accept(&c, first, reply, now);
	}
	ok(all && !streq(challenge_current(&c, now), first), "many requests end a term early");
	ok(!challenge_accept(&c, first, "r0", now), "and none of them is accepted again");
	challenge_clear(&c);
	challenge_clear(&other);
}

int main(void)
{
	test_signature();
	test_challenges();
	return tap_done();
}

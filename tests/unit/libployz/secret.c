/* Tests that a sealed value can be opened only with the right key, under its original namespace,
 * name and version, and only if it is unmodified. */
#include "lib/crypto/secret.h"

#include <errno.h>
#include <string.h>

#include "lib/base/str.h"
#include "tests/tap.h"

static const struct secret_about about = { "shop", "db", 3 };
static const char value[] = "correct horse";

enum change { NOTHING, CUT, LONGER, FLIPPED_NONCE, FLIPPED_VALUE, FLIPPED_TAG, BLANK, EMPTY };

static const struct {
	const char *name;
	struct secret_about about;
	enum change change;
	int result;
} opened[] = {
	{ "unchanged", { "shop", "db", 3 }, NOTHING, 0 },
	{ "another namespace", { "shop2", "db", 3 }, NOTHING, -EBADMSG },
	{ "another name", { "shop", "db2", 3 }, NOTHING, -EBADMSG },
	{ "another version", { "shop", "db", 2 }, NOTHING, -EBADMSG },
	{ "a namespace and a name with the same letters", { "sho", "pdb", 3 }, NOTHING, -EBADMSG },
	{ "a truncated value", { "shop", "db", 3 }, CUT, -EBADMSG },
	{ "a longer value", { "shop", "db", 3 }, LONGER, -EBADMSG },
	{ "a changed nonce", { "shop", "db", 3 }, FLIPPED_NONCE, -EBADMSG },
	{ "a changed byte", { "shop", "db", 3 }, FLIPPED_VALUE, -EBADMSG },
	{ "a changed tag", { "shop", "db", 3 }, FLIPPED_TAG, -EBADMSG },
	{ "text that is not base64", { "shop", "db", 3 }, BLANK, -EINVAL },
	{ "an empty text", { "shop", "db", 3 }, EMPTY, -EINVAL },
};

static void flip(char *text, size_t at)
{
	text[at] = text[at] == 'A' ? 'B' : 'A';
}

/* Groups of four characters, so that it stays base64. */
static char *changed(const char *sealed, enum change change)
{
	size_t length = strlen(sealed);
	char *text = xasprintf("%s%s", change == LONGER ? "AAAA" : "", sealed);

	switch (change) {
	case NOTHING:
	case LONGER:
		break;
	case CUT:
		memmove(text, text + 4, length - 3);
		break;
	case FLIPPED_NONCE:
		flip(text, 0);
		break;
	case FLIPPED_VALUE:
		flip(text, 34);
		break;
	case FLIPPED_TAG:
		flip(text, length - 6);
		break;
	case BLANK:
		text[5] = ' ';
		break;
	case EMPTY:
		text[0] = '\0';
		break;
	}
	return text;
}

static void test_open(void)
{
	struct secret_value_key key, other;
	_cleanup_free_ char *sealed = secret_seal(&about, value, strlen(value), &key);
	_cleanup_free_ char *again = secret_seal(&about, value, strlen(value), &other);
	char *got = NULL;
	size_t size;

	for (size_t i = 0; i < ARRAY_SIZE(opened); i++) {
		_cleanup_free_ char *text = changed(sealed, opened[i].change);
		int r = secret_open(&opened[i].about, text, &key, &got, &size);

		ok(r == opened[i].result && (r < 0 || (size == strlen(value) && streq(got, value))),
		   "%s%s%s", r ? "refused: " : "", opened[i].name,
		   r ? " (authenticated encryption)" : " opens");
		secret_value_free(r < 0 ? NULL : got, size);
	}
	ok(secret_open(&about, sealed, &other, &got, &size) == -EBADMSG,
	   "refused: the value key of another value (authenticated encryption)");
	ok(!streq(sealed, again), "the same value sealed twice gives two texts");
	ok(!strstr(sealed, "horse"), "none of them has the value");
}

static void test_sizes(void)
{
	static const size_t sizes[] = { 0, 1, SECRET_VALUE_MAX };
	_cleanup_free_ char *large = xcalloc(1, SECRET_VALUE_MAX + 1);
	struct secret_value_key key;

	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		_cleanup_free_ char *sealed = secret_seal(&about, large, sizes[i], &key);
		char *got = NULL;
		size_t size = 0;

		ok(sealed && secret_open(&about, sealed, &key, &got, &size) == 0 &&
			   size == sizes[i] && memcmp(got, large, size) == 0,
		   "a value of %zu bytes", sizes[i]);
		secret_value_free(got, size);
	}
	ok(!secret_seal(&about, large, SECRET_VALUE_MAX + 1, &key), "a larger one is refused");
}

static void test_wrap(void)
{
	_cleanup_(secret_text_freep) char *mine = secret_private_key(),
					  *theirs = secret_private_key();
	_cleanup_free_ char *public = secret_public_key(mine), *other = secret_public_key(theirs);
	_cleanup_free_ char *wrapped = NULL, *rewrapped = NULL, *cut = NULL;
	struct secret_value_key key, got;

	free(secret_seal(&about, value, strlen(value), &key));
	wrapped = secret_wrap(&key, public);
	ok(secret_unwrap(wrapped, mine, &got) == 0 && memcmp(&got, &key, sizeof(key)) == 0,
	   "the recipient unwraps the value key");
	ok(secret_unwrap(wrapped, theirs, &got) == -EACCES,
	   "refused: unwrapping with another private key (sealed box)");
	/* A recipient adds another one. */
	secret_unwrap(wrapped, mine, &got);
	rewrapped = secret_wrap(&got, other);
	ok(secret_unwrap(rewrapped, theirs, &got) == 0 && memcmp(&got, &key, sizeof(key)) == 0,
	   "a recipient wraps it for another key");
	flip(wrapped, 50);
	ok(secret_unwrap(wrapped, mine, &got) == -EACCES,
	   "refused: a changed wrapped key (sealed box)");
	cut = xstrndup(wrapped, strlen(wrapped) - 4);
	ok(secret_unwrap(cut, mine, &got) == -EINVAL, "a truncated one is none");
	ok(secret_unwrap(NULL, mine, &got) == -EINVAL, "nor is a missing one");
	ok(secret_unwrap(wrapped, "x", &got) == -EINVAL, "a private key that is none");
}

static const struct {
	const char *name, *key;
} no_keys[] = {
	{ "a missing key", NULL },
	{ "an empty text", "" },
	{ "a short key", "AAAA" },
	{ "text that is not base64", "not a key" },
	/* The resulting key would be publicly known. */
	{ "the public key zero", "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" },
};

static void test_keys(void)
{
	_cleanup_(secret_text_freep) char *mine = secret_private_key(),
					  *other = secret_private_key();
	struct secret_value_key key = { { 0 } };

	ok(!streq(mine, other), "each private key is another one");
	for (size_t i = 0; i < ARRAY_SIZE(no_keys); i++)
		ok(!secret_wrap(&key, no_keys[i].key), "refused: sealing to %s (checked keys)",
		   no_keys[i].name);
	ok(!secret_public_key("AAAA"), "no public key of a text that is none");
}

int main(void)
{
	test_open();
	test_sizes();
	test_wrap();
	test_keys();
	return tap_done();
}

/* Tests the keys with which machines sign in at a nats-server. */
#include "lib/crypto/nkey.h"

#include "lib/base/str.h"
#include "tests/tap.h"

/* From the documentation of nats-server (Security, NKeys). */
#define SEED "SUACSSL3UAHUDXKFSNVUZRF5UHPMWZ6BFDTJ7M6USDXIEDNPPQYYYCU3VY"
#define KEY "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"
#define SEED_HEX "29497ba00f41dd45936b4cc4bda1decb67c128e69fb3d490ee820daf7c318c0a"
#define KEY_HEX "ef4e44524b72e440f96dae7bba237c6666a40701cb1365a42244f84e7a67dab1"

static const struct {
	const char *what, *key;
	bool valid;
} keys[] = {
	{ "a public key", KEY, true },
	{ "none", NULL, false },
	{ "an empty text", "", false },
	{ "a part of a key", "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF", false },
	{ "more than a key", KEY "A", false },
	{ "a key in small letters", "udxu4rcsjnzoiqhznwxhxordprtgnjahahfrgzneejcpqtt2m7nlcnf4",
	  false },
	{ "a key with a changed character",
	  "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF5", false },
	{ "an account's key", "ADXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4", false },
	{ "a key with a quote", "UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF\"",
	  false },
	{ "a seed", SEED, false },
};

int main(void)
{
	char *seed = nkey_seed_new(), *other = nkey_seed_new();
	_cleanup_free_ char *known = nkey_public(SEED), *key = nkey_public(seed);
	unsigned char bytes[NKEY_BYTES], other_bytes[NKEY_BYTES];

	is(known, KEY, "the public key of a seed");
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		ok(nkey_valid(keys[i].key) == keys[i].valid, "%s is %sa public key", keys[i].what,
		   keys[i].valid ? "" : "not ");
	is_int(nkey_parse(KEY, bytes), 0, "a public key is read");
	_cleanup_free_ char *hex = hex_text(bytes, sizeof(bytes));
	is(hex, KEY_HEX, "its bytes");

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (unsigned char)strtoul(
			(char[]){ SEED_HEX[2 * i], SEED_HEX[2 * i + 1], 0 }, NULL, 16);
	_cleanup_free_ char *text = nkey_seed_text(bytes);
	is(text, SEED, "a seed from its bytes");
	ok(nkey_seed_parse(SEED, other_bytes) == 0 && memcmp(bytes, other_bytes, NKEY_BYTES) == 0,
	   "and back");
	ok(nkey_seed_parse(KEY, other_bytes) < 0, "a public key is not a seed");

	ok(strlen(seed) == NKEY_SEED_LENGTH && !streq(seed, other), "a new seed is random");
	ok(key && strlen(key) == NKEY_LENGTH && nkey_valid(key), "and has a public key");
	ok(!nkey_public(KEY) && !nkey_public(NULL) && !nkey_public("SU"),
	   "a text that is not a seed has none");
	free_wiped(seed);
	free_wiped(other);
	return tap_done();
}

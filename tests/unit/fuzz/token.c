/* Fuzzes the parser of join tokens.
 *
 * The first byte selects whether the rest is the token's text or a payload, which then gets a valid
 * checksum.
 *
 * covers: lib/crypto/token.c
 *
 * options: -max_len=600 */
#include <sodium.h>

#include "lib/base/str.h"
#include "lib/crypto/secret.h"
#include "lib/crypto/token.h"
#include "tests/unit/fuzz/fuzz.h"

#define CHECK_BYTES 8

static char *with_check(const uint8_t *payload, size_t size)
{
	size_t room = sodium_base64_encoded_len(size + CHECK_BYTES,
						sodium_base64_VARIANT_URLSAFE_NO_PADDING);
	_cleanup_free_ unsigned char *bytes = xmalloc(size + crypto_hash_sha256_BYTES);
	_cleanup_free_ char *text = xmalloc(room);

	memcpy(bytes, payload, size);
	crypto_hash_sha256(bytes + size, payload, size);
	sodium_bin2base64(text, room, bytes, size + CHECK_BYTES,
			  sodium_base64_VARIANT_URLSAFE_NO_PADDING);
	return xasprintf("ployz-1%s", text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	uint8_t which = cursor_byte(&c);
	_cleanup_free_ char *text = which & 1 ? xstrndup((const char *)c.at, cursor_left(&c))
					      : with_check(c.at, cursor_left(&c));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(token_freep) struct token *token = NULL;
	_cleanup_(secret_text_freep) char *again = NULL;

	if (token_parse(text, &token, &failure) < 0) {
		HOLDS(!token && failure.message && failure.hint);
		return 0;
	}
	again = token_print(token);
	HOLDS(streq(again, text));
	return 0;
}

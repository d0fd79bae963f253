/* Generates, encodes and decodes NATS user nkeys (pure). */
#include "lib/crypto/nkey.h"

#include <errno.h>
#include <sodium.h>

#include "lib/base/str.h"

_Static_assert(NKEY_BYTES == crypto_sign_SEEDBYTES,
	       "seeds and public keys must have the same length");
_Static_assert(NKEY_BYTES == crypto_sign_PUBLICKEYBYTES,
	       "seeds and public keys must have the same length");

/* The top five bits of a type byte encode the key's prefix letter in base32. */
#define TYPE_USER (20 << 3) /* U */
#define TYPE_SEED (18 << 3) /* S; the type of the key follows in the next eight bits */

#define CHECKSUM_BYTES 2
#define SEED_SIZE (2 + NKEY_BYTES + CHECKSUM_BYTES)

static const unsigned char key_type[] = { TYPE_USER };
static const unsigned char seed_type[] = { TYPE_SEED | TYPE_USER >> 5, (TYPE_USER << 3) & 0xff };

/* CRC-16/XMODEM: polynomial 0x1021, initial value 0. */
static uint16_t checksum(const unsigned char *bytes, size_t size)
{
	uint16_t crc = 0;

	for (size_t i = 0; i < size; i++) {
		crc ^= (uint16_t)(bytes[i] << 8);
		for (int bit = 0; bit < 8; bit++)
			crc = (uint16_t)(crc << 1 ^ (crc & 0x8000 ? 0x1021 : 0));
	}
	return crc;
}

/* Encodes as RFC 4648 base32, without padding. */
static char *base32_encode(const unsigned char *bytes, size_t size)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
	size_t length = (size * 8 + 4) / 5;
	char *text = xcalloc(length + 1, 1);

	for (size_t i = 0; i < length; i++) {
		size_t at = i * 5 / 8, shift = i * 5 % 8;
		unsigned pair = (unsigned)bytes[at] << 8 | (at + 1 < size ? bytes[at + 1] : 0);

		text[i] = digits[pair >> (11 - shift) & 31];
	}
	return text;
}

static int base32_digit(char c)
{
	if (c >= 'A' && c <= 'Z')
		return c - 'A';
	return c >= '2' && c <= '7' ? c - '2' + 26 : -1;
}

/* Returns false if the text is not exactly `size` bytes in base32. */
static bool base32_decode(const char *text, unsigned char *bytes, size_t size)
{
	size_t length = (size * 8 + 4) / 5, written = 0;
	unsigned value = 0, bits = 0;

	if (!text || strlen(text) != length)
		return false;
	for (size_t i = 0; i < length; i++) {
		int digit = base32_digit(text[i]);

		if (digit < 0)
			return false;
		value = (value << 5 | (unsigned)digit) & 0xfff;
		bits += 5;
		if (bits >= 8) {
			bits -= 8;
			bytes[written++] = (unsigned char)(value >> bits);
		}
	}
	/* The unused bits of the last digit must be zero, so that each key has one encoding. */
	return !(value & ((1u << bits) - 1));
}

static char *encode(const unsigned char *type, size_t type_size, const unsigned char *bytes)
{
	unsigned char raw[SEED_SIZE];
	size_t size = type_size + NKEY_BYTES;
	uint16_t crc;
	char *text;

	memcpy(raw, type, type_size);
	memcpy(raw + type_size, bytes, NKEY_BYTES);
	crc = checksum(raw, size);
	raw[size] = crc & 0xff;
	raw[size + 1] = (unsigned char)(crc >> 8);
	text = base32_encode(raw, size + CHECKSUM_BYTES);
	sodium_memzero(raw, sizeof(raw));
	return text;
}

static int decode(const char *text, const unsigned char *type, size_t type_size, unsigned char *ret)
{
	unsigned char raw[SEED_SIZE];
	size_t size = type_size + NKEY_BYTES;
	bool valid = base32_decode(text, raw, size + CHECKSUM_BYTES) &&
		     memcmp(raw, type, type_size) == 0 &&
		     checksum(raw, size) == (raw[size] | raw[size + 1] << 8);

	if (valid)
		memcpy(ret, raw + type_size, NKEY_BYTES);
	sodium_memzero(raw, sizeof(raw));
	return valid ? 0 : -EINVAL;
}

char *nkey_seed_text(const unsigned char *bytes)
{
	return encode(seed_type, sizeof(seed_type), bytes);
}

char *nkey_of_operator(const char *public_key)
{
	unsigned char bytes[NKEY_BYTES];
	size_t size = 0;

	if (!public_key ||
	    sodium_hex2bin(bytes, sizeof(bytes), public_key, strlen(public_key), NULL, &size,
			   NULL) < 0 ||
	    size != sizeof(bytes))
		return NULL;
	return encode(key_type, sizeof(key_type), bytes);
}

char *nkey_seed_new(void)
{
	unsigned char bytes[NKEY_BYTES];
	char *seed;

	crypto_prepare();
	randombytes_buf(bytes, sizeof(bytes));
	seed = nkey_seed_text(bytes);
	sodium_memzero(bytes, sizeof(bytes));
	return seed;
}

int nkey_seed_parse(const char *seed, unsigned char *ret)
{
	return decode(seed, seed_type, sizeof(seed_type), ret);
}

char *nkey_public(const char *seed)
{
	unsigned char bytes[NKEY_BYTES], public_key[NKEY_BYTES], secret[crypto_sign_SECRETKEYBYTES];
	char *text = NULL;

	crypto_prepare();
	if (nkey_seed_parse(seed, bytes) == 0) {
		crypto_sign_seed_keypair(public_key, secret, bytes);
		text = encode(key_type, sizeof(key_type), public_key);
	}
	sodium_memzero(bytes, sizeof(bytes));
	sodium_memzero(secret, sizeof(secret));
	return text;
}

int nkey_parse(const char *key, unsigned char *ret)
{
	return decode(key, key_type, sizeof(key_type), ret);
}

bool nkey_valid(const char *key)
{
	unsigned char bytes[NKEY_BYTES];

	return nkey_parse(key, bytes) == 0;
}

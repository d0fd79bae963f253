/* Recognises contexts, recovery files and backup keys by their contents (pure). */
#include "ployzctl/core/key-files.h"

#include <sodium.h>

#define HEX "0123456789abcdefABCDEF"
#define BASE64 "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ+/"
#define BASE64_KEY_LENGTH 43

/* Without white space, quotes and other encodings' bytes, a key follows its label directly, however
 * the file was wrapped or pasted. */
static char *compact(const char *bytes, size_t size)
{
	char *text = xcalloc(size + 1, 1), *end = text;

	for (size_t i = 0; i < size; i++)
		if (bytes[i] > ' ' && bytes[i] <= '~' && !strchr("\"\\>", bytes[i]))
			*end++ = bytes[i];
	return text;
}

static bool has_key(const char *text, const char *label, const char *digits, size_t length)
{
	for (const char *at = text; (at = strstr(at, label));) {
		at += strlen(label);
		if (strspn(at, digits) >= length)
			return true;
	}
	return false;
}

const char *key_files_kind(const char *bytes, size_t size)
{
	_cleanup_(secret_text_freep) char *text = NULL;

	if (size > KEY_FILES_MAX_BYTES)
		return NULL;
	text = compact(bytes, size);
	if (strstr(text, "ployz_recovery") && has_key(text, "log_key:", BASE64, BASE64_KEY_LENGTH))
		return "a recovery file";
	if (has_key(text, KEY_FILES_BACKUP_PREFIX, BASE64, BASE64_KEY_LENGTH))
		return "a backup key";
	if (strstr(text, "operator") && has_key(text, "signing-key=", HEX, SIGNATURE_KEY_LENGTH))
		return "a context";
	return NULL;
}

/* A CI job often has such a file in a variable, which may be in base64. */
int key_files_check_name(const char *name, struct failure *failure)
{
	const size_t length = strlen(name);
	_cleanup_(secret_text_freep) char *decoded = xcalloc(length + 1, 1);
	const char *kind = key_files_kind(name, length);
	size_t size = 0;

	if (!kind && sodium_base642bin((unsigned char *)decoded, length, name, length, " \r\n",
				       &size, NULL, sodium_base64_VARIANT_ORIGINAL) == 0)
		kind = key_files_kind(decoded, size);
	if (!kind)
		return 0;
	if (strstr(name, KEY_FILES_BACKUP_PREFIX))
		return failure_set(
			failure, FAILURE_INVALID,
			"name its file; `ployzctl backup key FILE` prints the public key",
			"cannot use a backup key as an argument: it is not a public key");
	return failure_set(failure, FAILURE_INVALID, "save it to a file, and name that file",
			   "cannot use the content of %s as the name of a file", kind);
}

void key_files_make_plain(char *text)
{
	static const struct {
		const char *typographic;
		char plain;
	} forms[] = { { "\xc2\xa0", ' ' }, { "\xe2\x80\x9c", '"' }, { "\xe2\x80\x9d", '"' } };

	for (size_t i = 0; i < ARRAY_SIZE(forms); i++)
		for (char *at = text; (at = strstr(at, forms[i].typographic));) {
			const char *rest = at + strlen(forms[i].typographic);

			*at++ = forms[i].plain;
			memmove(at, rest, strlen(rest) + 1);
		}
}

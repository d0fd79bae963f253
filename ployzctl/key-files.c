/* Recognises contexts and recovery files by their contents (pure). */
#include "ployzctl/key-files.h"

#include "lib/codec/text.h"

#define SIGNING_KEY "signing-key"

static bool has_signing_key(const char *text)
{
	for (const char *at = text; (at = strstr(at, SIGNING_KEY));) {
		at += strlen(SIGNING_KEY);
		at += strspn(at, " \t");
		if (*at == '=' && strspn(at + strspn(at, "= \t"), "0123456789abcdefABCDEF") ==
					  SIGNATURE_KEY_LENGTH)
			return true;
	}
	return false;
}

const char *key_files_kind(const char *bytes, size_t size)
{
	_cleanup_(secret_text_freep) char *decoded = NULL;
	const char *text = bytes;

	if (size > KEY_FILES_MAX_BYTES)
		return NULL;
	if (text_decode("", bytes, size, &decoded, NULL) == 0)
		text = decoded;
	if (text[strspn(text, " \t\n")] == '{' && strstr(text, "\"ployz_recovery\"") &&
	    strstr(text, "\"log_key\""))
		return "a recovery file";
	return has_signing_key(text) && strstr(text, "operator") ? "a context" : NULL;
}

int key_files_check_name(const char *name, struct failure *failure)
{
	const char *kind = key_files_kind(name, strlen(name));

	if (!kind)
		return 0;
	return failure_set(failure, FAILURE_INVALID, "save it to a file, and name that file",
			   "cannot use the content of %s as the name of a file", kind);
}

/* Maps the names of Compose to those of Ployz (pure). */
#include "lib/model/manifest/compose-name.h"

#include <ctype.h>

#include "lib/base/str.h"

#define HASH_DIGITS 8

char *name_from_compose(const char *text)
{
	_cleanup_free_ char *name = NULL, *hash = NULL;
	char *end = NULL;
	bool lossy = false;

	if (name_valid(text))
		return xstrdup(text);
	name = xasprintf("%s%s", isalpha((unsigned char)*text) ? "" : "n-", text);
	end = name;
	for (const char *p = name; *p; p++) {
		lossy |= !isascii(*p);
		if (isalnum((unsigned char)*p))
			*end++ = (char)tolower((unsigned char)*p);
		else if (end[-1] != '-')
			*end++ = '-';
	}
	*(end - (end[-1] == '-')) = '\0';
	if (!lossy && name_valid(name))
		return steal(name);
	hash = hash_hex(text, strlen(text));
	return xasprintf("%.*s-%.*s", NAME_LENGTH_MAX - HASH_DIGITS - 1, name, HASH_DIGITS, hash);
}

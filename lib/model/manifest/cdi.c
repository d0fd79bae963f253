/* The names of the Container Device Interface, such as nvidia.com/gpu=all (pure). */
#include "lib/model/manifest/cdi.h"

#include <ctype.h>

#include "lib/base/str.h"

#define PART_MAX 128

/* Skips one part of a name, and the byte that ends it. Returns NULL if the part is malformed. */
static const char *skip_part(const char *text, const char *punctuation, char end)
{
	size_t length = 0;

	if (!text || !isalnum((unsigned char)*text))
		return NULL;
	while (isalnum((unsigned char)text[length]) ||
	       (text[length] && strchr(punctuation, text[length])))
		length++;
	if (text[length] != end || length > PART_MAX || !isalnum((unsigned char)text[length - 1]))
		return NULL;
	return text + length + 1;
}

bool cdi_name_valid(const char *text)
{
	return skip_part(skip_part(skip_part(text, "._-", '/'), "._-", '='), "._-:", '\0');
}

bool cdi_is_permitted(char *const *list, const char *device)
{
	_cleanup_free_ char *all = xasprintf("%.*s=all", (int)strcspn(device, "="), device);

	return strv_contains(list, device) || strv_contains(list, all);
}

int cdi_source_length(const char *device)
{
	return (int)(cdi_name_valid(device) ? strlen(device) : strcspn(device, ":"));
}

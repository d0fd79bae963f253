/* Address (pure): reads the name servers from a resolv.conf. */
#include "dnsd/forward.h"

size_t addresses_of_resolv_conf(const char *text, struct address **ret, char ***ret_others)
{
	_cleanup_(strv_freep) char **lines = strv_split(text, "\n");
	struct address *addresses = NULL, address;
	size_t count = 0;

	*ret_others = NULL;
	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = strv_split(*line, " \t\r");

		if (strv_count(words) < 2 || !streq(words[0], "nameserver"))
			continue;
		if (address_parse(words[1], DNSD_PORT, &address) == 0)
			*array_add(addresses, count) = address;
		else
			strv_push(ret_others, xstrdup(words[1]));
	}
	*ret = addresses;
	return count;
}

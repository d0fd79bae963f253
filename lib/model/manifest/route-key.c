/* Makes the key and the subject token of a route (pure). */
#include "lib/model/manifest/route-key.h"

#include <ctype.h>
#include <strings.h>

#include "lib/base/base.h"
#include "lib/base/str.h"

/* Host names are case-insensitive, and a trailing slash in the path is ignored. */
char *route_key_http(const char *host, const char *path)
{
	size_t length = path ? strlen(path) : 0;
	char *key;

	while (length > 1 && path[length - 1] == '/')
		length--;
	key = length ? xasprintf("%s%.*s", host, (int)length, path) : xasprintf("%s/", host);
	for (char *p = key; *p && *p != '/'; p++)
		*p = (char)tolower((unsigned char)*p);
	return key;
}

char *route_key_tcp(int64_t listen)
{
	return xasprintf("tcp/%lld", (long long)listen);
}

char *route_token(const char *key)
{
	static const char hex[] = "0123456789ABCDEF";
	struct strbuf token = STRBUF_INIT;

	for (const unsigned char *p = (const unsigned char *)key; *p; p++) {
		char escaped[3] = { '%', hex[*p >> 4], hex[*p & 15] };

		if (isalnum(*p) || *p == '-' || *p == '_')
			strbuf_add(&token, p, 1);
		else
			strbuf_add(&token, escaped, sizeof(escaped));
	}
	return strbuf_steal(&token);
}

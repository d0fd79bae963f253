/* Parses the URL of `route trace` into the parts by which a gateway selects a route (pure). */
#include "ployzctl/report/inspect/trace.h"

#include <assert.h>
#include <ctype.h>
#include <strings.h>

#include "lib/base/address.h"

#define NEXT_URL "pass a URL such as https://shop.example.com/cart or tcp://db.example.com:5432"
#define HOST_CHARACTERS "0123456789abcdefghijklmnopqrstuvwxyz.-_"
#define UNRESERVED "-._~" /* besides letters and digits */

static const char *const scheme_names[] = {
	[URL_HTTP] = "http",
	[URL_HTTPS] = "https",
	[URL_TCP] = "tcp",
};

/* The message does not repeat the URL, which may have a password or a token. */
static int refuse(struct failure *failure, const char *reason, const char *hint)
{
	return failure_set(failure, FAILURE_INVALID, hint, "cannot trace the URL: %s", reason);
}

/* Advances *text past the scheme. */
static int take_scheme(const char **text, struct trace_url *url, struct failure *failure)
{
	const size_t length = strcspn(*text, ":/?#");

	if (!str_starts(*text + length, "://"))
		return 0;
	for (size_t i = 0; i < ARRAY_SIZE(scheme_names); i++)
		if (strlen(scheme_names[i]) == length &&
		    strncasecmp(*text, scheme_names[i], length) == 0) {
			url->scheme = (enum url_scheme)i;
			*text += length + strlen("://");
			return 0;
		}
	return refuse(failure, "its scheme is not http, https or tcp", NEXT_URL);
}

static int take_authority(const char *authority, struct trace_url *url, struct failure *failure)
{
	const bool bracketed = *authority == '[';
	size_t length;

	if (strchr(authority, '@'))
		return refuse(failure, "it has a user name or a password",
			      "remove them; the trace does not check passwords");
	if (address_split(authority, 0, &url->host, &url->port) < 0)
		return refuse(failure, "it has no valid host, or no port from 1 to 65535",
			      NEXT_URL);
	length = strlen(url->host);
	for (size_t i = 0; i < length; i++) {
		if (!isascii(url->host[i]))
			return refuse(failure, "its host is not ASCII",
				      "pass the form that begins with xn--");
		url->host[i] = (char)tolower((unsigned char)url->host[i]);
	}
	if (bracketed ? ip_family(url->host) != AF_INET6
		      : !length || url->host[0] == '.' || strstr(url->host, "..") ||
				url->host[strspn(url->host, HOST_CHARACTERS)])
		return refuse(failure, "it has no valid host", NEXT_URL);
	if (url->host[length - 1] == '.')
		url->host[length - 1] = '\0';
	return 0;
}

static bool has_invalid_escape(const char *text)
{
	for (const char *p = text; (p = strchr(p, '%')); p++)
		if (!isxdigit((unsigned char)p[1]) || !isxdigit((unsigned char)p[2]))
			return true;
	return false;
}

/* RFC 3986, 6.2.2.1 and 6.2.2.2. A client encodes the bytes that are not ASCII. */
static char *normal_encoding(const char *path)
{
	struct strbuf out = STRBUF_INIT;

	for (const char *p = path; *p; p++) {
		const bool escaped = *p == '%';
		int byte = (unsigned char)*p;

		if (escaped) {
			byte = (int)strtol((char[]){ p[1], p[2], '\0' }, NULL, 16);
			p += 2;
		}
		if (byte && isascii(byte) &&
		    (!escaped || isalnum(byte) || strchr(UNRESERVED, byte)))
			strbuf_printf(&out, "%c", byte);
		else
			strbuf_printf(&out, "%%%02X", (unsigned)byte);
	}
	return strbuf_steal(&out);
}

/* Merges slashes, and resolves `.` and `..`. */
static char *normal_path(const char *path)
{
	_cleanup_free_ char *encoded = normal_encoding(path);
	_cleanup_(strv_freep) char **segments = strv_split(encoded, "/");
	struct strbuf out = STRBUF_INIT;

	for (char **segment = segments; segment && *segment; segment++)
		if (streq(*segment, "..")) {
			while (out.size && out.text[--out.size] != '/')
				continue;
		} else if (!streq(*segment, ".")) {
			strbuf_printf(&out, "/%s", *segment);
		}
	strbuf_puts(&out, !out.size || path[strlen(path) - 1] == '/' ? "/" : "");
	return strbuf_steal(&out);
}

static char *url_text(const struct trace_url *url)
{
	struct strbuf out = STRBUF_INIT;
	const bool ipv6 = strchr(url->host, ':');

	strbuf_printf(&out, "%s://%s%s%s", scheme_names[url->scheme], ipv6 ? "[" : "", url->host,
		      ipv6 ? "]" : "");
	if (url->port)
		strbuf_printf(&out, ":%lld", (long long)url->port);
	strbuf_puts(&out, url->path);
	return strbuf_steal(&out);
}

int trace_url_parse(const char *text, struct trace_url *ret, struct failure *failure)
{
	_cleanup_free_ char *authority = NULL, *path = NULL;

	*ret = (struct trace_url){ .scheme = URL_HTTP };
	for (const char *p = text; *p; p++)
		if (*p == ' ' || iscntrl((unsigned char)*p))
			return refuse(failure, "it has a space or a control character",
				      "remove it, or encode it, such as %20 for a space");
	if (take_scheme(&text, ret, failure) < 0)
		return -EINVAL;
	authority = xstrndup(text, strcspn(text, "/?#"));
	if (take_authority(authority, ret, failure) < 0)
		return -EINVAL;
	assert(ret->host);
	text += strlen(authority);
	if (ret->scheme == URL_TCP && (!ret->port || (*text && !streq(text, "/"))))
		return refuse(failure, "tcp needs a port, and has no path", NEXT_URL);
	if (has_invalid_escape(text))
		return refuse(failure, "it has a % without two hexadecimal digits",
			      "write %25 for a percent sign");
	path = xstrndup(text, strcspn(text, "?#"));
	ret->path = ret->scheme == URL_TCP ? xstrdup("") : normal_path(path);
	ret->text = url_text(ret);
	return 0;
}

void trace_url_clear(struct trace_url *url)
{
	free(url->host);
	free(url->path);
	free(url->text);
}

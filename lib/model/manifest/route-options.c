/* Decodes, compares and validates the options of a route (pure). */
#include "lib/model/manifest/route-options.h"

#include <ctype.h>

#include "lib/base/address.h"
#include "lib/base/str.h"

#define SECOND_USEC 1000000ULL
#define HTTPS_ABOVE_HTTP (443 - 80)
/* The slash, and the characters that the gateway decodes before it selects a route. */
#define PLAIN_PATH "/-._~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

const char *const tls_mode_names[] = { "off", "auto", "local", "passthrough", "secret", NULL };
const char *const plain_mode_names[] = { "redirect", "serve", NULL };
const char *const backend_protocol_names[] = { "http1", "h2c", NULL };

static int tls_decode(const struct codec_value *value, void *at)
{
	struct route_tls *tls = at;

	if (json_is_object(value->json)) {
		tls->mode = TLS_SECRET;
		tls->secret = xcalloc(1, sizeof(*tls->secret));
		return codec_struct(value, &env_value_schema, tls->secret);
	}
	for (enum tls_mode mode = TLS_OFF; mode < TLS_SECRET; mode++)
		if (streq(json_string_value(value->json), tls_mode_names[mode])) {
			tls->mode = mode;
			return 0;
		}
	return codec_refuse(value, NULL, "must be auto, local, passthrough, off or {secret: NAME}");
}

static json_t *tls_encode(const void *at)
{
	const struct route_tls *tls = at;

	if (tls->secret)
		return codec_encode(&env_value_schema, tls->secret);
	return tls->mode == TLS_OFF ? NULL : json_string(tls_mode_names[tls->mode]);
}

static void tls_copy(void *to, const void *from)
{
	const struct route_tls *tls = from;

	*(struct route_tls *)to =
		(struct route_tls){ tls->mode, codec_copy(&env_value_schema, tls->secret) };
}

static void tls_free(void *at)
{
	struct route_tls *tls = at;

	codec_destroy(&env_value_schema, tls->secret);
	*tls = (struct route_tls){ TLS_OFF, NULL };
}

const struct codec_custom route_tls_custom = {
	.type = "\"auto\", \"local\", \"passthrough\", \"off\" or env_value",
	.json_schema = "{\"anyOf\":[{\"enum\":[\"off\",\"auto\",\"local\",\"passthrough\"]},"
		       "{\"$ref\":\"#/definitions/env_value\"}]}",
	.decode = tls_decode,
	.encode = tls_encode,
	.copy = tls_copy,
	.free = tls_free,
};

static int max_errors_decode(const struct codec_value *value, void *at)
{
	const char *text = json_is_string(value->json) ? json_string_value(value->json) : "";
	const size_t digits = strspn(text, "0123456789");
	_cleanup_free_ char *number = xstrndup(text, digits);
	int64_t percent = ROUTE_ERRORS_OFF;

	if (!streq(text, "off") && (*text == '0' || !streq(text + digits, "%") ||
				    int_parse(number, 1, ROUTE_ERRORS_OFF - 1, &percent) < 0))
		return codec_refuse(value, NULL,
				    "must be a whole percentage from 1%% to 99%%, or off");
	*(int *)at = (int)percent;
	return 0;
}

static json_t *max_errors_encode(const void *at)
{
	const int percent = *(const int *)at;

	if (percent == ROUTE_ERRORS_OFF)
		return json_string("off");
	return percent ? json_sprintf("%d%%", percent) : NULL;
}

const struct codec_custom route_max_errors_custom = {
	.type = "percentage or \"off\"",
	.json_schema = "{\"type\":\"string\",\"pattern\":\"^([1-9][0-9]?%|off)$\"}",
	.size = sizeof(int),
	.decode = max_errors_decode,
	.encode = max_errors_encode,
};

int route_max_errors(const struct route_options *options)
{
	return options->max_errors ? options->max_errors : ROUTE_ERRORS_DEFAULT;
}

char *route_backend_port(const char *port, int64_t listen, const struct route_options *options)
{
	if (listen)
		return xasprintf("%s/%lld", port, (long long)listen);
	return xasprintf("%s%s%s%s%s%s", port, options->tls.mode == TLS_PASSTHROUGH ? "/sni" : "",
			 options->protocol ? "/h2c" : "", options->proxy_protocol ? "/proxy" : "",
			 options->sticky ? "/sticky" : "", options->compress ? "/gzip" : "");
}

static const struct codec_field route_options_fields[] = {
	ROUTE_OPTION_FIELDS(struct route_options, ),
	FIELD_END,
};
const struct codec_schema route_options_schema = SCHEMA(route_options);

bool route_options_equal(const struct route_options *a, const struct route_options *b)
{
	_cleanup_json_ json_t *first = codec_encode(&route_options_schema, a);
	_cleanup_json_ json_t *second = codec_encode(&route_options_schema, b);

	return json_equal(first, second);
}

bool route_options_agree(const struct route_options *a, const struct route_options *b)
{
	return route_options_equal(
		&(struct route_options){ .tls = a->tls, .plain = a->plain, .hsts = a->hsts },
		&(struct route_options){ .tls = b->tls, .plain = b->plain, .hsts = b->hsts });
}

bool route_path_is_challenge(const char *path)
{
	const size_t length = strlen(ROUTE_CHALLENGE_PATH);

	return path && str_starts(path, ROUTE_CHALLENGE_PATH) &&
	       (!path[length] || path[length] == '/');
}

/* --- validation */

static bool url_valid(const char *url)
{
	const char *rest = str_starts(url, "https://")	? url + strlen("https://")
			   : str_starts(url, "http://") ? url + strlen("http://")
							: "";
	_cleanup_free_ char *authority = xstrndup(rest, strcspn(rest, "/?#"));

	for (const char *p = rest; *p; p++)
		if (!isascii(*p) || !isgraph((unsigned char)*p))
			return false;
	return authority_valid(authority);
}

static char *allow_error(char *const *networks)
{
	struct prefix prefix;

	if (!*networks || strv_count(networks) > ROUTE_ALLOW_MAX)
		return xasprintf("must have 1 to %d networks; omit it to allow every client",
				 ROUTE_ALLOW_MAX);
	for (; *networks; networks++) {
		_cleanup_free_ char *masked = NULL;
		int r = prefix_parse_masked(*networks, &prefix);

		if (r < 0)
			return xasprintf("'%s' is neither an address nor a network such as "
					 "192.0.2.0/24",
					 *networks);
		masked = prefix_text(&prefix);
		if (r > 0)
			return xasprintf("'%s' has host bits; write %s", *networks, masked);
	}
	return NULL;
}

/* Returns the first option that needs the gateway to read the request, or NULL. */
static const char *needs_request(const struct route_options *options)
{
	if (options->max_errors)
		return "max_errors";
	if (options->sticky)
		return "sticky";
	if (options->compress)
		return "compress";
	return options->plain	   ? "plain"
	       : options->hsts	   ? "hsts"
	       : options->redirect ? "redirect"
	       : options->auth	   ? "auth"
	       : options->allow	   ? "allow"
	       : options->timeout  ? "timeout"
	       : options->protocol ? "protocol"
				   : NULL;
}

/* Returns a static text, or NULL. */
static const char *combination_error(const struct route_options *options, const char *host,
				     const char *path, const char **ret_key)
{
	const bool passes = options->tls.mode == TLS_PASSTHROUGH;

	*ret_key = "tls";
	if (tls_has_certificate(options->tls.mode) && streq(host, ROUTE_DEFAULT_HOST))
		return "a default route has no name for a certificate; list the hosts";
	if (!passes && streq(host, ROUTE_DEFAULT_TLS))
		return "must be `passthrough` for this host";
	if (options->tls.mode && host && !host[strspn(host, "0123456789.")])
		return "clients send no name in TLS when they connect to an address; use a host "
		       "name";
	if (passes && !streq(path, "/"))
		return "`passthrough` takes the whole host; remove `path`";
	*ret_key = needs_request(options);
	if (passes && *ret_key)
		return "the gateway cannot read requests that it passes through; remove this key";
	*ret_key = options->auth ? "auth" : "allow";
	if ((options->auth || options->allow) && path && path[strspn(path, PLAIN_PATH)])
		return "clients can encode this path in several ways; protect a path that has only "
		       "letters, digits and -._~";
	*ret_key = options->plain ? "plain" : "hsts";
	if (!options->tls.mode && (options->plain || options->hsts))
		return "needs `tls` on the same route";
	*ret_key = "proxy_protocol";
	if (options->proxy_protocol && !passes)
		return "needs `tls: passthrough`; other services get the client's address in "
		       "X-Forwarded-For";
	*ret_key = options->hsts % SECOND_USEC ? "hsts" : NULL;
	return *ret_key ? "must be a whole number of seconds" : NULL;
}

char *route_options_error(const struct route_options *options, const char *host, const char *path,
			  const char **ret_key)
{
	const char *error = combination_error(options, host, path, ret_key);

	if (error)
		return xstrdup(error);
	*ret_key = "redirect";
	if (options->redirect && !url_valid(options->redirect))
		return xasprintf("'%s' is not a URL such as https://example.com",
				 options->redirect);
	*ret_key = "allow";
	return options->allow ? allow_error(options->allow) : NULL;
}

const char *route_options_host(const struct route_options *options, const char *host)
{
	return options->tls.mode == TLS_PASSTHROUGH && streq(host, ROUTE_DEFAULT_HOST)
		       ? ROUTE_DEFAULT_TLS
		       : host;
}

char **gateway_https_addresses(char *const *http, char *const *https)
{
	char **addresses = strv_copy(https);

	for (; !(https && *https) && http && *http; http++) {
		const char *colon = strrchr(*http, ':');
		int64_t port = 0;

		if (colon && int_parse(colon + 1, 1, UINT16_MAX - HTTPS_ABOVE_HTTP, &port) == 0)
			strv_push_unique(&addresses,
					 xasprintf("%.*s:%lld", (int)(colon - *http), *http,
						   (long long)port + HTTPS_ABOVE_HTTP));
	}
	return addresses;
}

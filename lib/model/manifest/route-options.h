/* What the gateway does with the requests of a route, besides forwarding them. */
#ifndef PLOYZ_MODEL_ROUTE_OPTIONS_H
#define PLOYZ_MODEL_ROUTE_OPTIONS_H

#include "lib/model/manifest/setting.h"

#define ROUTE_DEFAULT_HOST "*" /* the route for hosts that have no route of their own */
/* In heads and claims, the host of a default route with `tls: passthrough`. */
#define ROUTE_DEFAULT_TLS "*:tls"
#define ROUTE_CHALLENGE_PATH "/.well-known/acme-challenge"
#define ROUTE_HEALTH_PATH "/.well-known/ployz/health" /* for the checks of load balancers */

enum tls_mode {
	TLS_OFF,
	TLS_AUTO,	 /* a certificate from the ACME directory */
	TLS_LOCAL,	 /* a certificate from the cluster's own CA */
	TLS_PASSTHROUGH, /* the service ends TLS */
	TLS_SECRET,	 /* the operator's own certificate */
};
extern const char *const tls_mode_names[];
enum plain_mode { PLAIN_REDIRECT, PLAIN_SERVE };
enum backend_protocol { BACKEND_HTTP1, BACKEND_H2C };

struct route_tls {
	enum tls_mode mode;
	struct setting *secret; /* set for TLS_SECRET */
};
struct route_options {
	struct route_tls tls;
	enum plain_mode plain; /* what happens to a request without TLS */
	uint64_t hsts;	       /* µs; 0: no header */
	char *redirect;
	struct setting *auth; /* a secret with lines USER:PASSWORD, or NULL */
	char **allow;	      /* networks; NULL: all */
	bool open;	      /* it is meant for everyone, although it is below a protected route */
	uint64_t timeout;     /* µs; 0: the gateway's default */
	enum backend_protocol protocol;
	bool proxy_protocol;
	bool sticky, compress;
	int max_errors; /* 0: the default; read it with route_max_errors() */
};
extern const struct codec_schema route_options_schema;

/* The rows of the member `at` of `type`, whose keys are those of the enclosing object. */
#define ROUTE_OPTION(type, at, key, codec, ...) FIELD_KEY(type, at key, #key, codec, __VA_ARGS__)
#define ROUTE_OPTION_FIELDS(type, at)                                                          \
	ROUTE_OPTION(type, at, tls, CODEC_CUSTOM, .flags = CODEC_NOT_NULL,                     \
		     .custom = &route_tls_custom),                                             \
		ROUTE_OPTION(type, at, plain, CODEC_ENUM, .flags = CODEC_OMIT,                 \
			     .names = plain_mode_names, .note = "for requests without TLS"),   \
		ROUTE_OPTION(type, at, hsts, CODEC_DURATION, .flags = CODEC_OMIT,              \
			     .max = ROUTE_HSTS_MAX_USEC),                                      \
		ROUTE_OPTION(type, at, redirect, CODEC_STRING, .max = ROUTE_REDIRECT_MAX,      \
			     .note = "a URL"),                                                 \
		ROUTE_OPTION(type, at, auth, CODEC_POINTER, .flags = CODEC_NOT_NULL,           \
			     .schema = &env_value_schema),                                     \
		ROUTE_OPTION(type, at, allow, CODEC_STRV,                                      \
			     .flags = CODEC_KEEP_EMPTY | CODEC_NOT_NULL, .note = "networks"),  \
		FIELD_KEY(type, at open, "open", CODEC_BOOL, .flags = CODEC_OMIT | CODEC_NEW), \
		ROUTE_OPTION(type, at, timeout, CODEC_DURATION, .flags = CODEC_OMIT,           \
			     .max = ROUTE_TIMEOUT_MAX_USEC),                                   \
		ROUTE_OPTION(type, at, protocol, CODEC_ENUM, .flags = CODEC_OMIT,              \
			     .names = backend_protocol_names),                                 \
		ROUTE_OPTION(type, at, proxy_protocol, CODEC_BOOL, .flags = CODEC_OMIT),       \
		FIELD_KEY(type, at sticky, "sticky", CODEC_BOOL, .flags = CODEC_OMIT),         \
		FIELD_KEY(type, at compress, "compress", CODEC_BOOL, .flags = CODEC_OMIT),     \
		FIELD_KEY(type, at max_errors, "max_errors", CODEC_CUSTOM,                     \
			  .custom = &route_max_errors_custom)
#define ROUTE_HSTS_MAX_USEC (3650LL * 24 * 3600 * 1000000)
#define ROUTE_TIMEOUT_MAX_USEC (24LL * 3600 * 1000000)
#define ROUTE_REDIRECT_MAX 1024
#define ROUTE_ALLOW_MAX 64
#define ROUTE_ERRORS_DEFAULT 10 /* percent */
#define ROUTE_ERRORS_OFF 100	/* no share is higher */
extern const struct codec_custom route_tls_custom, route_max_errors_custom;
extern const char *const plain_mode_names[];
extern const char *const backend_protocol_names[];

/* Whether the gateway ends TLS for a host with this mode, and so needs a certificate. */
static inline bool tls_has_certificate(enum tls_mode mode)
{
	return mode != TLS_OFF && mode != TLS_PASSTHROUGH;
}
static inline bool route_is_protected(const struct route_options *options)
{
	return options->auth || options->allow;
}
/* Returns the percentage of failed requests above which the route has a problem. */
int route_max_errors(const struct route_options *options);
/* Returns the name of a service's port, followed by what else selects a route's backend, such as
 * `http/h2c`. `listen` is 0 for an http route. The caller frees the result. */
char *route_backend_port(const char *port, int64_t listen, const struct route_options *options);
bool route_options_equal(const struct route_options *a, const struct route_options *b);
/* Whether both say the same about their host: `tls`, `plain` and `hsts`. */
bool route_options_agree(const struct route_options *a, const struct route_options *b);
/* Returns why an http route of this host and path cannot have the options, or NULL. The caller owns
 * the result. *ret_key is the static name of the option at fault. */
char *route_options_error(const struct route_options *options, const char *host, const char *path,
			  const char **ret_key);
/* Whether a route at this path is at or below the path of ACME's HTTP challenge. */
bool route_path_is_challenge(const char *path);

/* Returns the addresses on which a gateway accepts HTTPS, which the caller owns: `https`, or else
 * each address of `http` with a port that is 363 higher, such as 443 for 80 and 8443 for 8080. */
char **gateway_https_addresses(char *const *http, char *const *https);
/* Returns the host (borrowed) that heads and claims have for a host of a manifest's route. */
const char *route_options_host(const struct route_options *options, const char *host);

#endif

/* Rules for options (pure): generates the rules that carry out a route's options, which options.c
 * has encoded in its map value. */
#include "routed/haproxy.h"

#define BASE64URL "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
#define TOKEN "path,field(4,/,0)"
#define RULE "\thttp-request "
#define PLAIN "content-type text/plain "

/* The fields of a route's options. */
#define FLAGS "var(txn.options),field(2,:)"
#define TIMEOUT "var(txn.options),field(3,:)"
#define SALT "var(txn.options),field(4,:)"
#define NETWORKS "var(txn.options),field(5,:)"
#define TEXT "%[var(txn.options),field(6,:),b64dec]"
#define GUARDS "var(txn.options),field(7,:)"
#define HSTS "var(txn.to),field(2,|),field(2,~)"

#define WHITE_SPACE "\\x09\\x0a\\x0b\\x0c\\x0d\\x20\\x85\\xa0\\xc2"

#define IS_SET(field) "{ " field " -m len gt 0 }"
#define IS_CHALLENGE "{ var(txn.challenge) -m found }"
#define HAS(flag) "{ " FLAGS " -m sub " flag " }"
#define IS_INSECURE HAS(FLAG_SECURE) " !secure !" IS_CHALLENGE

#define REDIRECT "redirect location " TEXT " code 308"
#define MOVE "redirect location " TEXT "%[pathq] code 308"

static void rule_if(struct strbuf *out, const char *condition, const char *action)
{
	strbuf_printf(out, RULE "%s if %s\n", action, condition);
}

/* The answer needs no state: it is the token and the account's thumbprint (RFC 8555, 8.3). Only a
 * token's characters are reflected. While no order is due, a challenge is the service's own. */
void rules_render_challenge(struct strbuf *out, const struct render *render)
{
	_cleanup_free_ char *thumbprint = xasprintf(
		"set-var(txn.thumbprint) var(txn.host),concat(@acme),map_str(%s)", render->map);
	_cleanup_free_ char *from =
		xasprintf("set-var(txn.challenge) var(txn.host),concat(@acme-from),map_str(%s,0)",
			  render->map);

	rule_if(out,
		"{ path_beg " ROUTE_CHALLENGE_PATH "/ } { " TOKEN " -m len 22:128 } "
		"{ " TOKEN ",ltrim(" BASE64URL ") -m len 0 }",
		from);
	rule_if(out, IS_CHALLENGE " { date,sub(txn.challenge) ge 0 }", thumbprint);
	rule_if(out, "{ var(txn.thumbprint) -m found }",
		"return status 200 " PLAIN "lf-string \"%[" TOKEN "].%[var(txn.thumbprint)]\" "
		"hdr x-content-type-options nosniff");
}

/* A trusted load balancer may have ended TLS itself. A challenge is not redirected, unless the
 * route needs TLS for a password or for the service. */
static void require_tls(struct strbuf *out, const struct render *render)
{
	const char *colon = strrchr(render->https[0], ':');
	_cleanup_free_ char *redirect =
		xasprintf("redirect location https://%%[var(txn.host)]%s%%[pathq] code 308",
			  streq(colon, ":443") ? "" : colon);

	rule_if(out, IS_SET(SALT) " or " HAS(FLAG_PASSED " " FLAG_UNAVAILABLE),
		"unset-var(txn.challenge)");
	if (render_trusts(render)) {
		rule_if(out, IS_INSECURE " !trusted", redirect);
		rule_if(out, IS_INSECURE " !{ req.fhdr(x-forwarded-proto) -i https }", redirect);
	} else {
		rule_if(out, IS_INSECURE, redirect);
	}
	strbuf_printf(out,
		      "\thttp-after-response set-header strict-transport-security max-age=%%[%s] "
		      "if secure %s\n",
		      HSTS, IS_SET(HSTS));
}

static void allow_networks(struct strbuf *out, const struct render *render)
{
	_cleanup_free_ char *outside = xasprintf("%s !{ var(txn.key),map_beg(%s) -m found }",
						 IS_SET(NETWORKS), render->map);

	rule_if(out, IS_SET(NETWORKS), "set-var(txn.client) src,hex");
	if (render_trusts(render)) {
		/* A client whose address cannot be parsed must not count as the load balancer. */
		rule_if(out, "{ var(txn.visitor) -m found }", "unset-var(txn.client)");
		rule_if(out, IS_SET(NETWORKS),
			"set-var(txn.client) var(txn.visitor),ipmask(32,128),hex");
	}
	rule_if(out, IS_SET(NETWORKS),
		"set-var-fmt(txn.key) %[" NETWORKS
		"]@%[var(txn.client),length]-%[var(txn.client)]");
	rule_if(out, outside,
		"return status 403 " PLAIN
		"string \"this route does not accept requests from your address\\n\"");
}

/* rules_render_last() checks the password of a branch. */
static void require_password(struct strbuf *out, const struct render *render)
{
	_cleanup_free_ char *wrong =
		xasprintf("%s !{ req.fhdr(authorization)," PASSWORD_MATCH " } !%s", IS_SET(SALT),
			  render->map, HAS(FLAG_COOKIE));

	rule_if(out, HAS(FLAG_UNAVAILABLE),
		"return status 503 " PLAIN "string "
		"\"this route needs a password, and the gateway cannot check it safely yet\\n\"");
	rule_if(out, IS_SET(SALT), "set-var(txn.salt) " SALT);
	rule_if(out, wrong, ASK_PASSWORD);
}

/* Replaces the options if the path is another spelling of a protected one; see add_guards(). The
 * last match counts, which is that after one decoding, as in most services. White space is trimmed,
 * because some frameworks do that, and `$` in their patterns matches before a line end. */
static void guard_spellings(struct strbuf *out, const struct render *render)
{
	static const char *const decodings[] = { "url_dec,url_dec", "url_dec" };
	static const char *const hosts[] = { "concat(@)", "concat(@,txn.host)" };
	static const char guarded[] = "{ var(req.guards) -m found }";

	rule_if(out, IS_SET(GUARDS), "set-var(req.guards) " GUARDS);
	for (size_t i = 0; i < ARRAY_SIZE(decodings); i++) {
		strbuf_printf(out,
			      RULE
			      "set-var(req.spelling) path,%s,field(1,?\\#;\\\\),rtrim(" WHITE_SPACE
			      "),lower if %s\n",
			      decodings[i], guarded);
		for (size_t j = 0; j < ARRAY_SIZE(hosts); j++)
			strbuf_printf(
				out,
				RULE
				"set-var(txn.options) "
				"var(req.guards),%s,concat(,req.spelling,/),map_beg(%s) if %s\n",
				hosts[j], render->map, guarded);
	}
}

void rules_render_options(struct strbuf *out, const struct render *render)
{
	guard_spellings(out, render);
	if (render->https)
		require_tls(out, render);
	rule_if(out, HAS(FLAG_PASSED),
		"return status 421 " PLAIN
		"string \"this host needs a TLS connection of its own\\n\"");
	rule_if(out, HAS(FLAG_STRICT) " { path -m sub %2F %5C %3B \\\\ ; }",
		"return status 400 " PLAIN "string "
		"\"the path must not contain a semicolon, a backslash or an encoded slash\\n\"");
	rule_if(out, HAS(FLAG_STRICT) " !{ path -m beg / }",
		"return status 400 " PLAIN "string \"the path must begin with a slash\\n\"");
	allow_networks(out, render);
	rule_if(out, HAS(FLAG_PAUSED),
		"return status 503 content-type 'text/html; charset=utf-8' lf-string "
		"\"<!doctype html><title>Maintenance</title>"
		"<h1>This site is under maintenance</h1><p>" TEXT "</p>\\n\" "
		"hdr retry-after 60 hdr cache-control no-store");
	require_password(out, render);
	rule_if(out, HAS(FLAG_REDIRECT) " !" HAS(FLAG_COOKIE), REDIRECT);
	rule_if(out, IS_SET(TIMEOUT), "set-var(txn.timeout) " TIMEOUT);
}

/* The first two rules end all requests but those for a branch with a password, so that no other
 * host pays for its many rules. */
void rules_render_last(struct strbuf *out, const struct render *render)
{
	rule_if(out, "!" HAS(FLAG_MOVED " " FLAG_COOKIE), "allow");
	rule_if(out, "!" HAS(FLAG_COOKIE), MOVE);
	rules_render_branch(out, render);
	rule_if(out, HAS(FLAG_REDIRECT), REDIRECT);
	rule_if(out, HAS(FLAG_MOVED), MOVE);
}

#define UNLESS_KEPT " unless { srv_name,strcmp(txn.server) eq 0 }\n"

/* The cookie is named after the service, because several can share a host, and its value stands
 * for the instance. HAProxy cannot compute the name that it looks for, so it tries every cookie.
 * A shared cache must not give the cookie to other visitors. */
static void keep_instance(struct strbuf *out, const struct render *render)
{
	strbuf_printf(out,
		      RULE "set-var(txn.backend) be_name\n" RULE
			   "unset-var(txn.server) unless { req.cook(),concat(@,txn.backend),"
			   "map_str(%s,-),set-var(txn.server) -m len gt 1 }\n"
			   "\thttp-response add-header set-cookie \"ployz-"
			   "%%[var(txn.to),field(3,|),field(1,/,2),sha2(256),hex,lower,bytes(0,8)]="
			   "%%[srv_name,field(1," ROLE_SEPARATOR
			   "),sha2(256),hex,lower,bytes(0,%d)]; "
			   "Path=/; HttpOnly; SameSite=Lax\"" UNLESS_KEPT
			   "\thttp-response add-header cache-control private" UNLESS_KEPT,
		      render->map, STICKY_HASH_LENGTH);
}

/* The types leave out text/event-stream, because compression can delay an event. */
void rules_render_pool(struct strbuf *out, const struct render *render, unsigned pool)
{
	if (pool & POOL_COMPRESS)
		strbuf_puts(out,
			    "\tcompression algo gzip\n"
			    "\tcompression type text/html text/plain text/css text/csv text/xml "
			    "text/markdown text/javascript application/javascript application/json "
			    "application/ld+json application/manifest+json application/xml "
			    "application/xhtml+xml application/atom+xml application/rss+xml "
			    "application/wasm image/svg+xml\n");
	if (pool & POOL_STICKY)
		keep_instance(out, render);
	if (pool & POOL_BRANCH)
		rules_render_branch_pool(out);
}

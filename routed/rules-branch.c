/* Rules for a branch's password (pure): admit a visitor by the password or by a cookie, and keep
 * both from the service, which may need the header Authorization for itself.
 *
 * The cookie's value is an HMAC of its name and the host. The key is from certd, and does not
 * depend on the passwords. Only the requests of a route with FLAG_COOKIE reach these rules. */
#include "routed/haproxy.h"

#define RULE(out, format, ...) \
	strbuf_printf(out, "\thttp-request " format "\n" __VA_OPT__(, ) __VA_ARGS__)

/* A browser accepts the second name only from this host over HTTPS. It would not let a response
 * over HTTP replace a secure cookie of the same name. */
#define NAME "ployz-auth"
#define SECURE_NAME "__Host-" NAME
#define OURS "-m sub ';" NAME "=' '; " NAME "=' ';" SECURE_NAME "=' '; " SECURE_NAME "='"
#define REST "var(req.rest)"
#define ADMITTED "{ var(req.admitted) -m found }"
#define SET_COOKIE                                                                       \
	"\thttp-response add-header set-cookie \"%[var(txn.cookie)]; Path=/; HttpOnly; " \
	"SameSite=Lax"

constexpr int NAMES = 2;
constexpr int COOKIE_LINES = 16; /* HAProxy has already joined those of HTTP/2 */
constexpr int FIRST_STEP = 256;	 /* finds one of 512 cookies; browsers keep 180 for a site */
constexpr int AUTHORIZATION_LINES = 4;

/* Sets `txn.cookie` to the NAME=VALUE that is valid for this request. Only a trusted proxy's
 * X-Forwarded-Proto is left at this point. */
static void compute_cookie(struct strbuf *out, const struct render *render)
{
	RULE(out, "set-var(req.name) str(" NAME ")");
	RULE(out,
	     "set-var(req.name) str(" SECURE_NAME ") if { req.fhdr(x-forwarded-proto) -i https }%s",
	     render->https ? " or secure !{ req.fhdr(x-forwarded-proto) -m found }" : "");
	RULE(out, "set-var(req.secret) var(txn.salt),concat(" KEY_COOKIE "),map_str(%s)",
	     render->map);
	RULE(out, "set-var(req.mac) var(req.name),concat(@,txn.host),hmac(sha256,req.secret),hex");
	RULE(out,
	     "set-var(txn.cookie) var(req.name),concat(=,req.mac) if { var(req.mac) -m found }");
}

/* Moves the cookies before the next one of ours from `req.rest` to `req.kept`, and drops ours. This
 * is a binary search, because the rules have no regular expressions, and req.cook() loses the
 * cookies after an unpaired quote. In both variables, each cookie follows a semicolon. */
static void take_cookie(struct strbuf *out)
{
	for (int step = FIRST_STEP; step; step /= 2) {
		_cleanup_free_ char *skip =
			xasprintf("if has_cookie !{ " REST ",field(1,;,%d) " OURS " }", step + 1);

		RULE(out, "set-var-fmt(req.kept) %%[var(req.kept)]%%[" REST ",field(1,;,%d)] %s",
		     step + 1, skip);
		RULE(out, "set-var-fmt(req.rest) ;%%[" REST ",field(%d,;,0)] %s", step + 2, skip);
	}
	RULE(out, "set-var(req.admitted) bool(1) "
		  "if { " REST ",field(2,;),ltrim(' '),secure_memcmp(txn.cookie) -m bool }");
	RULE(out, "set-var-fmt(req.rest) ;%%[" REST ",field(3,;,0)] "
		  "if { " REST ",field(1,;,2) " OURS " }");
}

/* Sets `req.admitted` if the request has the valid cookie. */
static void remove_cookies(struct strbuf *out)
{
	RULE(out,
	     "return status 431 content-type text/plain string \"the request has more than %d "
	     "Cookie headers\\n\" if { req.fhdr_cnt(cookie) gt %d }",
	     COOKIE_LINES, COOKIE_LINES);
	strbuf_puts(out, "\tacl has_cookie " REST " " OURS "\n"
			 "\thttp-request set-var-fmt(req.rest) \";");
	for (int i = 1; i <= COOKIE_LINES; i++)
		strbuf_printf(out, "%%[req.fhdr(cookie,%d),concat('; ')]", i);
	strbuf_puts(out, "\"\n");
	RULE(out, "del-header cookie if has_cookie");
	for (int i = 0; i < NAMES; i++)
		take_cookie(out);
	RULE(out, "set-var-fmt(req.kept) %%[var(req.kept)]%%[" REST "]");
	RULE(out, "set-var(req.kept) var(req.kept),ltrim('; '),rtrim('; ')");
	RULE(out, "add-header cookie %%[var(req.kept)] "
		  "if { var(req.kept) -m len gt 0 } !{ req.fhdr(cookie) -m found }");
}

/* Any other credentials are the service's, also those of basic authentication. */
static void remove_password(struct strbuf *out, const struct render *render)
{
	for (int i = 1; i <= AUTHORIZATION_LINES; i++)
		RULE(out,
		     "set-var(req.other%d) req.fhdr(authorization,%d) "
		     "if has_password !{ req.fhdr(authorization,%d)," PASSWORD_MATCH " }",
		     i, i, i, render->map);
	RULE(out, "del-header authorization if has_password");
	for (int i = 1; i <= AUTHORIZATION_LINES; i++)
		RULE(out,
		     "add-header authorization %%[var(req.other%d)] "
		     "if { var(req.other%d) -m found }",
		     i, i);
}

void rules_render_branch(struct strbuf *out, const struct render *render)
{
	compute_cookie(out, render);
	remove_cookies(out);
	for (int i = 1; i <= AUTHORIZATION_LINES; i++)
		strbuf_printf(out,
			      "\tacl has_password req.fhdr(authorization,%d)," PASSWORD_MATCH "\n",
			      i, render->map);
	RULE(out, "%s unless " ADMITTED " or has_password", ASK_PASSWORD);
	RULE(out, "unset-var(txn.cookie) if " ADMITTED);
	remove_password(out, render);
}

/* A shared cache would store the response to a request that has only the cookie, and give it to
 * everyone. SameSite=Strict would withhold the cookie from a link on another site. */
void rules_render_branch_pool(struct strbuf *out)
{
	strbuf_puts(out, SET_COOKIE "\" if { var(txn.cookie) -m beg " NAME " }\n");
	strbuf_puts(out, SET_COOKIE "; Secure\" if { var(txn.cookie) -m beg " SECURE_NAME " }\n");
	strbuf_puts(out, "\thttp-response add-header cache-control private\n");
}

/* Rules for the visitor (pure): decides who has sent a request, and which headers may state that.
 *
 * The visitor is the last address of X-Forwarded-For that is not trusted. Each trusted proxy has
 * appended the address of its own client, and whatever precedes the visitor is the visitor's claim.
 */
#include "routed/haproxy.h"

#define NETWORKS_PER_LINE 32 /* HAProxy accepts 64 words in a line */
#define PROXIES_MAX 8	     /* in front of the gateway; behind more, the visitor is unknown */
#define RULE "\thttp-request "
#define SET_UNKNOWN RULE "set-var(txn.visitor) str(unknown) if "

/* Headers with which a client could spoof its address or the requested URL. */
static const char *const identity[] = {
	"forwarded -m sub", "x-real-ip",      "client-ip -m end",
	"cf-connecting-ip", "x-original-url", "x-rewrite-url",
};

void rules_render_networks(struct strbuf *out, const char *name, const char *sample,
			   char *const *networks)
{
	for (size_t i = 0; networks[i]; i++) {
		if (i % NETWORKS_PER_LINE == 0)
			strbuf_printf(out, "%s\tacl %s %s", i ? "\n" : "", name, sample);
		strbuf_printf(out, " %s", networks[i]);
	}
	strbuf_puts(out, "\n");
}

/* An item that is no address ends the search, because the next one may be the visitor's claim. */
static void find_visitor(struct strbuf *out, const struct render *render)
{
	rules_render_networks(out, "relayed", "var(txn.visitor) -m ip", render->trust);
	strbuf_puts(out, RULE "set-var(txn.hops) req.hdr_cnt(x-forwarded-for) if trusted\n");
	for (int i = 1; i <= PROXIES_MAX; i++)
		strbuf_printf(out,
			      RULE
			      "set-var-fmt(txn.visitor) %%[req.hdr_ip(x-forwarded-for,-%d)] if "
			      "{ var(txn.hops) -m int ge %d }%s\n",
			      i, i, i > 1 ? " relayed" : "");
	strbuf_printf(out, SET_UNKNOWN "{ var(txn.hops) -m int gt %d } relayed\n", PROXIES_MAX);
	strbuf_puts(out,
		    SET_UNKNOWN "{ var(txn.hops) -m int gt 0 } !{ var(txn.visitor) -m sub . : }\n");
}

static void remove_identity(struct strbuf *out, const char *condition)
{
	for (size_t i = 0; i < ARRAY_SIZE(identity); i++)
		strbuf_printf(out, RULE "del-header %s%s\n", identity[i], condition);
}

/* HAProxy deletes headers by a pattern without exceptions, so the believed ones are put back. */
static void keep_believed(struct strbuf *out, const struct render *render)
{
	_cleanup_(strv_freep) char **names = strv_copy(render->headers);
	const char *limited = render->unlimited ? " !unlimited" : "";

	strv_push(&names, xstrdup("X-Forwarded-Proto"));
	if (render->unlimited)
		rules_render_networks(out, "unlimited", "src", render->unlimited);
	for (size_t i = 0; names[i]; i++)
		strbuf_printf(out, RULE "set-var(req.kept%zu) req.fhdr(%s) if trusted%s\n", i,
			      names[i], limited);
	remove_identity(out, render->unlimited ? " unless unlimited" : "");
	for (size_t i = 0; names[i]; i++)
		strbuf_printf(out,
			      RULE "set-header %s %%[var(req.kept%zu)] if { var(req.kept%zu) -m "
				   "found } !{ req.fhdr(%s) -m found }\n",
			      names[i], i, i, names[i]);
	strbuf_printf(out,
		      RULE "set-header X-Forwarded-For %%[var(txn.visitor)] if { var(txn.visitor) "
			   "-m found }%s\n",
		      limited);
}

void rules_render_visitor(struct strbuf *out, const struct render *render)
{
	if (!render_trusts(render)) {
		remove_identity(out, "");
		return;
	}
	find_visitor(out, render);
	keep_believed(out, render);
}

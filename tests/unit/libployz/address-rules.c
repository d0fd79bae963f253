/* Tests which rules in a web server's configuration stop working behind the gateway. */
#include "lib/model/rules/address-rules.h"

#include "lib/base/str.h"
#include "tests/tap.h"

#define NGINX "location /admin { allow 10.0.0.0/8; deny all; }\n"
#define BELIEVES(network, header) "set_real_ip_from " network "; real_ip_header " header ";\n"
#define FORWARDED BELIEVES("10.101.0.0/16", "X-Forwarded-For")
#define SERVER(listen, text) "server {\nlisten " listen ";\n" text "}\n"
#define MIDDLEWARE(network, more) "a:\n  ipAllowList:\n    sourceRange: [" network "]\n" more
#define STRATEGY "    ipStrategy: {depth: 1}\n"
#define TOML(name, network) \
	"[http.middlewares." name ".ipAllowList]\nsourceRange = ['" network "']\n"
#define TOML_STRATEGY(name) "[http.middlewares." name ".ipAllowList.ipStrategy]\ndepth = 1\n"
#define APACHE "Require ip 10 172.20\n"

static const struct row {
	const char *name, *text;
	const char *lost; /* the rule, or NULL */
	enum visitor_source source;
	const char *included; /* a second file, or NULL */
} rows[] = {
#define HEADER .source = VISITOR_IN_HEADER
#define PROTOCOL .source = VISITOR_IN_PROTOCOL
	{ "nginx admits a private network", NGINX, "allow 10.0.0.0/8", HEADER },
	{ "after a public one", "allow 192.0.2.7;allow 192.168.1.0/24 ;", "allow 192.168.1.0/24",
	  HEADER },
	{ "a public one alone admits nobody new", "allow 192.0.2.7; deny all;", HEADER },
	{ "nor does loopback", "allow 127.0.0.1; deny ::1; deny 127.0.0.1;", HEADER },
	{ "nor a network of everyone", "allow 0.0.0.0/0;", HEADER },
	{ "nor a comment", "listen 80; # allow 10.0.0.0/8;\n#deny 192.0.2.7;", HEADER },
	{ "nor an upstream", "proxy_set_header A $remote_addr; proxy_pass http://10.0.0.1;",
	  HEADER },
	{ "a ban is lost", "deny 2001:db8::/32;", "deny 2001:db8::/32", HEADER },
	{ "so is a variable", "allow ${OFFICE};", "allow VARIABLE", HEADER },
	{ "and a table", "geo $inner { default 0; 10.0.0.0/8 1; }", "geo 10.0.0.0/8", HEADER },
	{ "and a comparison", "if ($remote_addr !~ ^10\\.) {", "$remote_addr 10.", HEADER },
	{ "the header keeps the rule", NGINX BELIEVES("10.101.0.0/16", "X-Forwarded-For"), HEADER },
	{ "not from a CDN", NGINX BELIEVES("192.0.2.0/24", "X-Forwarded-For"), "allow 10.0.0.0/8",
	  HEADER },
	{ "nor another header", NGINX BELIEVES("10.0.0.0/8", "X-Real-IP"), "allow 10.0.0.0/8",
	  HEADER },
	{ "nor on a route without it", NGINX BELIEVES("10.0.0.0/8", "X-Forwarded-For"),
	  .lost = "allow 10.0.0.0/8" },
	{ "the protocol keeps it", NGINX BELIEVES("10.0.0.0/8", "proxy_protocol"), PROTOCOL },
	{ "only if nginx uses it", NGINX, "allow 10.0.0.0/8", PROTOCOL },
	{ "Caddy", "@out not remote_ip private_ranges", "remote_ip private_ranges", HEADER },
	{ "whose remote_ip ignores the header",
	  "trusted_proxies static private_ranges\n@a remote_ip 192.0.2.7", "remote_ip 192.0.2.7",
	  HEADER },
	{ "unlike client_ip", "trusted_proxies static 10.101.0.0/16\n@a client_ip 10.0.0.0/8",
	  HEADER },
	{ "which needs the trust", "@a client_ip 10.0.0.0/8", "client_ip 10.0.0.0/8", HEADER },
	{ "both use the protocol", "@a remote_ip 10.0.0.0/8", PROTOCOL },
	{ "whose own `allow` is no rule", "proxy_protocol {\nallow 10.101.0.0/16\n}", PROTOCOL },
	{ "Caddy's JSON", "{\"remote_ip\": {\"ranges\": [\"10.0.0.0/8\"]}}", "remote_ip 10.0.0.0/8",
	  HEADER },
	{ "Traefik's YAML",
	  "ipAllowList:\n  sourceRange:\n    - \"127.0.0.1/32\"\n    - 172.16.0.0/12\n",
	  "sourceRange 172.16.0.0/12", HEADER },
	{ "its dotted keys", "a.ipwhitelist.sourcerange=10.0.0.0/8", "sourceRange 10.0.0.0/8",
	  HEADER },
	{ "its matcher", "rule = \"ClientIP(`10.0.0.0/8`)\"", "ClientIP 10.0.0.0/8", HEADER },
	{ "its strategy", "sourceRange: [10.0.0.0/8]\nipStrategy: {depth: 1}", HEADER },
	{ "Apache", APACHE, "Require ip 10", HEADER },
	{ "with a mask", "Allow from 10.0.0.0/255.0.0.0", "Allow from 10.0.0.0/255.0.0.0", HEADER },
	{ "with a ban", "Require not ip 192.0.2", "not ip 192.0.2", HEADER },
	{ "not for loopback", "Require ip 127\nRequire all denied", HEADER },
	{ "nor with mod_remoteip",
	  APACHE "RemoteIPHeader X-Forwarded-For\nRemoteIPInternalProxy 10.0.0.0/8", HEADER },
	{ "HAProxy", "acl inner src 10.0.0.0/8", "src 10.0.0.0/8", HEADER },
	{ "with a method", "acl inner src -m ip 10.0.0.0/8", "src 10.0.0.0/8", HEADER },
	{ "with a file", "acl inner src -f /etc/office", "src -f", HEADER },
	{ "a table with words", "geo $zone { default outside; 10.0.0.0/8 inside; }",
	  "geo 10.0.0.0/8", HEADER },
	{ "with keywords", "geo $a { default deny; 10.0.0.0/8 allow; }", "geo 10.0.0.0/8", HEADER },
	{ "with a file first", "geo $a { include a.conf; 10.0.0.0/8 1; }", "geo 10.0.0.0/8",
	  HEADER },
	{ "with only a file", "geo $a { include a.conf; }", "geo include", HEADER },
	{ "with a range", "geo $a { ranges; 10.0.0.0-10.0.0.9 1; }", "geo 10.0.0.0", HEADER },
	{ "a map", "map $remote_addr $ok { default no; ~^10\\. yes; }", "$remote_addr 10.",
	  HEADER },
	{ "with alternatives", "map $remote_addr $ok { ~*^(127\\.|10\\.) yes; }",
	  "$remote_addr 10.", HEADER },
	{ "its values are no networks", "map $remote_addr $a { default 10; 127.0.0.1 20; }",
	  HEADER },
	{ "a table ends at its brace", "geo $a { default 0; } resolver 10.0.0.2 valid=1s;",
	  HEADER },
	{ "a `server` has its own settings", SERVER("80", NGINX FORWARDED), HEADER },
	{ "not those of an earlier one",
	  SERVER("80", "allow 10.1.0.0/16;" FORWARDED) SERVER("[::]:80", NGINX), "allow 10.0.0.0/8",
	  HEADER },
	{ "nor of a later one", SERVER("80", NGINX) SERVER("80", FORWARDED), "allow 10.0.0.0/8",
	  HEADER },
	{ "nor of one in another file", SERVER("80", FORWARDED), "allow 10.0.0.0/8", HEADER,
	  .included = SERVER("${PORT}", NGINX) },
	{ "one without a rule needs none", SERVER("80", NGINX FORWARDED) SERVER("80", ""), HEADER },
	{ "those of `http` count for all", "http {" SERVER("80", NGINX) FORWARDED "}", HEADER,
	  .included = SERVER("80", NGINX) },
	{ "so do those of an included file", SERVER("80", NGINX), HEADER, .included = FORWARDED },
	{ "a rule of `http` needs them in each `server`", "deny 192.0.2.7;" SERVER("80", FORWARDED),
	  "deny 192.0.2.7", HEADER, .included = "server { root /a; }" },
	{ "of that port", "deny 192.0.2.7;" SERVER("80", FORWARDED) SERVER("443 ssl", NGINX),
	  HEADER },
	{ "an upstream is no `server`",
	  "upstream server { server a; } deny 192.0.2.7;" SERVER("80", FORWARDED), HEADER },
	{ "nor is a file a middleware", SERVER("80", NGINX "include ipwhitelist.conf;" FORWARDED),
	  HEADER },
	{ "a rule for another port may be reached", SERVER("81", NGINX), "allow 10.0.0.0/8",
	  HEADER },
	{ "each middleware needs a strategy",
	  MIDDLEWARE("10.1.0.0/16", STRATEGY) MIDDLEWARE("10.2.0.0/16", ""),
	  "sourceRange 10.2.0.0/16", HEADER },
	{ "which keeps its rule",
	  MIDDLEWARE("10.1.0.0/16", STRATEGY) MIDDLEWARE("10.2.0.0/16", STRATEGY), HEADER },
	{ "unlike that of a rate limit",
	  MIDDLEWARE("10.1.0.0/16", "b:\n rateLimit:\n  sourceCriterion:\n" STRATEGY),
	  "sourceRange 10.1.0.0/16", HEADER },
	{ "likewise in TOML", TOML("a", "10.1.0.0/16") TOML_STRATEGY("a") TOML("b", "10.2.0.0/16"),
	  "sourceRange 10.2.0.0/16", HEADER },
	{ "and with dotted keys",
	  "a.ipallowlist.sourcerange=10.1.0.0/16\nb.ipallowlist.ipstrategy.depth=1",
	  "sourceRange 10.1.0.0/16", HEADER },
	{ "Traefik's variable", "sourceRange:\n  - ${OFFICE}\n", "sourceRange VARIABLE", HEADER },
	{ "and its template", "sourceRange: ['{{ env `OFFICE` }}']", "sourceRange VARIABLE",
	  HEADER },
	{ "Apache's variable", "Require ip ${OFFICE}", "Require ip VARIABLE", HEADER },
	{ "BusyBox", "A:127.0.0.1\nA:10.\nD:*\n", "A: 10.", HEADER },
};

static void try_row(const struct row *row)
{
	_cleanup_(original_findings_freep) struct original_findings *found =
		codec_new(&original_findings_schema);
	const struct directive *rule = nullptr;
	_cleanup_free_ char *lost = nullptr;

	address_rules_read(&found->directives, "/a", row->text, strlen(row->text));
	if (row->included)
		address_rules_read(&found->directives, "/b", row->included, strlen(row->included));
	rule = address_rules_lost(&found->directives, 80, row->source, "10.101.0.0/16");
	lost = rule ? xasprintf("%s %s", rule->name, rule->value) : nullptr;
	is(lost, row->lost, row->name);
	for (size_t i = 0; i < found->directives.count; i++)
		if (!*found->directives.items[i].value)
			ok(false, "%s: agentd can send each directive", row->name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}

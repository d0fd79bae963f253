/* Tests which routes of a first deploy are refused for a rule that they bypass, and the steps. */
#include "tests/lib/takeover-rows.h"

#define WEB(routes, more)                                                                 \
	"{'namespace':'shop','services':{'web':{'image':'i','ports':{'p':{'port':8080}}," \
	"'routes':[" routes "]" more "}}}"
#define HTTP(more) "{'http':{'port':'p','hosts':['shop.test']" more "}}"
#define TCP "{'tcp':{'port':'p','listen':3000}}"
#define ALLOWED HTTP(",'allow':['192.0.2.0/24']")
#define FILE_OF(text) ",'files':{'/a.conf':'" text "'}"
#define RULE FILE_OF("allow 10.0.0.0/8;")
#define ORIGINALS \
	"{'machine':'m1','containers':[" ORIGINAL("web", "3000") "," ORIGINAL("db", "5432") "]}"
#define ORIGINAL(service, port)                              \
	"{'id':'" service "','name':'a','service':'" service \
	"','image':'i','digest':'d','ports':[{'port':" port ",'protocol':'tcp'}]}"
#define SERVER(port, text) "server { listen " port "; " text " }"
#define BELIEVES "set_real_ip_from 10.101.0.0/16; real_ip_header X-Forwarded-For;"

static const struct row {
	const char *name, *manifest;
	const char *refusal; /* a part of it, or NULL for none */
	const char *chain;   /* the rules in DOCKER-USER, separated by | */
	bool accepts, is_later;
} rows[] = {
	{ "a rule that drops refuses a route", WEB(HTTP(""), ""), "bypass `drop` in the chain",
	  .chain = "ip saddr 192.0.2.7 return|drop" },
	{ "also an open one beside one with `allow`", WEB(ALLOWED "," TCP, ""),
	  "entry of `publish`", .chain = "jump bans" },
	{ "not a route with `allow`", WEB(ALLOWED, ""), .chain = "drop" },
	{ "nor with the option", WEB(HTTP(""), ""), .chain = "drop", .accepts = true },
	{ "nor for other ports", WEB(HTTP(""), ""),
	  .chain = "tcp dport 5432 drop|udp dport 80 drop" },
	{ "the container's port counts", WEB(TCP, ""), "bypass", .chain = "tcp dport 8080 drop" },
	{ "so does the published one", WEB(TCP, ""), "bypass",
	  .chain = "ct original proto-dst 3000 drop" },
	{ "also for an http route", WEB(HTTP(""), ""), "bypass",
	  .chain = "ct original proto-dst 3000 drop" },
	{ "unless it stays published for another port",
	  "{'namespace':'shop','services':{'web':{'image':'i','ports':{'p':{'port':8080},'q':{'"
	  "port':9}},"
	  "'publish':[{'port':'q','host_port':3000}],'routes':[" HTTP("") "]}}}",
	  .chain = "ct original proto-dst 3000 drop" },
	{ "a comment is no verdict", WEB(HTTP(""), ""), "bypass",
	  .chain = "drop comment \"we accept only the office\"" },
	{ "and names no port", WEB(HTTP(""), ""), "bypass",
	  .chain = "drop comment \"like dport 22 above\"" },
	{ "nor is a log's prefix a verdict", WEB(HTTP(""), ""), "bypass",
	  .chain = "log prefix \"no accept \" drop" },
	{ "a rule with a comment may accept", WEB(HTTP(""), ""),
	  .chain = "accept comment \"office\"" },
	{ "the port of HTTPS counts", WEB(HTTP(""), ""), "bypass", .chain = "tcp dport 443 drop" },
	{ "and an exception", WEB(TCP, ""), "bypass", .chain = "tcp dport != 22 drop" },
	{ "a rule in a file is refused", WEB(HTTP(""), RULE),
	  .refusal = "set_real_ip_from 10.101.0.0/16; real_ip_header X-F" },
	{ "with the protocol for TLS", WEB(HTTP(",'tls':'passthrough'"), RULE),
	  .refusal = "give the route `proxy_protocol: true`" },
	{ "with the settings of its server", WEB(HTTP(""), FILE_OF("Require ip 10")),
	  .refusal = "RemoteIPInternalProxy 10.101.0.0/16" },
	{ "also in the `server` of the route's port",
	  WEB(HTTP(""), FILE_OF(SERVER("80", BELIEVES) SERVER("8080", "allow 10.0.0.0/8;"))),
	  .refusal = "each `server` of that port" },
	{ "not without a route", WEB("", RULE), .refusal = nullptr },
	{ "nor behind `allow`", WEB(ALLOWED, RULE), .refusal = nullptr },
	{ "nor with the option", WEB(HTTP(""), RULE), .accepts = true },
	{ "nor in a later deploy", WEB(HTTP(""), RULE), .is_later = true },
};

static void try_row(const struct row *row)
{
	_cleanup_(project_clear) struct project project = {
		.manifest = decode(&manifest_schema, row->manifest),
		.takeover.found = decode(&takeover_schema, ORIGINALS),
		.accepts_bypassed_rules = row->accepts,
		.is_first = !row->is_later,
	};
	_cleanup_(strv_freep) char **chain = strv_split(row->chain ?: "", "|");
	_cleanup_(plan_freep) struct plan *plan = codec_new(&plan_schema);

	visitor_rules_judge_firewall(&project, chain, plan);
	visitor_rules_judge(&project, nullptr, "10.101.0.0/16", plan);
	is_refused(plan, row->refusal, row->name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		try_row(&rows[i]);
	return tap_done();
}

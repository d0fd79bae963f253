/* Tests which pulls may go to a registry in the cluster. */
#include "agentd/image/image.h"

#include "tests/tap.h"

#define ROUTE(host, more) "{'key':'k','service':'web','port':'http','host':'" host "'" more "}"
#define KEY "'key':'d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a'"
#define TLS ",'options':{'tls':'auto'}"
#define TCP "{'key':'k','service':'web','port':'http','listen':5000}"
#define REFUSED "namespace team answers at "
#define NONE "no registry runs at "

/* The operator ci is limited to namespace team, and none is limited to tools. */
static const struct row {
	const char *name, *registry, *address;
	const char *team, *tools; /* their routes */
	const char *publisher;	  /* MACHINE.NAMESPACE of an instance that publishes port 5000 */
	int listener;
	bool policy;
	const char *expected; /* how the refusal begins; NULL: the pull may begin */
} rows[] = {
	{ "its host", "localhost", "127.0.0.1", ROUTE("localhost", ""), .expected = REFUSED },
	{ "its host with TLS", "localhost", "::1", ROUTE("localhost", TLS), .expected = REFUSED },
	{ "a path of the API", "localhost", "127.0.0.1", ROUTE("localhost", ",'path':'/v2/app'"),
	  ROUTE("localhost", ""), .expected = REFUSED },
	{ "another path", "localhost", "127.0.0.1", ROUTE("localhost", ",'path':'/docs'"),
	  ROUTE("localhost", ""), .expected = NULL },
	{ "the default route", "localhost", "127.0.0.1", ROUTE("*", ""), .expected = REFUSED },
	{ "the default for TLS", "r.test", "192.0.2.2",
	  ROUTE("*:tls", ",'options':{'tls':'passthrough'}"), .expected = REFUSED },
	{ "a wildcard", "R.Test", "192.0.2.1", ROUTE("*.test", TLS), .expected = REFUSED },
	{ "a name with a final dot", "r.test.", "127.0.0.1", ROUTE("r.test", ""), .listener = 443,
	  .expected = REFUSED },
	{ "a wildcard behind a trusted host", "r.test", "192.0.2.1", ROUTE("*.test", ""),
	  ROUTE("r.test", ""), .expected = NULL },
	{ "a public host with TLS", "r.test", "192.0.2.1", ROUTE("r.test", TLS), .expected = NULL },
	{ "one without TLS", "r.test", "192.0.2.1", ROUTE("r.test", ""), .expected = REFUSED },
	{ "one that hides a default route", "r.test", "192.0.2.1", ROUTE("r.test", TLS),
	  ROUTE("*", ""), .expected = REFUSED },
	{ "a host outside the cluster", "r.test", "198.51.100.1", ROUTE("r.test", ""),
	  .expected = NULL },
	{ "a route on another port", "localhost:5000", "127.0.0.1", ROUTE("*", ""),
	  .listener = 5000 },
	{ "a tcp route", "m2.test:5000", "192.0.2.2", TCP, .expected = REFUSED },
	{ "with the policy", "m2.test:5000", "192.0.2.2", TCP, .policy = true },
	{ "a trusted tcp route", "localhost:5000", "127.0.0.1", NULL, TCP, .expected = NULL },
	{ "a published port", "localhost:5000", "127.0.0.1", .publisher = "m1.team",
	  .listener = 5000, .expected = REFUSED },
	{ "a trusted one", "localhost:5000", "127.0.0.1", .publisher = "m1.tools" },
	{ "one of system", "localhost:5000", "127.0.0.1", .publisher = "m1.system" },
	{ "one on that machine", "m2.test:5000", "192.0.2.2", .publisher = "m2.team",
	  .expected = REFUSED },
	{ "one at its bridge", "10.101.2.1:5000", "10.101.2.1", .publisher = "m2.team",
	  .expected = REFUSED },
	{ "one on another machine", "m2.test:5000", "192.0.2.2", .publisher = "m1.team" },
	{ "a container", "10.101.2.7:81", "10.101.2.7", .publisher = "m2.team",
	  .expected = REFUSED },
	{ "a free address of a container", "10.101.2.8", "10.101.2.8", .expected = NONE },
	{ "a free port", "localhost:5000", "127.0.0.1", .publisher = "m2.tools", .expected = NONE },
	{ "a program of the machine", "localhost:5000", "127.0.0.1", .listener = 5000 },
	{ "the gateway without a route", "localhost", "127.0.0.1", .listener = 80,
	  .expected = NONE },
	{ "a program on the port of HTTPS", "localhost", "127.0.0.1", .listener = 443 },
	{ "the gateway on that port", "localhost", "127.0.0.1", ROUTE("a.test", TLS),
	  .listener = 443, .expected = NONE },
};

/* Takes ownership of `text`, which has single quotes. */
static void put(struct origin *origin, enum subject_id kind, const char *a, const char *b,
		char *text)
{
	_cleanup_free_ char *subject = subject_make(kind, a, b), *json = text;
	const struct stream_entry entry = { subject, 1, 0, json, strlen(json) };

	for (char *quote = json; (quote = strchr(quote, '\''));)
		*quote = '"';
	keyring_take(&origin->keyring, &entry);
	view_take(&origin->view, subject, 1, json, entry.size);
}

static void put_cluster(struct origin *origin, const struct row *row)
{
	_cleanup_(strv_freep) char **publisher =
		strv_split(row->publisher ? row->publisher : "", ".");

	for (int i = 1; i <= 2; i++) {
		const char *id = i == 1 ? "m1" : "m2";

		put(origin, SUBJECT_MEMBER, id, NULL,
		    xasprintf("{'id':'%s','life_cycle':'active','subnet':'10.101.%d.0/24'}", id,
			      i));
		put(origin, SUBJECT_MACHINE_FACTS, id, NULL,
		    xasprintf("{'machine':'%s','endpoints':['192.0.2.%d:51820']}", id, i));
	}
	put(origin, SUBJECT_OPERATOR, "ci", NULL,
	    xstrdup("{'name':'ci'," KEY ",'namespaces':['team'],'system':true}"));
	put(origin, SUBJECT_OPERATOR, "root", NULL,
	    xstrdup("{'name':'root'," KEY ",'namespaces':['*'],'cluster':true}"));
	put(origin, SUBJECT_POLICY, "team", NULL,
	    xasprintf("{'namespace':'team','registry':%s}", row->policy ? "true" : "false"));
	put(origin, SUBJECT_NAMESPACE, "team", NULL,
	    xasprintf("{'namespace':'team','revision':1,'routes':[%s]}",
		      row->team ? row->team : ""));
	put(origin, SUBJECT_NAMESPACE, "tools", NULL,
	    xasprintf("{'namespace':'tools','revision':1,'routes':[%s]}",
		      row->tools ? row->tools : ""));
	if (publisher)
		put(origin, SUBJECT_INSTANCES, publisher[0], publisher[1],
		    xasprintf("{'machine':'%s','namespace':'%s','instances':[{'id':'a','namespace':"
			      "'%s',"
			      "'service':'web','state':'failed','address':'10.101.2.7','published':"
			      "['5000']}]}",
			      publisher[0], publisher[1], publisher[1]));
	view_apply(&origin->view, NULL);
}

static void test(const struct row *row)
{
	struct listeners listeners = { 0 };
	struct address address;
	struct origin origin = {
		.addresses = &address,
		.n_addresses = 1,
		.machine = "m1",
		.gateway_http = (char *[]){ "*:80", NULL },
		.gateway_https = (char *[]){ "*:443", NULL },
		.listeners = &listeners,
	};
	_cleanup_free_ char *image = xasprintf("%s/app", row->registry), *refusal = NULL;

	origin_take_name(&origin, image);
	address_parse(row->address, 0, &address);
	origin.local = address_is_loopback(&address) || streq(row->address, "192.0.2.1");
	listeners.bits[row->listener / 8] = (uint8_t)(1U << (unsigned)row->listener % 8);
	put_cluster(&origin, row);
	if (origin_is_in_cluster(&origin))
		refusal = origin_refusal(&origin);
	ok(row->expected ? refusal && str_starts(refusal, row->expected) : !refusal, "%s: %s",
	   row->name, refusal ? refusal : "permitted");
	keyring_clear(&origin.keyring);
	view_clear(&origin.view);
	free(origin.registry);
	free(origin.host);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test(&rows[i]);
	return tap_done();
}

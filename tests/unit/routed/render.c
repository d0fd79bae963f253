/* Tests the haproxy.cfg that is generated for each kind of route. */
#include "routed/routed.h"
#include "tests/tap.h"

static struct table *example(void)
{
	static const char text[] =
		"{\"routes\":[{\"key\":\"a.b/api\",\"kind\":\"http\",\"host\":\"a.b\",\"path\":\"/"
		"api\",\"strip\":true,"
		"\"owner\":\"n/w/h\"},"
		"{\"key\":\"c.d/\",\"kind\":\"http\",\"host\":\"c.d\",\"path\":\"/"
		"\",\"error\":\"another namespace has it\"}],"
		"\"backends\":[{\"owner\":\"n/w/h\",\"kind\":\"http\",\"slot\":2,\"servers\":["
		"{\"instance\":\"i1\",\"address\":\"10.0.0.1\",\"port\":80,\"state\":\"ready\"},"
		"{\"instance\":\"i2\",\"address\":\"10.0.0.2\",\"port\":80,\"state\":\"drain\"},"
		"{\"instance\":\"i3\",\"address\":\"10.0.0.3\",\"port\":80,\"state\":\"held\"},"
		"{\"instance\":\"i4\",\"port\":80,\"state\":\"ready\"}]},"
		"{\"owner\":\"n/db/sql/5432\",\"kind\":\"tcp\",\"listen\":5432,\"servers\":["
		"{\"instance\":\"d1\",\"address\":\"10.0.0.4\",\"port\":5432,\"state\":\"ready\"}]}"
		"]}";
	struct failure failure = FAILURE_INIT;
	void *table = NULL;

	if (codec_parse(&table_schema, text, sizeof(text) - 1, CODEC_STRICT, &table, &failure) < 0)
		printf("# %s: %s\n", failure.path, failure.message);
	else
		table_sort(table);
	failure_clear(&failure);
	return table;
}

static void test_config(void)
{
	static const char tail[] =
		"# Spare backends are declared here because HAProxy cannot add any while it runs.\n"
		"backend p1 from service\n"
		"backend p2 from service\n"
		"\tserver i1 10.0.0.1:80\n"
		"\tserver hold 127.0.0.1:1\n"
		"backend p3 from service\n"
		"\n"
		"# n/db/sql/5432\n"
		"frontend listen-5432 from common\n"
		"\tmode tcp\n"
		"\tbind 127.0.0.1:5432\n"
		"\ttimeout client 1h\n"
		"\ttcp-request connection track-sc1 src table clients\n"
		"\ttcp-request connection track-sc2 src,ipmask(24,64) table networks\n"
		"\ttcp-request connection reject if { sc1_conn_cur gt 9 }\n"
		"\ttcp-request connection reject if { sc2_conn_cur gt 18 }\n"
		"\ttcp-request connection track-sc0 str(n) table namespaces\n"
		"\ttcp-request connection reject if { sc0_conn_cur gt 9 }\n"
		"\tuse_backend tcp-5432-n.proxy if { str(5432@proxy),map_str(/run/r.map) -m found "
		"}\n"
		"\tdefault_backend tcp-5432-n\n"
		"backend tcp-5432-n.proxy from common\n"
		"\tmode tcp\n"
		"\ttimeout server 1h\n"
		"backend tcp-5432-n from common\n"
		"\tmode tcp\n"
		"\ttimeout server 1h\n"
		"\tserver d1 10.0.0.4:5432\n";
	static const char *const contained[] = {
		"\tstats socket \"${PLOYZ_GATEWAY_SOCKET-/run/h.sock}\" mode 600 level admin "
		"expose-fd listeners\n",
		"\tbind \"${PLOYZ_GATEWAY_RELAY-/run/n.sock}\" mode 600 accept-proxy\n",
		"\tserver relay /run/n.sock send-proxy-v2\n",
		"\ttune.bufsize 40000\n",
		" if { internal.htx.data gt 20000 } { req.hdrs,length gt 20000 }\n",
		"frontend gateway from common\n\toption http-no-delay\n"
		"\toption idle-close-on-response\n\tbind *:80\n\tbind 127.0.0.1:8080\n",
		"map_beg(/run/r.map)",
		"\tmode http\n\tbalance leastconn\n",
		"\tretries 30\n\toption redispatch 1\n\tretry-on conn-failure\n",
		"\toption forwardfor\n\thttp-request add-header X-Forwarded-Proto http\n",
		"\thttp-request set-path \"/%[path,field(3,/,0)]\" if { "
		"var(txn.options),field(1,:) 1 "
		"}\n",
		"\thttp-request set-path \"/%[path,field(10,/,0)]\" if { "
		"var(txn.options),field(1,:) 8 "
		"}\n",
		"\ttimeout tunnel 1h\n",
	};
	char *binds[] = { (char *)"*:80", (char *)"127.0.0.1:8080", NULL };
	struct render render = {
		.http = binds,
		.address = "127.0.0.1",
		.socket = "/run/h.sock",
		.relay = "/run/n.sock",
		.log = "/run/l",
		.map = "/run/r.map",
		.head = 20000,
		.pool = 3,
		.connections = 9,
	};
	_cleanup_(table_freep) struct table *table = example();
	_cleanup_free_ char *text = render_config(table, &render);
	const char *at = strstr(text, "# Spare backends");

	is(at, tail,
	   "backends have what is open, and where requests wait; tcp listens have their own");
	for (size_t i = 0; i < ARRAY_SIZE(contained); i++)
		ok(strstr(text, contained[i]) != NULL, "has line %zu of what it must have", i + 1);
	free(text);
	table_backend(table, "n/w/h")->slot = 4;
	text = render_config(table, &render);
	ok(strstr(text, "backend p6 from service\n") && !strstr(text, "backend p7 "),
	   "a pool grows by whole pools");
}

/* The privileges of trusted load balancers, and which connections are counted. */
static void test_trust(void)
{
	static const char *const contained[] = {
		"\tacl trusted src 10.0.0.1 2001:db8::/32\n",
		"\ttcp-request connection track-sc1 src table clients if { fe_conn gt 100 } "
		"!trusted\n",
		"\ttcp-request connection reject if { sc1_conn_cur gt 9900 }\n"
		"\ttcp-request connection reject if { sc2_conn_cur gt 19900 }\n",
		"\thttp-request allow if { fe_conn(gateway) le 100 } !{ var(txn.timeout) -m found "
		"}\n",
		"\thttp-request del-header forwarded -m sub\n",
		"\thttp-request add-header X-Forwarded-Proto http unless { "
		"req.fhdr(x-forwarded-proto) -m found }\n",
	};
	char *trust[] = { (char *)"10.0.0.1", (char *)"2001:db8::/32", NULL };
	_cleanup_free_ char *text =
		render_config(&(struct table){ 0 }, &(struct render){ .socket = "s",
								      .relay = "n",
								      .log = "/run/l",
								      .map = "m",
								      .trust = trust,
								      .pool = 1,
								      .connections = 10000 });

	for (size_t i = 0; i < ARRAY_SIZE(contained); i++)
		ok(strstr(text, contained[i]) != NULL, "line %zu about trusted addresses", i + 1);
}

static void test_networks(void)
{
	static const struct {
		const char *network;
		bool valid;
	} rows[] = {
		{ "192.0.2.1", true },	   { "192.0.2.0/24", true },	{ "192.0.2.0/0", true },
		{ "192.0.2.0/32", true },  { "192.0.2.0/33", false },	{ "2001:db8::/64", true },
		{ "::1/128", true },	   { "::1/129", false },	{ "192.0.2.0/", false },
		{ "192.0.2", false },	   { "balancer.test", false },	{ "", false },
		{ "/24", false },	   { "192.0.2.1 or x", false }, { "192.0.2.1/-1", false },
		{ "192.0.2.1/-0", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(rules_network_valid(rows[i].network), rows[i].valid, rows[i].network);
}

static void test_map(void)
{
	_cleanup_(table_freep) struct table *table = example();
	_cleanup_free_ char *text = render_map(table);

	is(strchr(text, '\n') + 1, "a.b/api/ p2|1|n/w/h\n",
	   "the map has what is served, and not the route with an error");
}

static void test_binds(void)
{
	static const struct {
		const char *bind, *address;
		int64_t port;
	} rows[] = {
		{ "*:80", "*", 80 },	 { "127.0.0.1:8080", "127.0.0.1", 8080 },
		{ "::1:80", "::1", 80 }, { "80", NULL, 0 },
		{ ":80", NULL, 0 },	 { "*:0", NULL, 0 },
		{ "*:65536", NULL, 0 },	 { "*:http", NULL, 0 },
		{ "* ssl:80", NULL, 0 }, { "*:80 crt x", NULL, 0 },
		{ "", NULL, 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *address = NULL;
		int64_t port = 0;
		int r = render_bind_parse(rows[i].bind, &address, &port);

		is_int(r, rows[i].address ? 0 : -EINVAL, rows[i].bind);
		is(address, rows[i].address, "  its address");
		if (r == 0)
			is_int(port, rows[i].port, "  its port");
	}
}

int main(void)
{
	test_config();
	test_map();
	test_binds();
	test_trust();
	test_networks();
	return tap_done();
}

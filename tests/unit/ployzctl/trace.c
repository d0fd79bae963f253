/* Tests how `route trace` reads a URL and selects its route, and that it summarises gateways. */
#include "ployzctl/report/inspect/trace.h"

#include "tests/tap.h"

#define TOKEN "abcdefghijklmnopqrstuvwxyz-_09"
#define CHALLENGE ROUTE_CHALLENGE_PATH "/" TOKEN
#define LOCAL "\"tls\":\"local\""
#define PASSED "\"tls\":\"passthrough\""
#define ALLOW "\"allow\":[\"192.0.2.0/24\"]"
#define MACHINES 200

static const struct {
	const char *url, *expected; /* the URL as it is printed, or a part of the error */
} urls[] = {
	{ "shop.test", "http://shop.test/" },
	{ "HTTPS://Shop.TEST.:8443/Cart/?a=b#c", "https://shop.test:8443/Cart/" },
	{ "shop.test:8080?next=https://a.test/b", "http://shop.test:8080/" },
	{ "shop.test//a/./b/../%63%2f%00\xc3\xa4", "http://shop.test/a/c%2F%00%C3%A4" },
	{ "shop.test/a/%2e%2E/../..", "http://shop.test/" },
	{ "http://[2001:DB8::1]:80/a", "http://[2001:db8::1]:80/a" },
	{ "tcp://192.0.2.1:5432/", "tcp://192.0.2.1:5432" },
	{ "", "no valid host" },
	{ "/cart", "no valid host" },
	{ "https://", "no valid host" },
	{ "http://.", "no valid host" },
	{ "a..test", "no valid host" },
	{ "*.shop.test", "no valid host" },
	{ "[shop.test]", "no valid host" },
	{ "2001:db8::1", "no valid host" },
	{ "shop.test:0", "no port from 1" },
	{ "shop.test:65536", "no port from 1" },
	{ "https:/shop.test", "no port from 1" },
	{ "://shop.test", "its scheme" },
	{ "ftp://shop.test", "its scheme" },
	{ "ann:secret@shop.test", "user name" },
	{ "b\xc3\xa4r.test", "not ASCII" },
	{ "shop.test/a b", "a space" },
	{ "shop.test/a\nb", "control character" },
	{ "shop.test/100%", "hexadecimal" },
	{ "tcp://db.test", "needs a port" },
	{ "tcp://db.test:1/a", "has no path" },
};

/* The claims have the order of the rows. A row without a host is a tcp route on port 5432. */
static const struct row {
	const char *ns, *host, *path, *options;
} routes[] = {
	{ "shop", "alone.test", "/", "" },
	{ "shop", "shop.test", "/", "" },
	{ "shop", "shop.test", "/api", "" },
	{ "shop", "shop.test", "/api/v2", "" },
	{ "shop", "paths.test", "/v1", "" },
	{ "shop", "secure.test", "/", LOCAL },
	{ "shop", "secure.test", "/admin", ALLOW },
	{ "shop", "both.test", "/", LOCAL ",\"plain\":\"serve\"" },
	{ "shop", "*.sites.test", "/", LOCAL },
	{ "shop", "a.sites.test", "/admin", ALLOW },
	{ "shop", "early.late.test", "/v1", "" },
	{ "shop", "*.narrow.test", "/v1", "" },
	{ "shop", "vault.test", "/", PASSED },
	{ "shop", "*.vaults.test", "/", PASSED },
	{ "shop", "a.vaults.test", "/v1", "" },
	{ "shop", "granted.test", "/v1", "" },
	{ "shop", NULL, NULL, "" },
	{ "guest", "granted.test", "/.well-known", "" },
	{ "guest", "shop.test", "/stolen", "" },
	{ "guest", "*.late.test", "/", "" },
	{ "guest", ROUTE_DEFAULT_HOST, "/", "" },
	{ "guest", ROUTE_DEFAULT_TLS, "/", PASSED },
};

static const struct {
	const char *url, *expected;
} choices[] = {
	{ "SHOP.test.:8080/?a=/api", "shop.test/" },
	{ "shop.test/api", "shop.test/api" },
	{ "shop.test/apix", "shop.test/" },
	{ "shop.test/API", "shop.test/" },
	{ "shop.test/api/v2/a", "shop.test/api/v2" },
	{ "shop.test//x/../%61pi/", "shop.test/api" },
	{ "shop.test/stolen", "shop.test/ refused=shop.test/stolen" },
	{ "shop.test/a/..%2Fapi", "shop.test/ 400" },
	{ "shop.test/a/%252e%252e;", "shop.test/ 400" },
	{ "alone.test/a/..%2Fapi", "alone.test/" },
	{ "paths.test/v2", "none 404" },
	{ "other.test", "*/" },
	{ "localhost", "*/" },
	{ "b.sites.test/a", "*.sites.test/ upgraded certificate=*.sites.test" },
	{ "c.b.sites.test", "*/" },
	{ "sites.test", "*/" },
	{ "a.sites.test/admin", "a.sites.test/admin" },
	{ "https://a.sites.test/admin", "a.sites.test/admin certificate=*.sites.test" },
	{ "https://a.sites.test/admin;", "*.sites.test/ certificate=*.sites.test 400" },
	{ "a.narrow.test/v2", "none 404" },
	{ "early.late.test/v2", "none closed=shop 404" },
	{ "other.late.test/v2", "*.late.test/" },
	{ "secure.test/admin", "secure.test/admin upgraded certificate=secure.test" },
	{ "https://secure.test/a%2fb", "secure.test/ certificate=secure.test 400" },
	{ "shop.test/a%2fb", "shop.test/" },
	{ "secure.test" CHALLENGE, "secure.test/" },
	{ "both.test", "both.test/" },
	{ "https://shop.test", "shop.test/" },
	{ "https://vault.test/a", "vault.test/ passed" },
	{ "vault.test", "vault.test/ upgraded passed" },
	{ "https://b.vaults.test", "*.vaults.test/ passed" },
	{ "https://a.vaults.test/v1", "a.vaults.test/v1" },
	{ "https://other.test", "*:tls/ passed" },
	{ "granted.test/.well-known/a", "granted.test/.well-known" },
	{ "granted.test" CHALLENGE, "none 404" },
	{ "tcp://any.test:5432", "tcp/5432" },
	{ "https://secure.test:5432/admin", "tcp/5432" },
	{ "tcp://shop.test:80", "none" },
};

static void put(struct view *view, enum subject_id id, const char *name, uint64_t sequence,
		char *text)
{
	_cleanup_free_ char *token = route_token(name), *subject = subject_make(id, token, NULL);

	if (view_take(view, subject, sequence, text, strlen(text)) != 1)
		ok(false, "%s", (const char *)map_get(&view->errors, subject));
	free(text);
}

static void put_claim(struct view *view, const char *key, const struct row *row)
{
	if (!view_claim(view, key))
		put(view, SUBJECT_ROUTE, key, (uint64_t)(row - routes) + 1,
		    xasprintf("{\"key\":\"%s\",\"namespace\":\"%s\",\"deploy\":\"d\",\"epoch\":1}",
			      key, row->ns));
}

static void put_namespace(struct view *view, const char *ns)
{
	_cleanup_(strbuf_clear) struct strbuf list = STRBUF_INIT;

	for (const struct row *row = routes; row < routes + ARRAY_SIZE(routes); row++) {
		_cleanup_free_ char *key =
			row->host ? route_key_http(row->host, row->path) : route_key_tcp(5432);

		if (!streq(row->ns, ns))
			continue;
		strbuf_printf(&list, "%s{\"key\":\"%s\",\"service\":\"web\",\"port\":\"http\",",
			      list.size ? "," : "", key);
		if (row->host) {
			strbuf_printf(&list, "\"host\":\"%s\",\"path\":\"%s\",\"options\":{%s}}",
				      row->host, row->path, row->options);
			put_claim(view, row->host, row);
		} else {
			strbuf_puts(&list, "\"listen\":5432}");
		}
		if (!streq(row->path, "/"))
			put_claim(view, key, row);
	}
	put(view, SUBJECT_NAMESPACE, ns, 1,
	    xasprintf("{\"namespace\":\"%s\",\"revision\":1,\"routes\":[%s],"
		      "\"grants\":[{\"host\":\"granted.test\",\"namespaces\":[\"guest\"]}]}",
		      ns, list.text));
	view_apply(view, NULL);
}

static char *choice_text(const struct choice *choice)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, "%s%s%s", choice->served.route ? choice->served.route->key : "none",
		      choice->upgraded ? " upgraded" : "", choice->passed ? " passed" : "");
	if (choice->refusal)
		strbuf_printf(&text, " refused=%s", choice->refused.route->key);
	if (choice->closed_by)
		strbuf_printf(&text, " closed=%s", choice->closed_by);
	if (choice->certificate)
		strbuf_printf(&text, " certificate=%s", choice->certificate);
	if (choice->status)
		strbuf_printf(&text, " %d", choice->status);
	return strbuf_steal(&text);
}

static void test_urls(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(urls); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(trace_url_clear) struct trace_url url = { 0 };
		_cleanup_free_ char *name = terminal_escape(urls[i].url);

		if (trace_url_parse(urls[i].url, &url, &failure) == 0)
			is(url.text, urls[i].expected, name);
		else
			ok(strstr(failure.message, urls[i].expected), "'%s': %s", name,
			   failure.message);
	}
}

static void test_choices(const struct view *view)
{
	for (size_t i = 0; i < ARRAY_SIZE(choices); i++) {
		_cleanup_(trace_url_clear) struct trace_url url = { 0 };
		_cleanup_(choice_clear) struct choice choice = { 0 };
		_cleanup_free_ char *text = NULL;

		if (trace_url_parse(choices[i].url, &url, NULL) == 0) {
			trace_choose(view, &url, &choice);
			text = choice_text(&choice);
		}
		is(text, choices[i].expected, choices[i].url);
	}
}

/* The last gateway lacks the route, and every tenth does not answer. */
static void test_gateways(const struct view *view)
{
	struct route_view route = { .key = "alone.test/", .ns = "shop" };
	struct route_list good = { .routes = &route, .n_routes = 1 }, empty = { 0 };
	struct machine_answer answers[MACHINES];
	char names[MACHINES][8];
	struct trace_input input = { .view = *view, .gateways = { answers, MACHINES, 0 } };
	_cleanup_(trace_freep) struct trace *trace = NULL;

	for (size_t i = 0; i < MACHINES; i++) {
		snprintf(names[i], sizeof(names[i]), "m%zu", i);
		answers[i] = (struct machine_answer){ .machine = names[i],
						      .failure.code = FAILURE_UNREACHABLE,
						      .value = i % 10 ? &good : NULL };
	}
	answers[MACHINES - 1].value = &empty;
	trace_url_parse("alone.test", &input.url, NULL);
	trace_choose(view, &input.url, &input.choice);
	trace = trace_judge(&input);
	if (is_int((long long)trace->n_findings, 4, "200 gateways have three findings")) {
		is_int((long long)strv_count(trace->findings[1].machines), 20, "20 are silent");
		is(trace->cause->machines[0], "m199", "a failure counts before an unchecked step");
	}
	choice_clear(&input.choice);
	trace_url_clear(&input.url);
}

int main(void)
{
	_cleanup_(view_clear) struct view view = { 0 };

	put_namespace(&view, "shop");
	put_namespace(&view, "guest");
	test_urls();
	test_choices(&view);
	test_gateways(&view);
	return tap_done();
}

/* Tests which pages and migrations keep a failover from reporting that a site is back. */
#include "ployzctl/data/failover/failover.h"

#include "lib/model/rules/http-port.h"
#include "tests/lib/parsed.h"

#define HTTP(port) "{'http': {'port': '" port "', 'hosts': ['*.a.example', 'a.example']}}"
#define TCP(port) "{'tcp': {'port': '" port "', 'listen': 2222}}"
#define ROUTES(list) ", 'routes': [" list "]"
#define PUBLISH(port) ", 'publish': [{'port': '" port "', 'host_port': 9000}]"

static const struct {
	const char *name, *keys;
	int64_t status;
	const char *expected;
} page_rows[] = {
	{ "a page works", ROUTES(HTTP("odd")), 200, "a.example:7000 works" },
	{ "so does one that is missing", ROUTES(HTTP("odd")), 499, "a.example:7000 works" },
	{ "an error does not", ROUTES(HTTP("odd")), 500,
	  "a.example:7000 answers GET / on port 7000 with status 500" },
	{ "nor does silence", ROUTES(HTTP("odd")), 0,
	  "a.example:7000 does not answer GET / on port 7000" },
	{ "a guessed port may have another protocol", ROUTES(TCP("web")), 0,
	  "localhost:8080 works" },
	{ "but its error counts", PUBLISH("web"), 502,
	  "localhost:8080 answers GET / on port 8080 with status 502" },
	{ "an HTTP route comes before a guess", ROUTES(TCP("web") "," HTTP("odd")) PUBLISH("web"),
	  200, "a.example:7000 works" },
	{ "a database gets no request", ROUTES(TCP("odd")) PUBLISH("odd"), 0, "no page" },
	{ "nor does a UDP port", PUBLISH("udp"), 0, "no page" },
	{ "nor a port that only other services use", "", 0, "no page" },
};

static const struct {
	const char *name, *keys, *machine, *expected;
} migration_rows[] = {
	{ "a migration that has succeeded is not listed", "", "m2", "" },
	{ "a command has its option", ", 'unmigrated': 'pre_deploy'", "m2",
	  "to repeat it, run `ployzctl restart shop/app --pre-deploy`" },
	{ "a service that runs once has none", ", 'unmigrated': 'once'", "m2",
	  "to repeat it, run `ployzctl restart shop/app`" },
	{ "a service on the lost machine cannot restart", ", 'unmigrated': 'once'", "m1",
	  "the next failover repeats it" },
};

static const struct {
	const char *name, *verbs; /* oldest first */
	bool tested;
} history_rows[] = {
	{ "the pages are tested after a failover", "deploy failover", true },
	{ "also after its restarts and a heal", "failover restart heal", true },
	{ "not after a later deploy", "failover deploy restart", false },
	{ "nor after a heal alone", "heal", false },
};

static bool is_tested(const char *text)
{
	_cleanup_(strv_freep) char **names = strv_split(text, " ");
	struct head_revision earlier[2] = { { .verb = names[0] }, { .verb = names[1] } };
	const size_t last = strv_count(names) - 1;

	return consent_follows_failover(
		&(struct head){ .verb = names[last], .earlier = earlier, .n_earlier = last });
}

static char *judge_page(const char *keys, int64_t status)
{
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema,
		"{'namespace': 'shop', 'services': {'app': {'image': 'app', 'ports': {'web': "
		"{'port': 8080}, 'odd': {'port': 7000}, 'udp': {'port': 80, 'protocol': "
		"'udp'}}%s}}}",
		keys);
	const int64_t port = service_page_port(manifest->services);
	_cleanup_free_ char *fault = page_fault(
		&(struct page_change){ manifest->services, port, PAGE_UNKNOWN, status, false });

	if (!port)
		return xstrdup("no page");
	return xasprintf("%s:%lld %s", port_page_host(manifest->services, port), (long long)port,
			 fault ?: "works");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(page_rows); i++) {
		_cleanup_free_ char *text = judge_page(page_rows[i].keys, page_rows[i].status);

		is(text, page_rows[i].expected, page_rows[i].name);
	}
	for (size_t i = 0; i < ARRAY_SIZE(migration_rows); i++) {
		_cleanup_(head_freep) struct head *head = parsed(
			&head_schema,
			"{'namespace': 'shop', 'services': [{'name': 'db'}, {'name': 'app'%s, "
			"'slots': [{'slot': 0, 'instance': 'shop.app.0.d1', 'machine': '%s'}]}]}",
			migration_rows[i].keys, migration_rows[i].machine);
		_cleanup_(consent_gaps_clear) struct failover_gaps gaps = {
			.lines = strv_split("earlier", " ")
		};
		const bool found =
			consent_add_unmigrated(head, (char *[]){ (char *)"m1", NULL }, &gaps);

		is(found ? strstr(gaps.lines[1], "; ") + 2 : "", migration_rows[i].expected,
		   migration_rows[i].name);
	}
	for (size_t i = 0; i < ARRAY_SIZE(history_rows); i++)
		is_int(is_tested(history_rows[i].verbs), history_rows[i].tested,
		       history_rows[i].name);
	return tap_done();
}

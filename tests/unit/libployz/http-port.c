/* Tests which ports of a service count as HTTP, by their routes and by their numbers. */
#include "lib/model/rules/http-port.h"

#include "tests/lib/parsed.h"

#define HTTP(port, keys) "{'http': {'port': '" port "', 'hosts': ['a.example']" keys "}}"
#define TCP(port, listen, keys) "{'tcp': {'port': '" port "', 'listen': " #listen keys "}}"
#define H2C ", 'protocol': 'h2c'"
#define REDIRECT ", 'redirect': 'https://b.example'"
#define PROXY ", 'proxy_protocol': true"
#define WEB 8080
#define ODD 7000

enum verdict { NO, GUESSED, DECLARED };

static const struct {
	const char *name, *routes;
	int64_t port;
	enum verdict verdict;
} rows[] = {
	{ "an HTTP route declares its port", HTTP("odd", ""), ODD, DECLARED },
	{ "and no other", HTTP("web", ""), ODD, NO },
	{ "also if the gateway ends TLS", HTTP("odd", ", 'tls': 'auto'"), ODD, DECLARED },
	{ "not if the service does", HTTP("web", ", 'tls': 'passthrough'"), WEB, NO },
	{ "not with HTTP/2", HTTP("web", H2C), WEB, NO },
	{ "a redirect says nothing about its port", HTTP("odd", REDIRECT), ODD, NO },
	{ "and hides no later route", HTTP("web", REDIRECT) "," HTTP("web", H2C), WEB, NO },
	{ "a TCP route to a web port is a guess", TCP("web", 2222, ""), WEB, GUESSED },
	{ "so is one from a web port", TCP("odd", 8000, ""), ODD, GUESSED },
	{ "but only for its own port", TCP("web", 8000, ""), ODD, NO },
	{ "not between other ports", TCP("odd", 2222, ""), ODD, NO },
	{ "not with the PROXY protocol", TCP("web", 8000, PROXY), WEB, NO },
	{ "the first TCP route may suggest HTTP", TCP("odd", 8000, "") "," TCP("odd", 2222, ""),
	  ODD, GUESSED },
	{ "or a later one", TCP("odd", 2222, "") "," TCP("odd", 8000, ""), ODD, GUESSED },
	{ "an HTTP route counts after a TCP route", TCP("odd", 2222, "") "," HTTP("odd", ""), ODD,
	  DECLARED },
	{ "and overrules its guess", TCP("web", 8000, "") "," HTTP("web", H2C), WEB, NO },
};

/* The list of ployz-manifest(5). */
static const int64_t web_ports[][2] = {
	{ 80, 89 },	{ 1337, 1337 }, { 1880, 1880 }, { 2368, 2368 }, { 3000, 3099 },
	{ 4000, 4099 }, { 4200, 4200 }, { 4567, 4567 }, { 5000, 5009 }, { 5173, 5173 },
	{ 5678, 5678 }, { 8000, 8099 }, { 8501, 8501 }, { 8888, 8888 }, { 9292, 9292 },
};

static enum verdict verdict_of(const char *routes, int64_t port)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema,
		       "{'namespace': 'shop', 'services': {'app': {'image': 'app', "
		       "'ports': {'web': {'port': %d}, 'odd': {'port': %d}}, 'routes': [%s]}}}",
		       WEB, ODD, routes);
	const struct service *service = &manifest->services[0];

	if (!port_speaks_http(service, port, HTTP_GUESSED))
		return NO;
	return port_speaks_http(service, port, HTTP_DECLARED) ? DECLARED : GUESSED;
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(verdict_of(rows[i].routes, rows[i].port), rows[i].verdict, rows[i].name);
	for (size_t i = 0; i < ARRAY_SIZE(web_ports); i++) {
		const int64_t first = web_ports[i][0], last = web_ports[i][1];

		ok(verdict_of("", first - 1) == NO && verdict_of("", first) == GUESSED &&
			   verdict_of("", last) == GUESSED && verdict_of("", last + 1) == NO,
		   "without a route, exactly %lld to %lld are guessed", (long long)first,
		   (long long)last);
	}
	return tap_done();
}

/* The HTTP server of `metrics --listen`. Each scrape has its own process and session, so the server
 * keeps nothing that an outage or an upgrade of the cluster could make stale. */
#include <sys/queue.h>

#include "lib/daemon/subprocess.h"
#include "ployzctl/report/monitor/monitor.h"
#include "ployzctl/report/web/web.h"

#define PROCESSES_MAX 4 /* further scrapes wait */
#define SCRAPE_USEC (60 * 1000000ULL)
#define METRICS_MAX_BYTES (256U << 20)
#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define HTTP_PORT 80

struct scraping {
	TAILQ_ENTRY(scraping) entry;
	struct exporter *exporter;
	struct web_request *request;
	struct subprocess *process; /* NULL while it waits */
};

struct exporter {
	struct ployzctl *ctl;
	char *const *argv;
	bool loopback;
	TAILQ_HEAD(, scraping) scrapings;
};

static bool names_loopback(const char *value)
{
	_cleanup_free_ char *host = NULL;
	struct address address;
	int64_t port;

	if (address_split(value, HTTP_PORT, &host, &port) < 0)
		return false;
	if (strcasecmp(host, "localhost") == 0 || strcasecmp(host, "localhost.") == 0)
		return true;
	return address_parse(value, HTTP_PORT, &address) == 0 && address_is_loopback(&address);
}

/* A web page can point its own name at a loopback address, and then read the answers (DNS
 * rebinding). The browser sends that name, and never omits the header. */
static bool has_foreign_host(const struct web_request *request)
{
	_cleanup_(strv_freep) char **hosts = web_headers(request, "Host");

	for (char **host = hosts; host && *host; host++)
		if (!names_loopback(*host))
			return true;
	return false;
}

static void scraping_free(void *userdata)
{
	struct scraping *scraping = userdata;

	TAILQ_REMOVE(&scraping->exporter->scrapings, scraping, entry);
	subprocess_free(scraping->process);
	free(scraping);
}

static void on_scraped(int status, const char *errors, void *userdata)
{
	struct scraping *scraping = userdata;
	_cleanup_(strv_freep) char **lines = strv_split(errors, "\n");
	_cleanup_free_ char *text =
		status == 0 ? subprocess_answer(scraping->process, METRICS_MAX_BYTES) : NULL;

	for (char **line = lines; line && *line; line++)
		terminal_verbatim(stderr, "%s", *line);
	if (text)
		web_respond(scraping->request, MHD_HTTP_OK, METRICS_TYPE, text);
	else
		web_respond(scraping->request, MHD_HTTP_SERVICE_UNAVAILABLE, WEB_TEXT,
			    "cannot read the cluster; see the log of `ployzctl metrics`\n");
	scraping_free(scraping);
}

static int start_waiting(void *userdata, uint64_t *ret_usec)
{
	struct exporter *exporter = userdata;
	struct scraping *scraping = TAILQ_FIRST(&exporter->scrapings);

	for (int i = 0; scraping && i < PROCESSES_MAX; i++, scraping = TAILQ_NEXT(scraping, entry))
		if (!scraping->process)
			scraping->process =
				subprocess_ask(exporter->ctl->loop, exporter->argv, environ, "",
					       SCRAPE_USEC, on_scraped, scraping);
	*ret_usec = UINT64_MAX;
	return 0;
}

static void on_request(struct web_request *request, void *userdata)
{
	struct exporter *exporter = userdata;
	struct scraping *scraping = NULL;

	if (exporter->loopback && has_foreign_host(request)) {
		web_respond(request, MHD_HTTP_FORBIDDEN, WEB_TEXT,
			    "cannot serve this Host on a loopback address; use localhost or the "
			    "address\n");
	} else if (!streq(web_method(request), "GET")) {
		web_respond(request, MHD_HTTP_METHOD_NOT_ALLOWED, WEB_TEXT, "use GET\n");
	} else if (!streq(web_path(request), "/metrics")) {
		web_respond(request, MHD_HTTP_NOT_FOUND, WEB_TEXT, "the metrics are at /metrics\n");
	} else {
		scraping = xmalloc(sizeof(*scraping));
		*scraping = (struct scraping){ .exporter = exporter, .request = request };
		TAILQ_INSERT_TAIL(&exporter->scrapings, scraping, entry);
		web_defer(request, scraping_free, scraping);
	}
}

int exporter_run(struct ployzctl *ctl, const char *listen_at, char *const *argv)
{
	struct exporter exporter = { .ctl = ctl, .argv = argv };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(web_freep) struct web *web = NULL;
	struct address address;
	int r = 0;

	TAILQ_INIT(&exporter.scrapings);
	if (address_parse_listen(listen_at, ADDRESS_PORT_REQUIRED, &address) < 0)
		return session_refuse(FAILURE_INVALID, "use a value such as 127.0.0.1:9742",
				      "cannot listen on '%s': it is not an IP address with a port",
				      listen_at);
	exporter.loopback = address_is_loopback(&address);
	r = session_loop(ctl);
	if (r < 0)
		return session_refuse(FAILURE_BUG, NULL, "cannot create the event loop: %s",
				      strerror(-r));
	if (web_new(&address, &web, &failure) < 0 ||
	    web_start(web, ctl->loop, on_request, &exporter, &failure) < 0)
		return session_report(&failure);
	terminal_line(stderr, "ployzctl: serving http://%s/metrics", listen_at);
	return web_serve(ctl, start_waiting, &exporter);
}

/* `ployzctl ui`: checks each request, and passes it to the page's files or streams.
 *
 * Every web page that the operator visits, and every local user, can reach a port on loopback. The
 * exact `Host` stops DNS rebinding, and all data needs the token. */
#include "ployzctl/report/ui/ui.h"

#include <sodium.h>

#include "ployzctl/core/context.h"

#define TOKEN_BYTES 16
#define PAGES_MAX 16
#define PROBE_USEC 2000000ULL	/* interval of the requests that test the host */
#define SILENCE_USEC 8000000ULL /* ssh itself needs 30 s to notice a dead host */

struct ui_options {
	int64_t port;
};
static const struct config_row rows[] = {
	{ "port", CONFIG_INT, offsetof(struct ui_options, port), NULL, "PORT",
	  "port on 127.0.0.1; by default, a free one", 0, UINT16_MAX },
	CONFIG_END,
};
const struct verb_options options_ui = { rows, sizeof(struct ui_options), NULL };

struct ui {
	struct ployzctl *ctl;
	char *host, *origin, *token;
	char *option; /* see cluster_option() */
	struct pages pages;
	struct web *web;
	bool is_moving; /* the session has no bus */
	struct timer *probe_timer;
	struct bus_request *probe;
};

static void ui_clear(struct ui *ui)
{
	web_free(ui->web);
	bus_request_cancelp(&ui->probe);
	timer_free(ui->probe_timer);
	free(ui->host);
	free(ui->origin);
	free(ui->option);
	free_wiped(ui->token);
}

/* Returns the option with which a command in another terminal reaches this cluster, or NULL if it
 * needs none. The order is that in which a session chooses its context. */
static char *cluster_option(const struct global_options *options)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct pair given[] = { { "context", options->context },
				      { "dir", options->dir },
				      { "context", getenv("PLOYZ_CONTEXT") },
				      { "dir", getenv("PLOYZ_DIR") } };
	_cleanup_free_ char *current = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(given); i++) {
		const char *value = given[i].value;
		_cleanup_free_ char *path = NULL;

		if (!value || !*value)
			continue;
		if (streq(given[i].key, "dir") || strchr(value, '/'))
			path = realpath(value, NULL);
		return xasprintf("--%s=%s", given[i].key, path ?: value);
	}
	/* The address may have a password. */
	if (options->bus)
		return xasprintf("--bus=%s", strchr(options->bus, '@') ? "URL" : options->bus);
	if (context_current(&current, &failure) < 0 || !current)
		return NULL;
	return xasprintf("--context=%s", current);
}

/* --- checks */

static bool has_only(const struct web_request *request, const char *header, const char *value,
		     bool required)
{
	_cleanup_(strv_freep) char **values = web_headers(request, header);

	if (!values)
		return !required;
	return !values[1] && strlen(values[0]) == strlen(value) &&
	       sodium_memcmp(values[0], value, strlen(value)) == 0;
}

static bool has_token(const struct ui *ui, const struct web_request *request)
{
	_cleanup_free_ char *expected = xasprintf("Bearer %s", ui->token);

	return has_only(request, "Authorization", expected, true);
}

static void refuse(struct web_request *request, unsigned status, const char *reason)
{
	_cleanup_free_ char *text = xasprintf("cannot serve the request: %s\n", reason);

	web_respond(request, status, WEB_TEXT, text);
}

/* --- requests */

static void serve_stream(struct ui *ui, struct web_request *request)
{
	const struct page *page = NULL;
	size_t count = 0;

	LIST_FOREACH (page, &ui->pages, entry)
		count++;
	if (ui->is_moving)
		refuse(request, MHD_HTTP_SERVICE_UNAVAILABLE,
		       "ployzctl is connecting to another host");
	else if (count < PAGES_MAX)
		pages_open(&ui->pages, ui->ctl, ui->option, request);
	else
		refuse(request, MHD_HTTP_TOO_MANY_REQUESTS, "too many pages are open; close one");
}

static void serve_watch(const struct ui *ui, struct web_request *request)
{
	_cleanup_(strv_freep) char **ids = web_arguments(request, "page");
	_cleanup_(strv_freep) char **keys = web_arguments(request, "topic");
	struct page *page = ids ? pages_find(&ui->pages, ids[0]) : NULL;

	if (!page)
		refuse(request, MHD_HTTP_NOT_FOUND, "that page has no stream; load it again");
	else if (!page_watch(page, keys))
		refuse(request, MHD_HTTP_BAD_REQUEST, "the address has a name that is not valid");
	else
		web_respond(request, MHD_HTTP_OK, WEB_TEXT, "");
}

static void on_request(struct web_request *request, void *userdata)
{
	struct ui *ui = userdata;
	const char *path = web_path(request);
	const struct asset *asset = assets_find(path);

	if (!has_only(request, "Host", ui->host, true) ||
	    !has_only(request, "Origin", ui->origin, false))
		refuse(request, MHD_HTTP_FORBIDDEN,
		       "its Host or Origin is foreign; open the address that `ployzctl ui` has "
		       "printed");
	else if (!streq(web_method(request), "GET"))
		refuse(request, MHD_HTTP_METHOD_NOT_ALLOWED, "the page only reads; use GET");
	else if (asset)
		web_respond(request, MHD_HTTP_OK, assets_type(asset), asset->text);
	else if (!has_token(ui, request))
		refuse(request, MHD_HTTP_FORBIDDEN,
		       "it lacks the token; open the address that `ployzctl ui` has printed");
	else if (streq(path, "/stream"))
		serve_stream(ui, request);
	else if (streq(path, "/watch"))
		serve_watch(ui, request);
	else
		refuse(request, MHD_HTTP_NOT_FOUND, "there is no such file");
}

/* --- the loss of the host */

static void on_probed(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct ui *ui = userdata;

	ui->probe = NULL;
	if (failure && failure->code == FAILURE_TIMEOUT && !ui->ctl->ended)
		session_end(ui->ctl,
			    session_refuse(FAILURE_UNREACHABLE, "trying the other hosts",
					   "cannot reach %s any longer: it does not answer",
					   ui->ctl->tunnel->host));
	else
		timer_arm(ui->probe_timer, PROBE_USEC);
}

static void probe(void *userdata)
{
	struct ui *ui = userdata;

	bus_ask(ui->ctl->bus, SUBJECT_PEERS, ui->ctl->local, NULL, SILENCE_USEC, on_probed, ui,
		&ui->probe);
}

/* The socket stays open meanwhile, and each page opens its stream again. */
static int move(struct ui *ui)
{
	int code = 0;

	timer_disarm(ui->probe_timer);
	bus_request_cancelp(&ui->probe);
	pages_close(&ui->pages);
	ui->is_moving = true;
	code = session_move(ui->ctl);
	ui->is_moving = false;
	if (!code)
		terminal_line(stderr, "the page continues through %s", ui->ctl->tunnel->host);
	return code;
}

static int serve(struct ui *ui)
{
	struct ployzctl *ctl = ui->ctl;
	int code = 0;

	ctl->moves = strv_count(ctl->context.hosts) > 1;
	ui->probe_timer = timer_new(ctl->loop, probe, ui);
	while (!code) {
		if (ctl->moves)
			timer_arm(ui->probe_timer, PROBE_USEC);
		code = web_serve(ctl, pages_gather, &ui->pages);
		if (!ctl->moves || code != EXIT_UNREACHABLE)
			return code;
		code = move(ui);
	}
	return code;
}

/* --- the verb */

static void print_address(const struct ui *ui)
{
	_cleanup_free_ char *url = xasprintf("%s/#token=%s", ui->origin, ui->token);

	fit_enable(false);
	if (ui->ctl->options.json)
		session_json_value(json_pack("{s:s}", "url", url));
	else
		terminal_verbatim(stdout, "%s", url);
	fflush(stdout);
	terminal_line(stderr,
		      "Open this address in a browser; it works until you stop this command.");
}

int verb_ui(struct ployzctl *ctl, const struct command *command)
{
	const struct ui_options *options = command->options;
	_cleanup_(ui_clear) struct ui ui = { .ctl = ctl, .token = hex_random(TOKEN_BYTES) };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct address address;
	int code = 0;

	if (address_parse("127.0.0.1", (int)options->port, &address) < 0)
		return session_refuse(FAILURE_BUG, NULL, "cannot make the address of the page");
	if (web_new(&address, &ui.web, &failure) < 0)
		return session_report(&failure);
	ui.host = address_format(&address);
	ui.origin = xasprintf("http://%s", ui.host);
	ui.option = cluster_option(&ctl->options);
	code = session_open(ctl);
	if (code)
		return code;
	if (web_start(ui.web, ctl->loop, on_request, &ui, &failure) < 0)
		return session_report(&failure);
	print_address(&ui);
	return serve(&ui);
}

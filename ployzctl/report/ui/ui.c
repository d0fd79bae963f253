/* `ployzctl ui`: checks each request, and passes it to the page's files or streams.
 *
 * Every web page that the operator visits, and every local user, can reach a port on loopback. The
 * exact `Host` stops DNS rebinding, and all data needs the token. */
#include "ployzctl/report/ui/ui.h"

#include <sodium.h>

#include "ployzctl/core/context.h"

#define TOKEN_BYTES 16
#define PAGES_MAX 16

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
	json_t *settings; /* see pages_open() */
	struct pages pages;
	struct web *web;
	struct uplink uplink;
	struct lab_port http, https;
};

static void ui_clear(struct ui *ui)
{
	web_free(ui->web);
	uplink_clear(&ui->uplink);
	lab_port_close(&ui->http);
	lab_port_close(&ui->https);
	free(ui->host);
	free(ui->origin);
	json_decref(ui->settings);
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
	ui->uplink.is_wanted = ui->uplink.loss != nullptr;
	if (ui->uplink.loss)
		web_respond(request, MHD_HTTP_SERVICE_UNAVAILABLE, WEB_TEXT, ui->uplink.loss);
	else if (count < PAGES_MAX)
		pages_open(&ui->pages, ui->ctl, ui->settings, request);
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

/* --- the loop */

static int work(void *userdata, uint64_t *ret_usec)
{
	struct ui *ui = userdata;

	if (ui->uplink.loss)
		uplink_reconnect(&ui->uplink);
	return pages_gather(&ui->pages, ret_usec);
}

static int serve(struct ui *ui)
{
	int code = 0;

	ui->ctl->shows_outage = true;
	uplink_start(&ui->uplink, ui->ctl, &ui->pages);
	do {
		code = web_serve(ui->ctl, work, ui);
		lab_port_end_visits(&ui->http);
		lab_port_end_visits(&ui->https);
	} while (uplink_survives_end(&ui->uplink));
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

/* Only the open session shows whether the ports for a lab are needed. */
static int open_session(struct ui *ui)
{
	struct ployzctl *ctl = ui->ctl;
	_cleanup_free_ char *option = cluster_option(&ctl->options);
	int r = lab_port_open(&ui->http, false) ?: lab_port_open(&ui->https, true);
	const int code = r < 0 ? 0 : session_open(ctl);

	if (code)
		return code;
	if (r == 0 && ctl->in_lab) {
		r = lab_port_serve(&ui->http, ctl);
		r = r < 0 ? r : lab_port_serve(&ui->https, ctl);
	} else {
		lab_port_close(&ui->http);
		lab_port_close(&ui->https);
	}
	if (r < 0)
		return session_refuse(FAILURE_FAILED, "close other connections",
				      "cannot listen on 127.0.0.1: %s", strerror(-r));
	ui->settings = json_pack("{s:o, s:b, s:{s:i, s:i}}", "option", json_utf8(option),
				 "development", ctl->context.logs != nullptr, "lab_ports",
				 "http:", ui->http.number, "https:", ui->https.number);
	return 0;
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
	code = open_session(&ui);
	if (code)
		return code;
	if (web_start(ui.web, ctl->loop, on_request, &ui, &failure) < 0)
		return session_report(&failure);
	print_address(&ui);
	return serve(&ui);
}

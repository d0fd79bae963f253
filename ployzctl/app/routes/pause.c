/* `ployzctl route pause` and `route resume`: show a maintenance page instead of a namespace's http
 * routes, without a deploy. */
#include "lib/model/gateway/pause.h"
#include "ployzctl/app/routes/routes.h"
#include "ployzctl/client/gateway/gateway.h"

static const struct config_row pause_rows[] = {
	{ "message", CONFIG_STRING, offsetof(struct pause_change, message), NULL, "TEXT",
	  "text for the maintenance page\n"
	  "It has at most 500 bytes.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_route_pause = { pause_rows, sizeof(struct pause_change), NULL };

struct pausing {
	bool paused;
	const struct head *head;
};

static bool is_pausable(const struct head_route *route)
{
	return route && route->host && route->options.tls.mode != TLS_PASSTHROUGH;
}

static const char *judge(const struct route_view *route, const void *wanted)
{
	const struct pausing *pausing = wanted;

	if (route->paused == pausing->paused || !is_pausable(head_route(pausing->head, route->key)))
		return NULL;
	return route->paused ? "it is still paused" : "it is not paused yet";
}

static void print_result(const struct ployzctl *ctl, const struct pause_change *change,
			 int exit_code)
{
	if (ctl->options.json)
		session_json(&pause_change_schema, change);
	else if (!exit_code && change->paused)
		terminal_line(
			stdout,
			"routes of namespace %s paused; end this with `ployzctl route resume %s`",
			change->ns, change->ns);
	else if (!exit_code)
		terminal_line(stdout, "routes of namespace %s resumed", change->ns);
}

/* Returns an exit code if the namespace has nothing to pause. */
static int check_routes(const char *ns, const struct head *head)
{
	size_t count = 0;

	for (size_t i = 0; i < head->n_routes; i++)
		if (is_pausable(&head->routes[i]))
			count++;
		else
			terminal_line(stderr,
				      "route %s stays open: the gateway does not read its requests",
				      head->routes[i].key);
	return count ? 0
		     : session_refuse(FAILURE_REFUSED, "run `ployzctl route ls` to list the routes",
				      "cannot pause namespace %s: it has no http route", ns);
}

static int run(struct ployzctl *ctl, const struct pause_change *change)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, change->ns, NULL);
	_cleanup_(head_freep) struct head *head = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, (void *)&head, &failure) < 0)
		return await_report(ctl, &failure);
	if (!head)
		return namespace_report(change->ns);
	code = change->paused ? check_routes(change->ns, head) : 0;
	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_ROUTE_PAUSE, change, CERTD_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	code = confirm_gateways(ctl, change->ns, CONFIRM_ALL, judge,
				&(struct pausing){ change->paused, head });
	if (!ctl->ended)
		print_result(ctl, change, code);
	return code;
}

int verb_route_pause(struct ployzctl *ctl, const struct command *command)
{
	const struct pause_change *options = command->options;

	return run(ctl, &(struct pause_change){ .ns = command->words[0],
						.paused = true,
						.message = options->message });
}

int verb_route_resume(struct ployzctl *ctl, const struct command *command)
{
	return run(ctl, &(struct pause_change){ .ns = command->words[0] });
}

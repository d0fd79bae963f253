/* `ployzctl route pause` and `route resume`: show a maintenance page instead of a namespace's http
 * routes, without a deploy. */
#include "ployzctl/gateway/gateway.h"

static const struct config_row pause_rows[] = {
	{ "message", CONFIG_STRING, offsetof(struct pause_change, message), NULL, "TEXT",
	  "text for the maintenance page", 0, 0 },
	CONFIG_END,
};

struct pausing {
	struct ployzctl *ctl;
	struct pause_change change;
	const struct head *head;
};

static bool is_pausable(const struct head_route *route)
{
	return route && route->host && route->options.tls.mode != TLS_PASSTHROUGH;
}

static const char *judge(const struct route_view *route, void *userdata)
{
	const struct pausing *pausing = userdata;

	if (route->paused == pausing->change.paused ||
	    !is_pausable(pausing->head ? head_route(pausing->head, route->key) : NULL))
		return NULL;
	return route->paused ? "it is still paused" : "it is not paused yet";
}

static void on_confirmed(int exit_code, void *userdata)
{
	const struct pausing *pausing = userdata;
	const struct pause_change *change = &pausing->change;

	if (pausing->ctl->options.json)
		session_json(&pause_change_schema, change);
	else if (!exit_code && change->paused)
		terminal_line(
			stdout,
			"routes of namespace %s paused; end this with `ployzctl route resume %s`",
			change->ns, change->ns);
	else if (!exit_code)
		terminal_line(stdout, "routes of namespace %s resumed", change->ns);
	session_end(pausing->ctl, exit_code);
}

/* Returns an exit code if the namespace has nothing to pause. */
static int check_routes(const char *ns, const struct head *head)
{
	size_t count = 0;

	if (!head)
		return namespace_report(ns);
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

static int run(struct pausing *pausing)
{
	struct ployzctl *ctl = pausing->ctl;
	struct pause_change *change = &pausing->change;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, change->ns, NULL);
	_cleanup_(head_freep) struct head *head = NULL;
	int code = namespace_argument(change->ns) ?: session_open(ctl);

	if (code)
		return code;
	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, (void *)&head, &failure) < 0)
		return await_report(ctl, &failure);
	code = change->paused ? check_routes(change->ns, head)
	       : head	      ? 0
			      : namespace_report(change->ns);
	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_ROUTE_PAUSE, change, CERTD_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	pausing->head = head;
	confirm_gateways(ctl, change->ns, CONFIRM_ALL, judge, on_confirmed, pausing);
	return session_run(ctl);
}

static int set_paused(struct ployzctl *ctl, bool paused, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct pausing pausing = { .ctl = ctl, .change.paused = paused };
	CLEANUP_OPTIONS(pause_rows, &pausing.change);
	const int code = arguments_take(ctl, paused ? "route pause" : "route resume",
					paused ? pause_rows : NULL, NULL, &pausing.change, argc,
					argv, 1, 1, &words);

	if (code)
		return MAX2(code, 0);
	pausing.change.ns = words[0];
	return run(&pausing);
}

int verb_route_pause(struct ployzctl *ctl, int argc, char **argv)
{
	return set_paused(ctl, true, argc, argv);
}

int verb_route_resume(struct ployzctl *ctl, int argc, char **argv)
{
	return set_paused(ctl, false, argc, argv);
}

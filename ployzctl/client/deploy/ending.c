/* Ends the output of a committed deploy on a terminal with what its visitors get. */
#include "lib/model/namespace/published.h"
#include "ployzctl/client/deploy/brief.h"
#include "ployzctl/client/deploy/urls.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/gateway/hosts.h"

#define RECOVERY_USEC (10 * 1000000ULL) /* for services that reconnect after a failover */
#define RECOVERY_POLL_USEC 1000000ULL

/* Returns why the gateway does not serve the route, or NULL. */
static const char *obstacle_of(const struct route_list *list, const struct head *head,
			       const struct head_route *route)
{
	const struct route_view *view = route_view_of(list, head->ns, route->key);

	if (list->proxy_error || !view || view->error)
		return "not served";
	if (view->lacks)
		return view->lacks;
	if (view->paused)
		return "paused";
	for (size_t i = 0; i < view->n_servers; i++)
		if (view->servers[i].state == ROUTE_SERVER_READY && !view->servers[i].failing)
			return view->servers[i].unready ? "served by unready replicas" : NULL;
	return route->options.redirect ? NULL : "no ready replica";
}

/* --- URLs */

/* The last URL is the one that a visitor would enter. */
static int rank_of(const struct head_route *route)
{
	if (route->listen)
		return 0;
	if (route->options.redirect)
		return 1;
	return 2 + 2 * urls_has_host(route) + (!route->path || streq(route->path, "/"));
}

static int compare_routes(const void *a, const void *b)
{
	const struct head_route *first = a, *second = b;

	return rank_of(first) - rank_of(second) ?: strcmp(first->key, second->key);
}

static void print_ports(const struct deploy_task *task, const struct head *head)
{
	_cleanup_(published_clear) struct published_ports list = { 0 };

	for (size_t i = 0; i < head->n_services; i++)
		published_add_committed(&list, task->manifest, &head->services[i],
					task->failover ? task->failover->machines : NULL);
	for (size_t i = 0; i < list.n_ports; i++) {
		_cleanup_free_ char *text = published_text(&list.ports[i]);

		terminal_line(stdout, "port %s", text);
	}
}

/* Prints the published ports, and then the URLs of the routes. */
static void print_addresses(const struct deploy_task *task, const char *ns)
{
	struct ployzctl *ctl = task->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(route_list_freep) struct route_list *list = NULL;
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, ns, NULL), *gateway = NULL;

	if (await_entry(ctl, STREAM_INTENT, subject, 0, &head_schema, (void *)&head, &failure) ==
		    0 &&
	    head)
		print_ports(task, head);
	if (head && head->n_routes)
		await_machine(ctl, SUBJECT_ROUTED_ROUTES, ctl->local, NULL, REQUEST_USEC,
			      (void *)&list, &failure);
	if (failure_is_set(&failure))
		terminal_line(stderr, "warning: cannot list the URLs: %s; run `ployzctl route ls`",
			      failure.message);
	if (head && head->n_routes)
		qsort(head->routes, head->n_routes, sizeof(*head->routes), compare_routes);
	for (size_t i = 0; list && head && i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];
		const char *obstacle = obstacle_of(list, head, route);
		_cleanup_free_ char *url = urls_of_route(ctl, list, ns, route, &gateway);

		terminal_verbatim(stdout, "%s  %s%s%s", url, route->service, obstacle ? ": " : "",
				  obstacle ?: "");
	}
}

/* --- the verdict on a failover */

static bool is_failover(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *volume = &plan->volumes[i];

		if (volume->fill &&
		    (volume->from_lost || streq(volume->fill->snapshot, STANDBY_NAME)))
			return true;
	}
	return false;
}

static void check_gateway(const struct deploy_task *task, const struct head *head,
			  const struct machine_answer *answer, char ***doubts)
{
	const struct route_list *list = answer->value;

	if (!list || list->applied.intent < task->last.sequence) {
		strv_push(doubts,
			  xasprintf("the gateway of machine %s has not confirmed the change",
				    answer->machine));
		return;
	}
	for (size_t i = 0; i < head->n_routes; i++) {
		const char *obstacle = obstacle_of(list, head, &head->routes[i]);

		if (obstacle)
			strv_push_unique(doubts,
					 xasprintf("route %s: %s", head->routes[i].key, obstacle));
	}
}

static void check_routes(const struct deploy_task *task, const struct snapshot *snapshot,
			 struct snapshot_head at, char ***doubts)
{
	const struct snapshot own = { .heads = &at, .n_heads = 1 };
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);
	_cleanup_(host_addresses_clear) struct host_addresses addresses = { 0 };
	_cleanup_(answers_clear) struct answers answers = { 0 };

	if (!task->failover)
		hosts_look_up(&own, &addresses);
	if (addresses.unanswered)
		strv_push(doubts, xasprintf("this computer's resolver does not answer for %zu of "
					    "the hosts; check their DNS records",
					    addresses.unanswered));
	for (char **machine = machines; machine && *machine; machine++) {
		_cleanup_free_ char *hosts = hosts_of_machine(&addresses, snapshot, *machine);

		if (!strv_contains(task->plan->unreachable, *machine) &&
		    member_takes_part(snapshot_member(snapshot, *machine)))
			answers_ask(task->ctl, &answers, SUBJECT_ROUTED_ROUTES, *machine, NULL,
				    REQUEST_USEC);
		else if (hosts)
			strv_push(doubts, xasprintf("%s; change the DNS records", hosts));
	}
	if (await_answers(task->ctl, &answers) < 0)
		return;
	for (size_t i = 0; i < answers.count; i++)
		check_gateway(task, at.head, &answers.items[i], doubts);
}

/* Returns the reasons why the namespace may still be down. They are incomplete if the session has
 * ended. */
static char **find_doubts(const struct deploy_task *task)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(ns_view_clear) struct ns_view view = { 0 };
	const struct snapshot_head *at = NULL;
	char **doubts = NULL;

	if (ns_gather(task->ctl, task->plan->ns, &view, &failure) < 0) {
		strv_push(&doubts, xstrdup(failure.message ?: "the check was interrupted"));
		return doubts;
	}
	at = snapshot_head(view.snapshot, task->plan->ns);
	for (size_t i = 0; i < at->head->n_services; i++) {
		const struct head_service *service = &at->head->services[i];
		const struct tally tally =
			readiness_service(&view.workload, at->head, service, NULL);

		if (tally.wanted && !tally.ready)
			strv_push(&doubts,
				  xasprintf("service %s has no ready replica", service->name));
	}
	if (at->head->n_routes)
		check_routes(task, view.snapshot, *at, &doubts);
	return doubts;
}

/* No lookup shows which address the visitors of such a route use. */
static void note_routes_without_host(const struct deploy_task *task)
{
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema);
	bool found = false;

	head_take_routes(head, task->manifest);
	for (size_t i = 0; i < head->n_routes; i++)
		found |= !urls_has_host(&head->routes[i]);
	if (found)
		terminal_line(stdout, "visitors of a lost machine's address must now use that of "
				      "another machine");
}

/* Adds the plan's warnings about migrations that do not run. It skips those about other finished
 * services, such as seeds, because a site works without them. */
static void add_migrations(const struct deploy_task *task, char ***doubts)
{
	for (size_t i = 0; i < task->plan->n_warning_details; i++) {
		const struct warning *warning = &task->plan->warning_details[i];
		const struct service *service = manifest_service(task->manifest, warning->object);

		if (warning_is(warning, WARNING_MIGRATION_MISSING) && service &&
		    (service->pre_deploy || service->once))
			strv_push(doubts, warning_text(warning));
	}
}

char **ending_await_recovery(const struct deploy_task *task)
{
	const uint64_t end_usec = boot_now_usec() + RECOVERY_USEC;
	char **doubts = find_doubts(task);

	while (doubts && boot_now_usec() < end_usec &&
	       await_pause(task->ctl, RECOVERY_POLL_USEC) == 0) {
		strv_free(doubts);
		doubts = find_doubts(task);
	}
	add_migrations(task, &doubts);
	return doubts;
}

static void print_verdict(const struct deploy_task *task, const char *noun)
{
	_cleanup_(strv_freep) char **doubts = ending_await_recovery(task);

	if (task->ctl->ended)
		return;
	note_routes_without_host(task);
	if (!doubts) {
		terminal_line(stdout, "%s %s is back: every service has a ready replica", noun,
			      task->plan->ns);
		return;
	}
	terminal_line(stdout, "%s %s may still be down; run `ployzctl doctor`", noun,
		      task->plan->ns);
	for (char **doubt = doubts; *doubt; doubt++)
		terminal_line(stdout, "  %s", *doubt);
}

/* --- the last lines */

static void print_clean_up(const struct deploy *record)
{
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; i < record->n_left; i++)
		strv_push_unique(&machines, xstrdup(record->left[i].machine));
	for (char **machine = machines; machine && *machine; machine++) {
		_cleanup_free_ char *next = xasprintf(
			"if it returns, run `ployzctl deploy sweep %s`; if it never will, "
			"run `ployzctl machine rm --force %s`",
			record->ns, *machine);

		terminal_line(stdout, "machine %s keeps its old containers (exit code %d)",
			      *machine, EXIT_CLEANUP_PENDING);
		screen_print_steps(stdout, "  ", next);
	}
}

static bool has_routes(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (manifest->services[i].n_routes)
			return true;
	return false;
}

static bool has_ports(const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (manifest->services[i].n_publish)
			return true;
	return false;
}

/* Repeats these warnings of a restore's plan, because its site may now fail. */
static void print_migrations(const struct deploy_task *task)
{
	_cleanup_(strv_freep) char **lines = NULL;

	add_migrations(task, &lines);
	for (char **line = lines; line && *line; line++)
		terminal_line(stderr, "warning: %s", *line);
}

void ending_print(const struct deploy_task *task, const struct deploy *record, char *const *absent)
{
	struct ployzctl *ctl = task->ctl;
	const bool is_site = has_routes(task->manifest);

	if (outcome_awaits(record, absent))
		print_clean_up(record);
	if (!fit_is_screen(stdout) || !is_failover(task->plan))
		print_migrations(task);
	if (!fit_is_screen(stdout) || ctl->signalled || ctl->ended)
		return;
	if (is_failover(task->plan))
		print_verdict(task, is_site ? "site" : "namespace");
	if ((is_site || has_ports(task->manifest)) && !ctl->ended)
		print_addresses(task, record->ns);
}

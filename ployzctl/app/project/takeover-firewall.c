/* Tests the firewalls before a takeover. Docker forwards a published port past the chain INPUT, but
 * the gateway and the resolver are behind that chain, and their packets do not pass DOCKER-USER. */
#include "lib/model/cluster/firewall.h"
#include "ployzctl/app/project/project.h"

static void add_routes(const struct manifest *manifest, struct firewall_request *request)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_routes; j++) {
			const struct route_spec *route = &manifest->services[i].routes[j];

			request->http |= route->http != NULL;
			request->tls |= route->http && route->http->options.tls.mode;
			if (route->tcp)
				strv_push(&request->listens,
					  xasprintf("%d", (int)route->tcp->listen));
		}
}

static void refuse(struct plan *plan, const char *message, const char *hint)
{
	*array_add(plan->refusals, plan->n_refusals) =
		(struct plan_refusal){ .message = xstrdup(message), .hint = xstrdup(hint) };
}

/* A project on one machine needs no connections between machines. */
static bool is_needed(const struct problem *problem, size_t machines)
{
	return problem_kind_of(problem) == PROBLEM_FIREWALL_DROPS &&
	       (machines > 1 || (!streq(problem->object, FIREWALL_MESH_OBJECT) &&
				 !streq(problem->object, FIREWALL_TO_BRIDGE_OBJECT)));
}

static void take_problem(const struct problem *problem, const char *machine, bool refuses,
			 struct plan *plan)
{
	_cleanup_free_ char *what = xasprintf("on machine %s, %s", machine, problem->what);
	_cleanup_free_ char *next = problem->next ? xasprintf("there, %s", problem->next) : NULL;
	_cleanup_free_ char *text = next_append(what, next);

	if (refuses)
		refuse(plan, what, next);
	else
		terminal_line(stderr, "warning: %s", text);
}

static void warn_of_gap(const struct machine_answer *answer)
{
	_cleanup_free_ char *gap = answer->value ? firewall_report_gap(answer->value)
						 : xstrdup(answer->failure.message);

	if (gap)
		terminal_line(stderr,
			      "warning: cannot test the firewall of machine %s: %s; check that it "
			      "accepts input on the ports of the routes, and from the containers",
			      answer->machine, gap);
}

static void warn_of_bypass(const char *machine, char *const *rules)
{
	if (!strv_count(rules))
		return;
	terminal_line(stderr,
		      "warning: the routes bypass these rules in the chain DOCKER-USER of machine "
		      "%s, and every machine serves them:",
		      machine);
	for (; *rules; rules++)
		terminal_line(stderr, "  %s", *rules);
}

int takeover_check_firewall(const struct project *project, struct plan *plan)
{
	const struct takeover *found = project->takeover.found;
	_cleanup_(firewall_request_freep) struct firewall_request *routes =
		codec_new(&firewall_request_schema);
	const struct firewall_request no_routes = { .purpose = FIREWALL_FOR_TAKEOVER };
	_cleanup_(answers_clear) struct answers answers = { 0 };
	_cleanup_(strv_freep) char **machines = NULL;

	if (!found)
		return 0;
	routes->purpose = FIREWALL_FOR_TAKEOVER;
	add_routes(project->manifest, routes);
	strv_push(&machines, xstrdup(found->machine));
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].machine)
			strv_push_unique(&machines, xstrdup(plan->slots[i].machine));
	for (char **machine = machines; *machine; machine++)
		answers_ask(project->ctl, &answers, SUBJECT_AGENT_FIREWALL, *machine,
			    machine == machines ? routes : &no_routes, REQUEST_USEC);
	if (await_answers(project->ctl, &answers) < 0)
		return await_report(project->ctl, NULL);
	for (size_t i = 0; i < answers.count; i++) {
		const struct machine_answer *answer = &answers.items[i];
		const struct firewall_report *report = answer->value;
		_cleanup_free_ char *late =
			xasprintf("the test of the firewall of machine %s has not ended in time",
				  answer->machine);

		if (answer->failure.code == FAILURE_TIMEOUT)
			refuse(plan, late, NEXT_REPEAT);
		else
			warn_of_gap(answer);
		for (size_t j = 0; report && j < report->found.n_problems; j++)
			take_problem(&report->found.problems[j], answer->machine,
				     takeover_running(found) &&
					     is_needed(&report->found.problems[j], answers.count),
				     plan);
		if (report && i == 0 && (routes->http || routes->listens)) {
			warn_of_bypass(answer->machine, report->bypassed);
			visitor_rules_judge_firewall(project, report->bypassed, plan);
		}
	}
	return 0;
}

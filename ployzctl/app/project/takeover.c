/* Prepares the first deploy of a project that Compose has run on one of the machines. */
#include "ployzctl/app/project/project.h"

#include "lib/base/address.h"
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/core/screen.h"

void takeover_clear(struct project_takeover *takeover)
{
	takeover_free(takeover->found);
	strv_free(takeover->unsearched);
	strv_free(takeover->remarks);
	strv_free(takeover->details);
	strv_free(takeover->later);
	pairs_free(&takeover->digests);
	pairs_free(&takeover->hostnames);
}

/* --- the search */

int takeover_search(struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(answers_clear) struct answers answers = { 0 };
	const struct project_ref request = { .ns = (char *)project->compose.ns };
	struct ployzctl *ctl = project->ctl;

	if (!takeover_decide_search(&project->takeover, project->head))
		return 0;
	project->takeover.is_searched = true;
	if (await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	for (struct map_item *i = NULL; (i = map_next(&keyring.members, i));)
		answers_ask(ctl, &answers, SUBJECT_AGENT_PROJECT, i->key, &request, REQUEST_USEC);
	if (await_answers(ctl, &answers) < 0)
		return await_report(ctl, NULL);
	if (takeover_decide_machine(&project->takeover, &answers, &failure) < 0)
		return session_report(&failure);
	return 0;
}

static void warn_of_machines(const struct project_takeover *takeover)
{
	for (char **machine = takeover->unsearched; machine && *machine; machine++)
		terminal_line(stderr,
			      "warning: cannot check whether Compose has data of this project on "
			      "machine %s: its agentd or its engine does not answer",
			      *machine);
}

static void print_remarks(struct project *project)
{
	struct project_takeover *takeover = &project->takeover;

	for (char **line = takeover->remarks; line && *line; line++)
		if (!screen_omits(project->ctl) || !strv_contains(takeover->details, *line))
			terminal_line(stderr, "%s", *line);
	strv_free(steal(takeover->remarks));
}

int takeover_prepare(struct project *project)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = takeover_decide_data(project, &failure) < 0 ? session_report(&failure) : 0;

	if (project->manifest->n_volumes)
		warn_of_machines(&project->takeover);
	print_remarks(project);
	return code;
}

int takeover_add(struct project *project, const char *image_option, struct deploy_task *task)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (takeover_decide_options(project, image_option, &failure) < 0)
		return session_report(&failure);
	print_remarks(project);
	if (!project->takeover.found)
		return 0;
	task->takeover = project->takeover.found;
	task->digests = &project->takeover.digests;
	task->hostnames = project->takeover.hostnames;
	return 0;
}

static int check_neighbours(struct project *project, const struct takeover_findings *findings,
			    struct plan *plan)
{
	_cleanup_json_ json_t *status = NULL;
	_cleanup_(strv_freep) char **lines = NULL;
	const json_t *fallback = NULL;

	if ((findings->n_neighbours || plan->n_routes) &&
	    await_status(project->ctl, project->takeover.found->machine, "routed", REQUEST_USEC,
			 &status) < 0)
		return await_report(project->ctl, NULL);
	fallback = json_object_get(status, "fallback");
	lines = neighbours_judge(project, findings, fallback, plan);
	for (char **line = lines; line && *line; line++)
		terminal_line(stderr, "%s", *line);
	strv_free(project->takeover.later);
	project->takeover.later = neighbours_later_steps(project->manifest, fallback);
	return 0;
}

/* The subnets of all machines are in one network of 16 bits. */
static int check_visitors(const struct project *project, const struct takeover_findings *findings,
			  struct plan *plan)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_free_ char *gateways = NULL;
	struct prefix subnet;

	if (!findings && !visitor_rules_exist(project))
		return 0;
	if (await_keyring(project->ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(project->ctl, &failure);
	for (struct map_item *i = NULL; !gateways && (i = map_next(&keyring.members, i));)
		if (prefix_parse(((const struct member *)i->value)->subnet ?: "", &subnet) == 0)
			gateways = xasprintf("%d.%d.0.0/16", subnet.bytes[0], subnet.bytes[1]);
	visitor_rules_judge(project, findings, gateways ?: "10.0.0.0/8", plan);
	return 0;
}

int takeover_check_containers(struct project *project, bool only_plans, struct plan *plan)
{
	static const struct takeover_findings none;
	const struct takeover *found = project->takeover.found;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(project_ref_freep) struct project_ref *request = NULL;
	_cleanup_(takeover_freep) struct takeover *answer = NULL;

	if (!found || !found->n_containers)
		return check_visitors(project, NULL, plan);
	request = successors_request(project);
	/* The engine makes several archives for each service with a route. */
	if (await_machine(project->ctl, SUBJECT_AGENT_PROJECT, found->machine, request,
			  CHANGE_USEC + plan->n_routes * REQUEST_USEC, (void *)&answer,
			  &failure) < 0 &&
	    (!only_plans || failure.cause != CAUSE_UNAUTHORISED))
		return await_report(project->ctl, &failure);
	if (answer) {
		const struct takeover_findings *findings = answer->findings ?: &none;

		successors_judge(project, findings, plan);
		return check_neighbours(project, findings, plan)
			       ?: check_visitors(project, findings, plan);
	}
	terminal_line(
		stderr,
		"warning: cannot check the variables and the other containers on machine %s: %s",
		found->machine, failure.message);
	return check_visitors(project, NULL, plan);
}

int takeover_check_search(const struct project *project, const struct plan *plan)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	return takeover_decide_plan(&project->takeover, plan, &failure) < 0
		       ? session_report(&failure)
		       : 0;
}

/* --- the question */

void takeover_print(const struct project *project, FILE *to)
{
	const struct takeover *found = project->takeover.found;

	if (found && takeover_running(found))
		terminal_line(
			to,
			"Compose runs this project on machine %s. The deploy stops it, copies its "
			"data, and starts the same images; if that fails, the project runs again.",
			found->machine);
	else if (found)
		terminal_line(to,
			      "Compose has left data of this project on machine %s, which the "
			      "deploy copies.",
			      found->machine);
}

int takeover_confirm(const struct project *project)
{
	const struct takeover *found = project->takeover.found;
	const enum takeover_consent consent =
		takeover_decide_consent(&project->takeover, isatty(STDIN_FILENO));
	int code = 0;

	if (consent == TAKEOVER_PROCEEDS)
		return 0;
	for (size_t i = 0; i < found->sources.count; i++)
		terminal_line(stderr, "  volume %s gets the data of %s",
			      found->sources.items[i].key, found->sources.items[i].value);
	if (consent == TAKEOVER_LACKS_CONSENT)
		return session_refuse(FAILURE_INVALID, "add --take-over; " NEXT_NO_TAKEOVER,
				      "cannot deploy namespace %s: it is not chosen what becomes "
				      "of the Compose project",
				      project->manifest->ns);
	return session_confirm(false, "Take the project over?", "take over the Compose project",
			       &code)
		       ? 0
		       : code;
}

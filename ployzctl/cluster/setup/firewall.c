/* Adds Ployz's rules to ufw or firewalld, and removes them again. A rule that the operator has
 * already made is neither changed nor removed. Any other firewall is only tested. */
#include <unistd.h>

#include "lib/model/cluster/firewall.h"
#include "ployzctl/cluster/setup/setup.h"

#define UFW "ufw "
#define FIREWALLD "firewall-cmd "
#define ADD "--add-"
#define FIREWALLD_NOT_RUNNING 252

/* Runs the words of `command`, with `from` replaced by `to` and the words of `more` appended. */
static struct process *run(struct setup *setup, const char *command, const char *from,
			   const char *to, const char *more)
{
	const char *at = strstr(command, from);
	_cleanup_free_ char *text = at ? xasprintf("%.*s%s%s %s", (int)(at - command), command, to,
						   at + strlen(from), more)
				       : xasprintf("%s %s", command, more);
	_cleanup_(strv_freep) char **words = strv_split(text, " ");

	return process_run(setup->ctl,
			   &(struct process_options){ .argv = (const char *const *)words,
						      .timeout_usec = SETUP_STEP_USEC });
}

static bool file_has_line(const char *path, const char *line)
{
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *text = NULL;

	if (file_read(path, SETUP_FILE_MAX_BYTES, &text, NULL) >= 0)
		lines = strv_split(text, "\n\r \t");
	return strv_contains(lines, line);
}

/* --- the rules that are needed */

static const char *mesh_of(const struct setup *setup)
{
	const struct site_config *settings = &setup->survey.settings;
	const char *kind = settings->wireguard ? settings->wireguard : setup->options.wireguard;

	return streq(kind, "none") ? NULL : settings->wireguard_device;
}

/* Docker puts its bridges into a zone of its own, and fails if one is in another zone. */
static char **rules_needed(const struct setup *setup, enum firewall_tool tool)
{
	const struct site_config *settings = &setup->survey.settings;
	const struct firewall_links links = { .bridge = settings->bridge, .mesh = mesh_of(setup) };
	_cleanup_(strv_freep) char **addresses = strv_copy(settings->gateway_http);
	_cleanup_(strv_freep) char **https =
		gateway_https_addresses(addresses, settings->gateway_https);
	char **rules = NULL;

	for (char **address = https; address && *address; address++)
		strv_push(&addresses, xstrdup(*address));
	for (char **address = addresses; *address; address++) {
		_cleanup_free_ char *host = NULL;
		int64_t port;

		if (address_split(*address, ADDRESS_PORT_REQUIRED, &host, &port) == 0 &&
		    !str_starts(host, "127.") && !streq(host, "::1"))
			strv_push_unique(&rules, firewall_port_rule(tool, port, "tcp"));
	}
	if (links.mesh) {
		strv_push(&rules, firewall_port_rule(tool, settings->wireguard_port, "udp"));
		strv_push(&rules, firewall_rule(tool, FIREWALL_MESH, &links));
		strv_push_unique(&rules, firewall_rule(tool, FIREWALL_TO_BRIDGE, &links));
	}
	if (tool == FIREWALL_UFW || strstr(settings->engine, "podman")) {
		strv_push(&rules, firewall_rule(tool, FIREWALL_LOOKUP, &links));
		strv_push_unique(&rules, firewall_rule(tool, FIREWALL_FROM_BRIDGE, &links));
	}
	return rules;
}

/* Whether ufw has a rule with one of these actions for the same packets. */
static bool ufw_has(char *const *lines, const char *rule, const char *const *actions)
{
	const char *action = strstr(rule, "allow ");

	for (; *actions; actions++) {
		_cleanup_free_ char *same = xasprintf("%.*s%s%s", (int)(action - rule), rule,
						      *actions, action + strlen("allow"));

		for (char *const *line = lines; line && *line; line++)
			if (streq(*line, same) || (str_starts(*line, same) &&
						   str_starts(*line + strlen(same), " comment ")))
				return true;
	}
	return false;
}

static int survey_ufw(struct setup *setup, struct failure *failure)
{
	_cleanup_(process_freep) struct process *show = run(setup, UFW "show added", "", "", "");
	_cleanup_(strv_freep) char **rules = rules_needed(setup, FIREWALL_UFW), **lines = NULL;

	if (show->status == -ENOENT)
		return 0;
	if (show->status)
		return failure_set(failure, FAILURE_REFUSED, "run `ufw status`",
				   "cannot read the rules of ufw: %s", show->errors);
	if (mesh_of(setup) && file_has_line("/etc/default/ufw", "IPV6=no"))
		return failure_set(failure, FAILURE_REFUSED,
				   "set IPV6=yes in /etc/default/ufw, and run `ufw reload`",
				   "cannot create the mesh: it needs IPv6, which ufw drops");
	lines = strv_split(show->output, "\n");
	/* ufw would replace a rule with another action. The gateway's port may stay closed. */
	for (char **rule = rules; rule && *rule; rule++) {
		bool denied = ufw_has(lines, *rule, ARGV("deny", "reject"));

		if (denied && !strstr(*rule, "/tcp"))
			return failure_set(
				failure, FAILURE_REFUSED,
				"find it with `ufw status numbered`, and delete it",
				"cannot add the rule `%s`: another rule refuses these packets",
				*rule);
		if (!denied && !ufw_has(lines, *rule, ARGV("allow", "limit")))
			strv_push(&setup->survey.rules_missing, xstrdup(*rule));
	}
	return 0;
}

static void survey_firewalld(struct setup *setup)
{
	_cleanup_(process_freep) struct process *state =
		run(setup, FIREWALLD "--state", "", "", "");
	_cleanup_(strv_freep) char **rules =
		state->status ? NULL : rules_needed(setup, FIREWALL_FIREWALLD);

	for (char **rule = rules; rule && *rule; rule++) {
		_cleanup_(process_freep) struct process *query =
			run(setup, *rule, ADD, "--query-", "--permanent");
		_cleanup_(process_freep) struct process *running =
			run(setup, *rule, ADD, "--query-", "");

		if (query->status || running->status)
			strv_push(&setup->survey.rules_missing, xstrdup(*rule));
	}
}

int firewall_survey(struct setup *setup, struct failure *failure)
{
	survey_firewalld(setup);
	return firewall_ufw_is_enabled() ? survey_ufw(setup, failure) : 0;
}

/* --- the record of the added rules */

int firewall_read_added(char ***ret, struct failure *failure)
{
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *text = NULL;
	int r = file_read(SETUP_RULES, SETUP_FILE_MAX_BYTES, &text, NULL);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NULL, "cannot read " SETUP_RULES ": %s",
				   strerror(-r));
	lines = strv_split(text, "\r\n");
	for (char **line = lines; line && *line; line++)
		if ((str_starts(*line, UFW) && strstr(*line, " allow ")) ||
		    (str_starts(*line, FIREWALLD) && strstr(*line, ADD)))
			strv_push_unique(ret, xstrdup(*line));
	return 0;
}

static int record(const char *rule, bool added, struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_(strv_freep) char **rules = NULL;
	int r = firewall_read_added(&rules, failure);

	if (r < 0)
		return r;
	for (char **other = rules; other && *other; other++)
		if (!streq(*other, rule))
			strbuf_printf(&text, "%s\n", *other);
	if (added)
		strbuf_printf(&text, "%s\n", rule);
	r = directory_make(SETUP_ETC, 0755);
	if (r >= 0 && text.size)
		r = file_write_atomic(SETUP_RULES, text.text, text.size, 0644);
	else if (r >= 0 && unlink(SETUP_RULES) < 0 && errno != ENOENT)
		r = -errno;
	return r < 0 ? failure_set(failure, FAILURE_FAILED, NULL, SETUP_RULES ": %s", strerror(-r))
		     : 0;
}

/* --- changes */

/* Frees the process. A tool that is not installed has no rules to remove. */
static int result_of(struct process *ended, bool removes, struct failure *failure)
{
	_cleanup_(process_freep) struct process *process = ended;

	if (!process->status || (removes && process->status == -ENOENT))
		return 0;
	return failure_set_lines(failure, FAILURE_FAILED, NULL, process->errors);
}

static bool is_permanent(struct setup *setup, const char *rule)
{
	_cleanup_(process_freep) struct process *query =
		run(setup, rule, ADD, "--query-", "--permanent");

	return !query->status;
}

/* The rule is recorded first, so that uninit finds it after a crash. */
int firewall_add(struct setup *setup, const char *rule, struct failure *failure)
{
	int r;

	if (str_starts(rule, FIREWALLD) && is_permanent(setup, rule))
		return result_of(run(setup, rule, "", "", ""), false, failure);
	r = record(rule, true, failure);
	if (r >= 0 && str_starts(rule, UFW))
		return result_of(run(setup, rule, "", "", "comment ployz"), false, failure);
	if (r >= 0)
		r = result_of(run(setup, rule, "", "", "--permanent"), false, failure);
	return r < 0 ? r : result_of(run(setup, rule, "", "", ""), false, failure);
}

static int remove_firewalld(struct setup *setup, const char *rule, struct failure *failure)
{
	_cleanup_free_ char *offline =
		xasprintf("firewall-offline-cmd %s", rule + strlen(FIREWALLD));
	struct process *process = run(setup, rule, ADD, "--remove-", "--permanent");
	int r;

	if (process->status == FIREWALLD_NOT_RUNNING) {
		process_free(process);
		return result_of(run(setup, offline, ADD, "--remove-", ""), true, failure);
	}
	r = result_of(process, true, failure);
	return r < 0 ? r : result_of(run(setup, rule, ADD, "--remove-", ""), true, failure);
}

int firewall_remove(struct setup *setup, const char *rule, struct failure *failure)
{
	_cleanup_(strv_freep) char **added = NULL;
	int r = firewall_read_added(&added, failure);

	if (r < 0 || !strv_contains(added, rule))
		return r;
	r = str_starts(rule, UFW)
		    ? result_of(run(setup, rule, " allow ", " delete allow ", ""), true, failure)
		    : remove_firewalld(setup, rule, failure);
	return r < 0 ? r : record(rule, false, failure);
}

/* --- the trial */

void firewall_try(struct ployzctl *ctl, char *const *machines)
{
	const struct firewall_request request = { .purpose = FIREWALL_FOR_SETUP };
	_cleanup_(answers_clear) struct answers answers = { 0 };

	if (await_machines(ctl, SUBJECT_AGENT_FIREWALL, machines, &request, REQUEST_USEC,
			   &answers) < 0)
		return;
	for (size_t i = 0; i < answers.count; i++) {
		const struct machine_answer *answer = &answers.items[i];
		const struct firewall_report *report = answer->value;
		_cleanup_free_ char *gap =
			report ? firewall_report_gap(report) : xstrdup(answer->failure.message);

		for (size_t j = 0; report && j < report->found.n_problems; j++)
			terminal_line(stderr, "warning: on machine %s, %s; there, %s",
				      answer->machine, report->found.problems[j].what,
				      report->found.problems[j].next ?: "run `ployzctl doctor`");
		if (gap)
			terminal_line(stderr, "warning: cannot test the firewall of machine %s: %s",
				      answer->machine, gap);
	}
}

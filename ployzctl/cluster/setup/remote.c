/* Runs the actions of remote.sh on several machines at once, and reports their results. */
#include "ployzctl/cluster/setup/remote.h"

#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/cluster/machines/machines.h"
#include "ployzctl/cluster/setup/setup.h"
#include "ployzctl/core/context.h"

#define ARCHIVE_MAX_BYTES (256u << 20)
#define ADVICE_MAX_BYTES 1000

static const char remote_script[] = {
#embed "remote.sh" suffix(, 0)
};

int remote_quorum(struct ployzctl *ctl, struct quorum_plan **ret, struct failure *failure)
{
	static const struct quorum_request show = { .verb = QUORUM_SHOW };
	int r = quorum_task_plan(ctl, &show, ret, failure);

	if (r == -EINTR)
		return failure_set(failure, FAILURE_UNREACHABLE, "run `ployzctl status`",
				   "cannot read the quorum: the connection to the bus was closed");
	return r;
}

int remote_open(struct remote *remote)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code = process_prepare(remote->ctl);

	if (!code)
		code = remote_find_packages(remote);
	if (!code)
		code = session_open(remote->ctl);
	if (!code && remote_quorum(remote->ctl, &remote->plan, &failure) < 0)
		code = session_report(&failure);
	return code;
}

/* --- actions */

/* The command for the login shell is constant: all input reaches the script on standard input. */
static char *login_command(void)
{
	_cleanup_free_ char *script = str_quote(remote_script);

	return xasprintf("sh -c %s", script);
}

/* ssh uses the first value given for an option, so the operator's options precede the defaults. */
char **remote_ssh(const struct remote *remote, const char *const *first, const char *destination)
{
	const char *const *fixed =
		ARGV("-oBatchMode=yes", "-oConnectTimeout=10", "-oLogLevel=ERROR",
		     "-oServerAliveInterval=10", "-T", "--", destination);
	char **argv = NULL;

	strv_push(&argv, xstrdup("ssh"));
	for (; *first; first++)
		strv_push(&argv, xstrdup(*first));
	for (char **option = remote->options.ssh; option && *option; option++) {
		strv_push(&argv, xstrdup("-o"));
		strv_push(&argv, xstrdup(*option));
	}
	for (char **option = remote->ctl->context.ssh_options; option && *option; option++)
		if (strv_contains(remote->ctl->context.hosts, destination))
			strv_push(&argv, xasprintf("-o%s", *option));
	for (; *fixed; fixed++)
		strv_push(&argv, xstrdup(*fixed));
	return argv;
}

static char **command_for(const struct remote *remote, const struct host *host)
{
	char **argv = NULL;

	if (!host->destination)
		return strv_copy((char *const *)ARGV("sh", "-c", remote_script));
	if (remote->sharing)
		argv = remote_ssh(remote, ARGV(remote->sharing, "-oControlMaster=no"),
				  host->destination);
	else
		argv = remote_ssh(remote, ARGV(host->accepts_key ? REMOTE_ACCEPT_KEY : NULL),
				  host->destination);
	strv_push(&argv, login_command());
	return argv;
}

static struct process *start_script(const struct remote *remote, const struct host *host,
				    const struct remote_action *action)
{
	_cleanup_(strv_freep) char **argv = command_for(remote, host);
	_cleanup_(strbuf_clear) struct strbuf input = { .secret = true };

	for (const char *const *word = action->words; *word; word++)
		strbuf_printf(&input, "%s\n", *word);
	strbuf_puts(&input, "\n");
	if (action->data)
		strbuf_add(&input, action->data, action->size);
	return process_start(
		remote->ctl,
		&(struct process_options){
			.argv = (const char *const *)argv,
			.input = input.text,
			.input_size = input.size,
			.output_max = streq(action->words[0], "archive") || !host->destination
					      ? ARCHIVE_MAX_BYTES
					      : 0,
			.timeout_usec =
				action->timeout_usec ? action->timeout_usec : REMOTE_WORK_USEC,
		});
}

/* Builds remote->archive on first use, from the --package files or else from the installed package.
 */
static int build_archive(struct remote *remote, struct failure *failure)
{
	_cleanup_(strv_freep) char **words = NULL;
	/* A workstation copies the package of the machine to which it is connected. */
	const struct tunnel *tunnel = remote->options.packages ? NULL : remote->ctl->tunnel;

	if (!remote->archive) {
		strv_push(&words, xstrdup("archive"));
		for (char **file = remote->options.packages; file && *file; file++)
			strv_push(&words, xasprintf("%s%s", **file == '/' ? "" : "./", *file));
		remote->archive = start_script(
			remote, &(struct host){ .destination = tunnel ? tunnel->host : NULL },
			&(struct remote_action){ .words = (const char *const *)words });
		process_wait(remote->ctl, remote->archive, false);
	}
	if (!remote->archive->status)
		return 0;
	return failure_set(failure, FAILURE_INVALID,
			   "pass a file built by `make deb` with --package",
			   "cannot read the package: %s", remote->archive->errors);
}

int remote_find_packages(struct remote *remote)
{
	const struct remote_options *options = &remote->options;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int r;

	if (options->packages && options->dist)
		return session_refuse(FAILURE_INVALID, "omit one of them",
				      "cannot use --package with --dist: both name the packages");
	r = options->packages ? build_archive(remote, &failure)
			      : dist_open(&remote->dist, options->dist, &failure);
	return r < 0 ? session_report(&failure) : 0;
}

/* The action `archive` reports the architectures of its packages on standard error. */
static bool archive_fits(const struct process *archive, const struct host *host)
{
	_cleanup_(host_facts_clear) struct host_facts facts = { 0 };

	host_facts_read(&facts, archive->errors);
	return !facts.packaged || !host->facts.architecture ||
	       strv_contains(facts.packaged, host->facts.architecture) ||
	       strv_contains(facts.packaged, "all");
}

int remote_packages(struct remote *remote, struct host *host, struct remote_action *action)
{
	const struct dist_package *package = NULL;

	if (remote->dist.directory) {
		package = dist_package(&remote->dist, host, &host->failure);
		action->data = package ? package->data : NULL;
		action->size = package ? package->size : 0;
		return package ? 0 : -ENOPKG;
	}
	if (build_archive(remote, &host->failure) < 0)
		return -ENOPKG;
	action->data = remote->archive->output;
	action->size = remote->archive->output_size;
	if (archive_fits(remote->archive, host))
		return 0;
	return failure_set(&host->failure, FAILURE_REFUSED,
			   "name the output of `make dist` with --dist",
			   "cannot install Ployz on %s: no package is for its architecture, %s",
			   host->label, host->facts.architecture);
}

void remote_failure(const struct host *host, const struct process *process, struct failure *ret)
{
	_cleanup_free_ char *errors = str_valid(process->errors, strlen(process->errors));
	_cleanup_(strv_freep) char **lines = strv_split(errors, "\r\n");
	_cleanup_free_ char *reason = strv_join(lines, "\n"), *hint = NULL, *text = NULL;

	if (process->status == -ENOENT) {
		failure_set(ret, FAILURE_FAILED, "run `apt-get install openssh-client`",
			    "cannot reach %s: ssh is not installed", host->label);
	} else if (process->status == -ETIMEDOUT || process->status == SSH_FAILED) {
		if (host->destination)
			hint = xasprintf("check that `ssh %s true` works without prompting",
					 host->destination);
		text = xasprintf("cannot reach %s: %s", host->label, reason);
		failure_set_lines(ret, FAILURE_UNREACHABLE, hint, text);
	} else {
		text = xasprintf("cannot %s %s: %s", host->doing, host->label, reason);
		failure_set_lines(ret, FAILURE_FAILED, NULL, text);
	}
}

/* A cloud image answers a login as root with advice on standard output, in place of the command.
 * Its exit status may be 0. Every probe that runs reports `boot`. */
static void find_login_advice(const struct host *host, const struct process *process,
			      struct failure *ret)
{
	_cleanup_free_ char *output = NULL, *advice = NULL;
	_cleanup_(strv_freep) char **lines = NULL;

	if (host->facts.boot || process->status < 0 || process->status == SSH_FAILED)
		return;
	output = str_valid(process->output, MIN2(process->output_size, (size_t)ADVICE_MAX_BYTES));
	lines = strv_split(output, "\r\n");
	if (!strv_count(lines))
		return;
	advice = strv_join(lines, " ");
	failure_set(ret, FAILURE_REFUSED, "name an account that may run commands, as in USER@HOST",
		    "cannot run a command on %s: the login answers '%s' (%s)", host->label, advice,
		    process->errors);
}

static void collect(struct host *host)
{
	_cleanup_(process_freep) struct process *process = steal(host->process);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	host->status = process->status;
	host_facts_read(&host->facts, process->output);
	find_login_advice(host, process, &failure);
	if (host->status && !failure_is_set(&failure))
		remote_failure(host, process, &failure);
	terminal_line(stderr, "%s: %s %s", host->label, host->stage,
		      failure_is_set(&failure) ? "failed" : "done");
	if (!failure_is_set(&failure))
		return;
	if (failure_is_set(&host->failure))
		session_report(&failure);
	else
		failure_move(&host->failure, &failure);
}

/* Collects the finished actions, and returns the number that are still running. */
static size_t collect_ended(struct remote *remote)
{
	size_t running = 0;

	for (struct host *host = remote->hosts; host < remote->hosts + remote->n_hosts; host++) {
		/* If the session has ended, process_wait marks the process as failed immediately.
		 */
		if (host->process && remote->ctl->ended)
			process_wait(remote->ctl, host->process, false);
		if (host->process && host->process->ended)
			collect(host);
		running += host->process != NULL;
	}
	return running;
}

static void wait_for_at_most(struct remote *remote, size_t most)
{
	while (collect_ended(remote) > most) {
		bool signalled = remote->ctl->signalled;

		await_turn(remote->ctl, UINT64_MAX);
		if (remote->ctl->signalled && !signalled)
			terminal_line(stderr,
				      "interrupted; waiting for the running stages to finish");
	}
}

void remote_wait(struct remote *remote)
{
	wait_for_at_most(remote, 0);
}

void remote_stage(struct host *host, const char *stage)
{
	host->stage = stage;
	terminal_line(stderr, "%s: %s ...", host->label, stage);
}

void remote_start(struct remote *remote, struct host *host, const struct remote_action *action)
{
	wait_for_at_most(remote, REMOTE_PARALLEL - 1);
	remote_stage(host, action->stage);
	host->doing = action->doing;
	host->process = start_script(remote, host, action);
}

void remote_probe(struct remote *remote)
{
	const struct remote_action probe = { "connect", "inspect", ARGV("probe"),
					     .timeout_usec = REMOTE_PROBE_USEC };
	size_t begun = 0;

	for (; begun < remote->n_hosts && !remote->ctl->signalled; begun++)
		if (!failure_is_set(&remote->hosts[begun].failure))
			remote_start(remote, &remote->hosts[begun], &probe);
	remote_wait(remote);
	for (struct host *host = remote->hosts; host < remote->hosts + begun; host++) {
		if (failure_is_set(&host->failure))
			continue;
		host->stage = "check";
		if (!host->facts.root)
			failure_set(
				&host->failure, FAILURE_REFUSED,
				"log in as root, or as a user who may run sudo without a password",
				"cannot modify %s: the user cannot become root", host->label);
	}
}

/* --- the report */

static const char *result_of(const struct host *host)
{
	if (host->result)
		return host->result;
	return failure_is_set(&host->failure) ? "failed, unchanged" : "unchanged";
}

static void print_hosts(const struct remote *remote)
{
	_cleanup_(table_clear) struct table table;

	table_init(&table, ARGV("HOST", "STAGE", "RESULT"));
	for (const struct host *host = remote->hosts; host < remote->hosts + remote->n_hosts;
	     host++)
		if (remote->ctl->options.json)
			session_json_value(json_pack(
				"{s:s, s:s*, s:s*, s:s, s:s*}", "host", host->label, "machine",
				host->facts.machine, "stage", host->stage, "result",
				result_of(host), "error", host->failure.message));
		else
			table_row(&table, host->label, host->stage, result_of(host));
	if (!table_is_empty(&table))
		table_print(&table);
	fflush(stdout);
}

int remote_report(const struct remote *remote)
{
	int highest = EXIT_DONE;

	print_hosts(remote);
	for (size_t i = 0; i < remote->n_hosts; i++) {
		const struct failure *failure = &remote->hosts[i].failure;
		int code = failure_is_set(failure) ? session_report(failure) : EXIT_DONE;

		highest = MAX2(highest, code);
	}
	return remote->ctl->signalled ? EXIT_INTERRUPTED : highest;
}

void remote_clear(struct remote *remote)
{
	remote_close_connections(remote);
	dist_clear(&remote->dist);
	for (size_t i = 0; i < remote->n_hosts; i++) {
		struct host *host = &remote->hosts[i];

		free(host->label);
		free(host->destination);
		free(host->machine);
		secret_text_free(host->token);
		host_facts_clear(&host->facts);
		failure_clear(&host->failure);
	}
	free(remote->hosts);
	process_free(remote->archive);
	quorum_plan_free(remote->plan);
}

void remote_close_connections(struct remote *remote)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < remote->n_hosts; i++)
		process_free(steal(remote->hosts[i].master));
	if (remote->sockets && remove_tree(remote->sockets, NULL, &failure) < 0)
		terminal_line(stderr, "warning: cannot remove %s: %s", remote->sockets,
			      failure.message);
	free(steal(remote->sockets));
	free(steal(remote->sharing));
}

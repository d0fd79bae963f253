/* Describes the Git repository and the commit from which a project is deployed. */
#include "ployzctl/app/project/project.h"

#define SUBJECT_BYTES 200

/* The options keep Git from writing to the checkout, and from starting its monitor. */
#define GIT(directory, ...)                                                                       \
	queries_run(environ,                                                                      \
		    (const char *[]){ "git", "--no-optional-locks", "-c", "core.fsmonitor=false", \
				      "-C", directory, __VA_ARGS__, NULL })

/* A directory without a tracked file, such as an ignored one, is no part of the commit. */
static bool is_tracked(const char *directory)
{
	_cleanup_free_ char *entries = GIT(directory, "ls-tree", "--name-only", "HEAD");

	return entries && *entries;
}

char *checkout_describe(const struct compose *c)
{
	_cleanup_free_ char *commit = NULL, *changes = NULL, *subject = NULL, *cut = NULL;
	const char *state = "";
	size_t length = 0;

	if (strv_contains(c->options->files, "-") || !is_tracked(c->directory))
		return NULL;
	commit = GIT(c->directory, "log", "-1", "--no-show-signature", "--encoding=UTF-8",
		     "--format=%h %s");
	if (!commit)
		return NULL;
	changes = GIT(c->directory, "status", "--porcelain", "--untracked-files=normal");
	if (!changes)
		state = ", perhaps with uncommitted changes";
	else if (*changes)
		state = " with uncommitted changes";
	commit[strcspn(commit, "\n")] = '\0';
	length = strcspn(commit, " ");
	subject = terminal_escape(commit + length + (commit[length] == ' '));
	cut = str_cut(subject, SUBJECT_BYTES);
	return xasprintf("commit %.*s%s%s%s", (int)length, commit, state, *cut ? ": " : "", cut);
}

/* COMPOSE_PROJECT_NAME may be in the `.env` that this checkout lacks. */
static int check_other_name(const struct project *project)
{
	const struct compose *c = &project->compose;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(snapshot_freep) struct snapshot *snapshot = nullptr;

	if (project->head || c->has_env_file || c->options->ns || node_get(c->project, "name") ||
	    getenv("COMPOSE_PROJECT_NAME") || !str_starts(project->identity, "git:"))
		return 0;
	if (snapshot_read(project->ctl, &snapshot, &failure) < 0)
		return await_report(project->ctl, &failure);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;
		_cleanup_free_ char *hint = nullptr;

		if (!head->n_services || head->lineage || !streq(head->project, project->identity))
			continue;
		hint = xasprintf("add `--namespace %s`, or for a second copy `--namespace %s`",
				 head->ns, c->ns);
		return session_refuse(FAILURE_REFUSED, hint,
				      "cannot name the project after its directory: it runs as "
				      "namespace %s",
				      head->ns);
	}
	return 0;
}

int checkout_identify(struct project *project)
{
	const struct compose *c = &project->compose;
	_cleanup_free_ char *url = nullptr, *path = nullptr, *identity = nullptr;

	if (!c->project || strv_contains(c->options->files, "-"))
		return 0;
	if (!c->options->confine)
		url = GIT(c->directory, "config", "--get", "remote.origin.url");
	if (url && is_tracked(c->directory))
		path = GIT(c->directory, "rev-parse", "--show-prefix");
	identity = path ? identity_of_repository(url, path) : identity_of_directory(c->directory);
	if (!identity || !c->get_head)
		return 0;
	project->is_foreign = identity_is_foreign(c->get_head(c->userdata), identity);
	snprintf(project->identity, sizeof(project->identity), "%s", identity);
	return project->head_code ?: check_other_name(project);
}

/* Opens a repository, and decides where restic runs. A command that has come through ssh leaves
 * that to a machine, and runs restic itself only if the cluster cannot. */
#include <sys/utsname.h>

#include "ployzctl/data/offsite/offsite.h"

#define MANY_SNAPSHOTS 100 /* each has a file of the index, until a retention merges these */

static char **environment_of(const struct recovery *recovery)
{
	static const char *const inherited[] = { "HOME",	"XDG_CACHE_HOME", "TMPDIR",
						 "HTTPS_PROXY", "https_proxy",	  "NO_PROXY",
						 "no_proxy",	"SSL_CERT_FILE" };
	_cleanup_(secret_text_freep) char *repository =
		location_with_login(recovery->repository, &recovery->variables);
	char **environment = NULL;

	strv_push(&environment, xasprintf("PATH=%s", getenv("PATH") ?: UNITS_PATH));
	for (size_t i = 0; i < ARRAY_SIZE(inherited); i++)
		if (getenv(inherited[i]))
			strv_push(&environment,
				  xasprintf("%s=%s", inherited[i], getenv(inherited[i])));
	strv_push(&environment, xstrdup("TZ=UTC"));
	strv_push(&environment, xasprintf("RESTIC_REPOSITORY=%s", repository));
	strv_push(&environment, xasprintf("RESTIC_PASSWORD=%s", recovery->password));
	for (size_t i = 0; i < recovery->variables.count; i++)
		strv_push(&environment, xasprintf("%s=%s", recovery->variables.items[i].key,
						  recovery->variables.items[i].value));
	return environment;
}

/* --- where restic runs */

static int prepare_here(struct repository *repository, struct failure *failure)
{
	_cleanup_free_ char *ssh = programs_find("ssh");
	struct utsname names = { .nodename = "" };

	uname(&names);
	repository->host = xstrdup(names.nodename);
	if (repository->location.kind == LOCATION_DIRECTORY && repository->ctl->tunnel)
		return failure_set(failure, FAILURE_INVALID, "run the command on a machine",
				   "cannot use repository %s from here: it is a directory of the "
				   "machines",
				   repository->recovery->repository);
	repository->program = programs_find("restic");
	if (!repository->program)
		return failure_set(failure, FAILURE_NOT_READY,
				   "install it with `apt install restic`",
				   "cannot run restic: it is not installed");
	if (!ssh && repository->location.kind == LOCATION_SFTP)
		return failure_set(failure, FAILURE_NOT_READY,
				   "install it with `apt install openssh-client`",
				   "cannot run ssh, which SFTP needs: it is not installed");
	return 0;
}

static int find_workers(const struct repository *repository, struct failure *failure)
{
	struct workers *workers = repository->workers;

	workers->checked = true;
	return snapshot_read(repository->ctl, &workers->snapshot, failure);
}

/* `machine` is NULL for this host. */
static int try_reading(const struct repository *repository, const char *machine,
		       struct failure *failure)
{
	static const char *const arguments[] = { "cat", "--no-lock", "config", NULL };
	struct repository view = *repository;

	view.machine = machine;
	view.may_be_absent = true;
	return restic_run(&view, arguments, RESTIC_QUICK_USEC, NULL, failure);
}

/* Sets the machine and the host of `ret` if restic can start there. */
static int try_machine(const struct repository *repository, const char *machine,
		       struct remote_task *ret, struct failure *failure)
{
	struct repository view = *repository;

	view.machine = machine;
	task_clear(ret);
	return task_delegate(&view, &(struct task_order){ .kind = TASK_OPEN }, ret, failure)
		       ?: task_await(view.ctl, ret, NULL, failure);
}

/* Finds a machine that can run restic, and tries the session's machine first. If none can, reports
 * the failure of the session's machine. */
static int choose_machine(const struct repository *repository, struct remote_task *ret,
			  struct failure *failure)
{
	const struct snapshot *snapshot = repository->workers->snapshot;
	const char *first = repository->ctl->machine;
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot);
	const int r = try_machine(repository, first, ret, failure);

	if (r == 0 || failure->cause == CAUSE_UNAUTHORISED)
		return r;
	for (char **id = machines; id && *id; id++)
		if (!streq(*id, first) &&
		    try_machine(repository, snapshot_member(snapshot, *id)->id, ret, NULL) == 0)
			return 0;
	return offsite_cannot(r, failure, "use repository %s", repository->recovery->repository);
}

static int prepare_remotely(struct repository *repository, struct failure *failure)
{
	_cleanup_(failure_clear) struct failure here = FAILURE_INIT, there = FAILURE_INIT;
	_cleanup_(task_clear) struct remote_task chosen = { 0 };
	const int local = prepare_here(repository, &here);
	int r = find_workers(repository, &there) ?: choose_machine(repository, &chosen, &there);

	/* Runs restic here if only this computer can read the repository, which may be in the
	 * workstation's network. */
	if (r == 0 && local == 0 && try_reading(repository, chosen.machine, &there) < 0 &&
	    try_reading(repository, NULL, NULL) == 0)
		r = -EHOSTUNREACH;
	if (repository->ctl->ended)
		return -EINTR;
	if (r == 0) {
		free(repository->host);
		repository->host = steal(chosen.host);
		repository->machine = chosen.machine;
	} else if (local < 0) {
		failure_move(failure, repository->workers->snapshot ? &there : &here);
		return r;
	} else if (repository->workers->snapshot) {
		terminal_line(stderr, "restic runs on this computer: %s", there.message);
	}
	return 0;
}

struct repository repository_near(const struct repository *repository, const char *machine)
{
	const struct ployzctl *ctl = repository->ctl;
	struct workers *workers = repository->workers;
	_cleanup_(failure_clear) struct failure absent = FAILURE_INIT, failure = FAILURE_INIT;
	struct repository view = *repository;

	if (streq(machine, ctl->tunnel ? repository->machine : ctl->local))
		return view;
	if (!workers->checked)
		find_workers(repository, &absent);
	if (!workers->snapshot || strv_contains(workers->unable, machine))
		return view;
	if (strv_contains(workers->able, machine) ||
	    try_reading(repository, machine, &failure) == 0) {
		strv_push_unique(&workers->able, xstrdup(machine));
		view.machine = machine;
	} else if (failure_is_set(&failure)) {
		strv_push(&workers->unable, xstrdup(machine));
		terminal_line(stderr, "machine %s gets its data over the mesh: %s", machine,
			      failure.message);
	}
	return view;
}

/* --- the repository */

int repository_open(struct ployzctl *ctl, const struct recovery *recovery, struct repository *ret,
		    struct failure *failure)
{
	struct location *location = &ret->location;
	int r = 0;

	*ret = (struct repository){
		.ctl = ctl, .recovery = recovery, .key = -1, .known_hosts = -1
	};
	ret->workers = xcalloc(1, sizeof(*ret->workers));
	r = location_parse(recovery->repository, location, failure)
		    ?: location_check_variables(location->kind, &recovery->variables, failure);
	if (r < 0)
		return r;
	if ((location->kind == LOCATION_SFTP) != (recovery->ssh_key != NULL))
		return failure_set(
			failure, FAILURE_INVALID,
			recovery->ssh_key ? "leave out --ssh-key"
					  : "name a key without a passphrase with --ssh-key",
			"cannot use repository %s: %s", recovery->repository,
			recovery->ssh_key ? "only SFTP takes a key" : "SFTP needs a key");
	ret->environment = environment_of(recovery);
	ret->uncached = location->kind == LOCATION_DIRECTORY;
	ret->key = restic_file(recovery->ssh_key);
	ret->known_hosts = restic_file(recovery->known_hosts);
	if (ret->key < 0 || ret->known_hosts < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "cannot create a file in memory: %s",
				   strerror(-MIN2(ret->key, ret->known_hosts)));
	return ctl->tunnel ? prepare_remotely(ret, failure) : prepare_here(ret, failure);
}

void repository_close(struct repository *repository)
{
	if (!repository->ctl)
		return;
	for (char **variable = repository->environment; variable && *variable; variable++)
		secret_text_free(*variable);
	free(repository->environment);
	free(repository->program);
	free(repository->host);
	snapshot_free(repository->workers->snapshot);
	strv_free(repository->workers->able);
	strv_free(repository->workers->unable);
	free(repository->workers);
	location_clear(&repository->location);
	closep(&repository->key);
	closep(&repository->known_hosts);
	repository->ctl = NULL;
}

int repository_load_index(const struct repository *repository, const struct backup_list *list,
			  struct failure *failure)
{
	static const char *const arguments[] = { "list", "--no-lock", "--quiet", "blobs", NULL };
	size_t snapshots = list->count + list->n_debris;

	for (size_t i = 0; i < list->count; i++)
		snapshots += strv_count(list->backups[i].parts);
	if (repository->uncached || snapshots < MANY_SNAPSHOTS)
		return 0;
	return offsite_cannot(restic_run(repository, arguments, RESTIC_STALL_USEC, NULL, failure),
			      failure, "read the index of repository %s",
			      repository->recovery->repository);
}

/* Runs restic on a repository. The credentials reach it in its environment, and reach ssh in files
 * that exist only in this process's memory. */
#include <fcntl.h>
#include <grp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "ployzctl/data/offsite/offsite.h"
#include "ployzctl/data/volumes/activity.h"

#define POLL_RESTIC_USEC 10000ull
#define STOP_USEC (5 * 1000000ull) /* for restic to remove its lock */
#define OUTPUT_MAX_BYTES (1u << 30)
#define ERRORS_MAX_BYTES 16384 /* the end of the error output that is searched for the reason */
#define REASON_MAX_BYTES 400
/* A reader uses many connections, because each snapshot and each part's index is a small file, and
 * latency limits the speed. A writer keeps restic's 5 connections, because it needs a temporary
 * pack for each. */
#define READER_CONNECTIONS 32

/* --- files in memory */

int restic_file(const char *text)
{
	_cleanup_close_ int fd = memfd_create("ployzctl", MFD_CLOEXEC);

	if (fd < 0 || fchmod(fd, 0600) < 0)
		return -errno;
	return fd_write(fd, text ?: "", strlen(text ?: "")) ?: fd_steal(&fd);
}

/* Returns the last `max` bytes, which the caller frees, or NULL. */
static char *read_end(int fd, size_t max)
{
	const off_t size = lseek(fd, 0, SEEK_END);
	char *text = NULL;

	if (size >= 0 && lseek(fd, MAX2(size - (off_t)max, 0), SEEK_SET) >= 0)
		fd_read(fd, max, &text, NULL);
	return text;
}

char *repository_known_hosts(const struct repository *repository)
{
	_cleanup_free_ char *text = read_end(repository->known_hosts, ERRORS_MAX_BYTES);

	return text && *text ? steal(text) : NULL;
}

/* --- starting */

/* Returns the option with restic's ssh command. Quotes nothing, because restic splits the command
 * at spaces and runs no shell, and location.c has checked the port, user and host. ssh gets its own
 * log, because restic may exit before it has passed on ssh's errors. */
static char *ssh_option(const struct restic *restic)
{
	const struct repository *repository = restic->repository;
	const struct location *location = &repository->location;

	return xasprintf(
		"--option=sftp.command=ssh -F /dev/null -E /proc/%d/fd/%d -i /proc/%d/fd/%d "
		"-o UserKnownHostsFile=/proc/%d/fd/%d -o GlobalKnownHostsFile=/dev/null "
		"-o StrictHostKeyChecking=%s -o UpdateHostKeys=no -o IdentitiesOnly=yes "
		"-o BatchMode=yes -o LogLevel=ERROR -o ConnectTimeout=20 "
		"-o ServerAliveInterval=10 -p %s -l %s %s -s sftp",
		getpid(), restic->ssh_log, getpid(), repository->key, getpid(),
		repository->known_hosts, repository->recovery->known_hosts ? "yes" : "accept-new",
		location->port ?: "22", location->user, location->host);
}

/* Switches to the directory's owner, so that new files stay readable for the scheduled runs. Sets
 * the signal for the parent's death again, because a change of the user clears that signal. */
static int become_owner(void *userdata)
{
	const struct stat *directory = userdata;

	if (setgroups(0, NULL) < 0 || setgid(directory->st_gid) < 0 ||
	    setuid(directory->st_uid) < 0 || prctl(PR_SET_PDEATHSIG, SIGKILL) < 0)
		return -errno;
	return 0;
}

static int spawn(struct restic *restic, char *const *argv, int input, int output)
{
	const struct repository *repository = restic->repository;
	const int fds[] = { input < 0 ? PROGRAM_NULL : input, output < 0 ? restic->output : output,
			    restic->errors };
	struct stat directory = { 0 };
	struct program_options options = { .argv = argv,
					   .environment = repository->environment,
					   .directory = "/",
					   .fds = fds,
					   .group = PROGRAM_OWN_SESSION,
					   .death_signal = SIGKILL,
					   .reset = PROGRAM_RESET_ALL,
					   .userdata = &directory };

	if (repository->location.kind == LOCATION_DIRECTORY && geteuid() == 0 &&
	    stat(repository->recovery->repository, &directory) == 0 && directory.st_uid != 0)
		options.prepare = become_owner;
	return program_start(&options, &restic->pid);
}

static bool has_cache(const struct repository *repository)
{
	return !repository->uncached && (getenv("HOME") || getenv("XDG_CACHE_HOME"));
}

static bool only_reads(const char *const *arguments)
{
	return strv_contains((char *const *)arguments, "--no-lock");
}

/* Returns the option that sets a reader's connections. The backend's name is the part of
 * `repository` before the colon. */
static char *connections_option(const char *repository)
{
	return xasprintf("--option=%.*s.connections=%d", (int)strcspn(repository, ":"), repository,
			 READER_CONNECTIONS);
}

int restic_start(const struct repository *repository, const char *const *arguments, int input,
		 int output, struct restic *ret, struct failure *failure)
{
	_cleanup_(strv_freep) char **argv = NULL;
	size_t count = 0;
	int r = 0;

	assert(!repository->machine);
	*ret = (struct restic){ .repository = repository,
				.output = restic_file(NULL),
				.errors = restic_file(NULL),
				.ssh_log = restic_file(NULL) };
	strv_add(&argv, &count, xstrdup(repository->program));
	strv_add(&argv, &count, xstrdup(has_cache(repository) ? "--cleanup-cache" : "--no-cache"));
	if (repository->location.kind == LOCATION_SFTP)
		strv_add(&argv, &count, ssh_option(ret));
	if (repository->location.kind != LOCATION_DIRECTORY && only_reads(arguments))
		strv_add(&argv, &count, connections_option(repository->recovery->repository));
	for (; *arguments; arguments++)
		strv_add(&argv, &count, xstrdup(*arguments));
	r = MIN2(ret->output, ret->errors);
	r = MIN2(r, ret->ssh_log);
	if (r >= 0)
		r = spawn(ret, argv, input, output);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "restic does not start: %s", strerror(-r));
	return 0;
}

/* --- ending */

static bool has_ended(struct restic *restic)
{
	if (restic->pid && waitpid(restic->pid, &restic->status, WNOHANG) != 0)
		restic->pid = 0;
	return !restic->pid;
}

/* Whether restic is retrying to find a repository that may be absent; restic 0.18 does so for 15
 * minutes, even with a wrong key. Uses pread(), because restic still writes at the file's
 * offset. */
static bool is_in_vain(const struct restic *restic)
{
	char text[REASON_MAX_BYTES] = "";

	return restic->repository->may_be_absent &&
	       pread(restic->errors, text, sizeof(text) - 1, 0) > 0 &&
	       strstr(text, "(<config/>) returned error, retrying");
}

bool restic_await(struct restic *restic, uint64_t usec)
{
	const uint64_t end_usec = boot_now_usec() + usec;

	while (!has_ended(restic) && boot_now_usec() < end_usec && !is_in_vain(restic))
		if (await_pause(restic->repository->ctl, POLL_RESTIC_USEC) < 0)
			break;
	return !restic->pid;
}

/* Waits for restic, and returns whether restic has ended. Gives up after `usec` without
 * progress. */
static bool await_while_active(struct restic *restic, uint64_t usec)
{
	struct activity activity = { .pid = restic->pid };
	uint64_t active_usec = boot_now_usec();

	while (!restic_await(restic, MIN2(usec, ACTIVITY_POLL_USEC))) {
		if (activity_advances(&activity))
			active_usec = boot_now_usec();
		if (restic->repository->ctl->ended || is_in_vain(restic) ||
		    boot_now_usec() - active_usec >= usec)
			return false;
	}
	return true;
}

/* Interrupts restic, and kills it after STOP_USEC. Waits without the event loop, because the
 * session may have ended. */
static void stop(struct restic *restic)
{
	const uint64_t end_usec = boot_now_usec() + STOP_USEC;

	if (has_ended(restic))
		return;
	kill(restic->pid, SIGINT);
	while (!has_ended(restic) && boot_now_usec() < end_usec)
		usleep(POLL_RESTIC_USEC);
	if (!restic->pid)
		return;
	kill(-restic->pid, SIGKILL);
	waitpid(restic->pid, &restic->status, 0);
	restic->pid = 0;
}

void restic_clear(struct restic *restic)
{
	if (!restic->repository)
		return;
	stop(restic);
	closep(&restic->output);
	closep(&restic->errors);
	closep(&restic->ssh_log);
	restic->repository = NULL;
}

/* Whether a line of restic's errors can be left out, such as a stack trace or advice about restic's
 * own command line. */
static bool is_noise(const char *line)
{
	static const char *const starts[] = { "\t",	     "github.com/",
					      "golang.org/", "main.",
					      "runtime.",    "Is there a repository",
					      "the `unl",    "signal interrupt" };

	for (size_t i = 0; i < ARRAY_SIZE(starts); i++)
		if (str_starts(line + strspn(line, " "), starts[i]))
			return true;
	return !line[strspn(line, " ")];
}

static void hide(char *text, const char *secret)
{
	for (char *at = text; *secret && (at = strstr(at, secret));)
		at = (char *)memset(at, '*', strlen(secret)) + strlen(secret);
}

/* Returns the last line of ssh's log, because ssh logs the reason after its warnings, or NULL if
 * the log is empty. */
static char *ssh_complaint(const struct restic *restic)
{
	_cleanup_free_ char *text = read_end(restic->ssh_log, ERRORS_MAX_BYTES);
	_cleanup_(strv_freep) char **lines = strv_split(text ?: "", "\r\n");

	return lines ? xstrdup(lines[strv_count(lines) - 1]) : NULL;
}

/* Returns ssh's reason or else the first line of the error output, and its last line; or NULL. The
 * caller frees it. */
static char *complaint(const struct restic *restic)
{
	const struct recovery *recovery = restic->repository->recovery;
	_cleanup_(secret_text_freep) char *url =
		location_with_login(recovery->repository, &recovery->variables);
	_cleanup_free_ char *text = read_end(restic->errors, ERRORS_MAX_BYTES), *joined = NULL;
	_cleanup_free_ char *valid = NULL;
	_cleanup_(strv_freep) char **lines = strv_split(text ?: "", "\r\n"), **kept = NULL;
	char *of_ssh = ssh_complaint(restic);

	if (of_ssh)
		strv_push(&kept, of_ssh);
	for (char **line = lines; line && *line; line++) {
		_cleanup_json_ json_t *json = json_bounded(*line, strlen(*line), 0, NULL);
		const char *message = json_string_value(json_object_get(json, "message")) ?: *line;

		if (is_noise(message) || streq(message, url) ||
		    streq(message, recovery->repository))
			continue;
		if (kept && kept[1])
			free(steal(kept[1]));
		strv_push_unique(&kept, xstrndup(message, strcspn(message, "\n")));
	}
	if (!kept)
		return NULL;
	joined = strv_join(kept, " / ");
	if (!streq(url, recovery->repository))
		hide(joined, strstr(url, "//"));
	for (size_t i = 0; i < recovery->variables.count; i++)
		if (!streq(recovery->variables.items[i].key, "AWS_DEFAULT_REGION"))
			hide(joined, recovery->variables.items[i].value);
	valid = str_valid(joined, strlen(joined));
	return str_cut(valid, REASON_MAX_BYTES);
}

/* Sets `failure` from restic's errors. Chooses the hint by the error text, because restic before
 * 0.17 exits with 1 for every failure. */
static int explain(const struct restic *restic, enum failure_code code, const char *how,
		   struct failure *failure)
{
	static const struct {
		const char *words, *hint;
	} advice[] = {
		{ "create repository at /", "create the directory on the machines, for the user "
					    "ployz-timerd, then " NEXT_REPEAT },
		{ "no space left", "make room in the repository, then " NEXT_REPEAT },
		{ "SSH_FX_FAILURE",
		  "make room in the repository if it is full, then " NEXT_REPEAT },
		{ "already locked", "wait for that restic to end, then " NEXT_REPEAT },
		{ "Host key verification",
		  "if you know that the server has a new key, run `ployzctl offsite set REPOSITORY "
		  "--accept-host-key`, or remove `known_hosts` from a copy of the recovery file" },
		{ "(publickey", "let the server accept the key, which must have no passphrase" },
	};
	_cleanup_free_ char *text = complaint(restic);
	const char *hint = "check the repository and its credentials, then " NEXT_REPEAT;

	if (text && strstr(text, "wrong password"))
		return failure_set(failure, FAILURE_REFUSED,
				   "use the repository's own recovery file",
				   "the password is wrong");
	for (size_t i = 0; text && i < ARRAY_SIZE(advice); i++)
		if (strcasestr(text, advice[i].words))
			hint = advice[i].hint;
	return failure_set(failure, code, hint, "restic %s%s%s", how, text ? ": " : "", text ?: "");
}

int restic_finish(struct restic *restic, uint64_t usec, char **ret_output, struct failure *failure)
{
	if (!await_while_active(restic, usec)) {
		stop(restic);
		if (restic->repository->ctl->ended)
			return -EINTR;
		if (!is_in_vain(restic))
			return explain(restic, FAILURE_TIMEOUT, "has stopped making progress",
				       failure);
	}
	if (restic->status != 0)
		return explain(restic, FAILURE_FAILED,
			       WIFSIGNALED(restic->status) ? "was killed" : "has failed", failure);
	if (ret_output)
		*ret_output = read_end(restic->output, OUTPUT_MAX_BYTES) ?: xstrdup("");
	return 0;
}

/* --- whole commands */

/* Permits only the commands and options that Ployz uses, so that an operator's order cannot make
 * timerd's restic do anything else. */
bool restic_permits(const char *const *arguments)
{
	static char *const commands[] = { "init",  "snapshots", "list",	 "cat",	   "dump",
					  "stats", "forget",	"prune", "unlock", NULL };
	static char *const options[] = { "--",	    "--no-lock",    "--json",	       "--quiet",
					 "--prune", "--remove-all", "--mode=raw-data", NULL };

	if (!arguments || !*arguments || !strv_contains(commands, *arguments))
		return false;
	for (; *arguments; arguments++)
		if (**arguments == '-' && !strv_contains(options, *arguments) &&
		    !str_starts(*arguments, "--tag="))
			return false;
	return true;
}

/* Other operators may read the replies on the bus, so the output is sealed. */
static int run_remotely(const struct repository *repository, const char *const *arguments,
			uint64_t usec, char **ret_output, struct failure *failure)
{
	_cleanup_(secret_text_freep) char *key = secret_private_key();
	_cleanup_free_ char *public_key = ret_output ? secret_public_key(key) : NULL;
	_cleanup_free_ char *known = repository_known_hosts(repository);
	const struct task_order order = { .kind = TASK_RUN,
					  .arguments = (char **)arguments,
					  .stall = usec,
					  .output_key = public_key };
	_cleanup_(task_clear) struct remote_task task = { 0 };
	const int r = task_delegate(repository, &order, &task, failure)
			      ?: task_await(repository->ctl, &task, NULL, failure);
	const char *learned = task.answer && !known ? task.answer->known_hosts : NULL;
	const int written =
		learned ? fd_write(repository->known_hosts, learned, strlen(learned)) : 0;

	if (written < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "the server's key cannot be kept: %s", strerror(-written));
	if (r < 0 || !ret_output)
		return r;
	assert(task.answer);
	*ret_output = task_unseal(task.id, &task.answer->output, key);
	if (!*ret_output)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "the answer of machine %s cannot be decrypted", task.machine);
	return 0;
}

int restic_run(const struct repository *repository, const char *const *arguments, uint64_t usec,
	       char **ret_output, struct failure *failure)
{
	_cleanup_(restic_clear) struct restic restic = { 0 };
	_cleanup_close_ int output = -1;
	int r = 0;

	if (!restic_permits(arguments))
		return failure_set(failure, FAILURE_INVALID, "run `ployzctl upgrade plan`",
				   "this version does not run restic with such arguments");
	if (repository->machine)
		return run_remotely(repository, arguments, usec, ret_output, failure);
	/* Discards unwanted output. If /dev/null cannot be opened, the output goes into memory. */
	if (!ret_output)
		output = open("/dev/null", O_WRONLY | O_CLOEXEC);
	r = restic_start(repository, arguments, -1, output, &restic, failure);
	return r < 0 ? r : restic_finish(&restic, usec, ret_output, failure);
}

int offsite_cannot(int r, struct failure *failure, const char *format, ...)
{
	_cleanup_free_ char *action = NULL, *reason = failure ? steal(failure->message) : NULL;
	va_list args;

	if (!reason)
		return r;
	va_start(args, format);
	action = xvasprintf(format, args);
	va_end(args);
	failure->message = xasprintf("cannot %s: %s", action, reason);
	return r;
}

/* Runs restic on a repository. The credentials reach it in its environment, and reach ssh in files
 * that exist only in this process's memory. */
#include <fcntl.h>
#include <grp.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "ployzctl/offsite/offsite.h"

#define POLL_RESTIC_USEC 10000ull
#define STOP_USEC (5 * 1000000ull) /* for restic to remove its lock */
#define OUTPUT_MAX_BYTES (1u << 30)
#define ERRORS_MAX_BYTES 16384 /* the end of the error output that is searched for the reason */
#define REASON_MAX_BYTES 400

/* --- the repository */

int restic_file(const char *text)
{
	_cleanup_close_ int fd = memfd_create("ployzctl", MFD_CLOEXEC);

	if (fd < 0 || fchmod(fd, 0600) < 0)
		return -errno;
	return fd_write(fd, text ?: "", strlen(text ?: "")) ?: fd_steal(&fd);
}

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

static int find_programs(struct repository *repository, struct failure *failure)
{
	_cleanup_free_ char *ssh = programs_find("ssh");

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

int repository_open(struct ployzctl *ctl, const struct recovery *recovery, struct repository *ret,
		    struct failure *failure)
{
	struct location *location = &ret->location;
	int r = 0;

	*ret = (struct repository){
		.ctl = ctl, .recovery = recovery, .key = -1, .known_hosts = -1
	};
	r = location_parse(recovery->repository, location, failure)
		    ?: location_check_variables(location->kind, &recovery->variables, failure);
	if (r < 0)
		return r;
	if (location->kind == LOCATION_DIRECTORY && ctl->tunnel)
		return failure_set(failure, FAILURE_INVALID, "run the command on a machine",
				   "cannot use repository %s from here: it is a directory of the "
				   "machines",
				   recovery->repository);
	if ((location->kind == LOCATION_SFTP) != (recovery->ssh_key != NULL))
		return failure_set(
			failure, FAILURE_INVALID,
			recovery->ssh_key ? "leave out --ssh-key"
					  : "name a key without a passphrase with --ssh-key",
			"cannot use repository %s: %s", recovery->repository,
			recovery->ssh_key ? "only SFTP takes a key" : "SFTP needs a key");
	ret->environment = environment_of(recovery);
	ret->uncached = location->kind == LOCATION_DIRECTORY ||
			!(getenv("HOME") || getenv("XDG_CACHE_HOME"));
	ret->key = restic_file(recovery->ssh_key);
	ret->known_hosts = restic_file(recovery->known_hosts);
	if (ret->key < 0 || ret->known_hosts < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "cannot create a file in memory: %s",
				   strerror(-MIN2(ret->key, ret->known_hosts)));
	return find_programs(ret, failure);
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

void repository_close(struct repository *repository)
{
	if (!repository->ctl)
		return;
	for (char **variable = repository->environment; variable && *variable; variable++)
		secret_text_free(*variable);
	free(repository->environment);
	free(repository->program);
	location_clear(&repository->location);
	closep(&repository->key);
	closep(&repository->known_hosts);
	repository->ctl = NULL;
}

/* --- starting */

/* restic splits this at spaces, and runs no shell. location.c has checked the three words. ssh gets
 * a log of its own, because restic may exit before it has passed on ssh's errors. */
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

/* The files of a directory must stay readable for the user of the scheduled runs. A change of the
 * user clears the signal for the parent's death. */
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

int restic_start(const struct repository *repository, const char *const *arguments, int input,
		 int output, struct restic *ret, struct failure *failure)
{
	_cleanup_(strv_freep) char **argv = NULL;
	size_t count = 0;
	int r = 0;

	*ret = (struct restic){ .repository = repository,
				.output = restic_file(NULL),
				.errors = restic_file(NULL),
				.ssh_log = restic_file(NULL) };
	strv_add(&argv, &count, xstrdup(repository->program));
	strv_add(&argv, &count, xstrdup(repository->uncached ? "--no-cache" : "--cleanup-cache"));
	if (repository->location.kind == LOCATION_SFTP)
		strv_add(&argv, &count, ssh_option(ret));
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

/* restic 0.18 repeats its first request for 15 minutes, also if the bucket is absent or the key is
 * wrong. restic still writes the file, so its offset must not move. */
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

/* The session may have ended, so this waits without the loop. */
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

/* restic adds a stack trace to some errors, and advice about its own command line to others. */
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

/* ssh gives its reason after its warnings. Returns NULL if it has logged nothing. */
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

/* Before 0.17, restic exits with 1 for every failure, so its words choose the advice. */
static int explain(const struct restic *restic, enum failure_code code, const char *how,
		   struct failure *failure)
{
	static const struct {
		const char *words, *hint;
	} advice[] = {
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
	if (!restic_await(restic, usec)) {
		stop(restic);
		if (restic->repository->ctl->ended)
			return -EINTR;
		if (!is_in_vain(restic))
			return explain(restic, FAILURE_TIMEOUT, "has not ended in time", failure);
	}
	if (restic->status != 0)
		return explain(restic, FAILURE_FAILED,
			       WIFSIGNALED(restic->status) ? "was killed" : "has failed", failure);
	if (ret_output)
		*ret_output = read_end(restic->output, OUTPUT_MAX_BYTES) ?: xstrdup("");
	return 0;
}

int restic_run(const struct repository *repository, const char *const *arguments, uint64_t usec,
	       char **ret_output, struct failure *failure)
{
	_cleanup_(restic_clear) struct restic restic = { 0 };
	const int r = restic_start(repository, arguments, -1, -1, &restic, failure);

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

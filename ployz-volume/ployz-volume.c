/* ployz-volume: options, and the connections that carry jobs. */
#include "ployz-volume/ployz-volume.h"

#include <pwd.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <systemd/sd-daemon.h>

#define NAME "ployz-volume"
#define SUMMARY "measures, copies and compares the files of volumes for agentd"

static const struct config_row rows[] = {
	{ "listen", CONFIG_STRING, offsetof(struct helper_config, listen), NULL, "PATH",
	  "listen on this socket, instead of serving one connection from systemd", 0, 0 },
	{ "state", CONFIG_STRING, offsetof(struct helper_config, state), "/var/lib/ployz/volume",
	  "DIR", "directory for the listings and sums of the last passes, and for undo files", 0,
	  0 },
	{ "user", CONFIG_STRING, offsetof(struct helper_config, user), NULL, "NAME",
	  "the only user whose jobs are accepted; by default, the user who runs the program", 0,
	  0 },
	{ "rsync", CONFIG_STRING, offsetof(struct helper_config, rsync), "/usr/bin/rsync", "FILE",
	  "the rsync program", 0, 0 },
	{ "version", CONFIG_BOOL, offsetof(struct helper_config, version), NULL, NULL,
	  "print the version", 0, 0 },
	{ "help", CONFIG_BOOL, offsetof(struct helper_config, help), NULL, NULL, "print this help",
	  0, 0 },
	CONFIG_END,
};

static void config_freep(struct helper_config *config)
{
	config_clear(rows, config);
}

/* Returns the listening socket, or a negative errno. */
static int listen_on(const char *path, uid_t user)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	struct stat st;

	if (strlen(path) >= sizeof(address.sun_path))
		return -ENAMETOOLONG;
	memcpy(address.sun_path, path, strlen(path) + 1);
	if (lstat(path, &st) == 0 && S_ISSOCK(st.st_mode))
		unlink(path);
	if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    lchown(path, user, (gid_t)-1) < 0 || listen(fd, SOMAXCONN) < 0)
		return -errno;
	return fd_steal(&fd);
}

/* Serves each connection in a child, which ends its job when this process ends. */
static int serve_all(const struct helper_config *config, uid_t user, struct failure *failure)
{
	_cleanup_close_ int listener = listen_on(config->listen, user);
	pid_t parent = getpid();

	if (listener < 0)
		return fail_errno(failure, -listener, "listen on %s", config->listen);
	signal(SIGCHLD, SIG_IGN);
	sd_notify(0, "READY=1");
	for (;;) {
		_cleanup_close_ int connection = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
		pid_t pid;

		if (connection < 0)
			return fail_errno(failure, errno, "accept a job on %s", config->listen);
		pid = fork();
		if (pid < 0)
			log_errno(LOG_ERR, errno, "cannot start a job");
		if (pid != 0)
			continue;
		close(listener);
		if (prctl(PR_SET_PDEATHSIG, SIGTERM) < 0 || getppid() != parent)
			_exit(EXIT_FAILURE);
		job_serve(config, user, connection);
	}
}

static int serve(const struct helper_config *config, struct failure *failure)
{
	const struct passwd *account = config->user ? getpwnam(config->user) : NULL;
	uid_t user = account ? account->pw_uid : geteuid();
	int r;

	if (config->user && !account)
		return failure_set(failure, FAILURE_INVALID, "run `systemd-sysusers`",
				   "cannot serve user %s: no such user", config->user);
	r = directory_make(config->state, 0755);
	if (r < 0)
		return fail_errno(failure, -r, "create %s", config->state);
	umask(0077);
	if (config->listen)
		return serve_all(config, user, failure);
	if (sd_listen_fds(1) != 1)
		return failure_set(failure, FAILURE_INVALID,
				   "run `systemctl start ployz-volume.socket`, or use `--listen`",
				   "cannot serve a job: systemd has passed no connection");
	job_serve(config, user, SD_LISTEN_FDS_START);
}

static int run(int argc, char **argv, struct failure *failure)
{
	_cleanup_(config_freep) struct helper_config config = { 0 };
	int rest = 1, r;

	config_init(rows, &config);
	r = config_arguments(rows, &config, argc, argv, &rest, failure);
	if (r < 0)
		return r;
	if (rest < argc)
		return failure_set(failure, FAILURE_INVALID, "use `--help` to list the options",
				   "'%s' is not an option", argv[rest]);
	if (config.help) {
		puts("usage: " NAME " [OPTION...]\n" SUMMARY "\n");
		config_help(rows, true, stdout);
		return 0;
	}
	if (config.version) {
		puts(NAME " " PLOYZ_VERSION);
		return 0;
	}
	return serve(&config, failure);
}

int main(int argc, char **argv)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	log_open(NAME);
	if (run(argc, argv, &failure) == 0)
		return EXIT_SUCCESS;
	log_failure(&failure);
	return EXIT_FAILURE;
}

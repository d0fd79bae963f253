/* Runs ssh under a relay process, which moves the bytes while ployzctl blocks, and ends ssh however
 * ployzctl ends. */
#include <limits.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "lib/base/program.h"
#include "ployzctl/core/context.h"
#include "ployzctl/core/multiplex.h"

#define EXIT_USEC 1000000ull /* how long ssh may take to exit after the end of its input */
#define EXIT_POLL_USEC 1000
#define ERRORS_BYTES 4096
#define ERRORS_LINES 3
/* The relay keeps no other descriptor of ployzctl than standard error. */
#define RELAY_CONTROL STDIN_FILENO
#define RELAY_STREAM STDOUT_FILENO

/* --- the control socket: each message is a target with a socket */

struct message {
	struct msghdr header;
	struct iovec vector;
	char target[MULTIPLEX_TARGET_MAX];
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static struct cmsghdr *message_init(struct message *message)
{
	*message = (struct message){ .header = { .msg_iov = &message->vector,
						 .msg_iovlen = 1,
						 .msg_control = message->control,
						 .msg_controllen = sizeof(message->control) },
				     .vector = { message->target, sizeof(message->target) } };
	return (void *)message->control;
}

static int send_socket(const struct ssh *ssh, int fd, const char *target)
{
	struct message message;
	struct cmsghdr *rights = message_init(&message);

	*rights = (struct cmsghdr){ .cmsg_len = CMSG_LEN(sizeof(fd)),
				    .cmsg_level = SOL_SOCKET,
				    .cmsg_type = SCM_RIGHTS };
	memcpy(CMSG_DATA(rights), &fd, sizeof(fd));
	snprintf(message.target, sizeof(message.target), "%s", target);
	return sendmsg(ssh->control, &message.header, MSG_NOSIGNAL) < 0 ? -errno : 0;
}

/* Returns the socket, -EMFILE if the kernel has dropped it, or -EPIPE when ployzctl has ended. */
static int receive_socket(struct message *message)
{
	const struct cmsghdr *rights = message_init(message);
	int fd = -EMFILE;

	if (recvmsg(RELAY_CONTROL, &message->header, 0) <= 0)
		return -EPIPE;
	if (message->header.msg_controllen)
		memcpy(&fd, CMSG_DATA(rights), sizeof(fd));
	return fd;
}

/* --- the relay */

static void relay(int listener)
{
	_cleanup_(multiplex_freep) struct multiplex *multiplex =
		multiplex_new(RELAY_STREAM, RELAY_STREAM, NULL, NULL);
	struct pollfd fds[] = { { RELAY_CONTROL, POLLIN, 0 }, { listener, POLLIN, 0 } };
	struct message message;
	int fd = -1;

	while (fd != -EPIPE && multiplex_step(multiplex, fds, ARRAY_SIZE(fds)) == 0) {
		fd = fds[1].revents ? accept(listener, NULL, NULL) : -1;
		if (fd >= 0)
			multiplex_open(multiplex, fd, MULTIPLEX_BUS);
		fd = fds[0].revents ? receive_socket(&message) : -1;
		if (fd >= 0)
			multiplex_open(multiplex, fd, message.target);
	}
	/* ployzctl learns of the loss before its connections fail. */
	shutdown(RELAY_CONTROL, SHUT_RDWR);
}

/* Kills the processes of a ProxyCommand, which the relay inherits from ssh. An agent that has
 * detached itself stays. Returns whether there were any. */
static bool kill_orphans(void)
{
	_cleanup_(fclosep) FILE *children = fopen("/proc/thread-self/children", "re");
	bool found = false;
	pid_t pid;

	while (children && fscanf(children, "%d", &pid) == 1)
		if (getpgid(pid) == getpgrp() && kill(pid, SIGKILL) == 0)
			found |= waitpid(pid, NULL, 0) > 0;
	return found;
}

/* Whether ssh has left a connection in the background, which still needs its ProxyCommand. */
static bool has_master(void)
{
	_cleanup_(fclosep) FILE *children = fopen("/proc/thread-self/children", "re");
	pid_t pid;

	while (children && fscanf(children, "%d", &pid) == 1) {
		_cleanup_free_ char *path = xasprintf("/proc/%d/comm", pid), *name = NULL;
		siginfo_t ended = { 0 };

		if (getpgid(pid) != getpgrp() && file_read(path, NAME_MAX, &name, NULL) >= 0 &&
		    streq(name, "ssh\n") &&
		    waitid(P_PID, (id_t)pid, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 &&
		    !ended.si_pid)
			return true;
	}
	return false;
}

static int end_ssh(pid_t pid)
{
	uint64_t deadline = boot_now_usec() + EXIT_USEC;
	char discarded[TUNNEL_LINE_MAX];
	int status = 0;

	shutdown(RELAY_STREAM, SHUT_WR);
	while (waitpid(pid, &status, WNOHANG) == 0) {
		if (boot_now_usec() > deadline)
			kill(pid, SIGKILL);
		if (recv(RELAY_STREAM, discarded, sizeof(discarded), MSG_DONTWAIT) <= 0)
			usleep(EXIT_POLL_USEC);
	}
	while (!has_master() && kill_orphans())
		;
	return WIFEXITED(status) ? WEXITSTATUS(status) : SSH_FAILED;
}

/* ssh stays in the process group, so that it can prompt at the terminal. It ignores the signals for
 * that group, because a verb needs the connection to cancel its work. They are also blocked,
 * because an ssh that uses a kept connection installs its handlers in any case. */
_noreturn_ static void run_relay(const struct ssh *ssh, int control, int stream, char *const *argv)
{
	static const int ignored[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE };
	const int fds[] = { stream, stream, ssh->errors };
	const struct program_options options = {
		.argv = argv,
		.fds = fds,
		.death_signal = SIGKILL,
		.keep_mask = true,
	};
	struct message message;
	int listener, r;
	pid_t pid = 0;
	sigset_t blocked;

	sigemptyset(&blocked);
	for (size_t i = 0; i < ARRAY_SIZE(ignored); i++) {
		signal(ignored[i], SIG_IGN);
		sigaddset(&blocked, ignored[i]);
	}
	sigprocmask(SIG_BLOCK, &blocked, NULL);
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	r = program_start(&options, &pid);
	if (r == 0 && (dup2(control, RELAY_CONTROL) < 0 || dup2(ssh->stream, RELAY_STREAM) < 0))
		r = -errno;
	if (r < 0) {
		dprintf(ssh->errors, "cannot run %s: %s\n", argv[0], strerror(-r));
		_exit(SSH_FAILED);
	}
	closefrom(STDERR_FILENO + 1);
	listener = receive_socket(&message);
	if (listener >= 0)
		relay(listener);
	_exit(end_ssh(pid));
}

/* --- ployzctl's side */

static int make_pair(int type, int *ret_near, int *ret_far)
{
	int pair[2];

	if (socketpair(AF_UNIX, type | SOCK_CLOEXEC, 0, pair) < 0)
		return -errno;
	*ret_near = pair[0];
	*ret_far = pair[1];
	return 0;
}

int ssh_start(struct ssh *ssh, char *const *argv)
{
	_cleanup_close_ int control = -1, stream = -1;

	ssh->errors = memfd_create("ssh", MFD_CLOEXEC);
	if (ssh->errors < 0 || make_pair(SOCK_SEQPACKET, &ssh->control, &control) < 0 ||
	    make_pair(SOCK_STREAM, &ssh->stream, &stream) < 0)
		return -errno;
	ssh->relay = fork();
	if (ssh->relay == 0)
		run_relay(ssh, control, stream, argv);
	return ssh->relay < 0 ? -errno : 0;
}

static int listen_on_loopback(struct sockaddr_in *ret)
{
	_cleanup_close_ int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	*ret = (struct sockaddr_in){ .sin_family = AF_INET,
				     .sin_addr = { htonl(INADDR_LOOPBACK) } };
	if (fd < 0 || bind(fd, (struct sockaddr *)ret, sizeof(*ret)) < 0 ||
	    listen(fd, SOMAXCONN) < 0 ||
	    getsockname(fd, (struct sockaddr *)ret, &(socklen_t){ sizeof(*ret) }) < 0)
		return -errno;
	return fd_steal(&fd);
}

/* nats.c connects only to TCP addresses. */
int ssh_forward_bus(const struct ssh *ssh)
{
	struct sockaddr_in address;
	_cleanup_close_ int fd = listen_on_loopback(&address);

	return fd < 0 ? fd : send_socket(ssh, fd, MULTIPLEX_BUS) ?: ntohs(address.sin_port);
}

/* A pair of Unix sockets cannot carry a reset. */
int ssh_connect(const struct ssh *ssh, const char *target)
{
	struct sockaddr_in address, peer = { 0 };
	socklen_t size = sizeof(address);
	_cleanup_close_ int listener = listen_on_loopback(&address), near = -1, far = -1;

	if (listener < 0)
		return listener;
	near = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (near < 0 || connect(near, (struct sockaddr *)&address, size) < 0 ||
	    getsockname(near, (struct sockaddr *)&address, &size) < 0)
		return -errno;
	/* Another program may have connected first. */
	do {
		closep(&far);
		far = accept4(listener, (struct sockaddr *)&peer, &size, SOCK_CLOEXEC);
		if (far < 0)
			return -errno;
	} while (peer.sin_port != address.sin_port ||
		 peer.sin_addr.s_addr != address.sin_addr.s_addr);
	return send_socket(ssh, far, target) ?: fd_steal(&near);
}

char *ssh_errors(const struct ssh *ssh)
{
	char bytes[ERRORS_BYTES];
	struct stat st;
	ssize_t n = fstat(ssh->errors, &st) < 0 ? 0
						: pread(ssh->errors, bytes, sizeof(bytes),
							MAX2(st.st_size - ERRORS_BYTES, 0));
	_cleanup_free_ char *text = n > 0 ? str_valid(bytes, (size_t)n) : xstrdup("");
	_cleanup_(strv_freep) char **lines = strv_split(text, "\r\n");
	size_t count = strv_count(lines);

	return count ? strv_join(lines + count - MIN2(count, ERRORS_LINES), " ") : xstrdup("");
}

int ssh_stop(struct ssh *ssh)
{
	pid_t pid = ssh->relay;
	int status;

	ssh->relay = 0;
	if (pid <= 0)
		return SSH_FAILED;
	shutdown(ssh->control, SHUT_WR);
	return TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) > 0 && WIFEXITED(status)
		       ? WEXITSTATUS(status)
		       : SSH_FAILED;
}

void ssh_clear(struct ssh *ssh)
{
	ssh_stop(ssh);
	closep(&ssh->control);
	closep(&ssh->stream);
	closep(&ssh->errors);
}

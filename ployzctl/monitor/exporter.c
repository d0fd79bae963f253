/* The HTTP server of `metrics --listen`. Each scrape has its own process and session, so the server
 * keeps nothing that an outage or an upgrade of the cluster could make stale. */
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include "lib/base/address.h"
#include "ployzctl/monitor/monitor.h"

#define CHILDREN_MAX 4 /* further connections wait in the backlog */
#define REQUEST_MAX_BYTES 8192
#define REQUEST_S 5
#define RESPONSE_S 60
#define HTTP_PORT 80

static int respond(int fd, const char *status, const char *body)
{
	_cleanup_free_ char *text =
		xasprintf("HTTP/1.1 %s\r\n"
			  "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n"
			  "Content-Length: %zu\r\n"
			  "Allow: GET\r\n"
			  "Connection: close\r\n\r\n%s",
			  status, strlen(body), body);
	int r = fd_write(fd, text, strlen(text));

	if (r < 0)
		return session_refuse(FAILURE_UNREACHABLE, "raise scrape_timeout in Prometheus",
				      "cannot send the metrics: %s", strerror(-r));
	return EXIT_DONE;
}

static bool names_loopback(const char *value)
{
	_cleanup_free_ char *host = NULL;
	struct address address;
	int64_t port;

	if (address_split(value, HTTP_PORT, &host, &port) < 0)
		return false;
	if (strcasecmp(host, "localhost") == 0 || strcasecmp(host, "localhost.") == 0)
		return true;
	return address_parse(value, HTTP_PORT, &address) == 0 && address_is_loopback(&address);
}

/* A web page can point its own name at a loopback address, and then read the answers (DNS
 * rebinding). The browser sends that name, and never omits the header. */
static bool has_foreign_host(const char *request)
{
	_cleanup_free_ char *head =
		xstrndup(request, (size_t)(strstr(request, "\r\n\r\n") - request));
	_cleanup_(strv_freep) char **lines = strv_split(head, "\r\n");

	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **words = NULL;

		if (strncasecmp(*line, "Host:", strlen("Host:")) != 0)
			continue;
		words = strv_split(*line + strlen("Host:"), " \t");
		if (strv_count(words) != 1 || !names_loopback(words[0]))
			return true;
	}
	return false;
}

/* SIGALRM ends the process of a client that stalls. */
static int serve(struct ployzctl *ctl, int fd, bool loopback, exporter_fn fn)
{
	char request[REQUEST_MAX_BYTES + 1] = "";
	_cleanup_free_ char *text = NULL;

	alarm(REQUEST_S);
	for (size_t size = 0; !strstr(request, "\r\n\r\n");) {
		ssize_t n;

		if (size == REQUEST_MAX_BYTES)
			return respond(fd, "431 Request Header Fields Too Large",
				       "the request is too long\n");
		n = read(fd, request + size, REQUEST_MAX_BYTES - size);
		if (n <= 0)
			return EXIT_NO;
		size += (size_t)n;
	}
	alarm(RESPONSE_S);
	if (loopback && has_foreign_host(request))
		return respond(fd, "403 Forbidden",
			       "cannot serve this Host on a loopback address; use localhost or the "
			       "address\n");
	if (!str_starts(request, "GET "))
		return respond(fd, "405 Method Not Allowed", "use GET\n");
	if (!str_starts(request, "GET /metrics ") && !str_starts(request, "GET /metrics?"))
		return respond(fd, "404 Not Found", "the metrics are at /metrics\n");
	if (fn(ctl, &text))
		return respond(fd, "503 Service Unavailable",
			       "cannot read the cluster; see the log of `ployzctl metrics`\n");
	return respond(fd, "200 OK", text);
}

static int listen_on(const struct address *address)
{
	_cleanup_close_ int fd =
		socket(address->socket.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)) < 0 ||
	    bind(fd, (const struct sockaddr *)&address->socket, address->length) < 0 ||
	    listen(fd, SOMAXCONN) < 0)
		return -errno;
	return fd_steal(&fd);
}

/* Returns a connection in each child. In the parent, it returns -ECANCELED after a signal, or
 * another negative errno. */
static int fork_connections(int listener, const sigset_t *set)
{
	_cleanup_close_ int signals = signalfd(-1, set, SFD_CLOEXEC | SFD_NONBLOCK);

	for (int children = 0; signals >= 0;) {
		struct pollfd fds[] = { { signals, POLLIN, 0 }, { listener, POLLIN, 0 } };
		_cleanup_close_ int fd = -1;
		struct signalfd_siginfo info;
		pid_t pid;

		if (poll(fds, children < CHILDREN_MAX ? 2 : 1, -1) < 0 && errno != EINTR)
			break;
		if (read(signals, &info, sizeof(info)) > 0 && info.ssi_signo != SIGCHLD)
			return -ECANCELED;
		while (waitpid(-1, NULL, WNOHANG) > 0)
			children--;
		if (!fds[1].revents)
			continue;
		fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
		if (fd < 0 && (errno == EAGAIN || errno == ECONNABORTED))
			continue;
		pid = fd < 0 ? -1 : fork();
		if (pid == 0)
			return fd_steal(&fd);
		if (pid < 0)
			break;
		children++;
	}
	return -errno;
}

int exporter_run(struct ployzctl *ctl, const char *listen_at, exporter_fn fn)
{
	_cleanup_close_ int listener = -1, fd = -1;
	struct address address;
	sigset_t set;

	if (address_parse_listen(listen_at, ADDRESS_PORT_REQUIRED, &address) < 0)
		return session_refuse(FAILURE_INVALID, "use a value such as 127.0.0.1:9742",
				      "cannot listen on '%s': it is not an IP address with a port",
				      listen_at);
	listener = listen_on(&address);
	if (listener < 0)
		return session_refuse(FAILURE_INVALID, "choose another address or port",
				      "cannot listen on %s: %s", listen_at, strerror(-listener));
	sigemptyset(&set);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGCHLD);
	sigprocmask(SIG_BLOCK, &set, NULL);
	signal(SIGCHLD, SIG_DFL);
	terminal_line(stderr, "ployzctl: serving http://%s/metrics", listen_at);
	fflush(NULL);
	fd = fork_connections(listener, &set);
	if (fd == -ECANCELED)
		return EXIT_DONE;
	if (fd < 0)
		return session_refuse(FAILURE_FAILED, NEXT_REPEAT,
				      "cannot accept connections on %s: %s", listen_at,
				      strerror(-fd));
	close(fd_steal(&listener));
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	sigprocmask(SIG_UNBLOCK, &set, NULL);
	return serve(ctl, fd, address_is_loopback(&address), fn);
}

/* Implements the control socket that `ployzctl dev cut` and the other fault verbs use to reach a
 * lab. */
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "ployzctl/dev/lab.h"

#define SOCKET_NAME "machines.sock"
#define PACKET_BYTES 512
#define ANSWER_S 10
#define DONE "done"

static int open_socket(const char *directory, struct sockaddr_un *ret)
{
	_cleanup_free_ char *path = xasprintf("%s/" SOCKET_NAME, directory);
	int fd;

	*ret = (struct sockaddr_un){ .sun_family = AF_UNIX };
	if (strlen(path) >= sizeof(ret->sun_path))
		return -ENAMETOOLONG;
	memcpy(ret->sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
	return fd < 0 ? -errno : fd;
}

/* --- server */

static int on_request(sd_event_source *source, int fd, _unused_ uint32_t revents, void *userdata)
{
	struct lab *lab = userdata;
	char request[PACKET_BYTES] = "";
	ssize_t size = recv(fd, request, sizeof(request) - 1, MSG_DONTWAIT);

	if (size > 0) {
		_cleanup_(strv_freep) char **words = strv_split(request, " ");
		_cleanup_free_ char *error = faults_run(lab, words);
		const char *answer = error ? error : DONE;

		dev_print(lab->dev, "%s%s%s", request, error ? ": " : "", error ? error : "");
		if (send(fd, answer, strlen(answer), MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
			log_debug("cannot answer a control request: %s", strerror(errno));
	}
	/* Each connection carries one request. Dropping the loop's reference frees the source. */
	return sd_event_source_set_floating(source, false);
}

static int on_connection(_unused_ sd_event_source *source, int fd, _unused_ uint32_t revents,
			 void *userdata)
{
	struct lab *lab = userdata;
	sd_event_source *request = NULL;
	_cleanup_close_ int client = accept4(fd, NULL, NULL, SOCK_CLOEXEC);

	if (client < 0 ||
	    sd_event_add_io(lab->dev->loop, &request, client, EPOLLIN, on_request, lab) < 0)
		return 0;
	fd_steal(&client);
	sd_event_source_set_io_fd_own(request, true);
	sd_event_source_set_floating(request, true);
	sd_event_source_unref(request);
	return 0;
}

int control_new(struct lab *lab)
{
	struct sockaddr_un address;

	lab->control = open_socket(lab->dev->run, &address);
	if (lab->control < 0)
		return lab->control;
	unlink(address.sun_path);
	if (bind(lab->control, (const struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(lab->control, SOMAXCONN) < 0)
		return -errno;
	return sd_event_add_io(lab->dev->loop, &lab->control_source, lab->control, EPOLLIN,
			       on_connection, lab);
}

void control_free(struct lab *lab)
{
	_cleanup_free_ char *path = xasprintf("%s/" SOCKET_NAME, lab->dev->run);

	sd_event_source_disable_unref(lab->control_source);
	if (lab->control < 0)
		return;
	close(lab->control);
	unlink(path);
}

/* --- client */

/* Sends a request. Returns the size of the answer, or a negative errno. */
static ssize_t ask(const char *directory, const char *request, char answer[PACKET_BYTES])
{
	const struct timeval timeout = { .tv_sec = ANSWER_S };
	struct sockaddr_un address;
	_cleanup_close_ int fd = open_socket(directory, &address);
	ssize_t size = -1;

	if (fd < 0)
		return fd;
	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout));
	if (connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0 &&
	    send(fd, request, strlen(request), MSG_NOSIGNAL) > 0)
		size = recv(fd, answer, PACKET_BYTES - 1, 0);
	return size < 0 ? -errno : size;
}

static int request(const char *dir, const char *text)
{
	_cleanup_free_ char *run = xasprintf("%s/run", dir);
	char answer[PACKET_BYTES] = "";
	ssize_t size = ask(run, text, answer);

	if (size == -ENOENT || size == -ECONNREFUSED || size == 0)
		return session_refuse(FAILURE_UNREACHABLE,
				      "start the machines with `ployzctl dev --machines 3`, or "
				      "specify their directory with --dir",
				      "cannot reach the machines in %s: no `dev --machines` is "
				      "using that directory",
				      dir);
	if (size < 0)
		return session_refuse(
			FAILURE_UNREACHABLE, size == -EACCES ? "repeat the command as root" : NULL,
			"cannot reach the machines in %s: %s", dir, strerror((int)-size));
	if (!streq(answer, DONE))
		return session_refuse(str_starts(answer, FAULTS_NO_MACHINE) ? FAILURE_NOT_FOUND
									    : FAILURE_INVALID,
				      NULL, "cannot run `dev %s`: %s", text, answer);
	return EXIT_DONE;
}

int verb_dev_fault(struct ployzctl *ctl, const struct command *command)
{
	const char *dir = ctl->options.dir ? ctl->options.dir : getenv("PLOYZ_DIR");
	_cleanup_free_ char *arguments = strv_join(command->words, " ");
	_cleanup_free_ char *text =
		xasprintf("%s%s%s", command->argv[0], command->words[0] ? " " : "", arguments);

	return request(dir ? dir : DEV_DIR, text);
}

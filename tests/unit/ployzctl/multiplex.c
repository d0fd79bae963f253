/* Tests the connections of dial_ticket() through the relay; this program takes the place of ssh. */
#include "ployzctl/core/multiplex.h"

#include <signal.h>

#include "ployzctl/core/context.h"
#include "ployzctl/core/dial.h"
#include "tests/tap.h"

#define CONNECTIONS 400
#define STALL_MSEC 500
#define STALL_MAX_BYTES (64u << 20)

static struct tunnel tunnel = { .ssh = SSH_INIT };
static struct ticket ticket = { .token = (char *)"token" };
static char buffer[65536];

static int resolve(const char *target, struct address *ret, _unused_ struct strbuf *greeting,
		   _unused_ void *userdata)
{
	_cleanup_free_ char *address = xstrndup(target, strcspn(target, " "));

	return address_parse(address, 0, ret);
}

static int far_end(void)
{
	_cleanup_(multiplex_freep) struct multiplex *m =
		multiplex_new(STDIN_FILENO, STDOUT_FILENO, resolve, NULL);

	while (multiplex_step(m, NULL, 0) == 0)
		;
	return 0;
}

static int dial(void)
{
	return dial_ticket(&(struct ployzctl){ .tunnel = &tunnel }, &ticket, NULL);
}

/* Returns the number of bytes before an orderly end, or a negative errno. */
static long long drain(int fd)
{
	long long total = 0;
	ssize_t n;

	while ((n = read(fd, buffer, sizeof(buffer))) > 0)
		total += n;
	return n < 0 ? -errno : total;
}

static void test_many(int listener)
{
	int near[CONNECTIONS], answered = 0;

	for (int i = 0; i < CONNECTIONS; i++) {
		near[i] = dial();
		if (fd_write(near[i], buffer, (size_t)i) < 0)
			abort();
		shutdown(near[i], SHUT_WR);
	}
	for (int i = 0; i < CONNECTIONS; i++) {
		_cleanup_close_ int far = accept(listener, NULL, NULL);
		long long size = drain(far);

		if (fd_write(far, buffer, (size_t)MAX2(size, 0) + 1) < 0)
			abort();
	}
	for (int i = 0; i < CONNECTIONS; i++) {
		answered += drain(near[i]) == i + 1;
		close(near[i]);
	}
	is_int(answered, CONNECTIONS,
	       "each of many connections gets its answer after a half-close");
}

static void test_stall(int listener)
{
	_cleanup_close_ int near = dial(), far = accept(listener, NULL, NULL);
	long long sent = 0;
	ssize_t n = 0;

	while (n >= 0 && sent < STALL_MAX_BYTES &&
	       poll(&(struct pollfd){ far, POLLOUT, 0 }, 1, STALL_MSEC) > 0) {
		n = send(far, buffer, sizeof(buffer), MSG_DONTWAIT);
		sent += n;
	}
	is_int(sent < STALL_MAX_BYTES, true, "a reader that stalls stops its writer");
	test_many(listener);
	shutdown(far, SHUT_WR);
	is_int(drain(near), sent, "the stalled reader gets every byte");
}

static void test_reset(int listener, int side)
{
	int ends[2] = { dial() };

	ends[1] = accept(listener, NULL, NULL);
	if (fd_write(ends[side], "part", 4) < 0)
		abort();
	setsockopt(ends[side], SOL_SOCKET, SO_LINGER, &(struct linger){ 1, 0 },
		   sizeof(struct linger));
	close(ends[side]);
	is_int(drain(ends[!side]), -ECONNRESET, "a reset arrives as a reset");
	close(ends[!side]);
}

static void test_loss(int listener)
{
	_cleanup_close_ int near = dial(), far = accept(listener, NULL, NULL), refused = -1;

	shutdown(listener, SHUT_RDWR);
	refused = dial();
	is_int(drain(refused), -ECONNRESET, "a refused connection is reset");
	kill(tunnel.ssh.relay, SIGKILL);
	is_int(drain(near), -ECONNRESET, "the loss of the relay resets the near end");
	is_int(drain(far), -ECONNRESET, "and the far end");
}

int main(int argc, char **argv)
{
	_cleanup_close_ int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct address address;

	if (argc > 1)
		return far_end();
	if (listener < 0 || address_parse("127.0.0.1", 0, &address) < 0 ||
	    bind(listener, (struct sockaddr *)&address.socket, address.length) < 0 ||
	    listen(listener, SOMAXCONN) < 0 ||
	    getsockname(listener, (struct sockaddr *)&address.socket, &address.length) < 0 ||
	    ssh_start(&tunnel.ssh, (char *[]){ argv[0], (char *)"far", NULL }) < 0 ||
	    ssh_forward_bus(&tunnel.ssh) < 0)
		return EXIT_FAILURE;
	ticket.address = address_format(&address);
	test_stall(listener);
	test_reset(listener, 0);
	test_reset(listener, 1);
	test_loss(listener);
	ssh_clear(&tunnel.ssh);
	free(ticket.address);
	return tap_done();
}

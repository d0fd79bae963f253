/* Tests the check of the installed nats-server, with programs that answer `--version` correctly,
 * incorrectly or never. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/str.h"
#include "lib/bus/bus.h"
#include "tests/lib/blocks.h"
#include "tests/tap.h"

static char directory[] = "/tmp/plt-bus-program.XXXXXX";
static char *program;

/* Shortens the timeout of the check. */
static int limit_ms, sooner_ms = 10000;

int poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
	const struct timespec sooner = { sooner_ms / 1000, sooner_ms % 1000 * 1000000L };

	limit_ms = timeout_ms;
	return ppoll(fds, count, &sooner, NULL);
}

static const struct {
	const char *what, *script;
	const char *message; /* part of the error; NULL: the program can be used */
} rows[] = {
	{ "of this version", "echo 'nats-server: v2.10.27'", NULL },
	{ "of a later one, with more text", "echo 'nats-server: v3.0 (abc)'; echo more", NULL },
	{ "on its standard error", "echo 'nats-server: v2.11.1' >&2", NULL },
	{ "asked for its version", "[ \"$*\" = --version ] && echo 'nats-server: v2.10.0'", NULL },
	{ "without input", "read -r line || echo 'nats-server: v2.10.0'", NULL },
	{ "that may be ended by a signal",
	  "grep -q 'SigBlk:.0*$' /proc/self/status && echo 'nats-server: v2.10.0'", NULL },
	{ "that says much", "echo 'nats-server: v2.10.0'; head -c 300000 /dev/zero", NULL },
	{ "that closes its output", "echo 'nats-server: v2.10.0'; exec >&- 2>&-; sleep 0.1", NULL },
	{ "too old", "echo 'nats-server: v2.9.25'", "version 2.9.25 is too old" },
	{ "of no version", "echo hello", "version unknown is too old" },
	{ "that says nothing", ":", "version unknown is too old" },
	{ "that fails", "echo 'nats-server: v2.10.27'; exit 1", "`--version` failed" },
	{ "that is killed", "echo 'nats-server: v2.10.27'; kill -9 $$", "`--version` failed" },
};

static void write_program(const char *script, mode_t mode)
{
	int fd = open(program, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0700);

	dprintf(fd, "#!/bin/sh\n%s\n", script);
	fchmod(fd, mode);
	close(fd);
}

static int check(const char *name, char **ret_message)
{
	struct failure failure = FAILURE_INIT;
	int r = bus_program_check(name, &failure);

	free(*ret_message);
	*ret_message = xstrdup(failure.message);
	if (failure.message && (!failure.hint || !strstr(failure.hint, "install nats-server")))
		ok(false, "a failure names the next step");
	failure_clear(&failure);
	return r;
}

static void test_programs(void)
{
	char *message = NULL;
	uint64_t began;
	long before;
	int files, r;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		write_program(rows[i].script, 0700);
		r = check(program, &message);
		ok(rows[i].message ? r < 0 && message && strstr(message, rows[i].message)
				   : r == 0 && !message,
		   "a program %s: %s", rows[i].what, message ? message : "can be used");
	}
	ok(limit_ms > 4000 && limit_ms <= 5001, "it has 5 s");
	write_program("", 0600);
	r = check(program, &message);
	ok(r == -EACCES && strstr(message, strerror(EACCES)), "one that cannot be run: %s",
	   message);
	r = check("/nowhere/nats-server", &message);
	ok(r == -ENOENT && strstr(message, "not installed"), "one that is not there: %s", message);

	write_program("exec sleep 60", 0700);
	sooner_ms = 50;
	files = files_open();
	began = boot_now_usec();
	r = check(program, &message);
	ok(r < 0 && strstr(message, "timed out") && boot_now_usec() - began < 5000000,
	   "one that does not end is ended: %s", message);
	ok(waitpid(-1, NULL, WNOHANG) == -1 && errno == ECHILD, "no process is left");
	is_int(files_open(), files, "nor an open file");
	before = blocks_live;
	for (int i = 0; i < 20; i++)
		check("/nowhere/nats-server", &message);
	ok(blocks_live - before < 10, "nor memory");
	free(message);
}

int main(void)
{
	int input[2];

	/* If the program inherited this test's input, it would read this line. */
	if (!mkdtemp(directory) || pipe(input) < 0 || write(input[1], "line\n", 5) != 5 ||
	    dup2(input[0], STDIN_FILENO) < 0)
		return 1;
	program = xasprintf("%s/nats-server", directory);
	test_programs();
	unlink(program);
	rmdir(directory);
	free(program);
	return tap_done();
}

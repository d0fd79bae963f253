/* Tests sessions with HAProxy: the commands that are sent, and the replies or errors that result
 * from its output. The sockets are real, and the test controls the clock. */
#include "routed/routed.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "tests/unit/fuzz/fake/loop.h"
#include "tests/tap.h"

static sd_event *loop;
static int listener;
static struct session *session;
static struct strbuf result; /* of the session that ended */

static void on_end(int error, char *const *replies, void *userdata)
{
	_cleanup_free_ char *joined = strv_join(replies, "|");

	if (userdata != &result)
		abort();
	session = NULL;
	strbuf_puts(&result, error ? strerror(-error) : joined);
}

static void turn(void)
{
	while (sd_event_run(loop, 0) > 0)
		;
}

/* Returns everything that routed has sent. */
static char *received(int fd)
{
	char text[256];
	ssize_t n = recv(fd, text, sizeof(text), MSG_DONTWAIT);

	return n < 0 ? xstrdup("nothing") : n == 0 ? xstrdup("end") : xstrndup(text, (size_t)n);
}

static int begin(bool master, char *const *commands)
{
	if (master)
		haproxy_master(loop, "socket", commands[0], on_end, &result, &session);
	else
		haproxy_session(loop, "socket", commands, on_end, &result, &session);
	turn();
	return accept(listener, NULL, NULL);
}

/* `output` arrives in pieces, with these between them: `^` nothing, `$` the end, `0` a zero byte,
 * `+` 4.9 s pass, `!` the time limit ends. */
static void test_replies(void)
{
	static const struct {
		bool master;
		const char *output, *expected, *what;
	} rows[] = {
		{ false, "\n> one\n\n> two\n\n> ", "one\n|two\n", "two replies" },
		{ false, "\n^> one\n^\n> two\n\n^> ", "one\n|two\n", "in pieces" },
		{ false, "\n> \n> \n> ", "|", "empty ones" },
		{ false, "\n> one >\n>\n\n> two\n> ", "one >\n>\n|two", "what is no prompt" },
		{ false, "\n> one\n\n> two\n", "pending", "an incomplete one" },
		{ false, "\n> one\n\n> two\n$", "Connection reset by peer",
		  "the end before the last one" },
		{ false, "$", "Connection reset by peer", "the end at once" },
		{ false, "\n> one0\n\n> two\n\n> ", "Bad message", "a zero byte" },
		{ false, "\n> o+ne", "pending", "no time limit before 5 s" },
		{ false, "\n> o+n+e", "Connection timed out", "which bytes alone do not extend" },
		{ false, "+\n> one+\n\n> +two\n\n> ", "one\n|two\n", "each reply has 5 s" },
		{ false, "\n> one!", "Connection timed out", "the time limit" },
		{ true, "one\n> two\n$", "one\n> two\n",
		  "the master's reply ends with the connection" },
		{ true, "one\n> two\n", "pending", "and not before" },
		{ true, "$", "", "it may be empty" },
	};
	char *commands[] = { (char *)"show one", (char *)"show two", NULL };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		int fd = begin(rows[i].master, commands);
		_cleanup_free_ char *sent = received(fd), *after = received(fd);

		is(sent, rows[i].master ? "show one\n" : "prompt\nshow one\nshow two\n",
		   "commands that are sent");
		is(after, rows[i].master ? "end" : "nothing",
		   "  and the end of the master's input");
		for (const char *at = rows[i].output; *at && session; at++) {
			size_t size = strcspn(at, "^$0+!");

			if (size && send(fd, at, size, MSG_NOSIGNAL) < 0)
				abort();
			at += size;
			turn();
			if (!session)
				break;
			if (*at == '0' && send(fd, "", 1, MSG_NOSIGNAL) < 0)
				abort();
			if (*at == '$')
				shutdown(fd, SHUT_WR);
			if (*at == '+')
				fake_now += 4900000;
			if (*at == '!')
				fake_tick();
			turn();
			/* The time limit of a session in progress. */
			if (session && fake_earliest()->at <= fake_now)
				fake_tick();
			if (!*at)
				break;
		}
		is(session	 ? "pending"
		   : result.text ? result.text
				 : "",
		   rows[i].expected, rows[i].what);
		session_free(steal(session));
		strbuf_clear(&result);
		close(fd);
		fake_loop_end();
	}
}

/* A command larger than the socket buffer, and a reply larger than the limit. */
static void test_sizes(void)
{
	_cleanup_free_ char *command = xcalloc(1, 1 << 20), *piece = xcalloc(1, 1 << 16);
	char *commands[] = { command, NULL };
	size_t sent = 0;
	ssize_t n = 0;
	int fd;

	memset(command, 'c', (1 << 20) - 1);
	memset(piece, 'r', 1 << 16);
	fd = begin(false, commands);
	while ((n = recv(fd, piece, 1 << 16, MSG_DONTWAIT)) > 0) {
		sent += (size_t)n;
		turn();
	}
	is_int((long long)sent, strlen("prompt\n") + (1 << 20), "a long command is sent whole");
	memset(piece, 'r', 1 << 16);
	for (sent = 0; session && sent <= REPLY_MAX_BYTES + (1 << 16); turn()) {
		n = send(fd, piece, 1 << 16, MSG_DONTWAIT | MSG_NOSIGNAL);
		sent += n > 0 ? (size_t)n : 0;
	}
	is(result.text, "Message too long", "a reply without an end");
	ok(sent > REPLY_MAX_BYTES, "  is read up to its limit");
	session_free(steal(session));
	strbuf_clear(&result);
	close(fd);
	fake_loop_end();
}

static void test_hang_up(void)
{
	char *commands[] = { (char *)"show info", NULL };

	haproxy_session(loop, "socket", commands, on_end, &result, &session);
	close(accept(listener, NULL, NULL));
	turn();
	is(result.text, "Broken pipe", "the end before a command is sent");
	strbuf_clear(&result);
	fake_loop_end();
}

/* A failed connection is reported like any other end, not from within the call. */
static void test_connect(void)
{
	static const struct {
		const char *path, *expected;
	} rows[] = {
		{ "nobody", "No such file or directory" },
		{ "/123456789/123456789/123456789/123456789/123456789/123456789/123456789/"
		  "123456789/123456789/123456789/1234567",
		  "File name too long" },
		{ "/123456789/123456789/123456789/123456789/123456789/123456789/123456789/"
		  "123456789/123456789/123456789/123456",
		  "No such file or directory" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		haproxy_master(loop, rows[i].path, "show proc", on_end, &result, &session);
		ok(session && !result.size, "%s: the call returns first", rows[i].path);
		is_int((long long)(fake_earliest()->at - fake_now), 0, "  the end comes at once");
		fake_tick();
		is(result.text, rows[i].expected, "  with the reason");
		strbuf_clear(&result);
		fake_loop_end();
	}
}

int main(void)
{
	char directory[] = "/tmp/routed-session.XXXXXX";
	struct sockaddr_un address = { .sun_family = AF_UNIX, .sun_path = "socket" };

	if (!mkdtemp(directory) || chdir(directory) < 0 || sd_event_new(&loop) < 0)
		return 1;
	listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (bind(listener, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(listener, 9) < 0)
		return 1;
	test_replies();
	test_sizes();
	test_hang_up();
	test_connect();
	close(listener);
	sd_event_unref(loop);
	unlink("socket");
	if (chdir("/") == 0)
		rmdir(directory);
	return tap_done();
}

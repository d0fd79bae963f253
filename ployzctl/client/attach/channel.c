/* Passes input, output and signals through a stream of frames. It uses poll(2) and not the
 * session's loop, because epoll refuses regular files. The standard descriptors are shared with
 * other processes, so they stay blocking. */
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <termios.h>

#include "lib/base/frames.h"
#include "ployzctl/client/attach/attach.h"

#define TERMINATE_USEC (10 * 1000000ull) /* for the command to exit after SIGTERM */
#define EXIT_SIGNAL 128
#define RUNNING INT_MAX

struct channel {
	const struct channel_options *options;
	struct failure *failure;
	int result; /* of channel_run(), or RUNNING */
	int socket, signals;
	int input;   /* -1: it has ended */
	int blocked; /* the descriptor that the first frame waits for, or -1 */
	struct queue sending, received;
	size_t written; /* of the first frame */
	size_t credit;
	uint64_t ping_at, end_at; /* boot-time clock; `end_at` may be 0 */
	uint64_t silent_usec;
	bool signalled, raw;
	struct termios saved;
};

static sigset_t handled_signals(void)
{
	static const int numbers[] = { SIGINT, SIGTERM, SIGQUIT, SIGHUP, SIGWINCH };
	sigset_t set;

	sigemptyset(&set);
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
		struct sigaction action;

		/* nohup ignores SIGHUP. */
		if (numbers[i] != SIGHUP ||
		    (sigaction(SIGHUP, NULL, &action) == 0 && action.sa_handler != SIG_IGN))
			sigaddset(&set, numbers[i]);
	}
	return set;
}

void channel_prepare(void)
{
	sigset_t set = handled_signals();

	/* session_open() blocks these two when it can handle them. */
	sigdelset(&set, SIGINT);
	sigdelset(&set, SIGTERM);
	sigprocmask(SIG_BLOCK, &set, NULL);
}

static struct winsize terminal_size(void)
{
	struct winsize size = { 0 };

	if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0)
		ioctl(STDIN_FILENO, TIOCGWINSZ, &size);
	return size;
}

void channel_measure(struct attach_command *command)
{
	const struct winsize size = terminal_size();

	command->rows = size.ws_row;
	command->columns = size.ws_col;
}

static void fail_locally(struct channel *channel, const char *action)
{
	channel->result =
		failure_set(channel->failure, FAILURE_FAILED, "correct that, then " NEXT_REPEAT,
			    "cannot %s: %s", action, strerror(errno));
}

int channel_lost(const char *why, struct failure *failure)
{
	return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
			   "cannot get the result from agentd: %s", why);
}

static void lose(struct channel *channel, const char *why)
{
	channel->result = channel_lost(why, channel->failure);
}

/* --- from agentd */

/* A pipe that is ready takes PIPE_BUF bytes without blocking. Returns whether all is written. */
static bool write_frame(struct channel *channel, int fd, const struct frame *frame)
{
	const size_t chunk = lseek(fd, 0, SEEK_CUR) < 0 ? PIPE_BUF : frame->size;

	while (channel->written < frame->size) {
		ssize_t size;

		if (poll(&(struct pollfd){ .fd = fd, .events = POLLOUT }, 1, 0) <= 0) {
			channel->blocked = fd;
			return false;
		}
		size = write(fd, frame->data + channel->written,
			     MIN2(chunk, frame->size - channel->written));
		if (size < 0 && errno == EPIPE)
			channel->result = EXIT_SIGNAL + SIGPIPE;
		else if (size < 0 && errno != EAGAIN && errno != EINTR)
			fail_locally(channel, "write the output");
		if (channel->result != RUNNING)
			return false;
		channel->written += (size_t)MAX2(size, 0);
	}
	channel->written = 0;
	return true;
}

int channel_result(const struct frame *frame, struct failure *failure)
{
	_cleanup_(attach_result_freep) struct attach_result *result = NULL;

	if (codec_parse(&attach_result_schema, frame->data, frame->size, CODEC_LENIENT,
			(void **)&result, NULL) < 0 ||
	    (result->exit_code < 0 && !result->error))
		return channel_lost("it is invalid", failure);
	if (result->error)
		error_to_failure(result->error, failure);
	return result->exit_code < 0 ? -EREMOTEIO : (int)result->exit_code;
}

static void take_frames(struct channel *channel)
{
	struct frame frame;
	int r = 0;

	channel->blocked = -1;
	while (channel->result == RUNNING && (r = frame_peek(&channel->received, &frame)) > 0) {
		if ((frame.kind == FRAME_STDOUT &&
		     !write_frame(channel, channel->options->output, &frame)) ||
		    (frame.kind == FRAME_STDERR && !write_frame(channel, STDERR_FILENO, &frame)))
			return;
		if (frame.kind == FRAME_CREDIT)
			channel->credit += frame_number(&frame);
		else if (frame.kind == FRAME_RESULT)
			channel->result = channel_result(&frame, channel->failure);
		frame_drop(&channel->received, &frame);
	}
	if (r < 0)
		lose(channel, "its stream is invalid");
}

static void receive(struct channel *channel)
{
	ssize_t size = queue_receive(&channel->received, channel->socket);

	if (size > 0)
		channel->silent_usec = 0;
	else if (size != -EAGAIN)
		lose(channel, "the connection was closed");
}

/* --- to agentd */

static void read_input(struct channel *channel)
{
	char buffer[QUEUE_READ_BYTES];
	const struct channel_options *options = channel->options;
	struct tool *producer = options->producer;
	const size_t wanted = MIN2(sizeof(buffer), channel->credit);
	const ssize_t size = options->read ? options->read(options->userdata, buffer, wanted)
					   : read(channel->input, buffer, wanted);

	if (size > 0) {
		frame_add(&channel->sending, FRAME_INPUT, buffer, (size_t)size);
		channel->credit -= (size_t)size;
	} else if (size < 0) {
		if (errno != EAGAIN && errno != EINTR)
			fail_locally(channel, "read the input");
	} else if (producer && tool_finish(producer, channel->failure) < 0) {
		channel->result = -EIO;
	} else {
		frame_add(&channel->sending, FRAME_INPUT_END, NULL, 0);
		channel->input = -1;
	}
}

/* The command gets the first signal. The second ends the stream, and agentd then ends the command.
 */
static void read_signal(struct channel *channel)
{
	const struct winsize size = terminal_size();
	struct signalfd_siginfo info;

	if (read(channel->signals, &info, sizeof(info)) < 0)
		return;
	if (info.ssi_signo == SIGWINCH) {
		frame_add_number(&channel->sending, FRAME_RESIZE,
				 attach_size(size.ws_row, size.ws_col));
	} else if (!channel->options->command || channel->signalled || info.ssi_signo == SIGHUP) {
		channel->result = EXIT_SIGNAL + (int)info.ssi_signo;
	} else {
		frame_add_number(&channel->sending, FRAME_SIGNAL, info.ssi_signo);
		channel->signalled = true;
		if (info.ssi_signo == SIGTERM)
			channel->end_at = boot_now_usec() +
					  (channel->options->terminate_usec ?: TERMINATE_USEC);
	}
}

static void tick(struct channel *channel)
{
	const uint64_t now = boot_now_usec();

	if (now < channel->ping_at)
		return;
	channel->ping_at = now + ATTACH_PING_USEC;
	channel->silent_usec = channel->blocked < 0 ? channel->silent_usec + ATTACH_PING_USEC : 0;
	if (channel->end_at && now > channel->end_at)
		channel->result = EXIT_SIGNAL + SIGTERM;
	else if (channel->silent_usec > ATTACH_SILENCE_USEC)
		lose(channel, "its machine has stopped answering");
	else if (!queue_size(&channel->sending))
		frame_add(&channel->sending, FRAME_PING, NULL, 0);
}

/* --- the loop */

/* A socket that fails is reported when it is read, after the output that it still holds. */
static void turn(struct channel *channel)
{
	enum { SIGNALS, RECEIVE, SEND, INPUT, OUTPUT };
	struct pollfd ready[] = {
		[SIGNALS] = { channel->signals, POLLIN, 0 },
		[RECEIVE] = { channel->blocked < 0 ? channel->socket : -1, POLLIN, 0 },
		[SEND] = { queue_size(&channel->sending) ? channel->socket : -1, POLLOUT, 0 },
		[INPUT] = { channel->credit ? channel->input : -1, POLLIN, 0 },
		[OUTPUT] = { channel->blocked, POLLOUT, 0 },
	};

	if (terminal_poll(ready, ARRAY_SIZE(ready), ATTACH_PING_USEC / 1000) < 0 && errno != EINTR)
		fail_locally(channel, "wait for the stream");
	if (ready[SIGNALS].revents)
		read_signal(channel);
	else if (ready[RECEIVE].revents)
		receive(channel);
	take_frames(channel);
	if (channel->result == RUNNING && ready[INPUT].revents)
		read_input(channel);
	if (channel->result == RUNNING)
		tick(channel);
	if (channel->options->progress)
		channel->options->progress(channel->options->userdata);
	if (queue_send(&channel->sending, channel->socket) < 0)
		queue_clear(&channel->sending);
}

static void make_raw(struct channel *channel)
{
	struct termios raw;

	channel->raw = tcgetattr(channel->input, &channel->saved) == 0;
	raw = channel->saved;
	cfmakeraw(&raw);
	if (!channel->raw || tcsetattr(channel->input, TCSADRAIN, &raw) < 0)
		fail_locally(channel, "set up the terminal");
}

static void channel_clear(struct channel *channel)
{
	if (channel->raw)
		tcsetattr(channel->options->input, TCSADRAIN, &channel->saved);
	closep(&channel->signals);
	queue_clear(&channel->sending);
	queue_clear(&channel->received);
}

int channel_run(int socket, const struct channel_options *options, struct failure *failure)
{
	const sigset_t signals = handled_signals();
	const int on = 1;
	_cleanup_(channel_clear) struct channel channel = {
		.options = options,
		.failure = failure,
		.result = RUNNING,
		.socket = socket,
		.signals = signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC),
		.input = options->input,
		.blocked = -1,
		.credit = ATTACH_WINDOW_BYTES,
	};

	if (channel.signals < 0)
		fail_locally(&channel, "receive signals");
	else if (options->terminal && options->input >= 0)
		make_raw(&channel);
	/* The terminal belongs to the command. */
	if (options->command)
		terminal_status_enable(NULL);
	setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	while (channel.result == RUNNING)
		turn(&channel);
	return channel.result;
}

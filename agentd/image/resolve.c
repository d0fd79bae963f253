/* Runs getaddrinfo() in a thread. The thread shares only a socket with the loop, so it may outlive
 * the resolution. */
#include "agentd/image/resolve.h"

#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "lib/base/file.h"
#include "lib/base/str.h"

#define ANSWER_BYTES 4096 /* about 100 addresses */

struct resolution {
	int fd;
	sd_event_source *source;
	resolution_fn fn;
	void *userdata;
};
/* Owned by the thread. */
struct question {
	int fd;
	char *host;
};

static void question_free(struct question *question)
{
	closep(&question->fd);
	free(question->host);
	free(question);
}

/* Sends one message with the addresses, each followed by a space. */
static void *answer(void *userdata)
{
	struct question *question = userdata;
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	struct addrinfo *list = NULL;

	if (getaddrinfo(question->host, NULL, &hints, &list) == 0) {
		for (const struct addrinfo *at = list; at; at = at->ai_next) {
			char address[NI_MAXHOST];

			if (getnameinfo(at->ai_addr, at->ai_addrlen, address, sizeof(address), NULL,
					0, NI_NUMERICHOST) == 0)
				strbuf_printf(&text, "%s ", address);
		}
		freeaddrinfo(list);
	}
	/* This fails only if nobody waits for the answer any more. */
	if (text.size)
		send(question->fd, text.text, text.size, MSG_NOSIGNAL);
	question_free(question);
	return NULL;
}

static int on_answer(sd_event_source *source, int fd, _unused_ uint32_t revents, void *userdata)
{
	const struct resolution *resolution = userdata;
	_cleanup_(strv_freep) char **addresses = NULL;
	char text[ANSWER_BYTES + 1] = "";

	sd_event_source_set_enabled(source, SD_EVENT_OFF);
	if (recv(fd, text, ANSWER_BYTES, 0) > 0) {
		/* A longer answer is cut inside an address. */
		*strrchr(text, ' ') = '\0';
		addresses = strv_split(text, " ");
	}
	resolution->fn(addresses, resolution->userdata);
	return 0;
}

int resolution_new(sd_event *loop, const char *host, resolution_fn fn, void *userdata,
		   struct resolution **ret)
{
	struct resolution *resolution = NULL;
	struct question *question = NULL;
	pthread_t thread = 0;
	int ends[2] = { -1, -1 };
	int r = socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends);

	if (r < 0)
		return -errno;
	resolution =
		xmemdup(&(struct resolution){ ends[0], NULL, fn, userdata }, sizeof(*resolution));
	question = xmemdup(&(struct question){ ends[1], xstrdup(host) }, sizeof(*question));
	r = sd_event_add_io(loop, &resolution->source, ends[0], EPOLLIN, on_answer, resolution);
	if (r >= 0)
		r = -pthread_create(&thread, NULL, answer, question);
	if (r < 0) {
		question_free(question);
		resolution_free(resolution);
		return r;
	}
	pthread_detach(thread);
	*ret = resolution;
	return 0;
}

void resolution_free(struct resolution *resolution)
{
	if (!resolution)
		return;
	sd_event_source_disable_unref(resolution->source);
	closep(&resolution->fd);
	free(resolution);
}

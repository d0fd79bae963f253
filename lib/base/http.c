/* Runs libcurl's multi interface on the event loop. */
#include "lib/base/http.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/queue.h>
#include <unistd.h>

#include "lib/base/curl.h"
#include "lib/base/loop.h"
#include "lib/base/str.h"

#define CONNECTIONS_KEPT 16l
#define URL_MAX (4u * 1024 * 1024)

struct http {
	sd_event *loop;
	CURLM *multi;
	struct timer *timer;	/* the timeout that curl requests */
	struct deferred *later; /* runs work that is not allowed inside curl's callbacks */
	unsigned inside; /* nesting depth of curl callbacks, during which curl rejects calls */
	LIST_HEAD(, http_request) requests;
};

struct http_request {
	struct http *http;
	LIST_ENTRY(http_request) link;
	CURL *easy;
	struct curl_slist *headers, *connect_to;
	struct timer *idle;
	uint64_t idle_usec;
	size_t max;
	int file; /* descriptor of the file to upload */
	uint64_t file_size, file_sent;
	struct strbuf answer;
	http_body_fn on_body;
	http_done_fn done;
	void *userdata;
	int error;	/* reason for aborting the transfer, which curl does not record */
	bool added;	/* added to curl's multi handle */
	bool ending;	/* the `done` callback is running */
	bool ended;	/* ended from inside a curl callback; `done` is called later */
	bool cancelled; /* to be freed once curl's callbacks have returned */
	char text[CURL_ERROR_SIZE];
};

static void request_free(struct http_request *request)
{
	LIST_REMOVE(request, link);
	if (request->added)
		curl.multi_remove_handle(request->http->multi, request->easy);
	curl.easy_cleanup(request->easy);
	curl.slist_free_all(request->headers);
	curl.slist_free_all(request->connect_to);
	timer_free(request->idle);
	strbuf_clear(&request->answer);
	free(request);
}

static int error_of(const struct http_request *request, CURLcode code)
{
	long number = 0;

	if (request->error < 0)
		return request->error;
	curl.easy_getinfo(request->easy, CURLINFO_OS_ERRNO, &number);
	switch (code) {
	case CURLE_OK:
		return 0;
	case CURLE_OPERATION_TIMEDOUT:
		return -ETIMEDOUT;
	case CURLE_COULDNT_RESOLVE_HOST:
		return -EHOSTUNREACH;
	case CURLE_COULDNT_CONNECT:
		return number > 0 ? -(int)number : -ECONNREFUSED;
	case CURLE_URL_MALFORMAT:
		return -EINVAL;
	case CURLE_UNSUPPORTED_PROTOCOL: /* the response is not HTTP; the URL was checked */
	case CURLE_WEIRD_SERVER_REPLY:
		return -EPROTO;
	default:
		return -ECONNRESET;
	}
}

static void request_end(struct http_request *request, CURLcode code)
{
	struct http_answer answer = { .body = "", .text = "" };
	curl_off_t retry_after_s = 0;
	long status = 0;

	curl.easy_getinfo(request->easy, CURLINFO_RESPONSE_CODE, &status);
	curl.easy_getinfo(request->easy, CURLINFO_REDIRECT_URL, &answer.location);
	curl.easy_getinfo(request->easy, CURLINFO_RETRY_AFTER, &retry_after_s);
	answer.retry_after_s = MAX2(retry_after_s, 0);
	answer.error = error_of(request, code);
	/* curl also accepts status codes outside this range. */
	if (status >= 100 && status <= 999) {
		answer.status = (int)status;
	} else if (!answer.error) {
		answer.error = -EPROTO;
		snprintf(request->text, sizeof(request->text), "the response has no HTTP status");
	}
	if (request->answer.text) {
		answer.body = request->answer.text;
		answer.size = request->answer.size;
	}
	if (answer.error < 0)
		answer.text = request->text[0] ? request->text : strerror(-answer.error);
	/* Remove the handle from curl first, because the callback may start or free requests. */
	curl.multi_remove_handle(request->http->multi, request->easy);
	request->added = false;
	request->ending = true;
	request->done(&answer, request->userdata);
	request_free(request);
}

/* Completes one request at a time, because a callback may cancel any other request, even a finished
 * one. */
static void complete_finished(struct http *http)
{
	CURLMsg *message;
	int left;

	while ((message = curl.multi_info_read(http->multi, &left))) {
		struct http_request *request = NULL;

		if (message->msg != CURLMSG_DONE)
			continue;
		curl.easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &request);
		if (!request->cancelled && !request->ended)
			request_end(request, message->data.result);
	}
}

static int on_socket(_unused_ sd_event_source *source, int fd, uint32_t events, void *userdata)
{
	struct http *http = userdata;
	int what = 0, running;

	if (events & EPOLLIN)
		what |= CURL_CSELECT_IN;
	if (events & EPOLLOUT)
		what |= CURL_CSELECT_OUT;
	if (events & (EPOLLERR | EPOLLHUP))
		what |= CURL_CSELECT_ERR;
	curl.multi_socket_action(http->multi, fd, what, &running);
	complete_finished(http);
	return 0;
}

static void on_timer(void *userdata)
{
	struct http *http = userdata;
	int running;

	curl.multi_socket_action(http->multi, CURL_SOCKET_TIMEOUT, 0, &running);
	complete_finished(http);
}

/* Called by curl with the events to wait for on a socket. The event source is stored as the
 * socket's user pointer. */
static int watch_socket(_unused_ CURL *easy, curl_socket_t fd, int what, void *userdata,
			void *socketp)
{
	struct http *http = userdata;
	sd_event_source *source = socketp;
	uint32_t events =
		(what & CURL_POLL_IN ? EPOLLIN : 0) | (what & CURL_POLL_OUT ? EPOLLOUT : 0);

	if (what == CURL_POLL_REMOVE) {
		sd_event_source_disable_unref(source);
		curl.multi_assign(http->multi, fd, NULL);
		return 0;
	}
	if (source)
		return sd_event_source_set_io_events(source, events) < 0 ? -1 : 0;
	if (sd_event_add_io(http->loop, &source, fd, events, on_socket, http) < 0)
		return -1;
	curl.multi_assign(http->multi, fd, source);
	return 0;
}

static int watch_timer(_unused_ CURLM *multi, long ms, void *userdata)
{
	struct http *http = userdata;

	if (ms < 0)
		timer_disarm(http->timer);
	else
		timer_arm(http->timer, (uint64_t)ms * 1000);
	return 0;
}

static void do_later(void *userdata)
{
	struct http *http = userdata;
	struct http_request *request = LIST_FIRST(&http->requests);

	while (request) {
		struct http_request *next = LIST_NEXT(request, link);

		if (request->cancelled) {
			request_free(request);
		} else if (request->ended) {
			/* The callback may free other requests, so the scan restarts from the
			 * beginning. */
			request_end(request, CURLE_WRITE_ERROR);
			next = LIST_FIRST(&http->requests);
		} else if (!request->added) {
			request->added = true;
			if (curl.multi_add_handle(http->multi, request->easy) != CURLM_OK)
				mem_exhausted();
		}
		request = next;
	}
}

int http_new(sd_event *loop, struct http **ret)
{
	struct http *http;
	int r = curl_load();

	if (r < 0)
		return r;
	/* Make curl wipe freed memory, because its copies of message bodies may contain secrets. */
	if (curl.global_init_mem(CURL_GLOBAL_DEFAULT, malloc, free_wiped, xrealloc_wiped, strdup,
				 calloc) != CURLE_OK)
		return -EIO;
	http = xcalloc(1, sizeof(*http));
	http->loop = loop;
	http->multi = curl.multi_init();
	if (!http->multi)
		mem_exhausted();
	http->timer = timer_new(loop, on_timer, http);
	http->later = deferred_new(loop, do_later, http);
	curl.multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
	curl.multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http);
	curl.multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, watch_timer);
	curl.multi_setopt(http->multi, CURLMOPT_TIMERDATA, http);
	curl.multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, CONNECTIONS_KEPT);
	*ret = http;
	return 0;
}

void http_free(struct http *http)
{
	if (!http)
		return;
	while (!LIST_EMPTY(&http->requests))
		request_free(LIST_FIRST(&http->requests));
	curl.multi_cleanup(http->multi);
	timer_free(http->timer);
	deferred_free(http->later);
	free(http);
	curl.global_cleanup();
}

static size_t stream_body(struct http_request *request, int status, const char *data, size_t size)
{
	enum http_flow flow;

	request->http->inside++;
	flow = request->on_body(status, data, size, request->userdata);
	request->http->inside--;
	if (request->cancelled)
		return 0;
	if (flow == HTTP_PAUSE) {
		if (request->idle)
			timer_disarm(request->idle);
		return CURL_WRITEFUNC_PAUSE;
	}
	if (flow == HTTP_END) {
		request->error = -ECANCELED;
		return 0;
	}
	return size;
}

static size_t on_body(char *data, size_t one, size_t count, void *userdata)
{
	struct http_request *request = userdata;
	size_t size = one * count;
	long status = 0;

	if (request->idle)
		timer_arm(request->idle, request->idle_usec);
	curl.easy_getinfo(request->easy, CURLINFO_RESPONSE_CODE, &status);
	if (request->on_body && status >= 200 && status < 300)
		return stream_body(request, (int)status, data, size);
	if (size > request->max - request->answer.size) {
		request->error = -EFBIG;
		snprintf(request->text, sizeof(request->text),
			 "the answer is larger than %zu bytes", request->max);
		return 0;
	}
	strbuf_add(&request->answer, data, size);
	return size;
}

static void on_idle(void *userdata)
{
	struct http_request *request = userdata;

	request->error = -ETIMEDOUT;
	snprintf(request->text, sizeof(request->text), "no data received for %llu ms",
		 (unsigned long long)request->idle_usec / 1000);
	request_end(request, CURLE_OPERATION_TIMEDOUT);
}

static size_t on_upload(char *data, size_t one, size_t count, void *userdata)
{
	struct http_request *request = userdata;
	uint64_t left = request->file_size - request->file_sent;
	ssize_t n = pread(request->file, data, MIN2(one * count, left), (off_t)request->file_sent);

	if (n < 0 || (n == 0 && left)) {
		request->error = n < 0 ? -errno : -EIO;
		return CURL_READFUNC_ABORT;
	}
	request->file_sent += (uint64_t)n;
	return (size_t)n;
}

static void set_upload(struct http_request *request, const struct http_options *options)
{
	request->file = options->file;
	request->file_size = options->file_size;
	curl.easy_setopt(request->easy, CURLOPT_POST, 1l);
	curl.easy_setopt(request->easy, CURLOPT_POSTFIELDSIZE_LARGE,
			 (curl_off_t)options->file_size);
	curl.easy_setopt(request->easy, CURLOPT_READFUNCTION, on_upload);
	curl.easy_setopt(request->easy, CURLOPT_READDATA, request);
}

static void set_request(struct http_request *request, const struct http_options *options)
{
	_cleanup_free_ char *type =
		xasprintf("Content-Type: %s", options->type ? options->type : "application/json");
	const char *method = options->method ? options->method : "GET";
	CURL *easy = request->easy;

	/* Disable `Expect: 100-continue`, which would cost a round trip. */
	request->headers = curl.slist_append(request->headers, "Expect:");
	for (const char *const *header = options->headers; header && *header; header++)
		request->headers = curl.slist_append(request->headers, *header);
	if (options->upload) {
		request->headers = curl.slist_append(request->headers, type);
		set_upload(request, options);
	} else if (options->body || streq(method, "POST")) {
		request->headers =
			curl.slist_append(request->headers, options->body ? type : "Content-Type:");
		curl.easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)options->size);
		curl.easy_setopt(easy, CURLOPT_COPYPOSTFIELDS, options->body ? options->body : "");
	}
	if (streq(method, "HEAD"))
		curl.easy_setopt(easy, CURLOPT_NOBODY, 1l);
	curl.easy_setopt(easy, CURLOPT_CUSTOMREQUEST, method);
	curl.easy_setopt(easy, CURLOPT_HTTPHEADER, request->headers);
	if (options->socket)
		curl.easy_setopt(easy, CURLOPT_UNIX_SOCKET_PATH, options->socket);
	if (options->timeout_usec)
		curl.easy_setopt(easy, CURLOPT_TIMEOUT_MS,
				 (long)MAX2(options->timeout_usec / 1000, 1ull));
	curl.easy_setopt(easy, CURLOPT_FRESH_CONNECT, (long)options->fresh);
	curl.easy_setopt(easy, CURLOPT_FORBID_REUSE, (long)options->fresh);
}

static void set_peer(struct http_request *request, const struct http_options *options)
{
	if (options->address) {
		_cleanup_free_ char *rule = xasprintf(
			strchr(options->address, ':') ? "::[%s]:" : "::%s:", options->address);

		request->connect_to = curl.slist_append(NULL, rule);
		if (!request->connect_to)
			mem_exhausted();
		curl.easy_setopt(request->easy, CURLOPT_CONNECT_TO, request->connect_to);
	}
	if (options->unverified) {
		curl.easy_setopt(request->easy, CURLOPT_SSL_VERIFYPEER, 0L);
		curl.easy_setopt(request->easy, CURLOPT_SSL_VERIFYHOST, 0L);
	}
}

int http_start(struct http *http, const struct http_options *options, struct http_request **ret)
{
	const bool allows_tls = options->external || options->unverified;
	struct http_request *request;

	if ((!str_starts(options->url, "http://") &&
	     !(allows_tls && str_starts(options->url, "https://"))) ||
	    strlen(options->url) > URL_MAX)
		return -EINVAL;
	request = xcalloc(1, sizeof(*request));
	request->http = http;
	request->max = options->max ? options->max : HTTP_ANSWER_MAX;
	request->on_body = options->on_body;
	request->done = options->done;
	request->userdata = options->userdata;
	request->answer.secret = true;
	request->easy = curl.easy_init();
	if (!request->easy)
		mem_exhausted();
	LIST_INSERT_HEAD(&http->requests, request, link);
	if (options->idle_usec) {
		request->idle_usec = options->idle_usec;
		request->idle = timer_new(http->loop, on_idle, request);
		timer_arm(request->idle, options->idle_usec);
	}
	curl.easy_setopt(request->easy, CURLOPT_PRIVATE, request);
	curl.easy_setopt(request->easy, CURLOPT_URL, options->url);
	curl.easy_setopt(request->easy, CURLOPT_PROTOCOLS_STR, allows_tls ? "http,https" : "http");
	/* Do not normalise the path: an image name that contains /../ would address a different
	 * endpoint. */
	curl.easy_setopt(request->easy, CURLOPT_PATH_AS_IS, 1l);
	if (options->external) {
		curl.easy_setopt(request->easy, CURLOPT_USERAGENT, "Ployz");
		/* Otherwise a request that times out waits for its lookup, and blocks the loop. */
		curl.easy_setopt(request->easy, CURLOPT_QUICK_EXIT, 1l);
	} else {
		/* Proxies from the environment must not be used for local services. */
		curl.easy_setopt(request->easy, CURLOPT_PROXY, "");
	}
	curl.easy_setopt(request->easy, CURLOPT_NOSIGNAL, 1l);
	curl.easy_setopt(request->easy, CURLOPT_ERRORBUFFER, request->text);
	curl.easy_setopt(request->easy, CURLOPT_WRITEFUNCTION, on_body);
	curl.easy_setopt(request->easy, CURLOPT_WRITEDATA, request);
	set_peer(request, options);
	set_request(request, options);
	if (http->inside) {
		deferred_schedule(http->later);
	} else {
		request->added = true;
		if (curl.multi_add_handle(http->multi, request->easy) != CURLM_OK)
			mem_exhausted();
	}
	if (ret)
		*ret = request;
	return 0;
}

void http_cancel(struct http_request *request)
{
	if (!request || request->ending)
		return;
	if (!request->http->inside) {
		request_free(request);
		return;
	}
	request->cancelled = true;
	deferred_schedule(request->http->later);
}

void http_resume(struct http_request *request)
{
	CURLcode code;

	if (request->idle)
		timer_arm(request->idle, request->idle_usec);
	/* curl passes the paused chunk to on_body inside this call. */
	code = curl.easy_pause(request->easy, CURLPAUSE_CONT);
	if (code != CURLE_OK && !request->cancelled) {
		request->ended = true;
		deferred_schedule(request->http->later);
	}
}

char *http_escape(const char *s, const char *keep)
{
	struct strbuf out = STRBUF_INIT;

	for (; *s; s++) {
		unsigned char c = (unsigned char)*s;

		if ((c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
		    strchr("-._~", c) || (keep && strchr(keep, c)))
			strbuf_add(&out, s, 1);
		else
			strbuf_printf(&out, "%%%02X", c);
	}
	return strbuf_steal(&out);
}

/* Runs libmicrohttpd in the session's loop, and turns its callbacks into requests and streams. */
#include <netinet/in.h>
#include <sys/queue.h>

#include "ployzctl/core/mhd.h"
#include "ployzctl/report/web/web.h"

#define CONNECTIONS_MAX 64U
#define IDLE_S 10U /* for a client that stalls; a suspended connection has no limit */
#define BLOCK_BYTES 65536

struct web {
	struct mhd mhd;
	int listener; /* until the daemon owns it */
	struct MHD_Daemon *daemon;
	sd_event_source *source;
	struct timer *timer;
	web_fn fn;
	void *userdata;
	LIST_HEAD(, web_request) requests;
};

struct web_request {
	LIST_ENTRY(web_request) entry;
	struct web *web;
	struct MHD_Connection *connection;
	const char *method, *path;
	bool served, suspended, aborted;
	struct strbuf backlog;
	size_t sent; /* of `backlog` */
	loop_fn closed;
	void *userdata;
};

/* The pages of other sites must neither embed nor read a response. */
static const char *const common_headers[][2] = {
	{ "Content-Security-Policy",
	  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
	  "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
	  "require-trusted-types-for 'script'" },
	{ "Cross-Origin-Resource-Policy", "same-origin" },
	{ "Cross-Origin-Opener-Policy", "same-origin" },
	{ "X-Content-Type-Options", "nosniff" },
	{ "Referrer-Policy", "no-referrer" },
	{ "Cache-Control", "no-store" },
	{ "Allow", "GET" },
};

/* --- requests */

const char *web_method(const struct web_request *request)
{
	return request->method;
}

const char *web_path(const struct web_request *request)
{
	return request->path;
}

struct search {
	const char *name;
	char **values;
};

static enum MHD_Result collect(void *userdata, _unused_ enum MHD_ValueKind kind, const char *key,
			       const char *value)
{
	struct search *search = userdata;

	if (strcasecmp(key, search->name) == 0)
		strv_push(&search->values, xstrdup(value ?: ""));
	return MHD_YES;
}

static char **values_of(const struct web_request *request, enum MHD_ValueKind kind,
			const char *name)
{
	struct search search = { name, NULL };

	request->web->mhd.get_connection_values(request->connection, kind, collect, &search);
	return search.values;
}

char **web_headers(const struct web_request *request, const char *name)
{
	return values_of(request, MHD_HEADER_KIND, name);
}

char **web_arguments(const struct web_request *request, const char *name)
{
	return values_of(request, MHD_GET_ARGUMENT_KIND, name);
}

/* --- responses */

static void suspend(struct web_request *request)
{
	request->suspended = true;
	request->web->mhd.suspend_connection(request->connection);
}

static void resume(struct web_request *request)
{
	if (!request->suspended)
		return;
	request->suspended = false;
	request->web->mhd.resume_connection(request->connection);
	timer_arm(request->web->timer, 0);
}

/* If this fails, the library closes the connection for lack of a response. */
static void queue(struct web_request *request, unsigned status, const char *type,
		  struct MHD_Response *response)
{
	const struct mhd *mhd = &request->web->mhd;

	if (!response)
		mem_exhausted();
	mhd->add_response_header(response, "Content-Type", type);
	for (size_t i = 0; i < ARRAY_SIZE(common_headers); i++)
		mhd->add_response_header(response, common_headers[i][0], common_headers[i][1]);
	mhd->queue_response(request->connection, status, response);
	mhd->destroy_response(response);
	resume(request);
}

void web_respond(struct web_request *request, unsigned status, const char *type, const char *body)
{
	request->closed = NULL;
	queue(request, status, type,
	      request->web->mhd.create_response_from_buffer(strlen(body), (void *)body,
							    MHD_RESPMEM_MUST_COPY));
}

void web_defer(struct web_request *request, loop_fn closed, void *userdata)
{
	request->closed = closed;
	request->userdata = userdata;
	suspend(request);
}

size_t web_backlog(const struct web_request *request)
{
	return request->backlog.size - request->sent;
}

static ssize_t read_backlog(void *userdata, _unused_ uint64_t position, char *to, size_t room)
{
	struct web_request *request = userdata;
	const size_t size = MIN2(room, web_backlog(request));

	if (request->aborted)
		return MHD_CONTENT_READER_END_WITH_ERROR;
	if (!size) {
		suspend(request);
		return 0;
	}
	memcpy(to, request->backlog.text + request->sent, size);
	request->sent += size;
	if (request->sent > web_backlog(request)) {
		strbuf_consume(&request->backlog, request->sent);
		request->sent = 0;
	}
	return (ssize_t)size;
}

void web_stream(struct web_request *request, const char *type, loop_fn closed, void *userdata)
{
	request->closed = closed;
	request->userdata = userdata;
	queue(request, MHD_HTTP_OK, type,
	      request->web->mhd.create_response_from_callback(MHD_SIZE_UNKNOWN, BLOCK_BYTES,
							      read_backlog, request, NULL));
}

void web_write(struct web_request *request, const char *text)
{
	if (request->aborted)
		return;
	strbuf_puts(&request->backlog, text);
	resume(request);
}

void web_abort(struct web_request *request)
{
	request->aborted = true;
	request->sent = 0;
	strbuf_clear(&request->backlog);
	resume(request);
}

void web_abandon(struct web_request *request)
{
	request->closed = NULL;
	web_abort(request);
}

/* --- the library's callbacks */

/* The first call has only the headers. A response to it would close the connection. */
static enum MHD_Result on_request(void *userdata, struct MHD_Connection *connection,
				  const char *path, const char *method,
				  _unused_ const char *version, _unused_ const char *upload,
				  size_t *upload_size, void **state)
{
	struct web *web = userdata;
	struct web_request *request = *state;

	if (!request) {
		*state = request = xmalloc(sizeof(*request));
		*request = (struct web_request){
			.web = web, .connection = connection, .method = method, .path = path
		};
		LIST_INSERT_HEAD(&web->requests, request, entry);
	} else if (*upload_size) {
		*upload_size = 0;
	} else if (request->served) {
		return MHD_NO;
	} else {
		request->served = true;
		web->fn(request, web->userdata);
	}
	return MHD_YES;
}

static void on_completed(_unused_ void *userdata, _unused_ struct MHD_Connection *connection,
			 void **state, _unused_ enum MHD_RequestTerminationCode code)
{
	struct web_request *request = steal(*state);

	if (!request)
		return;
	request->aborted = true;
	if (request->closed)
		request->closed(request->userdata);
	LIST_REMOVE(request, entry);
	strbuf_clear(&request->backlog);
	free(request);
}

/* --- the server */

static void run(void *userdata)
{
	struct web *web = userdata;
	MHD_UNSIGNED_LONG_LONG msec = 0;

	web->mhd.run(web->daemon);
	if (web->mhd.get_timeout(web->daemon, &msec) == MHD_YES)
		timer_arm_within(web->timer, msec * 1000);
}

static int on_ready(_unused_ sd_event_source *source, _unused_ int fd, _unused_ uint32_t events,
		    void *userdata)
{
	run(userdata);
	return 0;
}

int web_listen(struct address *address)
{
	_cleanup_close_ int fd =
		socket(address->socket.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct sockaddr *name = (struct sockaddr *)&address->socket;
	struct sockaddr_in any = *(struct sockaddr_in *)&address->socket;

	/* The launcher has chosen the port, and the address stays the one that browsers name. */
	any.sin_addr.s_addr = htonl(INADDR_ANY);
	if (name->sa_family == AF_INET && programs_in_container())
		name = (struct sockaddr *)&any;
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)) < 0 ||
	    bind(fd, name, address->length) < 0 || listen(fd, SOMAXCONN) < 0 ||
	    getsockname(fd, name, &address->length) < 0)
		return -errno;
	return fd_steal(&fd);
}

int web_new(struct address *address, struct web **ret, struct failure *failure)
{
	_cleanup_(web_freep) struct web *web = xcalloc(1, sizeof(*web));
	_cleanup_free_ char *name = address_format(address);
	int r = 0;

	web->listener = web_listen(address);
	if (web->listener < 0)
		return failure_set(failure, FAILURE_INVALID, "choose another address or port",
				   "cannot listen on %s: %s", name, strerror(-web->listener));
	r = mhd_load(&web->mhd, failure);
	if (r == 0)
		*ret = steal(web);
	return r;
}

int web_start(struct web *web, sd_event *loop, web_fn fn, void *userdata, struct failure *failure)
{
	const union MHD_DaemonInfo *info = NULL;
	int r = 0;

	web->fn = fn;
	web->userdata = userdata;
	web->timer = timer_new(loop, run, web);
	web->daemon = web->mhd.start_daemon(
		MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, on_request, web,
		MHD_OPTION_LISTEN_SOCKET, fd_steal(&web->listener), MHD_OPTION_CONNECTION_LIMIT,
		CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S, MHD_OPTION_NOTIFY_COMPLETED,
		on_completed, NULL, MHD_OPTION_END);
	if (web->daemon)
		info = web->mhd.get_daemon_info(web->daemon, MHD_DAEMON_INFO_EPOLL_FD);
	r = info ? sd_event_add_io(loop, &web->source, info->epoll_fd, EPOLLIN, on_ready, web)
		 : -(errno ?: EIO);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, NEXT_REPEAT,
				   "cannot start the HTTP server: %s", strerror(-r));
	/* The library adds its socket to that descriptor in the first run. */
	run(web);
	return 0;
}

int web_serve(struct ployzctl *ctl, web_work_fn work, void *userdata)
{
	uint64_t usec = 0;

	terminal_status_enable(NULL);
	while (work(userdata, &usec) == 0)
		if (await_turn(ctl, usec) < 0)
			break;
	return ctl->signalled ? EXIT_DONE : ctl->exit_code;
}

void web_free(struct web *web)
{
	struct web_request *request = NULL;

	if (!web)
		return;
	/* The library must not be stopped with a suspended connection. */
	LIST_FOREACH (request, &web->requests, entry)
		web_abort(request);
	sd_event_source_disable_unref(web->source);
	if (web->daemon)
		web->mhd.stop_daemon(web->daemon);
	if (web->listener >= 0)
		close(web->listener);
	timer_free(web->timer);
	free(web);
}

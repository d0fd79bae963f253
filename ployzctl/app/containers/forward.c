/* `ployzctl port-forward`: passes the connections to local ports on to an instance. */
#include <sys/queue.h>
#include <sys/resource.h>

#include "lib/base/address.h"
#include "lib/base/splicer.h"
#include "ployzctl/app/containers/containers.h"
#include "ployzctl/client/attach/attach.h"

#define LOOPBACK "127.0.0.1"
#define SAME_PORT (-1)

struct listener {
	struct forwarding *forwarding;
	const char *name; /* of the service's port, or its number */
	int64_t local;	  /* 0: any free port; or SAME_PORT */
	int64_t port;
	int fd;
	sd_event_source *source;
};
struct connection {
	LIST_ENTRY(connection) link;
	struct splicer *splicer;
};
struct forwarding {
	struct ployzctl *ctl;
	struct replica replica;
	struct listener *listeners;
	size_t n_listeners;
	LIST_HEAD(, connection) connections;
	bool ready; /* a listener has a connection */
};

static void connection_free(void *userdata)
{
	struct connection *connection = userdata;

	LIST_REMOVE(connection, link);
	splicer_free(connection->splicer);
	free(connection);
}

static void forwarding_clear(struct forwarding *forwarding)
{
	for (struct connection *at = LIST_FIRST(&forwarding->connections), *next; at; at = next) {
		next = LIST_NEXT(at, link);
		connection_free(at);
	}
	for (size_t i = 0; i < forwarding->n_listeners; i++) {
		sd_event_source_disable_unref(forwarding->listeners[i].source);
		closep(&forwarding->listeners[i].fd);
	}
	free(forwarding->listeners);
	replica_clear(&forwarding->replica);
}

/* --- connections */

static int open_stream(const struct listener *listener, int64_t port, struct failure *failure)
{
	struct attach_port request = { .port = port };

	return replica_open(listener->forwarding->ctl, &listener->forwarding->replica,
			    SUBJECT_AGENT_FORWARD, &request.target, NULL, failure);
}

/* A deploy may have replaced the instances. */
static int open_current(const struct listener *listener, struct failure *failure)
{
	_cleanup_(failure_clear) struct failure unread = FAILURE_INIT;
	struct replica *replica = &listener->forwarding->replica;
	const int64_t revision = replica->head->revision;
	int stream = open_stream(listener, listener->port, failure);

	if (stream >= 0 || !failure_is_set(failure))
		return stream;
	replica_read(listener->forwarding->ctl, replica, &unread);
	return replica->head->revision == revision ? stream
						   : open_stream(listener, listener->port, failure);
}

/* Returns 0 or a negative errno; a failure in the cluster is printed. */
static int serve(const struct listener *listener)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_close_ int local = accept4(listener->fd, NULL, NULL, SOCK_CLOEXEC);
	struct connection *connection;
	int stream, r;

	if (local < 0)
		return errno == EAGAIN || errno == ECONNABORTED ? 0 : -errno;
	stream = open_current(listener, &failure);
	if (failure_is_set(&failure))
		session_report(&failure);
	if (stream < 0)
		return 0;
	connection = xcalloc(1, sizeof(*connection));
	LIST_INSERT_HEAD(&listener->forwarding->connections, connection, link);
	r = splicer_new(listener->forwarding->ctl->loop, fd_steal(&local), stream, connection_free,
			connection, &connection->splicer);
	if (r < 0)
		connection_free(connection);
	return r;
}

/* Open connections keep flowing while a new one waits for its ticket. */
static int serve_all(struct forwarding *forwarding)
{
	terminal_status_enable(NULL);
	while (await_flag(forwarding->ctl, &forwarding->ready) == 0) {
		forwarding->ready = false;
		for (size_t i = 0; i < forwarding->n_listeners && !forwarding->ctl->signalled;
		     i++) {
			int r = serve(&forwarding->listeners[i]);

			if (r < 0) {
				session_refuse(FAILURE_FAILED, "close other connections",
					       "cannot forward a connection: %s", strerror(-r));
				await_pause(forwarding->ctl, POLL_USEC);
			}
			sd_event_source_set_enabled(forwarding->listeners[i].source, SD_EVENT_ON);
		}
	}
	return await_report(forwarding->ctl, NULL);
}

/* --- listeners */

static int on_ready(sd_event_source *source, _unused_ int fd, _unused_ uint32_t events,
		    void *userdata)
{
	struct forwarding *forwarding = userdata;

	forwarding->ready = true;
	return sd_event_source_set_enabled(source, SD_EVENT_OFF);
}

/* The socket is made before the session enters the network of a lab machine. */
static int add_listener(struct forwarding *forwarding, const char *word, struct failure *failure)
{
	struct listener *listener = array_add(forwarding->listeners, forwarding->n_listeners);
	const char *colon = strchr(word, ':');
	_cleanup_free_ char *local = xstrndup(word, colon ? (size_t)(colon - word) : 0);

	*listener = (struct listener){
		.forwarding = forwarding,
		.name = colon ? colon + 1 : word,
		.local = colon ? 0 : SAME_PORT,
		.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
	};
	if ((*local && int_parse(local, 0, UINT16_MAX, &listener->local) < 0) ||
	    (!name_valid(listener->name) &&
	     int_parse(listener->name, 1, UINT16_MAX, &listener->port) < 0))
		return failure_set(failure, FAILURE_INVALID,
				   "write PORT or LOCAL:PORT, such as 15432:5432",
				   "cannot forward '%s': it is not a port", word);
	return 0;
}

static int find_port(struct listener *listener, struct failure *failure)
{
	const struct replica *replica = &listener->forwarding->replica;
	const struct port *port = head_service_port(
		head_service(replica->head, replica->target.name), listener->name);

	if (port && port->protocol == PROTOCOL_TCP)
		listener->port = port->port;
	if (!listener->port)
		return failure_set(
			failure, FAILURE_NOT_FOUND, "write the port's number",
			"cannot forward port %s: service %s/%s has no TCP port of that name",
			listener->name, replica->target.ns, replica->target.name);
	if (listener->local == SAME_PORT)
		listener->local = listener->port;
	return 0;
}

static int listen_locally(struct listener *listener, struct failure *failure)
{
	_cleanup_free_ char *hint = xasprintf("write :%s to get a free port", listener->name);
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)listener->local),
		.sin_addr.s_addr = htonl(programs_in_container() ? INADDR_ANY : INADDR_LOOPBACK)
	};
	socklen_t size = sizeof(address);
	const int on = 1;
	int r;

	if (setsockopt(listener->fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
	    bind(listener->fd, (struct sockaddr *)&address, size) < 0 ||
	    listen(listener->fd, SOMAXCONN) < 0 ||
	    getsockname(listener->fd, (struct sockaddr *)&address, &size) < 0)
		r = -errno;
	else
		r = sd_event_add_io(listener->forwarding->ctl->loop, &listener->source,
				    listener->fd, EPOLLIN, on_ready, listener->forwarding);
	if (r < 0)
		return failure_set(failure, FAILURE_FAILED, hint,
				   "cannot listen on " LOOPBACK ":%lld: %s",
				   (long long)listener->local, strerror(-r));
	listener->local = ntohs(address.sin_port);
	return 0;
}

/* A request for port 0 shows at once whether the operator may use a running instance. */
static int begin(struct forwarding *forwarding, struct failure *failure)
{
	const struct replica *replica = &forwarding->replica;
	_cleanup_close_ int trial = open_stream(forwarding->listeners, 0, failure);
	int r = MIN2(trial, 0);

	for (size_t i = 0; r == 0 && i < forwarding->n_listeners; i++)
		r = find_port(&forwarding->listeners[i], failure)
			    ?: listen_locally(&forwarding->listeners[i], failure);
	for (size_t i = 0; r == 0 && i < forwarding->n_listeners; i++) {
		const json_int_t local = forwarding->listeners[i].local,
				 port = forwarding->listeners[i].port;

		if (forwarding->ctl->options.json)
			session_json_value(json_pack("{s:s, s:I, s:I}", "address", LOOPBACK,
						     "local", local, "port", port));
		else
			terminal_line(stdout, "forwarding " LOOPBACK ":%lld to port %lld of %s/%s",
				      local, port, replica->target.ns, replica->target.name);
	}
	fflush(stdout);
	return r;
}

int verb_port_forward(struct ployzctl *ctl, const struct command *command)
{
	char *const *words = command->words;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(forwarding_clear) struct forwarding forwarding = { .ctl = ctl };
	struct rlimit files;
	int r = target_parse(words[0], TARGET_REPLICA, &forwarding.replica.target, &failure);

	for (char *const *word = words + 1; r == 0 && *word; word++)
		r = add_listener(&forwarding, *word, &failure);
	if (r < 0)
		return session_report(&failure);
	/* Each connection takes six descriptors. */
	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		setrlimit(RLIMIT_NOFILE, &(struct rlimit){ files.rlim_max, files.rlim_max });
	r = session_open(ctl) ?: begin(&forwarding, &failure);
	return r < 0 ? await_report(ctl, &failure) : r ?: serve_all(&forwarding);
}

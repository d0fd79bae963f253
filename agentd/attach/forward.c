/* Connects to a port of an instance, and joins that connection with the stream of a ticket. */
#include "agentd/agentd.h"

#include "lib/base/address.h"
#include "lib/base/splicer.h"

#define CONNECT_USEC (3 * 1000000ull)

struct forward {
	LIST_ENTRY(forward) link;
	struct agentd *agentd;
	char *ns;
	struct bus_call *call; /* NULL once it is answered */
	int fd;		       /* to the instance, until the splicer has it */
	sd_event_source *connecting;
	struct timer *limit;
	struct splicer *splicer;
	struct authority *authority;
};

static void forward_free(void *userdata)
{
	struct forward *forward = userdata;

	LIST_REMOVE(forward, link);
	if (forward->call)
		bus_call_drop(forward->call);
	tickets_revoke(forward->agentd->tickets, forward);
	sd_event_source_disable_unref(forward->connecting);
	closep(&forward->fd);
	timer_free(forward->limit);
	splicer_free(forward->splicer);
	authority_free(forward->authority);
	free(forward->ns);
	free(forward);
}

void forward_free_all(struct agentd *agentd)
{
	for (struct forward *at = LIST_FIRST(&agentd->attachments.forwards), *next; at; at = next) {
		next = LIST_NEXT(at, link);
		forward_free(at);
	}
}

static void refuse(struct forward *forward, int error)
{
	const struct attach_port *request = bus_call_request(forward->call);

	bus_call_failf(steal(forward->call), FAILURE_NOT_READY,
		       error == -EMFILE ? "close other forwarded connections"
					: "check that the service listens there on all addresses",
		       "cannot connect to port %lld of %s: %s", (long long)request->port,
		       request->target.instance, strerror(-error));
	forward_free(forward);
}

static void on_revoked(_unused_ const struct failure *failure, void *userdata)
{
	forward_free(userdata);
}

static void on_limit(void *userdata)
{
	struct forward *forward = userdata;

	if (forward->call)
		refuse(forward, -ETIMEDOUT);
	else
		forward_free(forward);
}

static void on_client(int fd, void *userdata)
{
	struct forward *forward = userdata;
	int r;

	if (forward->fd < 0) {
		close(fd);
		forward_free(forward);
		return;
	}
	r = splicer_new(forward->agentd->daemon->loop, fd, fd_steal(&forward->fd), forward_free,
			forward, &forward->splicer);
	timer_disarm(forward->limit);
	if (r == 0)
		return;
	log_errno(LOG_WARNING, r, "cannot forward a connection to namespace %s", forward->ns);
	forward_free(forward);
}

static void invite(struct forward *forward)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct ticket ticket;

	if (tickets_issue(forward->agentd->tickets, on_client, forward, &ticket, &failure) < 0) {
		bus_call_fail(steal(forward->call), &failure);
		forward_free(forward);
		return;
	}
	bus_call_ok(steal(forward->call), &(struct attached){ .ticket = &ticket });
	codec_clear(&ticket_schema, &ticket);
	timer_arm(forward->limit, TICKET_USEC);
}

static int on_connected(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
			void *userdata)
{
	struct forward *forward = userdata;
	socklen_t size = sizeof(int);
	int error = 0;

	sd_event_source_disable_unref(steal(forward->connecting));
	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0 || error)
		refuse(forward, error ? -error : -errno);
	else
		invite(forward);
	return 0;
}

static int connect_to(struct forward *forward, const struct control *control, int port)
{
	const bool on_host = control->service && control->service->host_network;
	const char *host = on_host ? "127.0.0.1" : control->fact->address;
	const struct forward *other;
	struct address address;
	size_t count = 0;

	LIST_FOREACH (other, &forward->agentd->attachments.forwards, link)
		count += streq(other->ns, forward->ns);
	if (count > FORWARDS_MAX)
		return -EMFILE;
	if (!host || address_parse(host, port, &address) < 0)
		return -EHOSTUNREACH;
	forward->fd = address_connect(&address);
	if (forward->fd < 0)
		return forward->fd;
	return sd_event_add_io(forward->agentd->daemon->loop, &forward->connecting, forward->fd,
			       EPOLLOUT, on_connected, forward);
}

void forward_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct attach_port *port = request;
	struct agentd *agentd = userdata;
	const struct control *control = target_find(agentd, call, "connect to", true);
	struct forward *forward;
	int r;

	if (!control)
		return;
	forward = xmalloc(sizeof(*forward));
	*forward = (struct forward){ .agentd = agentd,
				     .ns = xstrdup(port->target.ns),
				     .call = call,
				     .fd = -1,
				     .limit = timer_new(agentd->daemon->loop, on_limit, forward) };
	forward->authority = authority_new(agentd->daemon, call, on_revoked, forward);
	LIST_INSERT_HEAD(&agentd->attachments.forwards, forward, link);
	timer_arm(forward->limit, CONNECT_USEC);
	if (!port->port) {
		invite(forward);
		return;
	}
	target_log(&port->target, "connects to port %lld of %s", (long long)port->port,
		   port->target.instance);
	r = connect_to(forward, control, (int)port->port);
	if (r < 0)
		refuse(forward, r);
}

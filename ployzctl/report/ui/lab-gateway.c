/* Passes connections from this computer to the gateway of a lab's machine. A browser takes every
 * host below .localhost for this computer, where that gateway does not listen. */
#include "lib/base/splicer.h"
#include "ployzctl/report/ui/ui.h"

struct visit {
	LIST_ENTRY(visit) entry;
	struct lab_port *port;
	int socket;
	struct bus_request *request; /* for the gateway's address */
	struct splicer *splicer;
};

static void visit_free(void *userdata)
{
	struct visit *visit = userdata;

	LIST_REMOVE(visit, entry);
	bus_request_cancel(visit->request);
	splicer_free(visit->splicer);
	closep(&visit->socket);
	free(visit);
}

/* The browser reports a connection that is closed. */
static void on_routes(const struct failure *failure, void *answer, void *userdata)
{
	const struct route_list *list = answer;
	struct visit *visit = userdata;
	const char *listens = nullptr;
	struct address address;
	int gateway = -1;

	visit->request = nullptr;
	if (!failure)
		listens = visit->port->is_tls ? list->https : list->http;
	if (listens && address_parse(listens, ADDRESS_PORT_REQUIRED, &address) == 0)
		gateway = address_connect(&address);
	if (gateway < 0 || splicer_new(visit->port->ctl->loop, fd_steal(&visit->socket), gateway,
				       visit_free, visit, &visit->splicer) < 0)
		visit_free(visit);
}

static int on_connection(_unused_ sd_event_source *source, int listener, _unused_ uint32_t events,
			 void *userdata)
{
	_cleanup_close_ int fd = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
	struct lab_port *port = userdata;
	struct visit *visit = nullptr;

	if (fd < 0 || !port->ctl->bus)
		return 0;
	visit = xmalloc(sizeof(*visit));
	*visit = (struct visit){ .port = port, .socket = fd_steal(&fd) };
	LIST_INSERT_HEAD(&port->visits, visit, entry);
	bus_ask(port->ctl->bus, SUBJECT_ROUTED_ROUTES, port->ctl->local,
		&(struct routes_request){ .brief = true }, REQUEST_USEC, on_routes, visit,
		&visit->request);
	return 0;
}

int lab_port_open(struct lab_port *port, bool is_tls)
{
	struct address address;
	const int fd = address_parse("127.0.0.1", 0, &address) ?: web_listen(&address);

	if (fd >= 0)
		*port = (struct lab_port){
			.is_tls = is_tls,
			.listener = fd,
			.number = ntohs(((struct sockaddr_in *)&address.socket)->sin_port)
		};
	return MIN2(fd, 0);
}

int lab_port_serve(struct lab_port *port, struct ployzctl *ctl)
{
	port->ctl = ctl;
	return sd_event_add_io(ctl->loop, &port->source, port->listener, EPOLLIN, on_connection,
			       port);
}

void lab_port_end_visits(struct lab_port *port)
{
	for (struct visit *at = LIST_FIRST(&port->visits), *next = nullptr; at; at = next) {
		next = LIST_NEXT(at, entry);
		visit_free(at);
	}
}

void lab_port_close(struct lab_port *port)
{
	lab_port_end_visits(port);
	sd_event_source_disable_unref(port->source);
	if (port->number)
		closep(&port->listener);
	*port = (struct lab_port){};
}

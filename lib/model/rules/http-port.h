/* Decides which TCP ports of a service speak plain HTTP/1, and may therefore get `GET /`, and
 * judges the answers. */
#ifndef PLOYZ_MODEL_HTTP_PORT_H
#define PLOYZ_MODEL_HTTP_PORT_H

#include "lib/model/manifest/manifest.h"

enum http_evidence {
	HTTP_DECLARED, /* only an HTTP route counts */
	HTTP_GUESSED,  /* without such a route, a usual port number of web servers counts too */
};

/* Returns the port to which the gateway forwards a route, or NULL, as for a redirect. */
const struct port *service_route_port(const struct service *service,
				      const struct route_spec *route);
/* Returns the first HTTP route that is forwarded to this port number, or NULL. */
const struct http_route *port_http_route(const struct service *service, int64_t number);
bool port_speaks_http(const struct service *service, int64_t number, enum http_evidence evidence);
/* Returns the Host (borrowed) of a request for the page on this port, or NULL if the port does not
 * even seem to speak HTTP. */
const char *port_page_host(const struct service *service, int64_t number);
/* Returns the first port with a page that a route or `publish` offers to clients, or 0. A port with
 * an HTTP route comes before a guess. */
int64_t service_page_port(const struct service *service);

/* The status of a page that was not requested. That of one without an answer is 0. */
constexpr int64_t PAGE_UNKNOWN = -1;
constexpr int64_t PAGE_WORKED = 200; /* stands for any status for which page_works() holds */

/* The answers to `GET /` on a port, before and after a change. */
struct page_change {
	const struct service *service;
	int64_t port;
	int64_t before, status;
	bool is_same_code; /* so that the page cannot have got a login, or have moved */
};
bool page_works(int64_t status);
/* Returns how the change has broken the page, such as `does not answer GET / on port 80`, or NULL.
 * A page may repeat its earlier error, other than 502 to 504. The caller owns the result. */
char *page_fault(const struct page_change *change);

#endif

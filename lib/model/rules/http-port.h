/* Decides which TCP ports of a service speak plain HTTP/1, and may therefore get `GET /`. */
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
/* Returns why this answer to `GET /` shows that the site does not work, or NULL. A `status` of 0
 * means no answer. The caller owns the result. */
char *port_page_fault(const struct service *service, int64_t port, int64_t status);

#endif

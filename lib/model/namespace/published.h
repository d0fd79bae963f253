/* The published ports of services with their machines, for plans and reports. */
#ifndef PLOYZ_MODEL_PUBLISHED_H
#define PLOYZ_MODEL_PUBLISHED_H

#include "lib/model/namespace/namespace.h"

/* A host port of a service, or a range of consecutive ones. */
struct published_port {
	char *ns, *service;
	int64_t port;
	int64_t last; /* the end of a range; 0 for a single port */
	int protocol;
	char *address;	   /* NULL: agentd's default address; in this case `loopback` is set */
	bool loopback;	   /* only programs on the machine can connect */
	char *label;	   /* such as `9987/udp` or `127.0.0.1:5432/tcp (loopback)` */
	char **machines;   /* sorted; after published_compare(), they are those after the change */
	char **from, **to; /* set by published_compare(): the machines that lose and get the port */
};
DEFINE_MODEL(published_port);
struct published_ports {
	struct published_port *ports;
	size_t n_ports;
};
void published_clear(struct published_ports *list);
/* Returns the ports on `machine`, or all if it is NULL, as a JSON array. */
json_t *published_json(const struct published_ports *list, const char *machine);

/* Adds the ports that a service has on these machines. Adds nothing if either is NULL. */
void published_add(struct published_ports *list, const char *ns, const struct service *service,
		   char *const *machines);
/* Adds the ports of a committed service on the machines of its slots, except those on `lost`.
 * Adds nothing if the manifest is NULL. */
void published_add_committed(struct published_ports *list, const struct manifest *manifest,
			     const struct head_service *service, char *const *lost);
/* Sets `from` and `to` of the ports in `after`, and adds those that only `before` has. Both lists
 * are of one namespace. */
void published_compare(struct published_ports *after, const struct published_ports *before);

/* Returns "9987/udp to voice on machine m1". After a change, it also names the machines that lose
 * the port. The caller owns the text. */
char *published_text(const struct published_port *port);

#endif

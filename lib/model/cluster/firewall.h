/* What a host's own firewall must let through for Ployz, and the commands that permit it. */
#ifndef PLOYZ_FIREWALL_H
#define PLOYZ_FIREWALL_H

#include "lib/codec/codec.h"
#include "lib/model/problem/problem.h"

enum firewall_path {
	FIREWALL_LOOKUP,      /* from containers to the resolver */
	FIREWALL_MESH,	      /* from other machines to this one */
	FIREWALL_FROM_BRIDGE, /* from containers to other containers */
	FIREWALL_TO_BRIDGE,   /* from other machines to containers */
	FIREWALL_PATHS,
};
enum firewall_tool { FIREWALL_UFW, FIREWALL_FIREWALLD };
extern const char *const firewall_tool_names[];
struct firewall_links {
	const char *bridge;
	const char *mesh; /* NULL: there is no mesh */
	bool docker;	  /* the bridge is Docker's */
};

/* Returns the command that permits the path, as words that are separated by single spaces. For
 * firewalld, it changes only the running configuration. The caller frees the result. */
char *firewall_rule(enum firewall_tool tool, enum firewall_path path,
		    const struct firewall_links *links);
/* Likewise, the command that opens a port of the machine to everyone. */
char *firewall_port_rule(enum firewall_tool tool, int64_t port, const char *protocol);
/* Whether ufw is enabled on this machine. */
bool firewall_ufw_is_enabled(void);

/* agentd.firewall */
enum firewall_purpose {
	FIREWALL_FOR_DOCTOR,   /* the ports that the gateway serves now */
	FIREWALL_FOR_SETUP,    /* the ports of HTTP, HTTPS and the mesh */
	FIREWALL_FOR_TAKEOVER, /* the ports of the request's routes */
};
struct firewall_request {
	enum firewall_purpose purpose;
	bool http, tls;
	char **listens; /* the ports of tcp routes */
};
DEFINE_MODEL(firewall_request);
#define FIREWALL_MESH_OBJECT "mesh" /* objects of the problem firewall-drops */
#define FIREWALL_TO_BRIDGE_OBJECT "to-bridge"
struct firewall_report {
	char **problems; /* `WHAT; NEXT STEP` for each kind of packet that was dropped */
	char **silent;	 /* machines that neither accept nor refuse a connection through the mesh */
	struct problem_list found; /* `problems` as fields */
	char *untested;		   /* why nothing was tested, or NULL */
	bool has_ports;		   /* false if the test has failed */
	char **unreached;	   /* the ports, such as `80/tcp`, that got no test packets */
	char **bypassed;	   /* for a takeover: the operator's rules in DOCKER-USER */
};
DEFINE_MODEL(firewall_report);
/* Returns why the ports, or some of them, were not tested, or NULL. The caller frees the result. */
char *firewall_report_gap(const struct firewall_report *report);

#endif

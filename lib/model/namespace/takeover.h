/* A Compose project on a machine, and the first deploy that takes its place. */
#ifndef PLOYZ_MODEL_TAKEOVER_H
#define PLOYZ_MODEL_TAKEOVER_H

#include "lib/model/namespace/agent.h"

#define TAKEOVER_ANONYMOUS "anon-" /* begins the name of a volume that no file declares */

struct original {
	char *id, *name, *service;
	char *image, *digest; /* the name with which it was created, and the image's id */
	char *hostname;
	bool running;
	bool starts_at_boot; /* even after a stop, by the restart policy `always` */
	struct pairs mounts; /* target → engine volume, or absolute path */
	char **read_only;    /* the targets of such mounts */
	char *config_files;  /* the paths of its Compose files, separated by commas; or NULL */
	struct host_port *ports;
	size_t n_ports;
	int64_t stage; /* it stops before the lower stages, and starts after them */
};
/* agentd.project answers with all members but `sources` and the stages. */
struct takeover {
	char *machine;
	struct original *containers;
	size_t n_containers;
	struct pairs volumes; /* key in the Compose file → engine volume */
	struct pairs sources; /* volume of the manifest → engine volume, or absolute path */
};
struct project_ref { /* agentd.project */
	char *ns;
};
struct takeover_order { /* agentd.takeover */
	struct agent_command command;
	struct takeover *project; /* NULL: start the containers again */
	bool check;		  /* fail if one of them has been started since their stop */
};
DEFINE_MODEL(original);
DEFINE_MODEL(takeover);
DEFINE_MODEL(project_ref);
DEFINE_MODEL(takeover_order);

size_t takeover_running(const struct takeover *takeover);
/* Whether the port, which no instance has, becomes free when the containers stop. `takeover` may be
 * NULL. */
bool takeover_frees(const struct takeover *takeover, const char *machine,
		    const struct host_port *port);

#endif

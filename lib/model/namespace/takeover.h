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
	char **changed;	     /* the targets at which it sees other files than their source has */
	char *view_error;    /* why that is not known, or NULL */
	char *config_files;  /* the paths of its Compose files, separated by commas; or NULL */
	struct host_port *ports;
	size_t n_ports;
	int64_t stage; /* it stops before the lower stages, and starts after them */
};
/* What the successor of an original would get. Each text is from takeover_hash(). */
struct successor {
	char *id;		    /* of the original */
	struct pairs variables;	    /* an empty text stands for a value that is not known */
	char *entrypoint, *command; /* NULL: it is not compared */
	bool has_visitors;	    /* the findings have `directives` */
};
/* A part of a web server's configuration that concerns the visitor's address. */
struct directive {
	char *file, *name, *value;
};
struct directives {
	struct directive *items;
	size_t count;
};
struct original_findings {
	char *id;
	char **variables; /* the names of those that would change, appear or disappear */
	bool command;	  /* the entry point or the command would change */
	bool image_gone;
	struct directives directives;
};
/* A running container that belongs to neither the project nor Ployz. */
struct neighbour {
	char *name, *image;
	char *directory; /* of its own Compose project, or NULL */
	char *network;	 /* one that it shares with the project, or NULL */
	char **gateways; /* of its networks; connections from the host come from these */
	struct host_port *ports;
	size_t n_ports;
};
struct takeover_findings {
	struct original_findings *originals; /* one for each successor */
	size_t n_originals;
	struct neighbour *neighbours;
	size_t n_neighbours;
};
/* agentd.project answers with all members but `sources` and the stages. */
struct takeover {
	char *machine;
	struct original *containers;
	size_t n_containers;
	struct pairs volumes; /* key in the Compose file → engine volume */
	struct pairs sources; /* volume of the manifest → engine volume, or absolute path */
	struct takeover_findings *findings;
	bool remaps; /* the engine runs with userns-remap */
};
struct project_ref { /* agentd.project */
	char *ns;
	bool check; /* the answer has `findings` */
	struct successor *successors;
	size_t n_successors;
};
struct takeover_order { /* agentd.takeover */
	struct agent_command command;
	struct takeover *project; /* NULL: start the containers again */
	bool check;		  /* fail if one of them has been started since their stop */
};
DEFINE_MODEL(original);
DEFINE_MODEL(successor);
DEFINE_MODEL(directive);
DEFINE_MODEL(original_findings);
DEFINE_MODEL(neighbour);
DEFINE_MODEL(takeover_findings);
DEFINE_MODEL(takeover);
DEFINE_MODEL(project_ref);
DEFINE_MODEL(takeover_order);

/* Returns the hash by which a value, or the words of a command, are compared with those of the
 * container `id`. `words` may be NULL. The caller frees the result. */
char *takeover_hash(const char *id, char *const *words);
size_t takeover_running(const struct takeover *takeover);
/* Whether the port, which no instance has, becomes free when the containers stop. `takeover` may be
 * NULL. */
bool takeover_frees(const struct takeover *takeover, const char *machine,
		    const struct host_port *port);

#endif

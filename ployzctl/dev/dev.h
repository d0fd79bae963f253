/* `ployzctl dev`: what its files share. */
#ifndef PLOYZ_PLOYZCTL_DEV_H
#define PLOYZ_PLOYZCTL_DEV_H

#include "lib/http.h"
#include "lib/ployz.h"
#include "ployzctl/dev/supervise.h"

#define DEV_PODMAN "podman" /* values of --engine for the machines of a lab */
#define DEV_FAKE "fake"
#define DEV_DIR "/var/lib/ployz-dev" /* default directory for root */
#define DEV_CLUSTER "dev"	     /* name of the cluster that it initialises */
#define DEV_SLOW_USEC 5000000ull     /* after this a start reports what it waits for */
#define DEV_PROBLEMS_USEC (3 * 1000000ull) /* normal start-up problems clear sooner */

#define DEV_ID_FILE "etc/credentials/machine" /* in the directory of a machine */

struct dev_config {
	char *dir;
	bool keep;
	bool demo;
	bool help;
	bool keep_store;  /* on the first machine alone */
	int64_t machines; /* 0: this machine alone */
	char *join; /* FIFO with the token of the cluster to join; NULL: a cluster of its own */
	char *operator_; /* with join: credentials of the operator who uses the machine, or NULL */
	char *inside;	 /* path of the network namespace, in a machine of a lab; NULL: in none */
	char *name;
	/* unix:// address, or a program; NULL: $DOCKER_HOST, the default one, or an own one */
	char *engine;
	char *wireguard; /* kind of the mesh's device, as in ployz.conf */
	char *bridge;
	char *network;
	char *subnet;
	int64_t bus_port;
	int64_t leaf_port;  /* 0: 7422 or any that is free */
	int64_t store_port; /* 0: 7423 or any that is free */
	char *gateway_http;
	char *gateway_address;
	char **dns_listen;
	char **forward;
	int64_t log_level;
};

enum dev_phase { DEV_STARTING, DEV_RUNNING, DEV_ENDING, DEV_CLEANING, DEV_ENGINE_ENDING };

struct dev {
	struct dev_config config;
	sd_event *loop;
	enum dev_phase phase;
	int exit_code;
	uint64_t begun_usec;

	/* check.c */
	char *dir;	      /* absolute */
	char *run;	      /* of sockets: short */
	char *secrets;	      /* of opened secrets: in memory */
	char *programs;	      /* directory of the daemons */
	char *engine;	      /* path of the engine's socket */
	bool engine_own;      /* dev started it */
	char *engine_program; /* that dev starts in the place of dockerd, or NULL */
	char *nats_server, *haproxy, *dockerd;
	char **leftovers; /* paths that an own engine makes elsewhere, absent before its start */
	char **made;	  /* paths that this dev has made, parents first; a refusal removes them */
	int lock;
	int *ports; /* sockets that reserve them: see check.c */
	size_t n_ports;

	struct supervise *supervise;
	struct lab *lab;	      /* the machines; NULL: this machine alone */
	char **options;		      /* as they were given, for the machines */
	sd_event_source *requests[3]; /* servers.c */
	bool announced;		      /* the line `ready` was printed */
	struct timer *slow;
	struct http *http;  /* to the engine */
	unsigned http_left; /* requests whose answer is awaited */
	void (*pinged)(struct dev *dev, const char *error);
	json_t *networks; /* of an engine that ran before dev, or NULL */
	void (*cleaned)(struct dev *dev);
	unsigned removed, removed_before; /* containers; when they were last listed */
	char *machine;			  /* id; known once it is prepared */
	unsigned signals;		  /* received; 0 at the end: the start failed */
	bool colour;			  /* names in colours */
};

/* --- check.c: preconditions; each 0, or negative errno with `failure`. */

/* The directory, absolute and made, its lock, and a short directory for sockets. */
int dev_check_dir(struct dev *dev, struct failure *failure);
int dev_check_programs(struct dev *dev, struct failure *failure);
int dev_check_ports(struct dev *dev, struct failure *failure);
/* Reserves a name among the `dev`s of this network namespace, until this one ends. False: another
 * has it. */
bool dev_reserve(struct dev *dev, const char *kind, const char *name);
/* After the engine did not answer: starts an own one when it may. `why` says what was tried. */
int dev_check_engine(struct dev *dev, const char *why, struct failure *failure);

/* --- options.c */

/* Checks the values that only a daemon would refuse. 0, or negative errno with `failure`. */
int dev_check_options(const struct dev_config *config, struct failure *failure);

/* --- network.c */

/* Whether bridge, network and subnet are free, or belong to this directory's machine. 0, or
 * negative errno with `failure`. */
int dev_check_network(struct dev *dev, struct failure *failure);

/* --- previous.c: a `dev` that was killed in the same directory */

/* Waits briefly for the end of the process that the lock file names. */
void dev_previous_await(const char *lock);
/* Waits for the end of its programs, and kills those that hang. 0, or negative errno with
 * `failure`. */
int dev_previous_end(const struct dev *dev, struct failure *failure);

/* --- cleanup.c: files that do not outlive `dev` */

/* Whether cgroups are mounted, without which dockerd does not start. */
bool dev_has_cgroups(void);
/* Remembers which of the paths that an own engine makes are absent. */
void dev_cleanup_note(struct dev *dev);
/* Makes a directory with its parents, and remembers which were absent. 0 or negative errno. */
int dev_make_directory(struct dev *dev, const char *path);
/* After a refusal: removes what `made` lists. */
void dev_cleanup_made(const struct dev *dev);
/* Removes a directory recursively, without crossing mount points. */
void dev_remove_tree(const char *path);
/* Before a start of the server `bus` or `store`: does what ExecStartPre= of its unit does. */
void dev_remove_consumers(const char *server, void *userdata);
/* Removes sockets, pids, rendered configuration with its passwords, and what an own engine left.
 * Called last, when nothing runs any more. */
void dev_cleanup_run(const struct dev *dev);

/* --- children.c */

/* Writes the configuration that all daemons share. 0 or negative errno. */
int dev_configure(struct dev *dev, struct failure *failure);
/* Adds every child with those that it needs first. 0, or -ENOENT: the mesh needs wireguard-go,
 * which is not installed. */
int dev_children(struct dev *dev);
/* Whether the machine with this directory is a member of a cluster. */
bool dev_has_cluster(const char *dir);
/* --demo: deploys the example, once all is ready. */
void dev_demo(struct dev *dev);

/* --- servers.c: reloads and restarts the nats-servers for meshd, as path units do. */

/* 0 or negative errno. */
int dev_servers_watch(struct dev *dev);

/* --- podman.c */

/* In a lab: remembers which of the directories that its machines mount over are absent. */
void dev_podman_note(struct dev *dev);
/* In a machine: separates its Podman from the others. 0, or negative errno with `failure`. */
int dev_podman_prepare(const struct dev *dev, struct failure *failure);
/* Owned by the caller. */
char **dev_podman_command(const struct dev *dev);

/* --- engine.c */

/* Asks the engine for its networks; `fn` gets NULL or the error. */
void dev_engine_ping(struct dev *dev, void (*fn)(struct dev *dev, const char *error));
/* Removes this machine's containers, then the network; then calls `fn`. After a start that failed
 * only the network, and only when no container is left of an earlier --keep. */
void dev_engine_clean(struct dev *dev, void (*fn)(struct dev *dev));

/* --- dev.c */

/* Prints a line of dev's own. */
void dev_print(const struct dev *dev, const char *format, ...) _printf_(2, 3);
/* The id of the machine in `dir`, owned by the caller. 0 or negative errno. */
int dev_read_id(const char *dir, char **ret);

#endif

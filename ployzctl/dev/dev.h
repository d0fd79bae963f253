/* The verb `dev`: a whole cluster on this host, in the foreground. supervise.h declares its
 * supervisor, lab.h the simulated machines, lan.h their switch, and migration.h the migration of
 * an old directory.
 *
 * It may use core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_DEV_H
#define PLOYZ_PLOYZCTL_DEV_H

#include <assert.h>
#include <dirent.h>

#include "lib/base/http.h"
#include "lib/ployz.h"
#include "ployzctl/core/core.h"
#include "ployzctl/dev/supervise.h"

#define DEV_PODMAN "podman" /* values of --engine for the machines of a lab */
#define DEV_FAKE "fake"
#define DEV_CLUSTER "dev"	 /* name of the cluster */
#define DEV_BORROW_USEC 50000ull /* interval of the check for a machine's own operator */
#define DEV_SLOW_USEC 5000000ull /* interval between progress reports during a slow start */
#define DEV_PROBLEMS_USEC (3 * 1000000ull) /* delay before start-up problems are printed */

#define DEV_ID_FILE "etc/credentials/machine" /* relative to the machine's directory */

struct dev_config {
	char *dir;
	bool keep;
	bool demo;
	bool help;
	bool keep_store;  /* keep the store on the first machine only */
	int64_t machines; /* number of lab machines; 0: no lab */
	char *join;	  /* FIFO that supplies the join token; NULL: create a new cluster */
	char *operator_;  /* with `join`: path of the operator's credentials, or NULL */
	char *inside;	  /* path of this lab machine's network namespace; NULL outside a lab */
	char *name;
	/* A unix:// address or a program. If NULL, `dev` uses $DOCKER_HOST or the default socket,
	 * or starts dockerd. */
	char *engine;
	char *wireguard; /* type of the mesh device, as in ployz.conf */
	char *bridge;
	char *network;
	char *subnet;
	int64_t bus_port;
	int64_t leaf_port;  /* 0: 7422 if free, else any free port */
	int64_t store_port; /* 0: 7423 if free, else any free port */
	char *gateway_http;
	char *gateway_https; /* NULL: the default of routed */
	char *gateway_address;
	char *gateway_ipv6; /* NULL: only IPv4 */
	char **dns_listen;
	char **forward;
	char *btrfs_pool;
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
	char *dir;	      /* absolute path of the `dev` directory */
	char *run;	      /* directory for sockets, with a short path */
	char *secrets;	      /* directory for decrypted secrets, on a tmpfs */
	char *programs;	      /* directory of the daemon executables */
	char *engine;	      /* path of the engine's socket */
	bool engine_own;      /* `dev` starts and stops the engine */
	char *engine_program; /* program to start instead of dockerd, or NULL */
	char *nats_server, *haproxy, *dockerd;
	/* Paths outside `dir` that the engine may create; they are removed on exit. */
	char **leftovers;
	/* Directories and files that `dev` created, parents first; they are removed if a
	 * precondition fails. */
	char **made;
	int lock;
	int *ports; /* sockets held by dev_reserve */
	size_t n_ports;

	struct supervise *supervise;
	struct lab *lab;	      /* NULL without --machines */
	char **options;		      /* the command-line options, which the lab machines inherit */
	sd_event_source *requests[3]; /* inotify sources of servers.c */
	void (*on_bus_config)(struct dev *dev); /* called after nats.conf has been replaced */
	bool announced;				/* the `ready` line has been printed */
	struct timer *slow;
	bool borrows;		 /* the context has the first machine's operator */
	struct timer *borrowing; /* checks whether this machine has got its own */
	struct http *http;	 /* client for requests to the engine */
	unsigned http_left;	 /* number of outstanding requests */
	void (*pinged)(struct dev *dev, const char *error);
	json_t *networks; /* networks of an engine that was already running, or NULL */
	void (*cleaned)(struct dev *dev);
	/* Containers removed so far, and the same count as of the last container listing. */
	unsigned removed, removed_before;
	char *machine;	  /* machine id; NULL until the machine is prepared */
	unsigned signals; /* signals received; 0 at shutdown means that start-up failed */
	bool colour;	  /* print program names in colour */
};

/* --- check.c: the int functions return 0, or a negative errno and set `failure` */

/* Creates and locks the `dev` directory, and creates the directories for sockets and secrets. */
int dev_check_dir(struct dev *dev, struct failure *failure);
int dev_check_programs(struct dev *dev, struct failure *failure);
int dev_check_ports(struct dev *dev, struct failure *failure);
/* Reserves a name until this process exits, so that no other `dev` in this network namespace can
 * use it. Returns false if the name is already taken. */
bool dev_reserve(struct dev *dev, const char *kind, const char *name);
/* If `why` is NULL, determines the engine's address. Otherwise `why` is the error from contacting
 * that engine, and the function falls back to starting dockerd if possible. */
int dev_check_engine(struct dev *dev, const char *why, struct failure *failure);

/* --- options.c */

/* Validates option values that a daemon would otherwise reject later. Returns 0, or a negative
 * errno and sets `failure`. */
int dev_check_options(const struct dev_config *config, struct failure *failure);

/* --- network.c */

/* Checks that the bridge, network and subnet are unused or belong to this directory's machine.
 * Returns 0, or a negative errno and sets `failure`. */
int dev_check_network(struct dev *dev, struct failure *failure);

/* --- previous.c: recovery after a killed `dev` in the same directory */

/* Waits briefly for the process named in the lock file to exit. */
void dev_previous_await(const char *lock);
/* Waits for the programs of the previous `dev` to exit, and kills those that hang. Returns 0, or a
 * negative errno and sets `failure`. */
int dev_previous_end(const struct dev *dev, struct failure *failure);

/* --- cleanup.c: removal of runtime files */

/* Whether cgroups are mounted; dockerd does not start without them. */
bool dev_has_cgroups(void);
/* Checks the paths that the engine may create, and records those that do not exist yet. */
void dev_cleanup_note(struct dev *dev);
/* Creates a directory and its parents, and records the new ones in dev->made. Returns 0 or a
 * negative errno. */
int dev_make_directory(struct dev *dev, const char *path);
/* Removes the paths in dev->made after a precondition has failed. */
void dev_cleanup_made(const struct dev *dev);
/* Removes a directory recursively, without crossing mount points. */
void dev_remove_tree(const char *path);
/* Removes the stale consumers and damaged mirrors of a server ("bus" or "store") before the server
 * starts, as ExecStartPre= does in the server's unit. */
void dev_prepare_server(const char *server, void *userdata);
/* Removes sockets, pid files, generated configuration and the engine's leftovers. Call it after all
 * children have exited. */
void dev_cleanup_run(const struct dev *dev);

/* --- nats-choice.c */

/* Returns the package's choice, or else the server in $PATH, or NULL. In a build tree, the server
 * that `make setup` has fetched takes the place of Debian's. The caller owns the result. */
char *nats_choice_default(const char *programs);
/* Returns to the server of the directory's last run if the default has another series, unless the
 * user has put a server first in $PATH. */
void nats_choice_keep_series(struct dev *dev);

/* --- children.c */

/* Writes the configuration that all daemons share. Returns 0 or a negative errno. */
int dev_configure(struct dev *dev, struct failure *failure);
/* Adds all children and their dependencies to the supervisor. Returns 0, or -ENOENT if wireguard-go
 * is needed but not installed. */
int dev_children(struct dev *dev);
/* Whether the machine whose files are in `dir` is a member of a cluster. */
bool dev_has_cluster(const char *dir);
/* Deploys the example for --demo. Call it when the cluster is ready. */
void dev_demo(struct dev *dev);

/* --- servers.c */

/* Watches for meshd's requests to reload or restart a nats-server. Returns 0 or a negative
 * errno. */
int dev_servers_watch(struct dev *dev, void (*on_bus_config)(struct dev *dev));

/* --- podman.c */

/* Called by the lab. Records the mount points that the machines need but that do not exist yet. */
void dev_podman_note(struct dev *dev);
/* Called by a lab machine. Isolates the machine's Podman from the other machines. Returns 0, or a
 * negative errno and sets `failure`. */
int dev_podman_prepare(const struct dev *dev, struct failure *failure);
/* Returns the command line that starts Podman's API service. The caller owns it. */
char **dev_podman_command(const struct dev *dev);

/* --- engine.c */

/* Pings the engine and reads its networks, then calls `fn` with NULL or an error message. */
void dev_engine_ping(struct dev *dev, void (*fn)(struct dev *dev, const char *error));
/* Removes this machine's containers and network, then calls `fn`. After a failed start, containers
 * from an earlier run with --keep are preserved, together with their network. */
void dev_engine_clean(struct dev *dev, void (*fn)(struct dev *dev));

/* --- dev.c */

/* Reads the id of the machine in `dir`; the caller owns *ret. Returns 0 or a negative errno. */
int dev_read_id(const char *dir, char **ret);

/* --- print.c */

/* Prints a line after the name of the process that wrote it. */
void dev_print_line(const struct dev *dev, const char *name, const char *line);
/* Prints a line with the prefix "dev". */
void dev_print(const struct dev *dev, const char *format, ...) _printf_(2, 3);

/* --- the verbs, each in the file of its family */

int verb_dev_boot(struct ployzctl *ctl, const struct command *command);
int verb_dev_fault(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_dev;
int verb_dev(struct ployzctl *ctl, const struct command *command);
int verb_dev_mesh(struct ployzctl *ctl, const struct command *command);

#endif

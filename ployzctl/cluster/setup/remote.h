/* Declarations shared by `ployzctl machine add` and `upgrade run`, which run remote.sh over ssh. */
#ifndef PLOYZ_PLOYZCTL_SETUP_REMOTE_H
#define PLOYZ_PLOYZCTL_SETUP_REMOTE_H

#include "lib/model/cluster/quorum.h"
#include "ployzctl/cluster/setup/process.h"

#define REMOTE_PARALLEL 16		    /* a machine keeps at most 64 open invites */
#define REMOTE_PROBE_USEC (60 * 1000000ull) /* enough to connect and run a few commands */
/* Long, because apt may download a container engine. */
#define REMOTE_WORK_USEC (1200 * 1000000ull)
/* Long enough for a leader election and for the replicas to catch up. */
#define REMOTE_QUORUM_USEC (180 * 1000000ull)
/* Nobody knows the key of a server that was just rented, so ssh records it as it would after the
 * answer yes. A key that has changed is refused. */
#define REMOTE_ACCEPT_KEY "-oStrictHostKeyChecking=accept-new"

/* The facts that remote.sh has reported about a machine so far. */
struct host_facts {
	char *boot;	    /* boot id; detects two names for the same machine */
	int64_t systemd;    /* systemd version; 0: systemd is not running */
	char *glibc;	    /* its version; NULL: unknown */
	char *architecture; /* as dpkg names it; NULL: unknown */
	char *nats_server;  /* version of the host's own; NULL: it has none */
	char **ports;	    /* the TCP ports on which programs listen, as four hex digits */
	char **udp_ports, **container_ports;
	bool apt, root, lacks_ipv6, docker_snap;
	int64_t apt_wait_s;    /* the longest wait for the locks of apt; 0: none is held */
	bool client;	       /* it has the package ployzctl, which conflicts with ployz */
	char *version;	       /* Ployz version; NULL: not installed */
	char *machine;	       /* machine id; NULL: not a member of a cluster */
	char *cluster, *store; /* name of that cluster, and id of its store */
	char **packaged;       /* the architectures in an archive */
	char **undo;	       /* arguments of the action `uninstall` */
	char **changes;	       /* changes that an upgrade would make */
	bool store_stays; /* after the upgrade, its store runs another nats-server than the chosen
			     one */
};
struct host {
	char *label;	   /* name of the host in the output */
	char *destination; /* ssh destination; NULL: this machine */
	struct host_facts facts;
	struct process *process; /* the running action, or NULL */
	struct process *master;	 /* holds the connection that all actions share, or NULL */
	bool accepts_key;	 /* ssh records its key if that is unknown */
	bool installed;		 /* this command has installed Ployz */
	const char *doing;	 /* verb phrase for errors: "cannot <doing> <label>" */
	const char *stage;	 /* the last stage that was started */
	const char *result;	 /* NULL: not decided yet */
	struct failure failure;	 /* the first failure */
	int status;		 /* status of the last action, as in struct process */
	char *machine;		 /* upgrade run: the expected machine id */
	char *token;		 /* machine add: the join token */
};
struct remote_options {
	char **packages, **ssh;
	char *dist, *engine, *gateway, *region, *zone, *endpoint;
	bool keep_store, no_operator;
	bool nats_server; /* upgrade run: also change to the package's newest nats-server */
};
#define REMOTE_SSH_ROW                                        \
	{ "ssh-option",                                       \
	  CONFIG_STRV,                                        \
	  offsetof(struct remote_options, ssh),               \
	  NULL,                                               \
	  "KEY=VALUE",                                        \
	  "ssh option, as in ssh_config(5); may be repeated", \
	  0,                                                  \
	  0 }
#define REMOTE_DIST_ROW(type)                                            \
	{ "dist",                                                        \
	  CONFIG_STRING,                                                 \
	  offsetof(type, dist),                                          \
	  NULL,                                                          \
	  "DIR",                                                         \
	  "take each machine's package from this output of `make dist`", \
	  0,                                                             \
	  0 }
/* The package of one architecture in a directory that `make dist` has written. */
struct dist_package {
	char *architecture, *file, *version, *digest;
	char *data; /* NULL until it is needed */
	size_t size;
};
struct dist {
	char *directory; /* NULL: there is none */
	struct dist_package *packages;
	size_t n_packages;
};
struct remote {
	struct ployzctl *ctl;
	struct remote_options options;
	struct quorum_plan *plan; /* the most recently read state of the quorum */
	struct process *archive;  /* process whose output is the package archive, or NULL */
	struct dist dist;	  /* is used instead of `archive` if it has a directory */
	const char *nats_server;  /* the version that new machines should run, or NULL */
	bool admits;   /* the ssh accounts of the new machines are added to the group ployz */
	char *sockets; /* directory of the shared connections, or NULL */
	char *sharing; /* the option of ssh that selects them */
	struct host *hosts;
	size_t n_hosts;
};
struct remote_action {
	const char *stage, *doing; /* static strings; see struct host */
	const char *const *words;  /* the action of remote.sh and its arguments */
	const char *data;	   /* input that follows the words; may be NULL */
	size_t size;
	uint64_t timeout_usec; /* 0: REMOTE_WORK_USEC */
};

/* --- host.c (pure) */
/* Checks that `text` is [USER@]HOST or an ssh:// URL. Returns 0, or a negative errno and sets
 * `failure`. */
int host_check_destination(const char *text, struct failure *failure);
/* Parses the KEY=VALUE lines of `output` into `facts`. Ignores other lines, such as those printed
 * by a login shell. */
void host_facts_read(struct host_facts *facts, const char *output);
/* Checks that the machine can join a cluster of this version. Returns 0, or a negative errno and
 * sets `failure`. */
int host_check_new(const struct host *host, const char *version, struct failure *failure);
/* Likewise, checks that the package can be installed for `engine`, which may be NULL. */
int host_check_engine(const struct host *host, const char *engine, struct failure *failure);
void host_facts_clear(struct host_facts *facts);

/* --- dist.c: an int function returns 0, or a negative errno and sets `failure` */
/* Takes the highest version for each architecture from the text of SHA256SUMS (pure). */
void dist_parse(struct dist *dist, const char *sums);
/* Reads `directory`. If that is NULL, it reads the client's directory if that has packages. */
int dist_open(struct dist *dist, const char *directory, struct failure *failure);
/* Returns the package for the host (borrowed) with its verified data, or NULL with `failure` set.
 */
const struct dist_package *dist_package(struct dist *dist, const struct host *host,
					struct failure *failure);
void dist_clear(struct dist *dist);

/* --- connections.c */
/* Opens one connection to each host, which all later actions share. A host that cannot be reached
 * gets its failure. Returns 0, or an exit code after printing an error. */
int connections_open(struct remote *remote);
/* Without shared connections, lets the actions accept unknown host keys as those do. */
void connections_accept_keys(struct remote *remote);

/* --- add.c */
/* Starts the installation, unless the host has Ployz. */
void add_install(struct remote *remote, struct host *host);
/* Removes the packages that add_install() has installed, and waits for that. */
void add_uninstall(struct remote *remote, struct host *host);
/* Returns an action of remote.sh with the options of the new machines. The caller owns the list. */
char **add_words(const struct remote *remote, const char *action);
/* Joins the probed hosts to the cluster of the open session, and prints the report. Returns the
 * exit code. */
int add_hosts(struct remote *remote);

/* --- remote.c */
/* Reads the packages that the options name, or those beside the client. Returns 0, or an exit code
 * after printing an error. */
int remote_find_packages(struct remote *remote);
/* Sets the data of the action to the host's packages: from --package, from remote->dist, or else a
 * copy of the installed one. Returns 0, or a negative errno and sets host->failure. */
int remote_packages(struct remote *remote, struct host *host, struct remote_action *action);
/* Returns ssh with `first`, the options and the destination. The caller owns the list. */
char **remote_ssh(const struct remote *remote, const char *const *first, const char *destination);
/* Describes why the host's process has failed. */
void remote_failure(const struct host *host, const struct process *process, struct failure *ret);
/* Opens the session and reads the state of the quorum. Returns 0, or an exit code after printing an
 * error. */
int remote_open(struct remote *remote);
/* Reads the state of the quorum; the caller owns *ret. Returns 0, or a negative errno and sets
 * `failure`. */
int remote_quorum(struct ployzctl *ctl, struct quorum_plan **ret, struct failure *failure);
/* Sets and prints the host's current stage. */
void remote_stage(struct host *host, const char *stage);
/* Waits until fewer than REMOTE_PARALLEL actions are running, then starts the action. */
void remote_start(struct remote *remote, struct host *host, const struct remote_action *action);
/* Waits for all actions, even after a signal, and updates their hosts. */
void remote_wait(struct remote *remote);
/* Reads the facts of every host. A host is marked as failed if the ssh user cannot become root. */
void remote_probe(struct remote *remote);
/* Prints a row for each host, then the failures. Returns the highest exit code of any failure. */
int remote_report(const struct remote *remote);
/* Frees everything but the options. */
void remote_clear(struct remote *remote);
void remote_close_connections(struct remote *remote);

/* --- store-series.c */

/* Finishes an upgrade after which a host has `store_stays`. Returns 0 or a negative errno. */
int store_series_change(struct remote *remote, struct failure *failure);

#endif

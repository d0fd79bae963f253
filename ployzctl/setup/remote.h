/* Declarations shared by `ployzctl machine add` and `upgrade run`, which run remote.sh over ssh. */
#ifndef PLOYZ_PLOYZCTL_SETUP_REMOTE_H
#define PLOYZ_PLOYZCTL_SETUP_REMOTE_H

#include "ployzctl/setup/process.h"

#define REMOTE_PARALLEL 16		    /* a machine keeps at most 64 open invites */
#define REMOTE_PROBE_USEC (60 * 1000000ull) /* enough to connect and run a few commands */
/* Long, because apt may download a container engine. */
#define REMOTE_WORK_USEC (1200 * 1000000ull)
/* Long enough for a leader election and for the replicas to catch up. */
#define REMOTE_QUORUM_USEC (180 * 1000000ull)

/* The facts that remote.sh has reported about a machine so far. */
struct host_facts {
	char *system, *release; /* from os-release */
	char *boot;		/* boot id; detects two names for the same machine */
	int64_t systemd;	/* systemd version; 0: systemd is not running */
	bool apt, root;
	char *version;	/* Ployz version; NULL: not installed */
	char *machine;	/* machine id; NULL: not a member of a cluster */
	char **undo;	/* arguments of the action `uninstall` */
	char **changes; /* changes that an upgrade would make */
};
struct host {
	char *label;	   /* name of the host in the output */
	char *destination; /* ssh destination; NULL: this machine */
	struct host_facts facts;
	struct process *process; /* the running action, or NULL */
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
	char *engine, *gateway, *region;
	bool keep_store, no_operator;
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
struct remote {
	struct ployzctl *ctl;
	struct remote_options options;
	struct quorum_plan *plan; /* the most recently read state of the quorum */
	struct process *archive;  /* process whose output is the package archive, or NULL */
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
void host_facts_clear(struct host_facts *facts);

/* --- remote.c */
/* Opens the session and reads the state of the quorum. Returns 0, or an exit code after printing an
 * error. */
int remote_open(struct remote *remote);
/* Reads the state of the quorum; the caller owns *ret. Returns 0, or a negative errno and sets
 * `failure`. */
int remote_quorum(struct ployzctl *ctl, struct quorum_plan **ret, struct failure *failure);
/* Builds remote->archive on first use, from the --package files or else from the installed package.
 * Returns 0, or a negative errno and sets `failure`. */
int remote_archive(struct remote *remote, struct failure *failure);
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

#endif

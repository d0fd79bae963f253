/* `ployzctl machine add` and `upgrade run`: actions of remote.sh on other machines, over ssh. */
#ifndef PLOYZ_PLOYZCTL_SETUP_REMOTE_H
#define PLOYZ_PLOYZCTL_SETUP_REMOTE_H

#include "ployzctl/setup/process.h"

#define REMOTE_PARALLEL 16		      /* a machine keeps at most 64 open invites */
#define REMOTE_PROBE_USEC (60 * 1000000ull)   /* a connection and a few commands */
#define REMOTE_WORK_USEC (1200 * 1000000ull)  /* apt may download a container engine */
#define REMOTE_QUORUM_USEC (180 * 1000000ull) /* an election, and replicas that catch up */

/* What remote.sh has printed about a machine so far. */
struct host_facts {
	char *system, *release; /* from os-release */
	char *boot;		/* the same for two names of one machine */
	int64_t systemd;	/* version; 0: it does not run */
	bool apt, root;
	char *version;	/* of Ployz; NULL: not installed */
	char *machine;	/* id; NULL: it is not a member */
	char **undo;	/* arguments of the action `uninstall` */
	char **changes; /* of an upgrade */
};
struct host {
	char *label;	   /* in the output */
	char *destination; /* for ssh; NULL: this machine */
	struct host_facts facts;
	struct process *process; /* the running action, or NULL */
	const char *doing;	 /* completes `cannot … LABEL` */
	const char *stage;	 /* the last one that has begun */
	const char *result;	 /* NULL: not decided yet */
	struct failure failure;	 /* the first one */
	int status;		 /* of the last action, as in struct process */
	char *machine;		 /* upgrade run: the expected id */
	char *token;		 /* machine add */
};
struct remote_options {
	char **packages, **ssh;
	char *engine, *gateway, *region;
	bool keep_store, yes;
};
#define REMOTE_SSH_ROW                                                                            \
	{                                                                                         \
		"ssh-option", CONFIG_STRV, offsetof(struct remote_options, ssh), NULL,            \
			"KEY=VALUE", "an option of ssh_config(5); may be given several times", 0, \
			0                                                                         \
	}
struct remote {
	struct ployzctl *ctl;
	struct remote_options options;
	struct quorum_plan *plan; /* as last read */
	struct process *archive;  /* its output has the packages; NULL: there are none */
	struct host *hosts;
	size_t n_hosts;
};
struct remote_action {
	const char *stage, *doing; /* static; see struct host */
	const char *const *words;  /* the action of remote.sh and its arguments */
	const char *data;	   /* follows them; may be NULL */
	size_t size;
	uint64_t timeout_usec; /* 0: REMOTE_WORK_USEC */
};

/* --- host.c (pure) */
/* Refuses what is not [USER@]HOST or an ssh:// URL. 0, or a negative errno with `failure`. */
int host_check_destination(const char *text, struct failure *failure);
/* Adds the lines KEY=VALUE of `output`; a login shell may print others. */
void host_facts_read(struct host_facts *facts, const char *output);
/* Refuses a machine that cannot join a cluster of this version. 0, or a negative errno. */
int host_check_new(const struct host *host, const char *version, struct failure *failure);
void host_facts_clear(struct host_facts *facts);

/* --- remote.c */
/* Opens the session and reads the plan. 0, or the exit code after the error was printed. */
int remote_open(struct remote *remote);
/* The state of the quorum, owned by the caller. 0, or a negative errno with `failure`. */
int remote_quorum(struct ployzctl *ctl, struct quorum_plan **ret, struct failure *failure);
/* Makes `archive` of the options' packages, or else of the installed one, unless it exists. 0, or a
 * negative errno with `failure`. */
int remote_archive(struct remote *remote, struct failure *failure);
/* Sets and prints the stage. */
void remote_stage(struct host *host, const char *stage);
/* Starts an action, after waiting until fewer than REMOTE_PARALLEL run. */
void remote_start(struct remote *remote, struct host *host, const struct remote_action *action);
/* Waits for all actions, even after a signal, and updates their hosts. */
void remote_wait(struct remote *remote);
/* Fills the facts of every host; fails those where it cannot become root. */
void remote_probe(struct remote *remote);
/* Prints a row for each host, then the failures. Returns the highest exit code among them. */
int remote_report(const struct remote *remote);
/* Frees everything but the options. */
void remote_clear(struct remote *remote);

#endif

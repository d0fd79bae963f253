/* The verbs `init`, `join` and `uninit`, which survey this machine, check it, and execute a list of
 * steps, and `machine add` and `upgrade run`, which work on other machines. process.h declares the
 * child processes, and remote.h the work over ssh.
 *
 * It may use core/, diagnosis/, quorum/, access/, store/, machines/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_SETUP_H
#define PLOYZ_PLOYZCTL_SETUP_H

#include "lib/base/address.h"
#include "ployzctl/cluster/machines/machines.h"
#include "ployzctl/cluster/setup/process.h"

/* Paths used by the systemd units. */
#define GATEWAY_WAIT "wait" /* the value of --gateway that sets `gateway-wait` */
#define PROXY_GUIDE "\"Keep an existing proxy\" in the manual"
#define NEXT_KEEP_PROXY "to keep a proxy, add `--gateway " GATEWAY_WAIT "` and follow " PROXY_GUIDE
#define SETUP_ETC "/etc/ployz"
#define SETUP_STATE "/var/lib/ployz"
#define SETUP_RUN "/run/ployz"
#define SETUP_DIRECTORIES SETUP_RUN, SETUP_STATE, SETUP_ETC
#define SETUP_CONFIG SETUP_ETC "/ployz.conf"
/* The commands with which init or join has added rules to ufw or firewalld, one per line. */
#define SETUP_RULES SETUP_ETC "/firewall-rules"
#define SETUP_TARGET "ployz.target"
#define SETUP_AGENTD "ployz-agentd.service"
/* Debian's own units for nats-server and HAProxy; Ployz runs these programs under its own units
 * instead. */
#define SETUP_UNUSED "nats-server.service", "haproxy.service"
/* Docker as a snap cannot mount the files of Ployz, and takes the socket of any other Docker. */
#define SETUP_SNAP_UNIT "/etc/systemd/system/snap.docker.dockerd.service"
#define SETUP_SNAP_REASON "Docker is installed as a snap, which cannot mount the files of Ployz"

#define SETUP_FILE_MAX_BYTES (1u << 20)
#define SETUP_STEP_USEC (180 * 1000000ull) /* longer than systemd's timeout for a unit */
/* How long init waits for readiness, which normally takes a few seconds. */
#define SETUP_READY_USEC (60 * 1000000ull)

struct setup_options {
	char *config, *engine, *gateway, *name, *wireguard, *region, *zone;
	char *dist, **packages, **ssh; /* options of init with hosts */
	bool no_start;
	bool keep_containers, keep_state; /* options of uninit */
};
/* clang-format off */
#define SETUP_ROWS \
	{ "engine", CONFIG_STRING, offsetof(struct setup_options, engine), NULL, "ENGINE", \
	  "docker, podman or unix://PATH; by default, the installed engine", 0, 0 }, \
	{ "gateway", CONFIG_STRING, offsetof(struct setup_options, gateway), NULL, "ADDR", \
	  "ADDRESS[:PORT] where the gateway accepts HTTP; by default, *:80; or wait", 0, 0 }, \
	{ "name", CONFIG_STRING, offsetof(struct setup_options, name), NULL, "NAME", \
	  "name of this machine; by default, the host name", 0, 0 }, \
	{ "config", CONFIG_STRING, offsetof(struct setup_options, config), SETUP_CONFIG, "FILE", \
	  "configuration file of the daemons", 0, 0 }, \
	{ "no-start", CONFIG_BOOL, offsetof(struct setup_options, no_start), NULL, NULL, \
	  "only write files; do not enable or start any unit", 0, 0 }, \
	OPTION_DRY_RUN("make the checks, print the steps, and change nothing")
/* clang-format on */

struct engine_kind {
	const char *name, *program, *package, *url;
	const char *unit;	  /* the unit that provides the API socket */
	const char *const *units; /* units that `unit` activates, in stop order */
};

/* The subset of the daemons' configuration that setup needs. */
struct site_config {
	char *engine, *network, *bridge, *subnet, *name, *region, *zone;
	char *bus, *store_listen, **gateway_http, **gateway_https, *gateway_ipv6, *gateway_wait;
	char *wireguard, *wireguard_device;
	int64_t wireguard_port;
};

/* The state of this machine before the first change. */
struct survey {
	bool system;	    /* the configuration file is the one that the units read */
	bool systemd;	    /* `system` is set and systemd is running */
	bool identity;	    /* the machine has an id, which may appear in container labels */
	bool bridge;	    /* the containers' bridge exists */
	char *nats_chooser; /* with `system`: the package's script choose-nats-server, or NULL */
	char *config_text;  /* content of the configuration file; NULL if it is missing */
	/* Settings from that file; plan_settings applies the options. */
	struct site_config settings;
	char *cluster;			    /* name of the machine's cluster, or NULL */
	size_t peers;			    /* number of other machines in that cluster */
	char **engines;			    /* names of the installed container engines */
	char **loaded, **active, **enabled; /* names of the units in each state */
	char **rules_missing; /* commands that add the rules which the host's firewall lacks */
	char **rules_added;   /* the commands in SETUP_RULES */
	char **paths;	      /* Ployz's directories and everything in them */
};

enum step_kind {
	STEP_CREATE,
	STEP_JOIN,
	STEP_MATCH_NATS,
	STEP_RESET_NATS,
	STEP_SET,
	STEP_PERMIT,
	STEP_UNPERMIT,
	STEP_START,
	STEP_STOP,
	STEP_STOP_ALL,
	STEP_ENABLE,
	STEP_DISABLE,
	STEP_CHECK_ENGINE,
	STEP_AWAIT,
	STEP_REMOVE_CONTAINERS,
	STEP_REMOVE_NETWORK,
	STEP_REMOVE_RULES,
	STEP_REMOVE_LINK,
	STEP_REMOVE_TREE,
	STEP_RESTORE,
};
struct step {
	enum step_kind kind;
	const char *object, *value; /* borrowed; only STEP_SET has a value */
};
struct steps {
	struct step *list;
	size_t count;
};

struct setup {
	struct ployzctl *ctl;
	struct setup_options options;
	const char *cluster; /* init: the cluster's name; otherwise NULL */
	const char *token;   /* join: the token; otherwise NULL */
	struct survey survey;
	struct steps changes; /* steps that change the configuration */
	json_t *admission;    /* output of `meshd --join`; if set, no step is undone */
	int reported;	      /* exit code of a step that already printed its own error */
	int lock;	      /* descriptor of the lock file, or -1 */
};

/* --- plan.c (pure). In this header, a function with a `failure` parameter returns 0, or a negative
 * errno and sets `failure`. */
extern const struct engine_kind engine_kinds[2];
/* Finds an engine by name or URL. Returns NULL for an engine that the operator manages. */
const struct engine_kind *engine_kind_find(const char *word);
/* Validates the options that can be checked without looking at the machine. */
int plan_check_options(const struct setup_options *options, struct failure *failure);
/* Applies the options to survey.settings and fills `changes`. Fails if an option would overwrite an
 * existing setting. */
int plan_settings(struct setup *setup, struct failure *failure);
/* Whether init or join starts units. */
bool plan_starts(const struct setup *setup);
/* Returns the configured engine if its unit has to be started, and otherwise NULL. */
const struct engine_kind *plan_stopped_engine(const struct survey *survey);
/* These functions append to `steps`. plan_setup plans init and join, plan_undo plans the reversal
 * of their first `begun` steps, and plan_removal plans uninit. */
void plan_setup(const struct setup *setup, struct steps *steps);
void plan_undo(const struct setup *setup, const struct step *done, size_t begun,
	       struct steps *steps);
void plan_removal(const struct setup *setup, struct steps *steps);
void steps_clear(struct steps *steps);

/* --- survey.c */
/* Takes the lock and fills setup->survey. */
int survey_take(struct setup *setup, struct failure *failure);
/* Reads this machine's current id, or returns NULL. The caller owns the result. */
char *survey_machine(void);
/* Releases the lock and frees everything but the options. */
void setup_clear(struct setup *setup);

/* --- check.c */
/* Checks the preconditions of init and join. */
int check_machine(struct setup *setup, struct failure *failure);

/* --- firewall.c: `rule` is a command of ufw or firewalld that adds a rule */
/* Fills survey.rules_missing if ufw or firewalld is active. */
int firewall_survey(struct setup *setup, struct failure *failure);
/* Reads SETUP_RULES into *ret. A missing file lists no rule. */
int firewall_read_added(char ***ret, struct failure *failure);
/* Both keep SETUP_RULES up to date. Their failure messages contain only the reason. */
int firewall_add(struct setup *setup, const char *rule, struct failure *failure);
int firewall_remove(struct setup *setup, const char *rule, struct failure *failure);
/* Has the machines test their firewalls, and prints a warning with the rule for what they drop. */
void firewall_try(struct ployzctl *ctl, char *const *machines);

/* --- steps.c */
/* Describes a step, as in "start docker.service". The caller owns the result. */
char *step_text(const struct step *step);
void steps_print(const struct setup *setup, const struct steps *steps);
/* Prints the progress and executes steps->list[index]. Returns 0, or an exit code after printing an
 * error. */
int step_run(struct setup *setup, const struct steps *steps, size_t index);

/* --- setup.c */
/* Performs init or join, except for the final output. Returns 0, -1 after a dry run, or an exit
 * code after printing an error. */
int setup_run(struct setup *setup);
/* Prints the units that were enabled and started, and the commands to run next. */
void setup_print_result(const struct setup *setup);
/* Adds the enabled units and the engine to `result`, prints it and consumes the reference. */
void setup_print_json(const struct setup *setup, json_t *result);

/* --- engine.c: failure messages contain only the reason; the caller prefixes "cannot STEP: " */
/* Checks the engine. Fails with FAILURE_REFUSED if its version is not supported, and with
 * FAILURE_ENGINE if it does not answer. */
int engine_check(const struct setup *setup, struct failure *failure);
/* These functions remove only objects that are labelled with this machine's id. */
int engine_remove_containers(const struct setup *setup, struct failure *failure);
/* Whether the engine reports a container that publishes the port of this listening address. */
bool engine_publishes(const struct setup *setup, const char *address);
/* Adds the names of the engine volumes that Ployz has created to *ret. */
int engine_list_volumes(const struct setup *setup, char ***ret, struct failure *failure);
int engine_remove_network(const struct setup *setup, struct failure *failure);

/* --- remove.c: failure messages contain only the reason; a missing object is not an error */
/* Returns the nft commands that delete Ployz's tables and rules from `ruleset` (pure). The caller
 * owns the result. */
char *rules_removal(const json_t *ruleset, const struct site_config *settings);
int remove_rules(const struct site_config *settings, struct failure *failure);
int remove_link(const char *name, struct failure *failure);
/* Appends `path` and everything below it to `paths`; a directory is listed after its contents. */
int tree_list(const char *path, char ***paths, struct failure *failure);
/* Removes `path` and everything below it, except the paths in `kept`. */
int remove_tree(const char *path, char *const *kept, struct failure *failure);

/* --- growth.c */
/* Waits until `issuer`, the inviting machine, has finished the join, then prints where the store
 * runs. `machines` is the cluster size, including this machine. Ends the open session and returns
 * the exit code. */
int growth_await(struct ployzctl *ctl, const char *issuer, size_t machines);
/* Prints why the last join did not migrate the store, if `issuer` answers and knows a reason. Ends
 * the open session. */
void growth_explain(struct ployzctl *ctl, const char *issuer);

/* --- init-hosts.c */
/* Creates the cluster on the hosts, over ssh. Returns the exit code. */
int init_hosts(struct ployzctl *ctl, const struct setup_options *options, const char *cluster,
	       char *const *hosts);

/* --- the verbs, each in the file of its family */

extern const struct verb_options options_machine_add;
int verb_machine_add(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_init;
int verb_init(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_join;
int verb_join(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_uninit;
int verb_uninit(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_upgrade_run;
int verb_upgrade_run(struct ployzctl *ctl, const struct command *command);

/* --- serve.c */
int verb_context_serve(struct ployzctl *ctl, const struct command *command);

#endif

/* `ployzctl init`, `join` and `uninit`: each surveys this machine, checks it, prints a list of
 * steps and executes them. Functions with a `failure` return 0, or a negative errno and set it. */
#ifndef PLOYZ_PLOYZCTL_SETUP_H
#define PLOYZ_PLOYZCTL_SETUP_H

#include "lib/address.h"
#include "ployzctl/setup/process.h"

/* The paths that the units use. */
#define SETUP_ETC "/etc/ployz"
#define SETUP_STATE "/var/lib/ployz"
#define SETUP_RUN "/run/ployz"
#define SETUP_DIRECTORIES SETUP_RUN, SETUP_STATE, SETUP_ETC
#define SETUP_CONFIG SETUP_ETC "/ployz.conf"
#define SETUP_TARGET "ployz.target"
#define SETUP_AGENTD "ployz-agentd.service"
/* Debian has these units for programs that Ployz runs in its own units. */
#define SETUP_UNUSED "nats-server.service", "haproxy.service"

#define SETUP_FILE_MAX_BYTES (1u << 20)
#define SETUP_STEP_USEC (180 * 1000000ull) /* longer than systemd waits for a unit */
#define SETUP_READY_USEC (60 * 1000000ull) /* a first machine is ready in seconds */

struct setup_options {
	char *config, *engine, *gateway, *name, *wireguard;
	bool no_start, dry_run;
	bool yes, keep_containers, keep_state; /* uninit */
};
/* clang-format off */
#define SETUP_ROWS \
	{ "engine", CONFIG_STRING, offsetof(struct setup_options, engine), NULL, "ENGINE", \
	  "docker, podman or unix://PATH; the installed one when not given", 0, 0 }, \
	{ "gateway", CONFIG_STRING, offsetof(struct setup_options, gateway), NULL, "ADDR", \
	  "ADDRESS[:PORT] where the gateway accepts HTTP; *:80 when not given", 0, 0 }, \
	{ "name", CONFIG_STRING, offsetof(struct setup_options, name), NULL, "NAME", \
	  "name of this machine; the host name when not given", 0, 0 }, \
	{ "config", CONFIG_STRING, offsetof(struct setup_options, config), SETUP_CONFIG, "FILE", \
	  "the configuration of the daemons", 0, 0 }, \
	{ "no-start", CONFIG_BOOL, offsetof(struct setup_options, no_start), NULL, NULL, \
	  "only write files: enable and start no unit", 0, 0 }, \
	{ "dry-run", CONFIG_BOOL, offsetof(struct setup_options, dry_run), NULL, NULL, \
	  "check this machine, print the steps, and change nothing", 0, 0 }
/* clang-format on */

struct engine_kind {
	const char *name, *program, *package, *url;
	const char *unit;	  /* provides the socket */
	const char *const *units; /* activated by starting it; in stop order */
};

/* The keys of the daemons' configuration that matter here. */
struct site_config {
	char *engine, *network, *bridge, *subnet, *name;
	char *bus, *store_listen, **gateway_http;
	char *wireguard, *wireguard_device;
	int64_t wireguard_port;
};

/* This machine before the first change. */
struct survey {
	bool system;			    /* the configuration is the one that the units read */
	bool systemd;			    /* … and systemd runs */
	bool identity;			    /* it has an id, which containers may carry */
	bool bridge;			    /* the containers' bridge exists */
	char *config_text;		    /* NULL: there is no such file */
	struct site_config settings;	    /* from that file; plan_settings applies the options */
	char *cluster;			    /* that it belongs to, or NULL */
	size_t peers;			    /* other machines of that cluster */
	char **engines;			    /* names of the installed ones */
	char **loaded, **active, **enabled; /* units */
	char **paths;			    /* in and including Ployz's directories */
};

enum step_kind {
	STEP_CREATE,
	STEP_JOIN,
	STEP_SET,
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
	const char *cluster; /* init: its name; otherwise NULL */
	const char *token;   /* join; otherwise NULL */
	struct survey survey;
	struct steps changes; /* of the configuration */
	json_t *admission;    /* the output of `meshd --join`; from then on nothing is undone */
	int reported;	      /* exit code of a step that has printed its error itself */
	int lock;	      /* -1: not held */
};

/* --- plan.c (pure) */
extern const struct engine_kind engine_kinds[2];
/* By name or URL; NULL: the operator runs this engine. */
const struct engine_kind *engine_kind_find(const char *word);
/* `ADDRESS:PORT`, where `*` is every IPv4 address. 0 or -EINVAL. */
int listen_parse(const char *text, struct address *ret);
/* Refuses values that are invalid on every machine. */
int plan_check_options(const struct setup_options *options, struct failure *failure);
/* Applies the options to survey.settings and fills `changes`. Refuses to replace a value. */
int plan_settings(struct setup *setup, struct failure *failure);
/* Whether init or join starts units. */
bool plan_starts(const struct setup *setup);
/* The configured engine if its unit has to be started; otherwise NULL. */
const struct engine_kind *plan_stopped_engine(const struct survey *survey);
/* These append to `steps`: for init and join, for undoing their first `begun` steps, for uninit. */
void plan_setup(const struct setup *setup, struct steps *steps);
void plan_undo(const struct setup *setup, const struct step *done, size_t begun,
	       struct steps *steps);
void plan_removal(const struct setup *setup, struct steps *steps);
void steps_clear(struct steps *steps);

/* --- survey.c */
/* Takes the lock and fills setup->survey. */
int survey_take(struct setup *setup, struct failure *failure);
/* The id that this machine has now, or NULL; owned by the caller. */
char *survey_machine(void);
/* Releases the lock and frees everything but the options. */
void setup_clear(struct setup *setup);

/* --- check.c */
/* The preconditions of init and join. */
int check_machine(struct setup *setup, struct failure *failure);

/* --- steps.c */
/* An imperative such as `start docker.service`; owned by the caller (pure). */
char *step_text(const struct step *step);
void steps_print(const struct setup *setup, const struct steps *steps);
/* Prints the progress and executes steps->list[index]. 0, or the exit code after the error was
 * printed. */
int step_run(struct setup *setup, const struct steps *steps, size_t index);

/* --- setup.c */
/* All of init or join but the last lines of output. 0, -1 after a dry run, or the exit code after
 * the error was printed. */
int setup_run(struct setup *setup);
/* Prints what was enabled and started, and the next commands. */
void setup_print_result(const struct setup *setup);
/* Adds the same to an object, prints it and releases it. */
void setup_print_json(const struct setup *setup, json_t *result);

/* --- engine.c: a failure has only the reason, which completes `cannot STEP: ` */
/* FAILURE_REFUSED: its version is not supported. FAILURE_ENGINE: it does not answer. */
int engine_check(const struct setup *setup, struct failure *failure);
/* These remove only what is labelled with this machine's id. */
int engine_remove_containers(const struct setup *setup, struct failure *failure);
int engine_remove_network(const struct setup *setup, struct failure *failure);

/* --- remove.c: failures as in engine.c; a missing object is not an error */
/* The nft commands that delete Ployz's part of a listed rule set; owned by the caller (pure). */
char *rules_removal(const json_t *ruleset, const struct site_config *settings);
int remove_rules(const struct site_config *settings, struct failure *failure);
int remove_link(const char *name, struct failure *failure);
/* Appends `path` and everything below it, each directory after its entries. */
int tree_list(const char *path, char ***paths, struct failure *failure);
/* Removes the same, except the paths in `kept`. */
int remove_tree(const char *path, char *const *kept, struct failure *failure);

/* --- growth.c */
/* Prints where the store runs once `issuer`, the inviting machine, has finished the join.
 * `machines` includes this one. Ends the open session and returns the exit code. */
int growth_await(struct ployzctl *ctl, const char *issuer, size_t machines);

#endif

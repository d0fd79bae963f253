/* The table of verbs, and the help that is printed from it. */
#ifndef PLOYZ_PLOYZCTL_VERBS_H
#define PLOYZ_PLOYZCTL_VERBS_H

#include <stdio.h>

#include "lib/ployz.h"

struct ployzctl;

enum verb_effect {
	VERB_READS = 1, /* changes nothing in the cluster or on this host */
	VERB_CHANGES,
	VERB_WRITES, /* changes the store through leased, so it is refused during a store migration
		      */
};
enum verb_flag {
	VERB_HIDDEN = 1 << 0,	/* not listed in --help */
	VERB_RAW = 1 << 1,	/* parses its own command line */
	VERB_COMMAND = 1 << 2,	/* a command follows the first argument; see EXIT_OWN_FAILURE */
	VERB_LOCAL = 1 << 3,	/* acts on this host: --machine is refused */
	VERB_LOG = 1 << 4,	/* relays other programs' output; lines are never wrapped */
	VERB_DECRYPTS = 1 << 5, /* opens secrets, so over ssh it asks for the machine's key */
	VERB_SLOW = 1 << 6,	/* may take minutes, so it always has the status line */
};
/* The exit code of a VERB_COMMAND that fails by itself; every other code may be the command's. */
#define EXIT_OWN_FAILURE 125
/* The sections of the help, in its order. Within a section, verbs have the order of the table. */
enum verb_group {
	VERBS_DAILY,
	VERBS_DEPLOYS,
	VERBS_IMAGES,
	VERBS_ROUTES,
	VERBS_VOLUMES,
	VERBS_UNATTENDED,
	VERBS_MACHINES,
	VERBS_SETUP,
	VERBS_ACCESS,
	VERBS_STORE,
	VERBS_DEV,
	VERBS_PROGRAM,
};
struct short_option {
	char letter; /* 0 ends the list */
	const char *key;
};
/* The options of a verb. The offsets in `rows` refer to a struct of `size` bytes. */
struct verb_options {
	const struct config_row *rows;
	size_t size;
	const struct short_option *shorts; /* may be NULL */
};
/* The shared options. A verb lists them among its rows, with its own note for the help, and finds
 * their values in ctl->options. */
#define SHARED_OPTION(key, type, member, argument, note) \
	{ key, type, offsetof(struct global_options, member), NULL, argument, note, 0, 0 }
#define OPTION_YES(before) \
	SHARED_OPTION("yes", CONFIG_BOOL, yes, NULL, "do not ask for confirmation" before)
#define OPTION_WHY(kept) SHARED_OPTION("why", CONFIG_STRING, why, "TEXT", "reason, " kept)
#define OPTION_DRY_RUN(note) SHARED_OPTION("dry-run", CONFIG_BOOL, dry_run, NULL, note)
#define OPTION_VERBOSE(note) SHARED_OPTION("verbose", CONFIG_BOOL, verbose, NULL, note " (-v)")
/* Every verb that takes a namespace's lease has this one; follow.c asserts that. */
#define OPTION_WAIT                                              \
	SHARED_OPTION("wait", CONFIG_DURATION, wait, "DURATION", \
		      "wait this long for a lease that another deploy holds, such as 10m")
#define OPTION_MAX_PAUSE                                             \
	SHARED_OPTION(                                               \
		"max-pause", CONFIG_DURATION, max_pause, "DURATION", \
		"freeze the writers for at most this long, in place of the volumes' `max_pause`")
/* Their notes for a verb that deploys. */
#define OPTION_DEPLOY_WHY OPTION_WHY("stored with the revision")
#define OPTION_DEPLOY_DRY_RUN OPTION_DRY_RUN("show the plan, and change nothing")
#define OPTION_DEPLOY_VERBOSE \
	OPTION_VERBOSE("print the whole plan and progress, and the duration of each phase")

/* A command line that agrees with its verb's row. */
struct command {
	int argc;
	char **argv;		 /* as typed, from the last word of the verb's name on */
	char **words;		 /* the arguments; ends with NULL, and is never NULL itself */
	void *options;		 /* the struct that the verb's options describe */
	struct config_row *rows; /* the options in that struct */
	/* Set by a verb that runs this one as a step, or NULL. It is called after the checks and
	 * before the first change, and returns 0 or the exit code with which the step ends. */
	int (*proceed)(void *userdata);
	void *userdata;
};
struct verb {
	const char *name;      /* one or two words, such as `ns show` */
	const char *arguments; /* completion/kinds.c lists the placeholders that are completed */
	const char *summary;
	/* Returns the exit code. With VERB_RAW, it gets only `argc` and `argv`. */
	int (*run)(struct ployzctl *ctl, const struct command *command);
	size_t min, max; /* number of arguments */
	/* Validates the first one, unless it is NULL. Returns 0, or an exit code after printing an
	 * error. */
	int (*check)(const char *word);
	const struct verb_options *options; /* NULL: only the global options */
	enum verb_effect effect;
	unsigned flags;
	enum verb_group group;
	const char *example; /* what follows the name, in shell syntax; NULL for internal verbs */
};

/* --- arguments.c */
/* Returns the row of the option of the verb, or else the global option, that `word` names, or NULL.
 * *ret_value is the value within `word`, or NULL. `options` may be NULL. */
const struct config_row *arguments_option(const struct verb_options *options, char *word,
					  const char **ret_value);
bool arguments_is_shared(const struct config_row *row);
/* Whether the verb has its own or a shared option with this key. */
bool arguments_has(const struct verb *verb, const char *key);
/* Returns the field of the verb's own option with this key, or NULL if the verb has no such option
 * or its value is NULL, 0 or false. */
const void *arguments_value(const struct command *command, const char *key);

/* --- verbs.c */
extern const struct verb verbs[];
extern const size_t n_verbs;
/* Returns the verb of `family` whose second word is most similar to `word`, or NULL. */
const struct verb *verbs_nearest(const char *family, const char *word);
/* Runs a command line, given without the program's name; returns the exit code. */
int verbs_run(struct ployzctl *ctl, int argc, char **argv);
int verb_version(struct ployzctl *ctl, const struct command *command);
extern const struct verb_options options_help;
int verb_help(struct ployzctl *ctl, const struct command *command);

/* --- usage.c */
extern const struct config_row global_rows[];
/* Returns the verb with this name, or NULL. */
const struct verb *verb_find(const char *name);
/* Iterates over the verbs that are not hidden; NULL begins and ends the iteration. */
const struct verb *verb_next(const struct verb *after);
/* A family is the set of verbs with the same first word; `ns ls` belongs to the family `ns`. */
bool is_of_family(const struct verb *verb, const char *family);
bool has_family(const char *family);
/* Prints `before`, the family's usage line and its verbs. Returns false if the family does not
 * exist. */
bool family_help(const char *family, const char *before);
void verbs_help(FILE *to);
/* Lists only the usual verbs, for a terminal. */
void verbs_help_brief(FILE *to);
/* Prints the help for one verb on stdout. A terminal gets the options' details only with `all`. */
void verbs_usage(const struct verb *verb, bool all);
void verbs_version(const struct ployzctl *ctl);

#endif

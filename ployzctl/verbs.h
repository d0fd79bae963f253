/* The table of verbs, and the help that is printed from it. */
#ifndef PLOYZ_PLOYZCTL_VERBS_H
#define PLOYZ_PLOYZCTL_VERBS_H

#include <stdio.h>

#include "lib/ployz.h"

struct ployzctl;

enum verb_flag {
	VERB_HIDDEN = 1 << 0, /* not listed in --help */
	VERB_RAW = 1 << 1,    /* parses its own options */
	VERB_WRITES = 1 << 2, /* writes through leased; refused during a store migration */
	VERB_LOCAL = 1 << 3,  /* acts on this host: --machine is refused */
	VERB_LOG = 1 << 4,    /* relays other programs' output; lines are never wrapped */
};
/* A further flag: session_open() refuses the verb while a member lacks this enum feature. */
#define VERB_NEEDS(feature) ((unsigned)(feature) << VERB_FEATURE_SHIFT)
#define VERB_FEATURE_SHIFT 16
/* The sections of the help, in its order. Within a section, verbs have the order of the table. */
enum verb_group {
	VERBS_DAILY,
	VERBS_DEPLOYS,
	VERBS_IMAGES,
	VERBS_ROUTES,
	VERBS_VOLUMES,
	VERBS_MACHINES,
	VERBS_SETUP,
	VERBS_ACCESS,
	VERBS_STORE,
	VERBS_DEV,
	VERBS_PROGRAM,
};
struct verb {
	const char *name;      /* one or two words, such as `ns show` */
	const char *arguments; /* complete-kinds.c lists the placeholders that are completed */
	const char *summary;
	int (*run)(struct ployzctl *ctl, int argc,
		   /* argv[0] is the last word of the verb's name. Returns the exit code. */
		   char **argv);
	unsigned flags;
	enum verb_group group;
	const char *example; /* what follows the name, in shell syntax; NULL for internal verbs */
};
struct short_option {
	char letter; /* 0 ends the list */
	const char *key;
};
/* What a verb accepts on its command line. */
struct verb_syntax {
	const struct config_row *rows;	   /* may be NULL */
	const struct short_option *shorts; /* may be NULL */
	size_t min, max;		   /* number of arguments */
};
typedef void (*verb_syntax_fn)(const struct verb_syntax *syntax, void *userdata);

/* --- arguments.c */
/* Returns the row of the option of the verb, or else the global option, that `word` names, or NULL.
 * *ret_value is the value within `word`, or NULL. */
const struct config_row *arguments_option(const struct verb_syntax *syntax, char *word,
					  const char **ret_value);

/* --- verbs.c */
extern const struct verb verbs[];
extern const size_t n_verbs;
/* Returns the verb of `family` whose second word is most similar to `word`, or NULL. */
const struct verb *verbs_nearest(const char *family, const char *word);
/* Runs a command line, given without the program's name; returns the exit code. */
int verbs_run(struct ployzctl *ctl, int argc, char **argv);
int verb_version(struct ployzctl *ctl, int argc, char **argv);
int verb_help(struct ployzctl *ctl, int argc, char **argv);

/* --- usage.c */
extern const struct config_row global_rows[];
/* Returns the verb with this name, or NULL. */
const struct verb *verb_find(const char *name);
/* Iterates over the verbs that are not hidden; NULL begins and ends the iteration. */
const struct verb *verb_next(const struct verb *after);
/* Runs a verb as for --help, but calls `fn` with its syntax instead of printing the help. */
void verb_ask_syntax(const struct verb *verb, verb_syntax_fn fn, void *userdata);
/* Passes the syntax to a running verb_ask_syntax. Returns false if there is none. */
bool verb_give_syntax(const struct verb_syntax *syntax);
/* A family is the set of verbs with the same first word; `ns ls` belongs to the family `ns`. */
bool is_of_family(const struct verb *verb, const char *family);
/* Prints `before`, the family's usage line and its verbs. Returns false if the family does not
 * exist. */
bool family_help(const char *family, const char *before);
void verbs_help(FILE *to);
/* Prints the help for one verb on stdout. `rows` are its options and may be NULL. */
void verbs_usage(const struct verb *verb, const struct config_row *rows);
void verbs_version(const struct ployzctl *ctl);

#endif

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
struct verb {
	const char *name; /* one or two words, such as `ns show` */
	const char *arguments;
	const char *summary;
	int (*run)(struct ployzctl *ctl, int argc,
		   /* argv[0] is the last word of the verb's name. Returns the exit code. */
		   char **argv);
	unsigned flags;
};
struct short_option {
	char letter; /* 0 ends the list */
	const char *key;
};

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

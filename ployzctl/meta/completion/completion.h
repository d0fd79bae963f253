/* Completion of command lines, for the shell functions in this folder. It reads the rows of the
 * verbs, and runs none.
 *
 * It may use syntax/, core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_COMPLETION_H
#define PLOYZ_PLOYZCTL_COMPLETION_H

#include "ployzctl/core/core.h"

enum complete_name {
	COMPLETE_NAMESPACE = 1 << 0,
	COMPLETE_SERVICE = 1 << 1,	/* NS/SERVICE */
	COMPLETE_BARE_SERVICE = 1 << 2, /* SERVICE */
	COMPLETE_SLOT = 1 << 3,		/* NS/SERVICE/SLOT */
	COMPLETE_VOLUME = 1 << 4,	/* NS/VOLUME */
	COMPLETE_MACHINE = 1 << 5,
	COMPLETE_REGION = 1 << 6,
	COMPLETE_SCHEDULE = 1 << 7,
	COMPLETE_ALERT = 1 << 8,
	COMPLETE_LIVE = (1 << 9) - 1, /* the names above, which come from the cluster */
	COMPLETE_CONTEXT = 1 << 9,
	COMPLETE_FILE = 1 << 10,
	COMPLETE_DIRECTORY = 1 << 11,
};
/* What may be typed for a placeholder. */
struct complete_kind {
	unsigned names;	    /* set of enum complete_name */
	const char *suffix; /* follows each name from the cluster */
};

/* --- kinds.c (pure) */

/* Returns the placeholder of the argument at `index` in a verb's `arguments`, or NULL. The caller
 * owns the result. */
char *complete_placeholder(const char *arguments, size_t index);
/* `verb` is the name of the verb whose argument it is, or "" for the value of an option. */
struct complete_kind complete_kind(const char *verb, const char *placeholder);

/* --- names.c: the caller owns the lists */

/* Returns names from the cluster that ctl->options selects. Blocks for at most 2 s, prints nothing,
 * and returns NULL if no cluster answers. */
char **complete_names(struct ployzctl *ctl, unsigned names);
char **complete_contexts(void);

/* --- complete.c */

/* Prints one candidate per line, with a tab before its description if it has one. The lines
 * `:files` and `:directories` tell the shell to add those. */
int verb_complete(struct ployzctl *ctl, const struct command *command);

/* --- suggest.c */

/* Prints one screen of the daily verbs. */
void suggest_daily(FILE *to);
/* Reports that argv begins with no verb, and names the likely one. Returns the exit code. */
int suggest_verb(int argc, char *const *argv);

#endif

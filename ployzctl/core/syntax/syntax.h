/* The words of a command line: targets, other spellings of verbs, and the verbs of other programs.
 * All files are pure.
 *
 * It may use lib/. */
#ifndef PLOYZ_PLOYZCTL_SYNTAX_H
#define PLOYZ_PLOYZCTL_SYNTAX_H

#include "lib/ployz.h"

/* --- target.c */

enum target_form {
	TARGET_NAMESPACE = 1 << 0, /* shop */
	TARGET_SERVICE = 1 << 1,   /* shop/web */
	TARGET_SLOT = 1 << 2,	   /* shop/web/0 */
	TARGET_INSTANCE = 1 << 3,  /* shop.web.0.DEPLOY */
	TARGET_COUNT = 1 << 4,	   /* shop/web=3 */
	TARGET_VOLUME = 1 << 5,	   /* shop/data */
	TARGET_SECRET = 1 << 6,	   /* shop/password */
	TARGET_REGISTRY = 1 << 7,  /* shop/registry.example.com */

	TARGET_REPLICA = TARGET_SERVICE | TARGET_SLOT | TARGET_INSTANCE,
	TARGET_RUNNING = TARGET_NAMESPACE | TARGET_REPLICA,
};
/* A namespace, or something in it. A target of all zeros selects every instance. */
struct target {
	enum target_form form;
	char *ns;
	char *name;	/* NULL for TARGET_NAMESPACE */
	int64_t slot;	/* for TARGET_SLOT and TARGET_INSTANCE */
	char *instance; /* for TARGET_INSTANCE */
	int64_t count;	/* for TARGET_COUNT */
};
/* Parses a word that has one of `forms`. Returns 0, or a negative errno and sets `failure`, which
 * may be NULL. The caller clears *ret. */
int target_parse(const char *word, unsigned forms, struct target *ret, struct failure *failure);
void target_clear(struct target *target);
/* Returns the length of `web` in web, web/0, web=3 or web:PATH; 0 if the word has two names. */
size_t target_short_name(const char *word);
static inline bool target_has_slot(const struct target *target)
{
	return target->form & (TARGET_SLOT | TARGET_INSTANCE);
}
/* Whether the target includes this instance of its namespace. */
bool target_selects(const struct target *target, const char *service, int64_t slot,
		    const char *instance);
/* Checks that the head, which may be NULL, has the service, slot or instance that the target
 * names, if any. Returns like target_parse(). */
int target_check(const struct target *target, const struct head *head, struct failure *failure);

/* --- synonyms.c */

/* Returns the usual spelling of a verb's second word, such as `rm` for `delete`, or the word. */
const char *synonyms_action(const char *word);
/* Returns the family of verbs for a noun, such as `machine` for `nodes`, or else the noun in the
 * singular. The caller frees it. */
char *synonyms_family(const char *word);
/* Returns the next step for one or two words that are a verb of another program, or NULL. */
const char *synonyms_counterpart(const char *words);

/* --- since.c */

/* Converts a date, a time, or a duration (counted back from `now_usec`) to CLOCK_REALTIME. A time
 * without a zone is local time. Returns 0, or a negative errno and sets `failure`. */
int since_parse(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct failure *failure);
/* The same for --until. A time includes its whole second, and may be in the future. */
int since_parse_until(const char *text, uint64_t now_usec, uint64_t *ret_usec,
		      struct failure *failure);
/* The same for --at. A time includes its whole second. */
int since_parse_at(const char *text, uint64_t now_usec, uint64_t *ret_usec,
		   struct failure *failure);
/* Returns the local date and time with the name of the zone. The caller frees it. */
char *since_format(uint64_t usec);

#endif

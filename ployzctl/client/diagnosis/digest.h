/* The short form of a list of problems, for terminals, the page and chats. */
#ifndef PLOYZ_PLOYZCTL_DIGEST_H
#define PLOYZ_PLOYZCTL_DIGEST_H

#include "ployzctl/client/diagnosis/diagnosis.h"

/* In the order in which the items are shown. */
enum harm { HARM_SITE, HARM_DATA, HARM_OTHER, HARM_BRANCH, HARM_COUNT };

struct digest_source {
	const struct problem *problem; /* borrowed */
	struct problem_brief *brief;
	bool is_known; /* the reader has seen it already, so it is only shown as a cause */
	struct digest_source *root; /* its cause, or else itself */
	struct digest_item *item;   /* only during digest_finish(): where it is shown or counted */
};

/* Problems that share one cause, or one kind and one step; or all those of a branch. */
struct digest_item {
	enum harm harm;
	const struct digest_source *first;
	char *what;
	const char *cause; /* NULL: `what` is the cause, or includes it */
	const char *next;  /* may be NULL */
	char **also;	   /* the texts of equal problems that `what` does not include */
	char **folded;	   /* the texts of its other problems; a terminal and a chat count them */
};

struct digest {
	struct digest_source *sources;
	size_t n_sources;
	struct digest_item *items;
	size_t n_items;
};

/* --- digest.c (pure) */

/* Takes ownership of `brief`, which may be NULL. A site must be added before its cause. */
void digest_add(struct digest *digest, const struct problem *problem, struct problem_brief *brief,
		bool is_known);
/* Makes the items, after the last problem has been added. */
void digest_finish(struct digest *digest);
void digest_clear(struct digest *digest);

/* --- digest-briefs.c (pure) */

/* Returns NULL if nothing differs from the problem's own texts. The caller owns the result. */
struct problem_brief *digest_brief(const struct status *status, const struct problem *problem);
/* Makes the digest of a list, which it borrows. */
void digest_of_list(const struct status *status, const struct problem_list *list,
		    struct digest *ret);

#endif

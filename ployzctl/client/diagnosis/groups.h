/* The one grouping and order of problems. Every report shows these groups, folded or unfolded. */
#ifndef PLOYZ_PLOYZCTL_GROUPS_H
#define PLOYZ_PLOYZCTL_GROUPS_H

#include "lib/model/problem/problem.h"

/* How a folded group shows a member. */
enum member_fold { MEMBER_IN_HEADING, MEMBER_LISTED, MEMBER_COUNTED };

struct group_member {
	const struct problem *problem;
	const struct problem *root; /* its cause, or else itself */
	enum problem_harm harm;
	enum member_fold fold;
	bool is_named; /* it is a site or a cause, and no mere effect */
};

/* Problems that share one cause, or one kind and one step; or all those of a branch. */
struct problem_group {
	enum problem_harm harm;
	struct group_member *members; /* the named ones come first, the most harmful at the start */
	size_t count;
	const struct problem *first, *root; /* those of the first member */
	const struct problem *cause;	    /* `root` if it is shown below `first`, or NULL */
	const char *next;		    /* may be NULL */
	char *heading;			    /* of the folded group */
	size_t n_counted;
};

struct problem_groups {
	struct problem_group *items; /* in the order of their harm */
	size_t count;
};

/* Borrows both lists. `known` may be NULL; it has further causes, which the reader has seen
 * already. Their mere effects are in no group. */
struct problem_groups groups_make(const struct problem_list *list,
				  const struct problem_list *known);
void groups_clear(struct problem_groups *groups);
/* Sorts the list into the order of its groups and their members. */
void groups_order(struct problem_list *list);
/* Returns "cause", or "likely cause" if only the service knows the cause of the group's errors. */
const char *group_cause_label(const struct problem_group *group);
/* Returns the problem's object, or for a site, its host. The caller owns the result. */
char *problem_short_name(const struct problem *problem);
/* Whether the problem states what the visitors of a route get. */
bool problem_is_site(const struct problem *problem);

#endif

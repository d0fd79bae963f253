/* The scopes of variables, and their substitution. */
#ifndef PLOYZ_PLOYZCTL_COMPOSE_VARIABLES_H
#define PLOYZ_PLOYZCTL_COMPOSE_VARIABLES_H

#include "ployzctl/client/compose/compose.h"

/* Maps of variables, of which the outermost wins. */
struct variables {
	const struct variables *outer;
	struct node *values;
	bool is_passed;	  /* a container gets all of `values` */
	const char *file; /* as in struct variable, while it is read into `values`; or NULL */
	/* If set, `values` are those of `.env`, and this function of `compose` has further ones. */
	const struct node *(*keep)(const struct variables *scope, const char *name);
	struct compose *compose;
};
/* Returns a map of these NAME=VALUE items and PWD. */
struct node *variables_of_process(struct compose *c, char *const *environment);
const char *variables_get(const struct variables *scope, const char *name);
/* Like variables_get(), but prefers the value of a branch. */
const char *variables_peek(const struct compose *c, const struct variables *scope,
			   const char *name);
/* Returns a copy of the variable as variables_use() finds it, or NULL. */
struct node *variables_node(struct compose *c, const struct variables *scope, const struct node *at,
			    const char *name);
/* Like variables_peek(), but records the use in `usage`. */
const char *variables_use(struct compose *c, const struct variables *scope, const struct node *at,
			  const char *name);
/* Returns the name of a variable in this value that is not set, or NULL. */
const char *variables_unset_at(const struct compose *c, const struct node *at);
/* Warns about the variables that count as empty. */
void variables_report(struct compose *c);
/* Interpolates every scalar of the tree. */
void variables_apply(struct compose *c, const struct variables *scope, struct node *node);

#endif

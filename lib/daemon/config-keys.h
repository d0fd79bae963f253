/* Checks ployz.conf for keys that no program reads. A daemon skips the keys of the other daemons,
 * so it cannot tell them from a misspelt one by itself. */
#ifndef PLOYZ_CONFIG_KEYS_H
#define PLOYZ_CONFIG_KEYS_H

#include "lib/model/problem/problem.h"

/* Returns -EINVAL with `failure` set for the first unknown key. A file that is missing or has
 * another fault counts as correct, because every daemon reports that fault. */
int config_keys_check(const char *path, struct failure *failure);
/* Adds an unknown key as a problem for which no start and no upgrade waits. */
void config_keys_report(struct problem_list *list, const char *path);

#endif

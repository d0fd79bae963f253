/* Short targets, such as `web` for shop/web in the directory of the Compose project shop. */
#ifndef PLOYZ_PLOYZCTL_SHORTHAND_H
#define PLOYZ_PLOYZCTL_SHORTHAND_H

#include "ployzctl/core/core.h"

/* Replaces the short targets in command->words with whole ones. It opens the session only for a
 * word that may also be a namespace or a schedule. Returns 0, or an exit code after printing an
 * error. */
int shorthand_expand(struct ployzctl *ctl, const struct verb *verb, struct command *command);
/* Returns the whole target for a word that begins with a service of the project, or NULL. The
 * caller frees it. */
char *shorthand_service(const char *word);
/* Returns the project's namespace, or NULL. The caller frees it. */
char *shorthand_namespace(void);

#endif

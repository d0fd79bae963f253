/* Reads an env file with credentials. */
#ifndef PLOYZ_PLOYZCTL_DOTENV_H
#define PLOYZ_PLOYZCTL_DOTENV_H

#include "ployzctl/client/compose/compose.h"

struct credential_rules {
	const char *password; /* the name of a variable that never takes another one's value */
	char *(*as_text)(char *value); /* removes the comment and the quotes of a value, in place */
};
/* Like dotenv_parse(), with the variables of the environment, but a `$` or a backslash within a
 * value is text. It prints its warnings. */
int dotenv_parse_credentials(const char *name, const char *text,
			     const struct credential_rules *rules, struct pairs *variables,
			     struct failure *failure);

#endif

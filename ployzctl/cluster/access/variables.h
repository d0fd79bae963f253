/* The variables of a Compose project, for the verbs below `secret`. The int functions return 0, or
 * an exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_ACCESS_VARIABLES_H
#define PLOYZ_PLOYZCTL_ACCESS_VARIABLES_H

#include "ployzctl/client/values/stored.h"

struct variable_target {
	char *ns;
	const char *name; /* borrowed; NULL: the word names no variable */
	struct namespace_variables namespace;
};
/* Finds out whether `NS/NAME` is a variable, and if so reads its namespace. */
int variable_target_read(struct variable_target *target, struct ployzctl *ctl, const char *word);
void variable_target_clear(struct variable_target *target);
/* `file` is the env file with the variable, or NULL. A NULL value removes the variable. */
int variable_change(struct variable_target *target, const char *file, const char *value);
int variable_set(struct variable_target *target, const char *file,
		 const struct secret_input *input);

struct variable_row {
	char *name, *file;
	char **services;
	char *since, *operator_;
	bool pending;
};
DEFINE_MODEL(variable_row);
struct variable_rows {
	struct variable_row *items;
	size_t count;
};
int variable_rows_read(struct ployzctl *ctl, const char *ns, struct variable_rows *rows);
void variable_rows_print(const struct variable_rows *rows, const char *ns);
void variable_rows_clear(struct variable_rows *rows);

#endif

/* What a namespace stores of its project: the variables, and the choice of files and profiles. */
#ifndef PLOYZ_PLOYZCTL_STORED_VARIABLES_H
#define PLOYZ_PLOYZCTL_STORED_VARIABLES_H

#include "lib/codec/codec.h"
#include "lib/codec/document.h"

#define VARIABLE_MAIN_FILE ".env"
/* Stands for a value that the namespace lacks, or that the key may not read. The name is between
 * these two. */
#define VARIABLE_UNKNOWN "ployz-unknown-"
#define VARIABLE_UNKNOWN_END "-"

enum variable_kind {
	VARIABLE_SUBSTITUTED, /* of `.env` or the shell; with `file`, of an included project */
	VARIABLE_PASSED,      /* a line of an `env_file` */
	VARIABLE_FILE, /* a secret file, under the name of its secret; it has only `digest` */
};
struct variable {
	char *name;
	enum variable_kind kind;
	char *file;	  /* relative to the project's directory, or NULL */
	char *service;	  /* replaces `file` for a line that was recovered from a revision */
	char *value;	  /* NULL: unknown */
	char *written;	  /* the text before substitution, if it has other variables */
	char *digest;	  /* of a file */
	char **services;  /* those that use it */
	bool is_readable; /* it stands in a key that is not sealed */
	bool is_in_image; /* one of these keys is `image` */
	bool by_hand;	  /* `secret set` has given the value, so no file needs to have it */
	bool is_dropped;  /* the project has it no more; only a rollback needs its last value */
	char *changed_at; /* RFC 3339 */
	char *changed_by; /* an operator */

	/* These are not stored, and are not copied. */
	bool is_kept;		 /* the value comes from the namespace */
	bool is_of_shell;	 /* or from the environment */
	bool is_used;		 /* a text names it */
	const struct node *node; /* its definition in the project */
};
struct variable_list {
	struct variable *items;
	size_t count;
};

struct selection {
	char **files;	  /* relative to the directory of the first one */
	char *directory;  /* that directory, if it was below the current one; otherwise NULL */
	bool is_searched; /* nothing has named the files */
	char **profiles;
};

struct replaced_value {
	char *name, *digest;
	int64_t revision; /* that was committed when it was replaced */
};

/* A `secret set` or `secret rm`, which takes effect with the next deploy. */
struct variable_edit {
	char *name;
	char *file;	/* NULL: wherever the variable is */
	char *value;	/* NULL: remove it */
	int64_t number; /* orders the edits */
	char *changed_at, *changed_by;
};

/* The content of one version of the secret SECRET_VARIABLES. */
struct stored_variables {
	struct variable_list variables;
	char **env_files;		 /* those whose lines are among the variables */
	struct selection *selection;	 /* NULL: unknown */
	struct replaced_value *replaced; /* oldest first */
	size_t n_replaced;
	struct variable_edit *edits;
	size_t n_edits;
	int64_t applied; /* the edits up to this number are in `variables` */
	char **marks;	 /* of the manifest that has these values; see stored_marks() */
	/* If `hash` is set, these values count only if the next revision has that manifest. */
	int64_t revision;
	char *hash;

	/* These are not stored, and are not copied. */
	int64_t version; /* of the secret; 0: none */
	bool is_unread;	 /* the key may not read it */
};
DEFINE_MODEL(variable);
DEFINE_MODEL(selection);
DEFINE_MODEL(replaced_value);
DEFINE_MODEL(variable_edit);
DEFINE_MODEL(stored_variables);

/* Appends a copy, and returns it. */
struct variable *variable_add(struct variable_list *list, const struct variable *variable);
void variable_remove(struct variable_list *list, size_t index);
void variable_list_clear(struct variable_list *list);
/* Return the first variable with this name, and the one that also has the kind, the file and the
 * service of `like`; borrowed, or NULL. */
struct variable *variable_named(const struct variable_list *list, const char *name);
struct variable *variable_find(const struct variable_list *list, const struct variable *like);
/* Returns a short hash, which the caller frees. */
char *variable_hash(const char *bytes, size_t size);

#endif

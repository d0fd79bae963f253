/* Configuration: one row per option, used for the command line, the configuration file, the
 * defaults and --help. */
#ifndef PLOYZ_CONFIG_H
#define PLOYZ_CONFIG_H

#include <stdio.h>

#include "lib/base/failure.h"

enum config_type {
	CONFIG_STRING,	 /* char * */
	CONFIG_INT,	 /* int64_t within [min, max] */
	CONFIG_DURATION, /* uint64_t microseconds */
	CONFIG_SIZE,	 /* uint64_t bytes */
	CONFIG_BOOL,	 /* bool: a flag on the command line, yes/no in the file */
	CONFIG_STRV,	 /* char **: may be given several times */
};

struct config_row {
	const char *key; /* `--key` on the command line, `key = value` in the file */
	enum config_type type;
	size_t offset;
	const char *initial;  /* the default, as text; NULL: none */
	const char *argument; /* placeholder for the value in --help, such as `URL` */
	/* For --help and the manual pages: a phrase, and after a line end any sentences with
	 * details and limits. NULL hides the option. */
	const char *note;
	int64_t min, max; /* range of a CONFIG_INT */
};
#define CONFIG_END { .key = NULL }

/* Fills `config` with the defaults of its rows. */
void config_init(const struct config_row *rows, void *config);
void config_clear(const struct config_row *rows, void *config);
/* Reads lines of `key = value`; `#` begins a comment. Unknown keys are ignored if `shared` is set
 * (the file serves several daemons); otherwise they are rejected with a suggestion. Returns 0,
 * -ENOENT if the file does not exist, or another negative errno with `failure` set; its message
 * includes file:line. */
int config_read(const struct config_row *rows, void *config, const char *path, bool shared,
		struct failure *failure);
/* The same for the contents of the file, which it modifies. */
int config_parse(const struct config_row *rows, void *config, const char *path, char *text,
		 bool shared, struct failure *failure);
/* Sets one value from text. Returns 0 or -EINVAL with `failure` set. */
int config_set(const struct config_row *rows, void *config, const char *key, const char *value,
	       struct failure *failure);
/* Parses `--key value` and `--key=value` from argv, up to `--` or the first argument that is not an
 * option. *ret_rest is the index of the first remaining argument. Returns 0, or -EINVAL with
 * `failure` set. */
int config_arguments(const struct config_row *rows, void *config, int argc, char **argv,
		     int *ret_rest, struct failure *failure);
/* Returns `text` with the line `key = value` appended, owned by the caller, or NULL if `text`
 * already sets the key. */
char *config_text_add(const char *text, const char *key, const char *value);
/* Appends `key = value` to the file unless the file already sets the key. An existing file keeps
 * its mode and owner; a new file is world-readable. Returns 0 or a negative errno. */
int config_add(const char *path, const char *key, const char *value);
/* Prints the rows as the option list of --help. Returns whether it has left out any details. */
bool config_help(const struct config_row *rows, bool with_details, FILE *to);

#endif

/* What a project gives to the stored variables of its namespace, and what it takes from them in
 * place of absent files. These functions do nothing while `stored` is NULL. */
#ifndef PLOYZ_PLOYZCTL_KEEPING_H
#define PLOYZ_PLOYZCTL_KEEPING_H

#include "ployzctl/client/compose/variables.h"

/* --- given.c: collects `given` */

/* Records a variable in place of an equal one, and returns it; that is valid until the next call.
 * `written` is its text before substitution, or NULL. */
struct variable *given_add(struct compose *c, const struct variable *key, const struct node *value,
			   const char *written);
/* Returns the recorded variable with the name, the kind, the file and the service of `key`. */
struct variable *given_find(const struct compose *c, const struct variable *key);
/* Records a line of the env file that `scope` is reading. */
void given_line(struct compose *c, const struct variables *scope, const struct node *value,
		const char *written);
/* Returns the record of such a line, or NULL. */
struct variable *given_find_line(const struct compose *c, const struct variables *scope,
				 const struct node *value);
/* Records that a text uses `value`, which one of the scopes has for this name. */
void given_use(struct compose *c, const struct variables *scope, const char *name,
	       const struct node *value);
/* Records a secret file; `label` is as for sealing_add(). */
void given_file(struct compose *c, const char *label, const char *bytes, size_t size);
/* Records that the service gets those values of `scope` that are lines of its file. */
void given_to_service(struct compose *c, const struct variables *scope, const char *service);
/* Records which services use the variables, and drops those that the project does not need. */
void given_finish(struct compose *c, const struct node *project);

/* --- keeping.c */

#define KEEPING_UNKNOWN "the namespace does not have its value under that name"
#define KEEPING_NEXT_ONCE "deploy once with the .env and the env files"

/* Returns the stored value of a variable that neither `.env` nor the shell has, or NULL. */
const struct node *keeping_variable(const struct variables *scope, const char *name);
/* Reads an env file, and adds the stored lines that replace it or that it need not have. Returns
 * whether there is any line, or the namespace knows that the absent file has none. */
bool keeping_read(struct compose *c, const struct node *at, const char *path, bool is_required,
		  const struct variables *scope);
/* If a service needs lines that the namespace has without their files, returns the service that has
 * had them: itself, or one with the same files. `services` is without the lines of env files. */
const struct node *keeping_find_source(const struct compose *c, const struct node *services,
				       const char *name);
/* Adds these lines to `scope`, unless they are there. `replaces`: they stand for an absent file
 * that follows the lines in `scope`. */
void keeping_service_lines(struct compose *c, const struct node *source, const char *service,
			   const struct variables *scope, bool replaces);
/* Records the variables in keys that are not sealed. If a kept one was secret so far, it is refused
 * there, and its text is removed, so that no message shows it. */
void keeping_check(struct compose *c, struct node *project);
/* Adds an item to the line that names what is kept. */
void keeping_note(struct compose *c, const char *kept);

/* --- keeping-files.c */

/* Whether the file is absent, and the namespace has the secret with this label. */
bool keeping_has_file(const struct compose *c, const char *path, const char *label);
/* If so, gives the service that secret at `target`, and returns true. */
bool keeping_file(const struct compose_service *s, const char *path, const char *label,
		  const char *target);
/* Whether the directory lacks a secret file that the committed revision has below `target`. */
bool keeping_has_directory(const struct compose *c, const char *path, const char *target);
/* Gives the service these files. */
void keeping_directory(const struct compose_service *s, const char *path, const char *target);

/* --- selection.c */

enum selection_source {
	SELECTION_NAMED,    /* by an option, or by a variable of the shell */
	SELECTION_ENV_FILE, /* by a line of `.env` */
	SELECTION_DEFAULT,
};
struct selection_facts {
	enum selection_source source;
	bool is_equal;	      /* Compose would choose what is stored */
	bool was_searched;    /* the stored files are those that Compose has found by itself */
	bool has_equal_count; /* of the files */
	bool is_present;      /* all that is stored is in the checkout */
};
enum selection_choice { SELECTION_TAKES_OWN, SELECTION_TAKES_STORED, SELECTION_IS_REFUSED };
/* (pure decision) */
enum selection_choice selection_choose(const struct selection_facts *facts);
/* Both return what to use in place of Compose's choice, and record that in `selection`. The files
 * are a list of absolute paths; the profiles belong to `selection`. */
struct node *selection_files(struct compose *c, struct node *files, enum selection_source source);
char *const *selection_profiles(struct compose *c, char *const *profiles,
				enum selection_source source);
/* Without a stored selection and without `.env`, refuses to remove a service by accident. */
void selection_check(struct compose *c, const struct node *services, bool names_files,
		     bool names_profiles);

#endif

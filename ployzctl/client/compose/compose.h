/* The reader of Compose files. It reads files, and needs no cluster. It works in two stages, both
 * on trees of nodes, so that every message has the line that caused it:
 *
 *   load        stored-variables, uses, given, variables, dotenv, keeping, words, scalars, forms,
 *               merge, keys, selection, load
 *   translate   remembered, runtime, devices, port-names, own-ports, old-ports, ports,
 *               keeping-files, files, private-files, sources, binds, volume-names, mounts, traefik,
 * proxies, networks, order, globals, names, overlap, differences, unset, sealing, translate
 *
 * It may use syntax/, core/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_COMPOSE_H
#define PLOYZ_PLOYZCTL_COMPOSE_H

#include <fcntl.h>
#include <sys/stat.h>

#include "lib/base/file.h"
#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/model/manifest/manifest-forms.h"
#include "lib/model/namespace/namespace.h"
#include "lib/model/namespace/takeover.h"
#include "ployzctl/client/compose/stored-variables.h"

#define COMPOSE_FILE_MAX ((size_t)1 << 20) /* bytes of a Compose file or an env file */
#define COMPOSE_NESTING_MAX 32		   /* of includes, of extends, and of variables */
#define COMPOSE_ERRORS_MAX 100		   /* further errors are not reported */
#define COMPOSE_OWN "x-ployz"
#define COMPOSE_NO_HOME "/~" /* what `~` becomes with the option `confine` */

struct compose_options {
	char **files; /* NULL: search as Compose does */
	char **env_files;
	char **profiles;
	char *ns;
	/* If set, this is the current directory, no file outside it is read, and neither variables
	 * of the environment nor `~` are expanded. */
	char *confine;
	bool keeps_variables;	/* a stored variable also replaces a line that a file lacks */
	bool accepts_variables; /* an earlier value may return, and a secret one become readable */
};

/* The value of a secret to which the manifest refers. */
struct compose_secret {
	const char *name;
	char *value;
	size_t size;
};

/* What the files have used of the variables. Each member is a map. */
struct compose_usage {
	struct node *valued; /* the names of those that have a value */
	struct node *unset;  /* the names of those that are not set */
	struct node *empty;  /* of these, the ones that count as empty for want of a default */
	struct node *places; /* the position of a value → the name of such a variable in it */
	struct node *files;  /* a service → an env file of it that is absent or has no variable */
	struct node *kept;   /* a variable → the value that it keeps from the namespace */
	struct node
		*readable;  /* a variable in a key that is not sealed → a map with `image` if so */
	struct node *notes; /* the other things that are kept, such as files */
};

/* The part of a text that a variable has given, or would give if it were set. */
struct use {
	const char *name;
	size_t begin, end;
	int depth;     /* how many other uses contain it */
	bool is_fixed; /* another value cannot simply take its place */
};
/* Each use precedes those within it. */
struct uses {
	const char *text;
	struct use *items;
	size_t count;
};

/* A file or a directory that a mount has copied into the manifest. */
struct copied_file {
	const struct node *at, *service;
	struct node *entry; /* of the service's `files` */
	const char *source;
	struct stat st;
	bool has_written_access; /* the project states its owner or mode */
};

struct compose {
	const struct compose_options *options;
	/* Whether the cluster has a volume of namespace `ns`. NULL: there is no cluster. */
	bool (*has_volume)(void *userdata, const char *name);
	/* Returns the head of that namespace, or NULL. NULL: there is no cluster. */
	const struct head *(*get_head)(void *userdata);
	/* Likewise, its committed manifest. */
	const struct manifest *(*get_committed)(void *userdata);
	/* Returns the value that the namespace has as a branch, or NULL. NULL: there is no cluster.
	 */
	const char *(*get_own)(void *userdata, const char *name);
	/* Likewise, whether it has its own version of a secret. */
	bool (*has_own_secret)(void *userdata, const char *name);
	/* Returns the variables of the namespace, or NULL after an error. NULL: there is no
	 * cluster. */
	const struct stored_variables *(*get_stored)(void *userdata);
	/* Whether the version of a secret that the committed manifest names has this value. */
	bool (*has_value)(void *userdata, const struct setting *committed, const char *value,
			  size_t size);
	/* Returns the project on a machine that this deploy takes over, or NULL. */
	const struct takeover *(*get_takeover)(void *userdata);
	void *userdata;

	struct document *document;
	struct node *origin; /* the position of what is in no file */
	const char *cwd, *directory;
	struct map errors, remarks; /* their keys are the lines to print */
	struct map places;	    /* every remark with its position, also if it is not printed */
	struct map firsts;	    /* the text of a remark → struct remark */
	struct compose_usage usage;
	struct map sources;	 /* path → the root of a Compose file as it was read */
	struct map confidential; /* the keys are the paths of env files and secrets */
	size_t read_bytes;
	struct uses **all_uses; /* those of the nodes */
	size_t n_all_uses, n_used;
	struct node *selectors; /* a list of each `extends` and `include` */
	struct map env_bytes;	/* path → an env file as it was read; it may be a pipe */

	const struct stored_variables *stored; /* from get_stored(), once `ns` is known */
	bool has_env_file;		       /* the project has `.env`, or one in its place */
	struct variable_list given;	       /* the variables to store; see keeping.h */
	struct map given_index;
	char **env_files; /* as in struct stored_variables */
	struct selection selection;

	struct node *project; /* in long forms, with only the active services */
	const char *name, *ns;

	struct node *manifest;
	struct node
		*builds; /* service → its `build`, with `image`, `tag`, `platform`, `pull_policy` */
	struct compose_secret *secrets;
	size_t n_secrets;
	struct copied_file *copied;
	size_t n_copied;
	json_t *uses; /* see uses_record(); NULL without variables */
};

/* A service in both trees. */
struct compose_service {
	struct compose *compose;
	const struct node *from;
	struct node *to;
};

/* --- compose.c */

void compose_init(struct compose *c, const struct compose_options *options);
void compose_clear(struct compose *c);
/* Drops the messages and the usage, before the env files are read again. */
void compose_forget(struct compose *c);
void compose_error(struct compose *c, const struct node *at, const char *format, ...)
	_printf_(3, 4);
/* A note states a decision; a warning, that something will not behave as under Compose. A
 * text that is repeated is printed once. */
void compose_note(struct compose *c, const struct node *at, const char *format, ...) _printf_(3, 4);
void compose_warn(struct compose *c, const struct node *at, const char *format, ...) _printf_(3, 4);
/* Returns the keys of `errors` or `remarks`, by file and line. The caller owns the list. */
char **compose_lines(const struct map *messages);
/* Returns the committed definition of a service of the manifest, or NULL. */
const struct service *compose_committed(const struct compose *c, const struct node *service);
/* Returns true after reporting that the project is too large to continue. */
bool compose_is_full(struct compose *c, const struct node *at);
/* Like stat() and file_read(), which the reader must not call directly. Both return 0 or a negative
 * errno, which is -EXDEV if the option `confine` forbids the path. `flags` is 0 or O_NOFOLLOW. */
int compose_stat(const struct compose *c, const char *path, int flags, struct stat *ret);
int compose_file_read(const struct compose *c, const char *path, size_t max, char **ret_text,
		      size_t *ret_size);
/* A file that may not be read counts as present, so that it is refused instead of left out. */
bool compose_is_file(const struct compose *c, const char *path);
/* Whether that option permits an absolute path now. It selects a message, and protects no read. */
bool compose_may_read(const struct compose *c, const char *path);
#define COMPOSE_CONFINED "is outside the directory that may be read"
/* Reads a file that the node names. Returns bytes that the caller frees, or NULL after an error. */
char *compose_read(struct compose *c, const struct node *at, const char *path, size_t *ret_size);

/* Warns if a file whose content goes into the manifest is outside the project, also through a link.
 */
void compose_warn_outside(struct compose *c, const struct node *at, const char *path);

/* The strings that the following functions return belong to the document. */
char *compose_print(const struct compose *c, const char *format, ...) _printf_(2, 3);
/* Returns a list of the parts between the separators, without their outer spaces. Empty parts
 * count, and square brackets protect what is between them. */
struct node *compose_split(const struct node *at, const char *text, char separator);
/* Returns the first keys of a map as an enumeration: "a", "a and b", "a, b, c and 4 more". */
const char *compose_enumerate(const struct compose *c, const struct node *map);
/* Returns an absolute path without `.` and `..`. */
const char *compose_path(const struct compose *c, const char *directory, const char *path);
const char *compose_relative(const struct compose *c, const char *directory, const char *path);
/* Returns the valid name that is closest to the text. */
const char *compose_name(const struct compose *c, const char *text);

/* Paths separate their keys with slashes. Null counts as absent. */
struct node *compose_at(const struct node *node, const char *path);
const char *compose_text(const struct node *node, const char *path);
bool compose_is(const struct node *node, const char *path);
/* These create the maps on the way. A NULL value changes nothing; another is copied. */
void compose_copy(struct node *map, const char *path, const struct node *value);
void compose_put(struct node *map, const char *path, const struct node *at, const char *text);
/* Adds the text to the list `key`, unless it is there. */
void compose_list(struct node *map, const char *key, const struct node *at, const char *text);
bool compose_has(const struct node *list, const char *text);

/* --- uses.c */

#define USES_TESTED "+" /* before the name of a variable in ${NAME:+TEXT} that has a value */
/* The result belongs to `c`. */
struct uses *uses_new(struct compose *c, const char *text);
/* Appends the use, and then those of its value, which may be NULL. */
void uses_add(struct compose *c, struct uses *uses, struct use use, const struct uses *within);
/* Sets c->uses from the manifest, whose commands are sealed, but not its other values:
 *
 *   places  `SERVICE env KEY`, `SERVICE files PATH` or `SERVICE COMMAND INDEX` → a list of
 *           [name, begin, end, depth]
 *   fixed   a variable → a key that only a translation of the files can give another value
 *   passed  a variable that is not set → a map of the services that would get it */
void uses_record(struct compose *c);
extern const char *const uses_commands[4]; /* the paths of a service's commands */

/* --- dotenv.c */

struct variables;
/* Adds the variables of an env file to scope->values. With `raw`, quotes and `$` are text.
 * Returns whether the file has any. */
bool dotenv_read(struct compose *c, const struct node *at, const char *path, bool raw,
		 const struct variables *scope);
/* Appends the variables of an env file that belongs to no project. Returns 0, or -EINVAL with its
 * first error in `failure`. */
int dotenv_parse(const char *name, const char *bytes, size_t size, struct pairs *variables,
		 struct failure *failure);
/* Returns a text that dotenv_parse() reads as these variables. The caller frees it. */
char *dotenv_text(const struct pairs *variables);

/* --- words.c */

/* Splits a command that is one string, as Compose does. Returns a list. */
struct node *words_split(struct compose *c, const struct node *command);

/* --- scalars.c */

void scalars_resolve(struct compose *c, const struct node *variables);

/* --- forms.c */

/* Rewrites short forms to long ones, and makes the paths absolute. A bind of a path in the project
 * gets the key `x-of-project`. */
void forms_project(struct compose *c, struct node *project, const char *directory);
/* Adds the ports of `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]` to the list. */
void forms_ports(struct compose *c, const struct node *at, const char *text, struct node *list);

/* --- merge.c */

/* Returns `base`, which may be NULL, as `change` overrides it. Both trees are consumed. */
struct node *merge_nodes(struct node *base, struct node *change);

/* --- keys.c */

/* Reports the keys that are unknown, refused or without effect, and removes the first kind and
 * values of the wrong shape. Later stages can rely on the shapes. */
void keys_check(struct compose *c);
/* Copies the values that the manifest takes as they are. */
void keys_copy(const struct compose_service *s);
/* Appends each key in the form of reference_entries(); its group is the path of its parent. */
void keys_add_reference(json_t *entries);

/* --- load.c */

/* Makes `root` the content of a file, which is then not read again. */
void load_provide(struct compose *c, const char *file, struct node *root);
/* Sets `project`, `name` and `ns`. `project` stays NULL if a file cannot be parsed, and all
 * three if there is no file. */
void load_project(struct compose *c, char *const *environment);

/* --- remembered.c: the key `remembered`, with which a translation informs the next one */

/* Does nothing without a cluster. */
void remembered_put(const struct compose_service *s, const char *topic, const char *value);
/* Marks a service for which remembered_defers() may be asked later. */
void remembered_mark(const struct compose_service *s);
/* For a setting that older versions have ignored, and that the committed service lacks. Returns
 * whether it stays without effect: it was written before the upgrade, and is unchanged. */
bool remembered_defers(const struct compose_service *s, const char *topic, const char *value);

/* --- runtime.c */

/* Translates restarts, health, limits, placement and security. */
void runtime_translate(const struct compose_service *s);
/* Decides what depends on whether the service is a job. Call it after applying `x-ployz`. */
void runtime_finish(const struct compose_service *s);
/* Whether the service runs the server of a well-known database. */
bool runtime_is_database(const struct compose_service *s);

/* --- devices.c */

void devices_translate(const struct compose_service *s);

/* --- sealing.c */

/* Returns the label of the secret that holds a copied file. */
const char *sealing_label(const struct compose *c, const char *path);
/* Returns a reference to a secret with this value, for `env` or `files`. */
struct node *sealing_add(struct compose *c, const struct node *at, const char *label,
			 const char *value, size_t size);
/* Whether sealing_add() would accept the value, and leave room for the secrets of the variables.
 */
bool sealing_has_room(const struct compose *c, const char *label, const char *value, size_t size);
/* Moves the values of variables from the manifest into secrets. */
void sealing_apply(struct compose *c);

/* --- files.c */

#define FILES_MAX_BYTES ((size_t)192 << 10)
struct files_survey {
	size_t count; /* without directories, and files such as .gitkeep */
	uint64_t bytes;
	const char *size;    /* such as "3 KiB in 2 files" */
	bool nested;	     /* it has a subdirectory */
	bool binary;	     /* a file is not text */
	const char *problem; /* why the tree cannot be copied, or NULL */
};
/* Examines a file or a directory. */
struct files_survey files_survey(struct compose *c, const char *path);
/* Copies a file or a directory without a problem into the `files` of a manifest's service.
 * Returns whether the manifest then has content that is not in a secret. */
bool files_add(struct compose *c, const struct node *at, const char *path, const char *target,
	       struct node *service);
/* Returns a mode in octal, or NULL for NULL. A number without a leading zero is decimal. */
const char *files_mode(const struct compose *c, const struct node *mode);
/* Translates `secrets` and `configs`. */
void files_translate(const struct compose_service *s);
/* Replaces each `{from: PATH}` under the manifest's `files` with the content. */
void files_embed(struct compose *c);

/* --- private-files.c */

struct file_facts {
	bool is_private;   /* others may not read it */
	bool is_unchanged; /* the committed one has the same content, and is executable if it is */
	bool was_secret;
};
struct file_choice {
	bool is_secret;
	enum { ACCESS_PUBLIC, ACCESS_OWN, ACCESS_COMMITTED } access; /* its owner and mode */
};
/* (pure decision) */
struct file_choice private_files_choose(const struct file_facts *facts);
/* Sets the owner, the mode and the storage of each of `copied`. The services must be complete. */
void private_files_apply(struct compose *c);

/* --- mounts.c */

/* Translates the mounts, secrets and configs of all services. */
void mounts_translate(struct compose *c);

/* --- globals.c */

/* Sets the mode of the volumes that global services mount. The services must be complete. */
void globals_translate(struct compose *c);

/* --- traefik.c */

#define COMPOSE_NEXT_ROUTES \
	"give the service `" COMPOSE_OWN ": {routes: [{http: {port: 80, hosts: [HOST], ...}}]}`"

/* Adds the service's labels for Traefik to a tree with a level for each part of their names, in
 * lower case. For Traefik itself, its options are added under `options`. */
void traefik_collect(struct compose *c, const struct node *service, bool is_proxy,
		     struct node *tree);
/* Warns about the options of Traefik itself that have no effect. */
void traefik_check(struct compose *c, const struct node *all);
/* Makes routes from the service's labels. `all` is the tree of all services. */
void traefik_translate(const struct compose_service *s, const struct node *all);

/* --- proxies.c */

/* Whether the service is a proxy that configures itself from the engine, or its companion. */
bool proxies_is_one(const struct node *service);
void proxies_translate(struct compose *c);

/* --- networks.c */

/* Translates `network_mode` and internal networks. */
void networks_translate(const struct compose_service *s);
/* Checks the project's networks, and finds the uses of fixed addresses. */
void networks_check(struct compose *c);

/* --- names.c */

/* Sets `compose_project` and `compose_networks`. The services must be complete. */
void names_finish(struct compose *c);

/* --- order.c */

/* Translates dependencies and the other names of the services. */
void order_translate(struct compose *c);
/* Whether visitors reach the service. It may be a proxy, which resolves names only when it starts.
 */
bool order_is_entrance(const struct compose_service *s);
/* Adds each service of the manifest to the map, under all its names. */
void order_map_names(const struct compose *c, struct map *names);
/* Sets `depends_on_start` and `replace_with`. The services must be complete. */
void order_finish(struct compose *c);

/* --- overlap.c */

/* Sets `overlap`. The services must be complete, and their variables not yet sealed. */
void overlap_translate(struct compose *c);

/* --- differences.c */

/* Names the differences that follow from a whole service. Call it like overlap_translate(). */
void differences_report(struct compose *c);

/* --- unset.c */

/* Sets the manifest's `variables`, and refuses to lose a value of the committed revision. */
void unset_check(struct compose *c);

/* --- translate.c */

/* Sets `manifest`, `builds` and `secrets`. */
void translate_project(struct compose *c);
/* Decodes `manifest`. Returns NULL if there is any error; the caller owns the result. */
struct manifest *translate_finish(struct compose *c);

/* Returns a service of the project with its translation; `to` is NULL if it is left out. */
static inline struct compose_service compose_service(struct compose *c, const struct node *from)
{
	return (struct compose_service){ c, from,
					 from ? node_get(node_get(c->manifest, "services"),
							 compose_name(c, from->key))
					      : NULL };
}

#endif

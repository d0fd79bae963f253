/* The verbs that read the operator's files, `plan`, `deploy` and `convert`, and what a Compose
 * project needs before it is deployed: its secrets and its images. watch.h has `deploy --watch`.
 *
 * It may use core/, compose/, secrets/, values/, workload/, diagnosis/, deploy/, attach/, images/
 * and lib/. */
#ifndef PLOYZ_PLOYZCTL_PROJECT_H
#define PLOYZ_PLOYZCTL_PROJECT_H

#include "ployzctl/app/containers/containers.h"
#include "ployzctl/client/compose/compose.h"
#include "ployzctl/client/deploy/rehearse.h"
#include "ployzctl/client/values/stored.h"

/* What a first deploy knows of the Compose project that a machine runs under its name. */
struct project_takeover {
	bool is_requested, is_declined; /* by --take-over and --no-take-over */
	bool accepts_variables, accepts_neighbours;
	bool is_searched;
	char **unsearched;		 /* the machines that have not answered */
	struct takeover *found;		 /* NULL: there is nothing to take over */
	struct pairs digests, hostnames; /* of its containers, as in struct deploy_request */
	char **remarks;			 /* the notes and warnings that are not printed yet */
	char **details;			 /* those of them that a terminal omits */
	char **later;			 /* the steps for the kept proxy after the commit */
};

/* A manifest, or a Compose project with its translation. The int functions return 0, or an exit
 * code after printing an error. */
struct project {
	struct ployzctl *ctl;
	const char *action; /* completes "cannot" */
	bool offline;
	bool keeps_data; /* see struct deploy_task */
	bool is_foreign; /* likewise */
	bool not_a_copy; /* likewise */
	bool is_first;	 /* the namespace has no services yet */
	bool accepts_bypassed_rules;
	char identity[32];	 /* the `project` for its head; empty: none */
	bool builds;		 /* builds_run() will follow, unless the deploy is refused */
	struct builder *builder; /* NULL until builds_begin() */
	struct answers platform; /* struct agent_listed of the session's machine */
	struct compose compose;
	struct manifest *manifest;

	bool head_is_read, release_is_read;
	int head_code;
	struct head *head;	 /* NULL: the namespace has none */
	struct release *release; /* the committed one, or NULL */
	struct project_takeover takeover;
	struct secret_reader reader;
	struct values values;
	struct stored_variables *stored; /* with their edits applied; NULL until they are read */
	struct own_values own;		 /* its reader is NULL until they are read */
	char *digest;			 /* of the approved plan, without the new values */
	char **pull;			 /* the services that --pull selects */
	struct rehearsal_order rehearsal;
};

/* --- project.c */

/* Reads the files, and prints their errors or their notes. Unless `offline` is set, it opens the
 * session, and chooses the versions of the secrets. The caller clears the project in every case. */
int project_read(struct project *project, const struct compose_options *options);
void project_clear(struct project *project);

/* --- project-variables.c */

/* Judges a failed request of the reader after stored_read(). */
int project_variables_check_read(const struct project *project, struct secret_reader *reader);
/* Prints what is kept, and refuses an unknown or a replaced value. Call it after own_apply(). */
int project_variables_check(struct project *project);
/* Returns the variables whose new values a terminal must confirm, or NULL; the caller owns them. */
char **project_variables_changed(const struct project *project);
int project_variables_confirm(const struct project *project, char *const *changed);
/* Stores them for the final manifest, unless another command has changed what the deploy needs. */
int project_variables_store(void *project);

/* --- checkout.c */

/* Returns the reason for a deploy without --why, which the caller frees, or NULL if Git does not
 * track the project's directory. */
char *checkout_describe(const struct compose *c);
/* Sets `identity` and `is_foreign`. Returns 0, or an exit code after printing an error. */
int checkout_identify(struct project *project);

/* --- notes.c */

/* Prints the notes and warnings about the files. */
void notes_print(const struct project *project);
/* For files with errors; a terminal gets only the errors. */
void notes_print_warnings(const struct project *project);
/* Returns the `note_hashes` for its head, or NULL without a Compose file. The caller frees them. */
char *notes_hash(const struct project *project);

/* --- takeover-decide.c (pure decision): the int functions return 0, or a negative errno and set
 * `failure` */

#define NEXT_NO_TAKEOVER "to deploy without its data, add --no-take-over"

void _printf_(3, 4) takeover_refuse(struct plan *plan, const char *hint, const char *format, ...);
/* Whether the machines are asked for the project now. `head` may be NULL. */
bool takeover_decide_search(const struct project_takeover *takeover, const struct head *head);
/* Sets `found` and `unsearched` from the machines' answers. */
int takeover_decide_machine(struct project_takeover *takeover, const struct answers *answers,
			    struct failure *failure);
/* Chooses the sources of the manifest's volumes, and gives the services their running images. It
 * clears `found` if there is nothing to stop or to copy. */
int takeover_decide_data(struct project *project, struct failure *failure);
/* `image_option` is --pull or --build if the command has one of them, and otherwise NULL. */
int takeover_decide_options(struct project *project, const char *image_option,
			    struct failure *failure);
/* Refuses new volumes if a machine takes part in the plan, but has failed in the search. */
int takeover_decide_plan(const struct project_takeover *takeover, const struct plan *plan,
			 struct failure *failure);
enum takeover_consent { TAKEOVER_PROCEEDS, TAKEOVER_ASKS, TAKEOVER_LACKS_CONSENT };
enum takeover_consent takeover_decide_consent(const struct project_takeover *takeover,
					      bool has_terminal);

/* --- takeover-successors.c (pure decision): compares the services with their originals. The
 * judging functions add their refusals to the plan. */

/* Returns the request for agentd's findings; the caller owns it. */
struct project_ref *successors_request(const struct project *project);
void successors_judge(const struct project *project, const struct takeover_findings *findings,
		      struct plan *plan);

/* --- takeover-neighbours.c (pure decision): the other containers of the project's machine */

/* `fallback` is that object of routed's status, or NULL. Returns the lines that the operator must
 * read before the plan; the caller owns them. */
char **neighbours_judge(const struct project *project, const struct takeover_findings *findings,
			const json_t *fallback, struct plan *plan);
/* Returns the steps for the fallback's certificates that also cover a host of the project, or NULL.
 * The caller owns them. */
char **neighbours_later_steps(const struct manifest *manifest, const json_t *fallback);

/* --- visitor-rules.c (pure decision): the judging functions add their refusals to the plan */

/* Whether the service has a route that admits everyone. */
bool visitor_rules_concern(const struct service *service);
/* Whether the files of a first deploy must be judged. */
bool visitor_rules_exist(const struct project *project);
/* `gateways` is the network from which they connect. `findings` may be NULL. */
void visitor_rules_judge(const struct project *project, const struct takeover_findings *findings,
			 const char *gateways, struct plan *plan);
/* `rules` are those of the chain DOCKER-USER on the takeover's machine. */
void visitor_rules_judge_firewall(const struct project *project, char *const *rules,
				  struct plan *plan);

/* --- takeover.c: carries those decisions out, and prints their results */

/* Asks the machines for the project, at most once. The head has been read. */
int takeover_search(struct project *project);
int takeover_prepare(struct project *project);
/* Makes the task a takeover if there is a project; the task borrows from `project`. */
int takeover_add(struct project *project, const char *image_option, struct deploy_task *task);
/* Adds to the plan the refusals that follow from the containers on the project's machine, and from
 * rules for visitors. With `only_plans`, a key that may not take over gets a warning instead. */
int takeover_check_containers(struct project *project, bool only_plans, struct plan *plan);
int takeover_check_search(const struct project *project, const struct plan *plan);
void takeover_print(const struct project *project, FILE *to);
/* Shows what the deploy takes, and asks, unless no consent is needed. */
int takeover_confirm(const struct project *project);
void takeover_clear(struct project_takeover *takeover);

/* --- shared-paths.c (pure) */

/* Returns the lines about the host paths that the originals share with the services, or NULL.
 * `found` may be NULL. The caller owns the list. */
char **shared_paths_lines(const struct takeover *found, const struct manifest *manifest);

/* --- takeover-firewall.c */

/* If Compose runs the project, adds a refusal to the plan for each kind of packet that its
 * successor needs and a firewall drops. Prints the other results as warnings. */
int takeover_check_firewall(const struct project *project, struct plan *plan);

/* --- queries.c: `setting` is one more variable, or NULL */

struct queries {
	char *const *environment; /* borrowed */
	struct map by_command;
};
void queries_begin(struct queries *queries, const char *setting, const char *const *argv);
/* Returns what the command prints (borrowed), or NULL if it fails. */
const char *queries_output(struct queries *queries, const char *setting, const char *const *argv);
/* Kills the commands that still run. */
void queries_clear(struct queries *queries);
/* Runs a command by itself. Returns what it prints, which the caller frees, or NULL if it fails. */
char *queries_run(char *const *environment, const char *const *argv);

/* --- builder.c */

#define BUILDER_MODES 2 /* with BuildKit, and without */
/* Ctrl-C also ends the builder's command. The session notices the signal in a pause of this length.
 */
#define SIGNAL_USEC 1000ULL
/* The operator's docker or podman. */
struct builder {
	const char *engine;
	char **environment;
	struct queries queries;
	struct builder_mode {
		const char *setting; /* the variable that selects it, or NULL */
		const char *help;    /* the text that lists its options */
	} modes[BUILDER_MODES];	     /* the preferred one first */
	size_t n_modes;
	bool is_classic;     /* the operator has turned BuildKit off */
	bool lacks_buildkit; /* it is Docker without BuildKit */
	bool lacks_bridge;   /* it is Docker without its default network, as in `ployzctl dev` */
};
/* Starts the commands whose answers builder_open() waits for. The session must be open. */
struct builder *builder_new(const struct ployzctl *ctl);
int builder_open(struct builder *builder, struct ployzctl *ctl);
void builder_free(struct builder *builder);
/* Runs a command without output. */
bool builder_succeeds(const struct builder *builder, const char *const *argv);
/* The first starts the search for an image in the engine, and the second returns its result. */
void builder_seek_image(struct builder *builder, const char *image);
bool builder_has_image(struct builder *builder, const char *image);
/* Returns the first mode that has the options of a build, other than its caches. Without one, it
 * prints an error and returns NULL. */
const struct builder_mode *builder_choose(const struct builder *builder, const struct node *build);
bool builder_has(const struct builder_mode *mode, const char *option);
/* Returns the next step after a failed build. */
const char *builder_hint(const struct builder *builder);

/* --- ignored.c (pure) */

/* Whether these lines of a .dockerignore certainly exclude the relative path, and all below it. */
bool ignored_for_certain(char *const *lines, const char *path);

/* --- dockerfile.c (pure) */

struct dockerfile {
	char **paths;	/* what it may read of its context, as relative paths; "" is all of it */
	char **images;	/* the words that may name an image */
	bool downloads; /* it adds a file from a URL */
};
void dockerfile_read(const char *text, struct dockerfile *ret);
bool dockerfile_may_use(const struct dockerfile *dockerfile, const char *image);
void dockerfile_clear(struct dockerfile *dockerfile);

/* --- build-context.c */

struct build_contexts {
	const struct compose *compose;
	struct pairs stand_ins; /* directory → temporary one that lacks its key files */
	char *directory;	/* that has them, or NULL */
};
/* Looks for key files in a context of the build, warns of them, and makes a stand-in if needed. */
int build_contexts_add(struct build_contexts *contexts, const struct node *build,
		       const char *context);
/* Returns what the builder gets for the context (borrowed). */
const char *build_contexts_get(const struct build_contexts *contexts, const char *context);
void build_contexts_clear(struct build_contexts *contexts);
/* Returns a hash of the files that a build reads, which is the same in every checkout. Returns NULL
 * if it has other sources too, or if one cannot be read. The caller frees the result. */
char *build_context_hash(const struct compose *c, const struct node *build);

/* --- build-command.c */

/* One run of the builder. All members are borrowed. */
struct build_command {
	const struct builder *builder;
	const struct builder_mode *mode;
	const struct node *build;
	const struct build_contexts *contexts;
	const char *platform; /* for a build that names none; NULL: this host's */
	const char *tag;
	bool is_quiet; /* its output is printed only if it fails */
};
/* Returns whether the builder has succeeded. It uses the caches of the build unless `caches` is
 * NULL, and sets *caches if there are any. */
bool build_command_run(const struct build_command *command, bool *caches);

/* --- builds.c */

/* Sends the questions whose answers builds_run() needs, without waiting for them. */
void builds_begin(struct project *project);
/* Gives each service that is built the image that it runs now, for a plan that builds nothing. */
void builds_assume(const struct project *project, bool explain);
/* Builds the images, sends them to the session's machine, and names them in the manifest. Without
 * `always`, an image that is published is not built, and a database with unchanged sources keeps
 * its image. */
int builds_run(struct project *project, bool always);
/* Applies --pull to the named services, or to all that have a registry. A build then pulls its base
 * images. Returns 0, or an exit code after printing an error. */
int builds_choose_pulls(struct project *project, char *const *names);
/* Returns those of them (borrowed) that do not run an image which a deploy has built, or NULL. */
char **builds_pulled(struct project *project);

/* --- rehearsing.c */

/* Rehearses a project whose images are built, unless there is nothing to rehearse. The caller sets
 * the options in `order`. *ret_sequence is that of the rehearsed revision, or -1 without one. */
int rehearsing_run(const struct project *project, rehearse_fn rehearse,
		   struct rehearsal_order *order, int64_t *ret_sequence);
void rehearsing_clear(struct rehearsal_order *order);

/* --- commands.c */

extern const struct verb_options options_file, options_plan;
int verb_plan(struct ployzctl *ctl, const struct command *command, rehearse_fn rehearse);
extern const struct verb_options options_deploy;
int verb_deploy(struct ployzctl *ctl, const struct command *command, rehearse_fn rehearse);
int verb_convert(struct ployzctl *ctl, const struct command *command);

#endif

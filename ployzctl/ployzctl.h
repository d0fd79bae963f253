/* ployzctl: verbs that send requests and print answers. Dispatch, --help and the list that the
 * manual is compared with come from one verb table; each file has one verb or one family of verbs.
 */
#ifndef PLOYZ_PLOYZCTL_H
#define PLOYZ_PLOYZCTL_H

#include <stdio.h>

#include "lib/document.h"
#include "lib/ployz.h"

#define REQUEST_USEC (5 * 1000000ull) /* a daemon answers in milliseconds */
#define PLAN_USEC (15 * 1000000ull)   /* a plan probes every machine */
#define POLL_USEC (2 * 1000000ull)    /* a deploy without progress for this long is polled */
/* While no leased answers for this long, its restart is awaited. */
#define SILENT_USEC (30 * 1000000ull)
/* Time for leased to resolve an outcome: a lease term and an election of the store. */
#define RESOLVE_USEC (45 * 1000000ull)
#define CHANGE_USEC (15 * 1000000ull)	   /* meshd reads and writes a record */
#define SESSION_BUS "nats://127.0.0.1:422" /* where no context names one */
#define GATHER_USEC 500000ull		   /* every service answers $SRV.PING within this */

#define DAEMON_NAMES "meshd", "agentd", "placerd", "leased", "routed", "dnsd"

struct global_options {
	bool json; /* also set by `--output json` */
	char *output;
	char *bus;
	char *context;
	char *dir;
	char *machine;
	bool version;
	bool help;
};

/* How a cluster is reached: a file of key = value. */
struct context {
	char *bus;
	char *user;
	char *password;
	char *machine;
	char *key;	 /* private: opens secrets */
	char *operator_; /* who signs the requests, and with what; NULL: they are not signed */
	char *signing_key;
	char *network; /* path of the network namespace of the bus, in a lab; NULL: this one */
	char *logs;    /* directory of the programs' logs, in `ployzctl dev`; NULL: the journal */
};

struct ployzctl {
	struct global_options options;
	struct context context;
	char *context_file;  /* that it was read from, or NULL */
	const char *machine; /* whose daemons are asked; an id */
	const char *local;   /* that the bus belongs to, as far as that is known */
	sd_event *loop;	     /* after session_open */
	struct bus *bus;
	int exit_code;
	bool writes;	     /* the verb has VERB_WRITES */
	bool signalled;	     /* SIGINT or SIGTERM was received */
	loop_fn interrupted; /* on SIGINT and SIGTERM; NULL: the program ends */
	void *interrupted_data;
};

enum verb_flag {
	VERB_HIDDEN = 1 << 0, /* not in --help */
	VERB_RAW = 1 << 1,    /* parses its own options */
	VERB_WRITES = 1 << 2, /* through leased; refused at once during a migration of the store */
	VERB_LOCAL = 1 << 3,  /* acts on this host: --machine is refused */
	VERB_LOG = 1 << 4,    /* prints the lines of other programs, which are never broken */
};
struct verb {
	const char *name; /* one word or two: `ns show` */
	const char *arguments;
	const char *summary;
	int (*run)(struct ployzctl *ctl, int argc,
		   char **argv); /* argv[0] is its last word; returns the exit code */
	unsigned flags;
};
struct short_option {
	char letter; /* 0 ends the list */
	const char *key;
};

/* --- verbs.c: the table and --help from it */
extern const struct config_row global_rows[];
extern const struct verb verbs[];
extern const size_t n_verbs;
void verbs_help(FILE *to);
/* The help of one verb, whose own options are `rows` (may be NULL), on stdout. */
void verbs_usage(const struct verb *verb, const struct config_row *rows);
/* The verb of `family` whose second word is nearest to `word`, or NULL. */
const struct verb *verbs_nearest(const char *family, const char *word);
void verbs_version(const struct ployzctl *ctl);
/* Runs a command line, given without the program's name; returns the exit code. */
int verbs_run(struct ployzctl *ctl, int argc, char **argv);

/* --- arguments.c */
/* The verb of that name, or NULL. */
const struct verb *verb_find(const char *name);
/* The verb that argv begins with (the longer name wins) and its number of words; NULL: none. */
const struct verb *verb_match(int argc, char **argv, int *ret_used);
/* Moves the words of the verb before the global options that precede or separate them. */
void arguments_verb_first(int argc, char **argv);
/* Refuses an option of `rows` that has one value and is given twice: 0, or a negative errno with
 * `failure`. */
int arguments_once(const struct config_row *rows, int argc, char **argv, struct failure *failure);
/* Parses options anywhere among the words: the verb's own and the global ones. 0 with *ret_words
 * owned by the caller, or a negative errno with `failure`. */
int arguments_parse(struct global_options *global, const struct config_row *rows,
		    const struct short_option *shorts, void *config, int argc, char **argv,
		    char ***ret_words, struct failure *failure);
/* The same for a verb, with `min` to `max` words: 0 to continue, -1 when --help was the whole task,
 * or the exit code after the error was printed. The caller clears `config` in each case. */
int arguments_take(struct ployzctl *ctl, const char *name, const struct config_row *rows,
		   const struct short_option *shorts, void *config, int argc, char **argv,
		   size_t min, size_t max, char ***ret_words);
/* Refuses KEY=VALUE words that repeat a key: 0, or the exit code after the error was printed. */
int assignment_arguments(char *const *words);
/* A revision's number from a word: 0 with *ret, or the exit code after the error was printed. */
int revision_argument(const char *word, int64_t *ret);
/* Refuses what cannot be a namespace: 0, or the exit code after the error was printed. */
int namespace_argument(const char *word);
/* The same of a deploy's id. */
int deploy_argument(const char *word);

/* --- session.c */
/* Prints `message; hint` on stderr; returns the exit code. */
int session_report(const struct failure *failure);
/* The same for a failure with this text. `hint` may be NULL. */
int session_refuse(enum failure_code code, const char *hint, const char *format, ...)
	_printf_(3, 4);
/* session_report, then the loop ends with its exit code. */
void session_fail(struct ployzctl *ctl, const struct failure *failure);
/* `text`, with files in `logs` instead of the journal, and without commands for units. `logs` is
 * NULL unless the cluster is that of `ployzctl dev`. Owned by the caller. */
char *next_step_rewrite(const char *logs, const char *text);
/* The same for the context of the open session. */
char *session_next_step(const char *text);
void session_end(struct ployzctl *ctl, int exit_code);
/* One wire object as a line of JSON on stdout; session_json_value takes the reference. */
void session_json_value(json_t *json);
void session_json(const struct codec_schema *schema, const void *object);
/* Name of the user who runs this program: the first operator of a new cluster; owned by the
 * caller. */
char *session_operator(void);
/* Asks for a confirmation at the terminal. False with *ret_code if it is declined or there is no
 * terminal. `what` completes "cannot …". */
bool session_confirm(bool yes, const char *question, const char *what, int *ret_code);
/* Creates ctl->loop, which handles SIGINT and SIGTERM. 0 or negative errno. */
int session_loop(struct ployzctl *ctl);
/* Context, loop and bus: 0, or the exit code after the error was printed. */
int session_open(struct ployzctl *ctl);
/* Runs the loop until session_end; returns the exit code. */
int session_run(struct ployzctl *ctl);
void session_close(struct ployzctl *ctl);

/* --- names.c */
/* Reads the names of all machines. If ctl->machine is a name, it is replaced by the id. False: the
 * cluster is known not to have the machine that --machine names. */
bool names_read(struct ployzctl *ctl);
/* Whether names are printed in the place of ids. */
void names_show(bool show);
/* Adds a copy of a name that names_read has not found. */
void names_learn(const char *id, const char *name);
void names_clear(void);

/* --- fit.c: all widths are columns of a terminal, all texts UTF-8 */
size_t text_width(const char *text);
/* Bytes of the longest prefix of `text` that fits. */
size_t fit_prefix(const char *text, size_t columns);
/* A copy that fits (`columns` > 0): an ellipsis replaces the middle. Owned by the caller. */
char *fit_shorten(const char *text, size_t columns);
/* The first words of *text that fit, at least one; *text moves past them. Owned by the caller. */
char *fit_take(const char **text, size_t columns);
/* Wraps a line between words, and indents the continuation lines. Owned by the caller. */
char *fit_wrap(const char *line, size_t columns);
/* $COLUMNS, or the width of the terminal at `fd`; 0: there is neither. */
size_t fit_terminal(int fd);
/* The same, but 0 unless fitting is enabled. */
size_t fit_columns(int fd);
/* Whether tables and all lines of stdout and stderr are fitted from now on. */
void fit_enable(bool enable);

/* --- table.c (pure but for table_render and table_print) */
struct table {
	char **cells;
	size_t n_cells, columns;
	/* Headings of the columns that are omitted, in this order, until the table fits; separated
	 * by commas, borrowed. NULL: none. */
	const char *optional;
};
void table_init(struct table *table, const char *const *heading); /* NULL-terminated */
/* As many `const char *` as there are columns; NULL or empty is shown as -. */
void table_row(struct table *table, ...);
bool table_is_empty(const struct table *table);
/* The table in at most `width` columns of a terminal (0: any number); owned by the caller. */
char *table_fit(const struct table *table, size_t width);
/* The same for stdout. */
char *table_render(const struct table *table);
void table_print(const struct table *table);
void table_clear(struct table *table);
/* `3 min` since an RFC 3339 time; NULL when it is none. Owned by the caller. */
char *age_of(const char *since, uint64_t now_usec);

/* --- tree.c (pure): a plan as a tree, with the reason for each slot */
/* Refusals begin with their position in `source` (may be NULL). */
struct manifest_source;
void tree_plan(const struct plan *plan, const struct manifest_source *source, struct strbuf *to);
/* The refusals alone, in the order of their positions; owned by the caller. */
char **tree_refusals(const struct plan *plan, const struct manifest_source *source);

/* --- manifest-file.c */
/* The text that a manifest was read from. */
struct manifest_source {
	char *name;
	struct document *document;
};
void manifest_source_clear(struct manifest_source *source);
/* Reads a manifest from a file (`-`: standard input); prints every error. 0, or the exit code. */
int manifest_file_read(const char *file, struct manifest **ret, struct manifest_source *ret_source);

/* --- programs.c */
/* Path of this program; owned by the caller. */
char *programs_self(void);
/* The daemons' directory: that of ployzctl where it was built, or the installed one. Owned by the
 * caller. */
char *programs_directory(void);
/* Runs argv[0] to its end: its exit status, or a negative errno. Its output is not redirected. */
int programs_run(char *const *argv);

/* --- plan.c */
typedef void (*plan_fn)(const struct plan *plan, void *userdata);
/* Requests a plan; `digests` (may be NULL) pins images. A failure ends the session. */
void plan_request(struct ployzctl *ctl, const struct manifest *manifest,
		  const struct pairs *digests, plan_fn fn, void *userdata);

/* --- live.c: progress as it happens */
struct live;
/* `animated`: a block that is redrawn; `plan`: shows the plan when it arrives. */
struct live *live_new(FILE *to, bool animated, bool plan);
/* One event as a line, or NULL; owned by the caller (pure). */
char *live_line(const struct progress *progress);
void live_tick(struct live *live);
void live_print(struct live *live, const char *format, ...) _printf_(2, 3);
void live_progress(struct live *live, const struct progress *progress);
/* Prints the failure reasons that are not in `outcome`, the message printed next (may be NULL). */
void live_end(struct live *live, const char *outcome);
void live_free(struct live *live);

/* --- outcome.c */
/* Prints how a deploy ended, with its unserved routes and what it left; returns the exit code. */
int outcome_report(FILE *to, const struct deploy *record, bool verbose);
/* `text`, a note or a reason in the record; NULL if it only repeats the record's failure. */
const char *outcome_detail(const struct deploy *record, const char *text);

/* --- follow.c */
struct follow_options {
	const struct deploy_request *request; /* submitted first; NULL: the deploy is under way */
	enum subject_id subject;	      /* of the request */
	const char *deploy;
	const char *ns;	     /* of the deploy; NULL: unknown */
	const char *machine; /* whose leased is asked */
	bool verbose;
	bool report; /* print the outcome */
};
struct follow;
/* The deploy has ended, or following it has: `record` is the last one received, or NULL. */
typedef void (*follow_fn)(int exit_code, const struct deploy *record, void *userdata);
/* Submits the request and follows the deploy to its end; `fn` is called once. */
struct follow *follow_new(struct ployzctl *ctl, const struct follow_options *options, follow_fn fn,
			  void *userdata);
void follow_free(struct follow *follow);
DEFINE_CLEANUP(struct follow, follow_free);

/* --- snapshot.c: the last entry of each subject of intent and facts, read once */
struct snapshot_head {
	struct head *head;
	uint64_t sequence;
	uint64_t time_usec;
};
struct snapshot_facts {
	struct instances *list;
	uint64_t sequence;
};
struct snapshot {
	struct watermark applied;    /* generation 0: read from the mirror */
	bool mirror;		     /* read from the machine's local mirror */
	char **errors;		     /* entries that cannot be decoded */
	struct snapshot_head *heads; /* by name */
	size_t n_heads;
	struct member **members; /* by name */
	size_t n_members;
	struct region **regions; /* without those that were removed */
	size_t n_regions;
	struct machine_facts **machine_facts;
	size_t n_machine_facts;
	struct snapshot_facts *instances; /* without those of removed members */
	size_t n_instances;
};
typedef void (*snapshot_fn)(const struct snapshot *snapshot, void *userdata);
/* `fn` once; a failure ends the session. The snapshot lives until the program ends. */
void snapshot_read(struct ployzctl *ctl, snapshot_fn fn, void *userdata);
/* The same; the local mirrors are read if the store does not answer within `usec`. */
void snapshot_read_within(struct ployzctl *ctl, uint64_t usec, snapshot_fn fn, void *userdata);
/* Borrowed look-ups; NULL: there is none. */
const struct snapshot_head *snapshot_head(const struct snapshot *snapshot, const char *ns);
const struct instance *snapshot_instance(const struct snapshot *snapshot, const char *machine,
					 const char *id);
const struct machine_facts *snapshot_machine_facts(const struct snapshot *snapshot,
						   const char *machine);
/* By id or name; a removed one is found by its id only. */
const struct member *snapshot_member(const struct snapshot *snapshot, const char *machine);
/* Members that are not removed; owned by the caller. */
char **snapshot_machines(const struct snapshot *snapshot);

/* --- revisions.c: revisions of a namespace and their releases */
#define REVISION_CURRENT 0
#define REVISION_BEFORE (-1) /* the one before the current one */
struct revision {
	int64_t number;
	int64_t release;	 /* sequence in PLOYZ_MANIFESTS; 0: it has no manifest */
	struct release *content; /* NULL: none, or it is not kept any more */
	char *deploy;
};
typedef void (*revisions_fn)(struct revision *revisions, size_t count, void *userdata);
/* Reads these revisions (at most 2) of a namespace, each with its release, in the given order. A
 * failure ends the session. The revisions live until the program ends. */
void revisions_read(struct ployzctl *ctl, const char *ns, const int64_t *wanted, size_t count,
		    revisions_fn fn, void *userdata);

/* --- invite.c */
/* Asks the session's machine for an invite with new keys, and runs the loop meanwhile. The token is
 * freed with secret_text_free. 0, -EINTR if the loop has ended, or a negative errno with `failure`.
 */
int invite_issue(struct ployzctl *ctl, const struct invite_request *terms, char **ret_token,
		 struct failure *failure);

/* --- machine.c */
/* Refuses what cannot be a machine: 0, or the exit code after the error was printed. */
int machine_argument(const char *word);
/* Prints that the cluster has no such machine; returns the exit code. */
int machine_unknown(const char *machine);

/* --- ns.c */
/* The failure of a namespace that has no entry in the log. */
void namespace_unknown(const char *ns, struct failure *ret);
/* Calls `fn` if the log has an entry of the namespace; otherwise that failure ends the session.
 * `fn` is also called if the store does not answer: its own request reports that. At most one call
 * per session. */
void namespace_require(struct ployzctl *ctl, const char *ns, loop_fn fn, void *userdata);

/* --- sealing.c: secrets, which are sealed and opened here and by agentd alone */
typedef void (*secrets_fn)(struct secret **secrets, size_t count, void *userdata);
/* Reads the secrets of a namespace and a name; NULL: all. Called once in a session; a failure ends
 * it. The secrets live until the program ends. */
void secrets_read(struct ployzctl *ctl, const char *ns, const char *name, secrets_fn fn,
		  void *userdata);
/* Machines and operators that cannot open a version (NULL: a new one), without the value key; owned
 * by the caller. */
struct recipient *recipients_missing(const struct snapshot *snapshot,
				     const struct secret_version *version, size_t *ret_count);
/* Seals the value key to each of them; drops those whose key is invalid. Returns the number left.
 */
size_t recipients_seal(struct recipient *list, size_t count, const struct secret_value_key *key);
/* The value key of a version. False: `private_key` is NULL or does not open it. */
bool version_open(const struct secret_version *version, const char *private_key,
		  struct secret_value_key *ret);
/* Chooses the versions of the secrets that a manifest names and, with `share`, seals them to the
 * machines that cannot open them yet; then calls `fn`. A failure ends the session. */
void secrets_prepare(struct ployzctl *ctl, struct manifest *manifest, bool share, loop_fn fn,
		     void *userdata);

/* --- records.c: deploy records of PLOYZ_STATUS */
struct records {
	struct deploy **items; /* the oldest first */
	size_t count;
	char **errors; /* records that cannot be decoded */
};
typedef void (*records_fn)(const struct failure *failure, const struct records *records,
			   void *userdata);
struct records_read;
/* Reads the records of a namespace and a deploy; NULL: all. `fn` is called once. */
struct records_read *records_read(struct ployzctl *ctl, const char *ns, const char *deploy,
				  records_fn fn, void *userdata);
void records_read_free(struct records_read *read);
DEFINE_CLEANUP(struct records_read, records_read_free);

/* --- deploy.c */
struct deploy_options {
	char *file;
	bool yes;
	int64_t plan_seq;
	int64_t to;
	char *why;
	bool verbose;
};
/* What is planned, confirmed, submitted and followed. */
struct deploy_task {
	struct ployzctl *ctl;
	const struct deploy_options *options;
	const char *verb;
	enum subject_id subject; /* SUBJECT_DEPLOY or SUBJECT_ROLLBACK */
	struct manifest *manifest;
	const struct manifest_source *source; /* of the manifest; NULL: it is not from a file */
	const struct pairs *digests;	      /* that a rollback pins, or NULL */
	int64_t to;			      /* rollback: the revision */
	struct follow *follow;
};
/* Within an open session; the end of the deploy ends the session. */
void deploy_task_start(struct deploy_task *task);
/* Opens the session, runs the task; returns the exit code. */
int deploy_task_run(struct deploy_task *task);

/* --- quorum-task.c: a change of the quorum is planned, ordered and followed */
struct quorum_task {
	struct ployzctl *ctl;
	struct quorum_request request;
	/* Inspects the plan; false: it has ended the session. NULL: every plan is executed. */
	bool (*planned)(struct quorum_task *task, const struct quorum_plan *plan);
	bool quiet;   /* prints no result */
	loop_fn done; /* after the result was printed; NULL: the session ends */
	void *userdata;

	struct change_ref ref; /* of the change that is followed */
	bool waits;	       /* it is another command's: this one is planned again afterwards */
	size_t printed;	       /* steps */
	uint64_t answered;     /* boot time of the coordinator's last answer */
	struct timer *timer;
};
/* Within an open session; a failure ends it. */
void quorum_task_start(struct quorum_task *task);
/* Signs and sends an order, and follows it. */
void quorum_task_order(struct quorum_task *task, struct quorum_order *order);
/* Opens the session, runs the task and clears it; returns the exit code. */
int quorum_task_run(struct quorum_task *task);
void quorum_task_clear(struct quorum_task *task);

/* --- quorum-text.c (pure): each text is owned by the caller */
/* Where the store runs and what that means, in one line, for a cluster of `machines`. */
char *quorum_summary(const struct quorum *quorum, size_t machines);
/* The same if only `stores` of its stores answer. */
char *quorum_observed_summary(const struct quorum *quorum, size_t machines, size_t stores);
/* The same for the machines that answer, without the machine `except` (may be NULL). */
char *quorum_plan_summary(const struct quorum_plan *plan, const char *except);
char *quorum_machines_table(const struct quorum_plan *plan);
char *quorum_streams_table(const struct quorum_plan *plan);
/* What the plan's order does, in one line. */
char *quorum_order_text(const struct quorum_plan *plan);
/* The first thing that is wrong with the quorum; NULL: nothing. */
char *quorum_problem(const struct quorum_plan *plan);
/* The mirrors that a recovery can use, and what each lacks. */
char *recover_table(const struct quorum_plan *plan, uint64_t now_usec);
/* The machines in the order of a rolling upgrade: a NULL-terminated array, and a table. */
const struct probed_machine **upgrade_order(const struct quorum_plan *plan);
char *upgrade_table(const struct quorum_plan *plan);

/* --- the verbs, each in the file of its family */
int verb_dev(struct ployzctl *ctl, int argc, char **argv);
int verb_dev_fault(struct ployzctl *ctl, int argc, char **argv);
int verb_dev_mesh(struct ployzctl *ctl, int argc, char **argv);
int verb_dev_boot(struct ployzctl *ctl, int argc, char **argv);
int verb_init(struct ployzctl *ctl, int argc, char **argv);
int verb_uninit(struct ployzctl *ctl, int argc, char **argv);
int verb_plan(struct ployzctl *ctl, int argc, char **argv);
int verb_deploy(struct ployzctl *ctl, int argc, char **argv);
int verb_deploy_attach(struct ployzctl *ctl, int argc, char **argv);
int verb_deploy_cancel(struct ployzctl *ctl, int argc, char **argv);
int verb_deploy_sweep(struct ployzctl *ctl, int argc, char **argv);
int verb_deploy_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_deploy_show(struct ployzctl *ctl, int argc, char **argv);
int verb_rollback(struct ployzctl *ctl, int argc, char **argv);
int verb_diff(struct ployzctl *ctl, int argc, char **argv);
int verb_ns_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_ns_show(struct ployzctl *ctl, int argc, char **argv);
int verb_ns_history(struct ployzctl *ctl, int argc, char **argv);
int verb_ns_policy(struct ployzctl *ctl, int argc, char **argv);
int verb_ns_rm(struct ployzctl *ctl, int argc, char **argv);
int verb_ps(struct ployzctl *ctl, int argc, char **argv);
int verb_logs(struct ployzctl *ctl, int argc, char **argv);
int verb_doctor(struct ployzctl *ctl, int argc, char **argv);
int verb_status(struct ployzctl *ctl, int argc, char **argv);
int verb_lease_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_lease_show(struct ployzctl *ctl, int argc, char **argv);
int verb_lease_break(struct ployzctl *ctl, int argc, char **argv);
int verb_secret_set(struct ployzctl *ctl, int argc, char **argv);
int verb_secret_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_secret_rm(struct ployzctl *ctl, int argc, char **argv);
int verb_image_push(struct ployzctl *ctl, int argc, char **argv);
int verb_route_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_dns_query(struct ployzctl *ctl, int argc, char **argv);
int verb_events(struct ployzctl *ctl, int argc, char **argv);
int verb_store_usage(struct ployzctl *ctl, int argc, char **argv);
int verb_store_compact(struct ployzctl *ctl, int argc, char **argv);
int verb_store_accept(struct ployzctl *ctl, int argc, char **argv);
int verb_quorum_show(struct ployzctl *ctl, int argc, char **argv);
int verb_quorum_plan(struct ployzctl *ctl, int argc, char **argv);
int verb_quorum_set(struct ployzctl *ctl, int argc, char **argv);
int verb_quorum_replace(struct ployzctl *ctl, int argc, char **argv);
int verb_quorum_step_down(struct ployzctl *ctl, int argc, char **argv);
int verb_recover(struct ployzctl *ctl, int argc, char **argv);
int verb_backup(struct ployzctl *ctl, int argc, char **argv);
int verb_backup_key(struct ployzctl *ctl, int argc, char **argv);
int verb_backup_show(struct ployzctl *ctl, int argc, char **argv);
int verb_restore(struct ployzctl *ctl, int argc, char **argv);
int verb_upgrade_plan(struct ployzctl *ctl, int argc, char **argv);
int verb_upgrade_run(struct ployzctl *ctl, int argc, char **argv);
int verb_operator_add(struct ployzctl *ctl, int argc, char **argv);
int verb_operator_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_operator_rm(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_inspect(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_label(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_rename(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_activate(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_standby(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_drain(struct ployzctl *ctl, int argc, char **argv);
int verb_join(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_rtt(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_invite(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_add(struct ployzctl *ctl, int argc, char **argv);
int verb_machine_rm(struct ployzctl *ctl, int argc, char **argv);
int verb_region_ls(struct ployzctl *ctl, int argc, char **argv);
int verb_region_set(struct ployzctl *ctl, int argc, char **argv);
int verb_region_rm(struct ployzctl *ctl, int argc, char **argv);
int verb_schema(struct ployzctl *ctl, int argc, char **argv);
int verb_version(struct ployzctl *ctl, int argc, char **argv);
int verb_help(struct ployzctl *ctl, int argc, char **argv);

#endif

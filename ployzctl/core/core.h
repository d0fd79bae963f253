/* What every verb needs: the command line, the session, blocking requests, the snapshot of the log,
 * and tables.
 *
 * It may use syntax/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_CORE_H
#define PLOYZ_PLOYZCTL_CORE_H

#include <stdio.h>

#include <assert.h>

#include "lib/codec/document.h"
#include "lib/ployz.h"
#include "ployzctl/core/await.h"
#include "ployzctl/core/syntax/syntax.h"
#include "ployzctl/core/verbs.h"

struct offsite_state;
struct timetable;

#define REQUEST_USEC (5 * 1000000ull) /* timeout of an ordinary request */
#define PLAN_USEC (15 * 1000000ull)   /* timeout of a plan, which probes every machine */
#define POLL_USEC (2 * 1000000ull)    /* poll interval while a deploy reports no progress */
/* How long to keep polling a daemon that does not answer; covers a restart of the daemon. */
#define SILENT_USEC (30 * 1000000ull)
/* Time allowed for leased to resolve an outcome; covers one lease term and a leader election in the
 * store. */
#define RESOLVE_USEC (45 * 1000000ull)
#define CHANGE_USEC (15 * 1000000ull)	   /* timeout of a request that changes a record */
#define SEAL_USEC (25 * 1000000ull)	   /* timeout of secret.seal, which asks other machines */
#define SESSION_BUS "nats://127.0.0.1:422" /* default if the context names no bus */
#define GATHER_USEC 500000ull		   /* how long to collect answers to $SRV.PING */
#define DEV_DIR "/var/lib/ployz-dev"	   /* default directory of `ployzctl dev` for root */

#define DAEMON_NAMES "meshd", "agentd", "placerd", "leased", "routed", "dnsd"

struct global_options {
	bool json; /* also set by `--output json` */
	bool brief;
	char *output;
	char *bus;
	char *context;
	char *dir;
	char *machine;
	bool version;
	bool help;
	/* These are set only for a verb that lists them among its options; see verbs.h. */
	bool yes, dry_run, verbose;
	char *why;
	uint64_t wait;	    /* for a held lease, in microseconds; 0: the command fails at once */
	uint64_t max_pause; /* as in struct deploy_request */
};

/* Settings for connecting to a cluster, read from a file of `key = value` lines. */
struct context {
	char *bus;
	char *user;
	char *password;
	char *machine;
	char *key;	 /* private key that decrypts secrets */
	char *operator_; /* operator who signs the requests; NULL: they are not signed */
	char *signing_key;
	char *sign_in; /* CONTEXT_BY_KEY: the bus accepts `signing_key`, so no password is needed */
	char *network; /* network namespace of a lab machine's bus; NULL: the current one */
	char *logs;    /* log directory of `ployzctl dev`; NULL: logs are in the journal */
	char **hosts;  /* ssh://[USER@]HOST[:PORT]; NULL: the bus is reached directly */
	char **ssh_options;
	char **logins; /* `MACHINE USER PASSWORD`, for ssh accounts that cannot read the password */
	/* These are set only while `init` runs, and are not saved. */
	const char *ssh_sharing; /* option of ssh that selects an open connection */
	bool ssh_as_root;
	bool is_blank; /* the last file that was read has no text */
};

/* The machines' names, which are read at the start of a session. */
struct names {
	struct member **members;
	size_t n_members;
	struct map map; /* id → name */
};

struct ployzctl {
	const struct verb *verb;	   /* the verb that is running, or NULL */
	const char *schedule;		   /* whose run this command is, or NULL */
	const struct new_command *novelty; /* what the command line uses, or NULL */
	struct global_options options;
	struct context context;
	char *context_file;  /* file from which the context was read, or NULL */
	const char *machine; /* id of the machine that receives the requests */
	const char *local;   /* machine that hosts the bus server; defaults to `machine` */
	struct names names;
	sd_event *loop; /* set by session_open */
	struct bus *bus;
	struct quotes *quotes;
	struct tunnel *tunnel; /* set by session_open if the cluster is reached through ssh */
	bool opened;	       /* session_open() has succeeded */
	bool in_lab;	       /* the process has entered the network of a lab machine */
	int first_network;     /* if so, a descriptor of the network that it has left */
	bool in_doubt;	       /* a change that was submitted is being followed */
	bool ended;	       /* session_end() was called, so every blocking call fails */
	int exit_code;	       /* from session_end() */
	bool signalled;	       /* SIGINT or SIGTERM was received */
	loop_fn interrupted;   /* handler of SIGINT and SIGTERM; NULL: the session ends */
	void *interrupted_data;
	/* Handler of the end of the ssh connection; NULL: the session ends. */
	void (*host_lost)(const char *reason, void *userdata);
	void *host_lost_data;
	bool shows_outage;	    /* the verb itself states that it has read the local mirrors */
	bool in_steps;		    /* see screen_result() */
	bool hides_results;	    /* the deploys and deletions of those steps print no result */
	char **next_steps;	    /* see screen_next() */
	bool is_restricted;	    /* the last result of await_restriction() */
	uint64_t access_until_usec; /* CLOCK_BOOTTIME; until then, that result is not checked again
				     */
};

/* --- arguments.c */
/* Returns the verb at the start of argv, or NULL; a two-word name takes precedence. *ret_used is
 * the number of words in its name. */
const struct verb *verb_match(int argc, char **argv, int *ret_used);
/* Reorders argv so that the words of the verb come before any global options. */
void arguments_verb_first(int argc, char **argv);
/* Checks that no single-valued option of `rows` is given twice. Returns 0, or a negative errno and
 * sets `failure`. */
int arguments_once(const struct config_row *rows, int argc, char **argv, struct failure *failure);
/* Parses the verb's options and the global options, which may appear anywhere among the arguments.
 * Shared options go to `global`. Stores the remaining arguments in *ret_words, which the caller
 * owns. Returns 0, or a negative errno and sets `failure`. */
int arguments_parse(struct global_options *global, const struct config_row *rows,
		    const struct short_option *shorts, void *config, int argc, char **argv,
		    char ***ret_words, struct failure *failure);
/* Parses the command line of ctl->verb as its row describes. Returns 0 to run the verb, -1 after
 * printing the help or the version, or an exit code after printing an error. The caller calls
 * arguments_clear() in every case. */
int arguments_take(struct ployzctl *ctl, struct command *command);
void arguments_clear(struct command *command);

/* Checks that no key occurs twice among KEY=VALUE arguments. Returns 0, or an exit code after
 * printing an error. */
int assignment_arguments(char *const *words);
/* Parses a revision number. Returns 0, or an exit code after printing an error. */
int revision_argument(const char *word, int64_t *ret);
/* Calls target_parse(). Returns 0, or an exit code after printing an error. */
int target_argument(const char *word, unsigned forms, struct target *ret);
/* Whether the word is --yes or -y, which every verb accepts. */
bool arguments_is_yes(char *word);
/* Validates a namespace name. Returns 0, or an exit code after printing an error. */
int namespace_argument(const char *word);
/* Validates a deploy id. Returns 0, or an exit code after printing an error. */
int deploy_argument(const char *word);
/* Validates a machine name or id. Returns 0, or an exit code after printing an error. */
int machine_argument(const char *word);

/* --- session.c */
/* Both functions print one line of JSON on stdout. session_json_value consumes the reference to
 * `json`. */
void session_json_value(json_t *json);
void session_json(const struct codec_schema *schema, const void *object);
/* Like session_json, but adds the key `machine` to the object. */
void session_json_from(const char *machine, const struct codec_schema *schema, const void *object);
bool session_can_ask(void); /* whether there is a terminal for a question */
/* Asks for confirmation at the terminal unless `yes` is set. Returns false and sets *ret_code if
 * the user declines or there is no terminal. `what` names the action in the error message "cannot
 * WHAT". */
bool session_confirm(bool yes, const char *question, const char *what, int *ret_code);
/* Like session_confirm, with the NULL-terminated lines `warnings` before the question. */
bool session_confirm_warned(bool yes, const char *const *warnings, const char *question,
			    const char *what, int *ret_code);
/* Like session_confirm, for a command that has already changed something; `declined` describes the
 * state in which a refusal leaves the cluster. */
bool session_ask(bool yes, const char *question, const char *what, const char *declined,
		 int *ret_code);
/* Creates ctl->loop, which handles SIGINT and SIGTERM. Returns 0 or a negative errno. */
int session_loop(struct ployzctl *ctl);
/* Reads the context, creates the loop and connects to the bus, unless that has succeeded before.
 * Returns 0, or an exit code after printing an error. */
int session_open(struct ployzctl *ctl);
/* The two steps of session_open. session_find returns 0, or a negative errno with `failure`. */
int session_find(struct ployzctl *ctl, struct failure *failure);
int session_connect(struct ployzctl *ctl);
/* Closes the bus. No request may be pending. */
void session_disconnect(struct ployzctl *ctl);
/* Connects such a session through another of its hosts or of its lab's machines, or else through
 * the same one. Returns 0, or a negative errno with `failure`. */
int session_move(struct ployzctl *ctl, struct failure *failure);
void session_close(struct ployzctl *ctl);

/* --- session-report.c */

/* Begins each error. It must not change, because a workstation of any version uses it to separate
 * the error of `context serve` from the messages of ssh and sudo. */
#define SESSION_ERROR_MARK "ployzctl: "

/* Prints `message; hint` on stderr; returns the exit code. */
int session_report(const struct failure *failure);
/* Formats a failure and prints it as session_report does. `hint` may be NULL. */
int session_refuse(enum failure_code code, const char *hint, const char *format, ...)
	_printf_(3, 4);
/* Like session_refuse, followed by one indented line for each of `details`, which may be NULL. */
int session_refuse_details(enum failure_code code, const char *hint, char *const *details,
			   const char *format, ...) _printf_(4, 5);
/* Notes on stderr why the session reads the local mirrors instead of the store. */
void session_note_mirrors(const struct ployzctl *ctl, const struct failure *why);
/* Calls dev_hints_rewrite with the log directory of the open session. */
char *session_next_step(const char *text);
/* Makes the current blocking call and all later ones fail. It is for callbacks; a verb returns its
 * exit code. */
void session_end(struct ployzctl *ctl, int exit_code);

/* --- sign-in.c */
/* Opens a connection to the session's bus, which signs with the context's key. Returns 0, or a
 * negative errno with `failure`; -EACCES: the bus has refused the context. */
int session_sign_in(const struct ployzctl *ctl, sd_event *loop, struct bus **ret,
		    struct failure *failure);

/* --- new-commands.c */
struct new_command {
	const char *name;   /* of the verb */
	const char *option; /* the key of one of the verb's own options; NULL: the verb is new */
};
extern const struct new_command new_commands[]; /* ends with a row without a name */

/* --- novelty.c */
/* Neither check reads anything unless something new is used. The first returns like await_answer().
 * The second checks ctl->novelty, and returns 0, or an exit code after printing an error. */
int novelty_check_manifest(struct ployzctl *ctl, const struct manifest *manifest,
			   struct failure *failure);
int novelty_check_command(struct ployzctl *ctl);
/* Refuses `action`, which completes "cannot", also in a recovery. Returns like await_answer(). */
int novelty_check_members(struct ployzctl *ctl, const char *action, struct failure *failure);

/* --- names.c */
/* Reads the names of all machines, and resolves ctl->machine to an id if it is a name. Returns
 * false only if the member list was read and --machine matches no member. */
bool names_read(struct ployzctl *ctl);
/* Returns the id (borrowed) of the machine with this name, or NULL. */
const char *names_id(const struct ployzctl *ctl, const char *name);
/* Sets whether the output shows machine names instead of ids. */
void names_show(const struct ployzctl *ctl, bool show);
/* Adds a machine name that names_read did not find; the name is copied. */
void names_learn(struct ployzctl *ctl, const char *id, const char *name);
void names_clear(struct names *names);
/* Reports that the machine does not exist; returns the exit code. */
int machine_unknown(const char *machine);
/* Builds a map from machine id to name; the map owns the names. A removed machine that shares its
 * name with another machine gets `NAME (removed)`, and keeps its id in printed commands. */
void names_make(struct member *const *members, size_t count, struct map *ret);
/* Returns what to print for the machine of a record, which may be old (borrowed): the name in that
 * record, or the id if the output must tell the machine from a namesake. */
const char *names_word(const struct member *member);
/* Returns the id of the machine with this name, or NULL. The id is borrowed from the map. */
const char *names_find(const struct map *names, const char *machine);

/* --- fit.c: widths are terminal columns, and texts are UTF-8 */
size_t text_width(const char *text);
/* Returns the size in bytes of the longest prefix of `text` that fits into `columns`. */
size_t fit_prefix(const char *text, size_t columns);
/* Returns a copy of `text` that fits into `columns` (> 0), replacing the middle with an ellipsis if
 * necessary. The caller owns the result. */
char *fit_shorten(const char *text, size_t columns);
/* Returns as many leading words of *text as fit into `columns`, but at least one, and advances
 * *text past them. The caller owns the result. */
char *fit_take(const char **text, size_t columns);
/* Wraps a line at word boundaries, and indents the continuation lines. The caller owns the
 * result. */
char *fit_wrap(const char *line, size_t columns);
/* Splits the text of a failure into its clauses, and further at colons where a clause does not fit
 * into `columns`. A `quoted command` is never split. The caller owns the list. */
char **fit_clauses(const char *text, size_t columns);
/* Whether the stream is a terminal, and fitted. Scripts read no such output. */
bool fit_is_screen(const FILE *file);
/* Returns $COLUMNS, or else the width of the terminal at `fd`, or else 0. */
size_t fit_terminal(int fd);
/* Like fit_terminal, but returns 0 while fitting is disabled for the stream. */
size_t fit_columns(const FILE *file);
/* Sets whether tables and other lines on stdout and stderr are fitted to the terminal width. */
void fit_enable(bool enable);

/* --- table.c (pure, except for table_write and table_print) */
struct table {
	char **cells;
	size_t n_cells, columns;
	/* Comma-separated headings of the optional columns. These columns are dropped in the listed
	 * order until the table fits. Borrowed; may be NULL. */
	const char *optional;
};
void table_init(struct table *table, const char *const *heading); /* NULL-terminated */
/* Adds a row from one `const char *` per column. A NULL or empty cell is shown as "-". */
void table_row(struct table *table, ...);
bool table_is_empty(const struct table *table);
/* Prints the table for a width of `width` columns (0: unlimited). */
void table_fit(FILE *to, const struct table *table, size_t width);
/* Both print the table for the width of the stream; table_print prints on stdout. */
void table_write(FILE *to, const struct table *table);
void table_print(const struct table *table);
void table_clear(struct table *table);
/* Returns the time elapsed since an RFC 3339 timestamp, such as "3 min", or NULL if `since` is not
 * a timestamp. The age is negative if `since` is further ahead than two clocks may differ. The
 * caller owns the result. */
char *age_of(const char *since, uint64_t now_usec);

/* --- input.c: the int functions read standard input for `-`, and nothing for a NULL path. They
 * return 0, or an exit code after printing an error. */
int input_text(const char *path, size_t max, char **ret);
int input_variables(const char *path, struct pairs *ret);
/* Removes white space, and then a pair of quotes, from both ends. Returns a part of `text`. */
char *input_trim(char *text);
/* Likewise, after removing a comment from what follows the `=` in a line of variables. */
char *input_value(char *value);

/* --- servers.c: both return 0, or a negative errno and set `failure` */

/* The directories in which systemd looks for the program of a unit. */
/* The first directory has the package's own nats-server, if the machine uses that. */
#define NATS_DIRECTORY "/usr/lib/ployz/nats"
#define UNITS_PATH NATS_DIRECTORY ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
int servers_check_haproxy(struct failure *failure);
int servers_check_nats(struct failure *failure);

/* --- programs.c */
/* Returns the path of this program. The caller owns the result. */
char *programs_self(void);
/* Returns the directory that contains the daemons: ployzctl's own directory in a build tree,
 * otherwise the installation directory. The caller owns the result. */
char *programs_directory(void);
/* Returns the directory in which the user sees ployzctl, or NULL. */
char *programs_client_directory(void);
/* Returns the path with which a child runs this version of ployzctl, also after an upgrade has
 * replaced the file. The caller owns it. */
char *programs_client(void);
/* Whether ployzctl-docker runs this process. Docker cannot publish a port on its loopback. */
bool programs_in_container(void);
/* Returns 0 if the daemons are installed, or a negative errno and sets `failure`. */
int programs_check_daemons(struct failure *failure);
/* Looks up a program in $PATH. Returns its path, which the caller owns, or NULL. */
char *programs_find(const char *name);
/* Runs argv[0] with inherited output and waits for it. Returns its exit status, or a negative
 * errno. */
int programs_run(char *const *argv);

/* --- snapshot.c: the last entry of each subject of intent and facts */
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
	struct watermark applied;    /* the generation is 0 if the mirror does not record one */
	bool mirror;		     /* read from the machine's local mirror */
	char **errors;		     /* entries that cannot be decoded */
	char **undecodable;	     /* namespaces with such a head; they are not in `heads` */
	struct snapshot_head *heads; /* sorted by name */
	size_t n_heads;
	struct member **members; /* sorted by name */
	size_t n_members;
	struct region **regions; /* excludes removed regions */
	size_t n_regions;
	struct alert **alerts; /* sorted by name; excludes removed alerts */
	size_t n_alerts;
	struct route_trust *trust; /* may be NULL */
	struct machine_facts **machine_facts;
	size_t n_machine_facts;
	struct snapshot_facts *instances; /* excludes the facts of removed members */
	size_t n_instances;
};
/* Reads the store, or the local mirrors if the store does not answer. It notes that, and each entry
 * that it skips, on stderr. The caller owns *ret. Returns like await_answer(). */
int snapshot_read(struct ployzctl *ctl, struct snapshot **ret, struct failure *failure);
struct snapshot_tap {
	void (*take)(const struct stream_entry *entry, void *target);
	void *target;
	bool quiet; /* entries that cannot be decoded are not reported; `take` may then be NULL */
	/* Read only these namespaces, and no claims or policies; NULL: read everything. */
	char *const *namespaces;
};
/* Like snapshot_read_within(). `tap` gets each entry of the store, but none of the mirrors. */
int snapshot_read_tapped(struct ployzctl *ctl, uint64_t usec, const struct snapshot_tap *tap,
			 struct snapshot **ret, struct failure *failure);
/* Adds the namespace's head if it is empty, for a snapshot that was read by names. Pointers to the
 * items of `heads` become invalid. Returns like await_answer(). */
int snapshot_add_removed(struct ployzctl *ctl, struct snapshot *snapshot, const char *ns,
			 struct failure *failure);
/* Like snapshot_read(), but waits only `usec` for the store. */
int snapshot_read_within(struct ployzctl *ctl, uint64_t usec, struct snapshot **ret,
			 struct failure *failure);
void snapshot_clear(struct snapshot *snapshot);
void snapshot_free(struct snapshot *snapshot);
DEFINE_CLEANUP(struct snapshot, snapshot_free);
/* Returns the decoded entry, which the caller owns, or NULL after adding a message to `errors`. */
void *snapshot_decode(const struct codec_schema *schema, const struct stream_entry *entry,
		      char ***errors);
/* Returns the JetStream domain from which the snapshot was read. */
const char *snapshot_domain(const struct ployzctl *ctl, const struct snapshot *snapshot);
/* Whether requests to `machine` have no responder because the store is unreachable: requests to
 * other machines pass through the store. */
bool snapshot_is_cut_off(const struct ployzctl *ctl, const struct snapshot *snapshot,
			 const char *machine);
/* These lookups return a pointer into the snapshot, or NULL if there is no match. */
const struct snapshot_head *snapshot_head(const struct snapshot *snapshot, const char *ns);
const struct instance *snapshot_instance(const struct snapshot *snapshot, const char *machine,
					 const char *id);
const struct machine_facts *snapshot_machine_facts(const struct snapshot *snapshot,
						   const char *machine);
/* Finds a member by id or name. A removed member is found only by its id. */
const struct member *snapshot_member(const struct snapshot *snapshot, const char *machine);
/* Returns the ids of the members that are not removed. The caller owns the list. */
char **snapshot_machines(const struct snapshot *snapshot);
/* Returns the ids of the instances on these machines whose last fact is that they have finished,
 * without those of jobs. The caller owns the list. */
char **snapshot_finished(const struct snapshot *snapshot, char *const *machines);

/* --- schedules.c */
/* Fills the timetable. The jobs are those of `snapshot`, or without one, those in the store.
 * Returns like await_answer(). */
int schedules_read(struct ployzctl *ctl, const struct snapshot *snapshot, struct timetable *ret,
		   struct failure *failure);
/* Like schedules_read(), for a timetable that has the schedules already. `by_name` leaves out the
 * runs of removed jobs, at the cost of a request for each remaining one. */
int schedules_read_runs(struct ployzctl *ctl, const struct snapshot *snapshot, bool by_name,
			struct timetable *ret, struct failure *failure);
/* The same without jobs and runs. */
int schedules_read_commands(struct ployzctl *ctl, struct timetable *ret, struct failure *failure);
/* Returns the names of the schedules and jobs, sorted. The caller owns the list. */
char **schedules_names(const struct timetable *timetable);
/* Sets *ret to the record of the off-site backups, or to NULL if there is none. Returns like
 * await_answer(). */
int schedules_read_offsite(struct ployzctl *ctl, struct offsite_state **ret,
			   struct failure *failure);

/* --- namespace.c */
/* Sets *ret to the error for a namespace that does not exist. */
void namespace_unknown(const char *ns, struct failure *ret);
/* Prints that error, and returns the exit code. */
int namespace_report(const char *ns);
/* Sets the failure for a namespace whose head cannot be decoded, and returns -EBADMSG. */
int namespace_undecodable(const char *ns, struct failure *ret);
/* Sets the failure for a namespace without a head in the snapshot: it does not exist, or its head
 * cannot be decoded. */
void namespace_missing(const struct snapshot *snapshot, const char *ns, struct failure *ret);
/* Prints that failure, and returns its exit code. */
int namespace_report_missing(const struct snapshot *snapshot, const char *ns);
/* Fails with that error if the store has no entry for the namespace. A store that does not answer
 * is no failure, because the caller's next request reports that. Returns like await_answer(). */
int namespace_check(struct ployzctl *ctl, const char *ns, struct failure *failure);

#endif

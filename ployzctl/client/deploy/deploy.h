/* Plans, submits and follows deploys, and reads namespaces and their revisions.
 *
 * It may use core/, compose/, secrets/, values/, gateway/, workload/, diagnosis/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_DEPLOY_H
#define PLOYZ_PLOYZCTL_DEPLOY_H

#include "ployzctl/client/diagnosis/records.h"
#include "ployzctl/client/gateway/gateway.h"
#include "ployzctl/client/values/values.h"
#include "ployzctl/client/workload/workload.h"
#include "ployzctl/core/core.h"

#include "lib/model/namespace/operations.h"

struct policy;

#define HELP_NO_PORT_CHECK "accept new instances that do not answer where the old ones do"

/* --- manifest-file.c */

/* Makes the manifest that of namespace `ns`, which is a branch if `lineage` is not NULL, and prints
 * what that leaves out. Returns 0, or an exit code after printing an error. */
int manifest_file_adapt(struct manifest *manifest, const char *ns, const struct lineage *lineage);

/* --- tree.c (pure): a plan as a tree, with the reason for each slot */

/* Returns the lines, which are not escaped yet; the caller owns the list. If `source` is not NULL,
 * each refusal is prefixed with its position in the manifest. */
char **tree_plan(const struct plan *plan, const struct node *source);
void tree_print(FILE *to, const struct plan *plan, const struct node *source);
/* Returns one line per refusal, sorted by position. The caller owns the list. */
char **tree_refusals(const struct plan *plan, const struct node *source);

/* --- plan.c */

/* The caller owns *ret. Returns like await_answer(). */
int plan_request(struct ployzctl *ctl, const struct plan_request *request, struct plan **ret,
		 struct failure *failure);

/* --- moves.c: the volumes that a plan copies */

struct moves;
/* Asks the machines for sizes and free space, and fails if one does not answer or a volume cannot
 * be moved. `origin` is the source of a branch, or NULL. A `claim` other than CLAIM_ORDINARY holds
 * for all copies. The caller owns *ret, which borrows `plan`. Returns like await_answer(). */
int moves_measure(struct ployzctl *ctl, const struct plan *plan, const char *origin,
		  enum room_claim claim, struct moves **ret, struct failure *failure);
/* The same for a takeover, but an obstacle becomes a refusal of the plan. *ret is then not set,
 * nor if the operator may not measure the project. */
int moves_measure_takeover(struct ployzctl *ctl, struct plan *plan, struct takeover *takeover,
			   struct moves **ret, struct failure *failure);
void moves_free(struct moves *moves);
DEFINE_CLEANUP(struct moves, moves_free);
size_t moves_count(const struct moves *moves);
/* Sets the limit of the freeze from `max_pause` unless that is 0, or else from the manifest. */
void moves_set_limit(struct moves *moves, const struct manifest *manifest, uint64_t max_pause);
const struct move_survey *moves_surveys(const struct moves *moves);
/* Both show the bytes, the free space and the estimated pause. */
void moves_print(const struct moves *moves, FILE *to);
json_t *moves_json(const struct moves *moves);
/* Completes the result of a dry run on stdout; as JSON, that is the whole plan. */
void moves_show(const struct ployzctl *ctl, const struct moves *moves);

/* --- effect-lines.c */

/* Returns one line for each change that a failed or refused deploy has made or may have made. NULL
 * means that nothing was restarted or written, or that the deploy has not failed. The caller owns
 * the list. */
char **effect_lines(const struct deploy *record);

/* --- outcome.c */

/* Prints a deploy's outcome, unserved routes and leftover instances. Returns the exit code. */
int outcome_report(FILE *to, const struct deploy *record, bool verbose);
/* Returns `text`, or NULL if it merely repeats the failure message of the record. */
const char *outcome_detail(const struct deploy *record, const char *text);

/* Derives a deploy's outcome from the log after its leased has exited. */

enum outcome_found {
	OUTCOME_ABSENT,	   /* the log has no entry for the deploy */
	OUTCOME_OPEN,	   /* the log has only the opening entry; a commit may still follow */
	OUTCOME_CLOSED,	   /* a later entry closed the deploy without a commit */
	OUTCOME_COMMITTED, /* the log has the deploy's commit */
};
struct outcome_log {
	const char *deploy;
	enum outcome_found found;
	uint64_t first;		    /* sequence of the first entry that was read; 0: none */
	int64_t opened;		    /* sequence of the deploy's opening entry; 0: none */
	int64_t revision, sequence; /* of the deploy's commit; 0: none */
};
/* Adds an entry. Entries must be added in sequence order. */
void outcome_log_add(struct outcome_log *log, const struct head *head, uint64_t sequence);
/* Returns the outcome. `opened` is the sequence of the opening entry according to the deploy's
 * record, or 0. */
enum outcome_found outcome_log_result(const struct outcome_log *log, uint64_t opened);
/* Adds what the log shows to the last record of a deploy whose outcome the log has decided. */
void outcome_log_apply(const struct outcome_log *log, struct deploy *record);
/* Prints what a deploy that did not commit has changed, if anything. */
void outcome_effects(FILE *to, const struct deploy *record);
/* Prints the volumes of a namespace without services on stderr, if it has any. */
void ns_note_volumes(const struct head *head);

/* --- live.c: display of a deploy's progress */

/* Limits the lines about one lasting activity. All zero at the start. */
struct live_throttle {
	uint64_t next_usec, interval_usec;
};
/* Whether to print a line now: the first at once, further ones at intervals that double from 5 s to
 * a minute. */
bool live_throttle_due(struct live_throttle *throttle, uint64_t now_usec);

struct live;
/* Creates a progress display. If `animated` is set, progress is shown as a block that is redrawn in
 * place. If `plan` is set, the plan is printed when it arrives. */
struct live *live_new(FILE *to, bool animated, bool plan);
/* Formats a progress event as one line, or returns NULL if the event is not shown. The caller owns
 * the line. */
char *live_line(const struct progress *progress);
/* Begins each further line with `label`, which is borrowed. With `omits`, everything but notes and
 * the output of containers goes to the status line. */
void live_label(struct live *live, const char *label, bool omits);
void live_tick(struct live *live);
void live_print(struct live *live, const char *format, ...) _printf_(2, 3);
void live_progress(struct live *live, const struct progress *progress);
/* Prints the failure reasons that do not appear in `outcome`. `outcome` is the message that the
 * caller prints next, or NULL. */
void live_end(struct live *live, const char *outcome);
void live_free(struct live *live);

/* --- waiting.c: --wait */

#define WAITING_POLL_USEC 500000ull
/* The wait for one namespace's lease, over all attempts. All zero at the start. */
struct waiting {
	uint64_t began_usec;
	int64_t epoch;	      /* of the holder that was named last */
	unsigned unexplained; /* refusals since a holder was last seen */
	bool repeat;	      /* the attempt has ended without an effect and without a report */
};
/* Counts a refusal. Returns false if the command must report it instead of waiting. */
bool waiting_may_begin(const struct ployzctl *ctl, struct waiting *waiting);
bool waiting_is_over(const struct ployzctl *ctl, const struct waiting *waiting);
/* Takes leased's answer to lease.show, and names a new holder. Returns false if another attempt may
 * get the lease. */
bool waiting_is_held(const struct ployzctl *ctl, struct waiting *waiting,
		     const struct failure *failure, const struct lease_view *view);
/* For a command that has found a deploy open in `ns`. Returns 1 when its lease is free, 0 if the
 * command may not wait any longer, or -EINTR. */
int waiting_await(struct ployzctl *ctl, struct waiting *waiting, const char *ns);
/* For a command that has other work meanwhile: whether the lease is held, and time is left. */
bool waiting_postpones(struct ployzctl *ctl, struct waiting *waiting, const char *ns);
/* Whether the verb must make another attempt; the condition of its loop. */
bool waiting_repeats(const struct ployzctl *ctl, struct waiting *waiting);

/* --- lease-poll.c: the same wait in the event loop */

struct lease_poll;
/* `held`: the time is over. `view` is NULL if leased has not answered. */
typedef void (*lease_poll_fn)(bool held, const struct lease_view *view, void *userdata);
/* Borrows its arguments. `fn` is called once after each lease_poll_start(). */
struct lease_poll *lease_poll_new(struct ployzctl *ctl, struct waiting *waiting,
				  const char *machine, char *ns, lease_poll_fn fn, void *userdata);
void lease_poll_start(struct lease_poll *poll);
void lease_poll_stop(struct lease_poll *poll);
void lease_poll_free(struct lease_poll *poll);

/* --- follow.c */

struct follow_commit {
	int64_t revision, sequence;
};
struct follow_options {
	/* Request to submit; NULL: the deploy is already running. */
	const struct deploy_request *request;
	enum subject_id subject; /* subject of the request */
	const char *deploy;
	const char *ns;	     /* namespace of the deploy; NULL: unknown */
	const char *machine; /* machine whose leased receives the requests */
	bool verbose;
	bool report; /* print the outcome */
	bool begun;  /* leased has just begun the deploy, so the store may lack its record */
	/* Other deploys are followed at the same time: each line of progress begins with `ns`, no
	 * JSON is printed, and the caller handles signals. */
	bool shared;
	/* What follows a wait for the lease. NULL: the same request is sent again under a new id,
	 * and its `plan_seq` refuses it if the holder has committed. Otherwise the caller makes a
	 * new request from the new head, for as long as waiting_repeats(). */
	struct waiting *replan;
	/* A chain sets this to its last commit that no other command's commit precedes. May be
	 * NULL. */
	struct follow_commit *last;
	/* Machines that were down before the deploy, or NULL. If only their clean-up is pending,
	 * the caller reports that; see outcome_awaits(). Borrowed. */
	char *const *absent;
	bool hides_failure; /* the caller reports a deploy that has failed or was refused */
	/* follow_submit() calls this again and again instead of waiting. It must make a short
	 * blocking call. May be NULL. */
	void (*meanwhile)(void *userdata);
	void *userdata;
};
struct follow;
/* Called when the deploy has ended or is no longer followed. `record` is the last record received,
 * or NULL; it is valid until the follow is freed. */
typedef void (*follow_fn)(int exit_code, const struct deploy *record, void *userdata);
/* Submits the request or, without one, attaches to the running deploy. Then follows the deploy to
 * its end. `fn` is called once. */
struct follow *follow_submit_or_attach(struct ployzctl *ctl, const struct follow_options *options,
				       follow_fn fn, void *userdata);
/* Returns why the deploy is no longer followed, or NULL if its record has the outcome. */
const struct failure *follow_failure(const struct follow *follow);
/* Whether no deploy is running, because the request waits for the lease. */
bool follow_is_waiting(const struct follow *follow);
/* Makes a signal end this follow, even if it is `shared`. */
void follow_take_signals(struct follow *follow);
void follow_free(struct follow *follow);

/* --- follow-chain.c: a deploy, and the restarts of its `followers` */

struct follow_chain;
/* Like follow_submit_or_attach(), but `fn` is called after the restarts. */
struct follow_chain *follow_chain_submit_or_attach(struct ployzctl *ctl,
						   const struct follow_options *options,
						   follow_fn fn, void *userdata);
const struct follow *follow_chain_first(const struct follow_chain *chain);
/* The exit code does not show this if the deploy has also left a clean-up. */
bool follow_chain_restart_failed(const struct follow_chain *chain);
void follow_chain_free(struct follow_chain *chain);
/* Submits the request, and blocks until its chain ends. Returns the exit code. *ret_record, which
 * the caller owns, is the last record received, or NULL; `ret_record` may be NULL. */
int follow_submit(struct ployzctl *ctl, const struct follow_options *options,
		  struct deploy **ret_record);
/* The same for a deploy that is already running; `options` has no request. */
int follow_attach(struct ployzctl *ctl, const struct follow_options *options,
		  struct deploy **ret_record);

/* --- revisions.c: revisions of a namespace and their releases */

#define REVISION_CURRENT 0
#define REVISION_BEFORE (-1) /* the revision before the last one that was not a relocation */
struct revision {
	int64_t number;
	int64_t release;	 /* sequence in PLOYZ_MANIFESTS; 0: the revision has no manifest */
	struct release *content; /* NULL: there is no manifest, or it is no longer kept */
	char *deploy;
	char *successor; /* the deploy that has replaced its manifest, or NULL */
};
/* Returns the decoded head, which the caller owns, or NULL after printing an error. */
struct head *revision_head(const struct stream_entry *entry);
/* The revisions found in a namespace's log entries, from oldest to newest. */
struct revision_list {
	struct revision_row {
		int64_t number;
		int64_t release; /* sequence in PLOYZ_MANIFESTS; 0: none */
		char *deploy, *verb;
		bool relocated; /* only moves the slots of the revision before it */
	} *rows;
	size_t count;
	bool exists;	   /* the namespace has a log entry, possibly without a revision */
	bool undecodable;  /* one of its entries cannot be decoded */
	char *branched_at; /* from the lineage in its last entry, or NULL */
};
void revision_list_add(struct revision_list *list, const struct head *head);
void revision_list_clear(struct revision_list *list);
/* Finds a revision by number, REVISION_CURRENT or REVISION_BEFORE. Returns a pointer into the list,
 * or NULL and sets `failure`. */
const struct revision_row *revision_list_find(const struct revision_list *list, const char *ns,
					      int64_t wanted, struct failure *failure);
/* The releases of a namespace that the store keeps, oldest first. */
struct stored_releases {
	struct stored_release {
		int64_t sequence;
		struct release *release;
	} *items;
	size_t count;
};
/* Reads the releases, and adds the earlier revisions that only they name. `domain` may be NULL. The
 * caller clears `ret` in every case. Returns like await_answer(). */
int revision_list_extend(struct ployzctl *ctl, const char *domain, const char *ns,
			 struct revision_list *list, struct stored_releases *ret,
			 struct failure *failure);
/* Returns the revision's release (borrowed), or NULL. */
const struct release *stored_release_of(const struct stored_releases *releases, const char *ns,
					const struct revision_row *row);
void stored_releases_clear(struct stored_releases *releases);
struct revisions {
	struct revision items[2];
	struct revision_list list;
	bool takes_outlines; /* set by the caller; otherwise the key needs the namespace's scope */
};
/* Reads up to two revisions of a namespace with their releases, in the given order, from the store
 * or else from the local mirrors. The caller clears `ret` in every case. Returns like
 * await_answer(). */
int revisions_read(struct ployzctl *ctl, const char *ns, const int64_t *wanted, size_t count,
		   struct revisions *ret, struct failure *failure);
void revisions_clear(struct revisions *revisions);
/* Reads and compares two revisions. The caller clears both results in every case. Returns like
 * await_answer(). */
int revisions_diff(struct ployzctl *ctl, const char *ns, const int64_t wanted[2],
		   struct revisions *ret_revisions, struct differences *ret,
		   struct failure *failure);

/* --- difference-lines.c */

/* Returns lines marked `+`, `-` or `~`, grouped by part. The caller owns the list. */
char **difference_lines(const struct differences *differences, enum diff_form form);
void differences_print(FILE *to, const struct differences *differences, enum diff_form form);

/* --- deploy.c: the int functions return 0, or an exit code after printing an error */

/* A deploy of any verb. The shared options, such as --why, are those in ctl->options. */
struct deploy_task {
	struct ployzctl *ctl;
	const char *verb;
	enum subject_id subject;
	struct manifest *manifest;
	const struct node *source;	 /* NULL: the manifest was not read from a file */
	const struct node *written;	 /* the Compose project from which it was made, or NULL */
	char *const *supplied;		 /* see secrets_prepare() */
	const struct values *values;	 /* those of `manifest`, or NULL */
	const struct pairs *digests;	 /* the images that the services must run, or NULL */
	const struct pairs *references;	 /* as in struct deploy_request, or NULL */
	char *backup;			 /* as in struct deploy_request */
	char *note_hashes;		 /* likewise */
	char *project;			 /* likewise */
	char **pull;			 /* likewise */
	bool no_port_check;		 /* likewise */
	bool internal, not_a_copy;	 /* likewise */
	struct pairs hostnames;		 /* likewise */
	char **builds;			 /* likewise */
	struct pairs versions;		 /* likewise */
	struct failover_terms *failover; /* likewise */
	struct takeover *takeover;	 /* likewise */
	int64_t to;			 /* target revision of a rollback */
	struct relocation *relocation;	 /* what a migration moves */
	struct fill *fills;		 /* what a restore gives to volumes; owned */
	size_t n_fills;
	/* If set, it is called when the plan has passed, and returns like deploy_task_submit(). */
	int (*before_submit)(void *userdata);
	void (*meanwhile)(void *userdata); /* as in struct follow_options */
	void *userdata;
	bool hides_failure;	 /* likewise */
	struct lineage *lineage; /* for a branch, whose secrets the caller provides */
	bool resets_env;	 /* it is meant to lose the variables of a removed branch */
	/* If `approved` is set, the deploy is refused unless the namespace is at `plan_seq`.
	 * Otherwise that is the sequence of its own plan. */
	bool approved;
	int64_t plan_seq;
	char *digest;		/* of the only plan that may be executed; NULL: any */
	struct waiting *replan; /* see struct follow_options */
	bool is_step;	 /* of another command, so it prints neither its plan nor its addresses */
	bool unnamed;	 /* the manifest is that of a Compose project without `name` */
	bool is_foreign; /* another project has deployed the namespace */
	bool keeps_data; /* a plan that would hide data is refused */
	bool is_edited;	 /* the manifest is from the user's files, which can declare a route open */

	struct plan *plan; /* from deploy_task_plan() */
	size_t n_copies;   /* from deploy_task_measure(): the number of volumes that are copied */
	bool confirmed;	   /* from mistakes_confirm_rollback() */
	char deploy[16];   /* its id, once it is submitted */
	bool committed;	   /* from deploy_task_submit(); also if it had nothing to change */
	int64_t revision;  /* likewise; 0: it has made none */
	struct deploy *record;	   /* likewise; NULL: none has arrived */
	struct follow_commit last; /* likewise: that revision, or the restart of its followers */
};
/* The steps of a deploy, in their order. A verb asks its own questions between them. The first
 * prepares the secrets, and prints the plan or its refusals. */
int deploy_task_plan(struct deploy_task *task);
/* Prints the sizes of the volumes that the plan copies, and refuses a copy that cannot be made. */
int deploy_task_measure(struct deploy_task *task);
/* Follows the deploy to its end, and obtains its certificates. */
int deploy_task_submit(struct deploy_task *task);
/* Plans and submits, and asks in between if the plan removes everything or has lost a volume. */
int deploy_task_run(struct deploy_task *task);
void deploy_task_clear(struct deploy_task *task);
/* Refuses a plan that is not based on the approved sequence. */
int deploy_task_check_sequence(const struct deploy_task *task, const struct plan *plan);
/* Prints the refusals of the plan, and returns the exit code. */
int deploy_task_refuse(const struct deploy_task *task, const struct plan *plan);

/* --- identity.c (pure decision) */

/* Whether many projects keep their file in a directory with this name. */
bool identity_is_common(const char *name);
/* Both return the `project` of a head, which the caller frees, or NULL if they cannot tell projects
 * apart. The first takes the URL of a Git repository and the project's path in it, and the second
 * the absolute path of a project without one. */
char *identity_of_repository(const char *url, const char *path);
char *identity_of_directory(const char *directory);
/* Whether the head has something of another project. Both may be NULL. */
bool identity_is_foreign(const struct head *head, const char *identity);

/* --- sweep.c */

/* Sweeps one namespace, and returns the exit code. See struct follow_options for `shared`. */
int sweep_run(struct ployzctl *ctl, char *ns, bool shared);

/* --- ns-gather.c: the int functions return like await_answer(), and the caller clears `ret` in
 * every case */

struct ns_view {
	struct snapshot *snapshot;
	struct workload workload;
};
/* Gathers one namespace, or all if `ns` is NULL. */
int ns_gather(struct ployzctl *ctl, const char *ns, struct ns_view *ret, struct failure *failure);
/* Whether the view has this namespace. A removed one is included only if it was asked for. */
bool ns_view_has(const struct ns_view *view, const struct head *head);
/* Returns an array with the head of each namespace, as a new reference. */
json_t *ns_view_json(const struct ns_view *view);
void ns_view_clear(struct ns_view *view);

enum revision_image_state {
	IMAGES_PRESENT, /* or not known */
	IMAGES_PULLED,	/* no machine has one of them, so a rollback asks its registry */
	IMAGES_GONE,	/* no machine has one that `deploy` has built */
};
struct ns_history {
	struct ns_revision {
		int64_t number;
		char *verb, *deploy;
		struct head *head; /* NULL: only a later entry names the revision */
		bool is_abridged; /* `head` is made from the deploy's record, and has no services */
		uint64_t sequence; /* of that entry */
		enum revision_image_state images;
	} *items; /* oldest first */
	size_t count;
	struct revision_list kept;
	int64_t dropped;       /* the last revision whose manifest is no longer kept; 0: none */
	struct failure oldest; /* why `dropped` is not known */
	char **silent;	       /* the machines whose images are not known */
};
int ns_history_gather(struct ployzctl *ctl, const char *ns, struct ns_history *ret,
		      struct failure *failure);
/* Returns an array with the head of each revision, as a new reference. */
json_t *ns_history_json(const struct ns_history *history);
void ns_history_clear(struct ns_history *history);

#endif

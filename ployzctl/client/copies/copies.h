/* The copies of volumes: their inventory, their deletion, the choice of standbys, and the deploys
 * that give volumes other data.
 *
 * It may use syntax/, core/, workload/, diagnosis/, deploy/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_COPIES_H
#define PLOYZ_PLOYZCTL_COPIES_H

#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/rewind.h"
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/workload/coverage.h"

/* --- inventory.c (pure): joins the records in the heads with the copies on the machines */

/* One member's answer to agentd.volume.list. */
struct inventory_machine {
	char *id;
	struct volume_listed *listed; /* NULL: the machine has not answered */
	char *error;		      /* why it has not answered */
};
enum item_state {
	/* A record names the copy. */
	ITEM_LIVE,
	ITEM_UNCOMMITTED, /* no commit has mounted it; it may not exist yet */
	ITEM_SEALED,
	ITEM_OUTDATED,	  /* the machine knows that another copy has replaced it */
	ITEM_MISSING,	  /* the machine does not have it */
	ITEM_UNREACHABLE, /* the machine does not answer */
	ITEM_LOST,	  /* the machine is not a member */
	/* No record names the copy. */
	ITEM_INCOMING, /* the open deploy is creating it */
	ITEM_PARTIAL,  /* the next copy of its volume continues from it */
	ITEM_REPLACED,
	ITEM_UNRECORDED,
	ITEM_IMAGE, /* an instance has it as a VOLUME of its image */
	ITEM_SNAPSHOT,
	ITEM_STANDBY,
};
extern const char *const item_state_names[];
/* A record, a copy, or a record with the copy that it names. All pointers are borrowed. */
struct inventory_item {
	const char *ns, *volume, *machine;
	int64_t generation;
	enum item_state state;
	const struct head *head;	  /* NULL: the namespace does not exist */
	const struct head_volume *record; /* NULL: none */
	const struct volume_copy *copy;	  /* NULL: none is known */
	bool ancestor;			  /* moves lead from this copy to a recorded one */
	bool discarded;			  /* a restore has replaced this ancestor with older data */
};
struct inventory {
	const struct snapshot *snapshot;
	struct snapshot *owned; /* `snapshot`, unless that is borrowed */
	struct inventory_machine *machines;
	size_t n_machines;
	struct inventory_item
		*items; /* sorted by volume, with records and then newer copies first */
	size_t n_items;
	struct map releases; /* namespace → its committed struct release, from lookup_release() */
	bool store_failed;   /* no more releases are read */
	struct offsite_state *offsite; /* read with the first release; may be NULL */
	bool offsite_read;
	bool with_timelines, with_stamps; /* set by the caller of inventory_gather() */
};
/* Fills `items` from the snapshot and the machines. A NULL `ns` or `volume` matches all. */
void inventory_join(struct inventory *inventory, const char *ns, const char *volume);
void inventory_clear(struct inventory *inventory);
/* Finds the ancestors of a record in the moves of its volume, which are sorted oldest first. */
void inventory_trace(struct inventory *inventory, const struct inventory_item *record,
		     struct volume_move *const *moves, size_t n_moves);
/* The next two are for an inventory of one namespace, and return NULL if there is no such item. The
 * second returns the newest snapshot or standby of that name, on `machine` unless that is NULL. */
const struct inventory_item *inventory_record(const struct inventory *inventory,
					      const char *volume);
const struct inventory_item *inventory_snapshot(const struct inventory *inventory,
						const char *volume, const char *name,
						const char *machine);
/* Returns whether the volume descends from a snapshot or standby; other items are ancestors. An
 * ancestor is preferred by inventory_snapshot(). */
enum ancestry inventory_ancestry(const struct inventory_item *item);
/* Whether a machine has shown the volume as live, and the copy is an ancestor: a replaced copy, a
 * snapshot, or a standby on the same machine. */
bool inventory_may_prune(const struct inventory *inventory, const struct inventory_item *item);
/* Whether both items are about the same generation of a volume on one machine. */
bool inventory_is_same(const struct inventory_item *a, const struct inventory_item *b);
/* Whether an item of a later inventory is the same copy in the same state. */
bool inventory_is_unchanged(const struct inventory_item *before, const struct inventory_item *now);
/* Names a copy without its machine, such as `the standby of volume a/b`. The caller owns it. */
char *inventory_name(const struct inventory_item *item);
/* Returns what the item is, such as `snapshot a of volume b/c on machine d`. The caller owns it. */
char *inventory_describe(const struct inventory_item *item);
/* Returns the command that deletes only this item, without `ployzctl`. The caller owns it. */
char *inventory_rm_command(const struct inventory_item *item);
/* Returns the machine's answer (borrowed), or NULL. */
const struct volume_listed *inventory_listing(const struct inventory *inventory,
					      const char *machine);
/* Returns the size as text, or NULL if it is not known. The caller owns it. */
char *inventory_size(const struct inventory_item *item);
/* Returns the services and other containers that mount the copy, or NULL. The caller owns it. */
char *inventory_users(const struct inventory_item *item);
json_t *inventory_json(const struct inventory_item *item);

/* --- advice.c (pure): the caller owns each text */

/* Whether the item is a record whose data cannot be used now. */
bool advice_is_lost(const struct inventory_item *item);
/* Whether the item, which may be NULL, is a live volume that is not shared. */
bool advice_has_marks(const struct inventory_item *item);
/* Returns the copies whose writes a recorded volume lacks. `record` may be NULL or lost. */
struct rewind advice_rewind(const struct inventory *inventory, const struct inventory_item *record,
			    const struct offsite_state *offsite);
/* Whether the item is a copy of a volume that its namespace no longer records. */
bool advice_is_orphan(const struct inventory_item *item);
/* Returns the input for the ranking of the item's volume, whose namespace must exist. The caller
 * frees `machines`. The machine `without`, which may be NULL, counts as removed. */
struct copy_search advice_copy_search(const struct inventory *inventory,
				      const struct inventory_item *item, const char *without,
				      struct copy_holder **machines);
/* Returns a warning if the volume is lost and has a newer copy than `used` (NULL: its backup), or
 * NULL. */
char *advice_newer(const struct inventory *inventory, const char *ns, const char *volume,
		   const struct volume_copy *used);
/* Whether no service uses the copy, although it may have writes that its volume lacks. */
bool advice_has_own_writes(const struct inventory_item *item);
/* Returns the steps that continue on the record's newest copy, or NULL if there is none.
 * The machine `without`, which may be NULL, counts as removed. */
char *advice_offer(const struct inventory *inventory, const struct inventory_item *record,
		   const char *without);
/* Sets `failure` and returns true if the item needs the operator's attention. */
bool advice_problem(const struct inventory *inventory, const struct inventory_item *item,
		    struct failure *failure);
/* The same for an item that needs no attention, but an explanation. */
bool advice_note(const struct inventory_item *item, struct failure *note);
/* Whether the item is a snapshot or a standby that stays until an operator or a deploy removes it.
 */
bool advice_is_kept(const struct inventory_item *item);
/* Returns the steps that take such an item off its machine, which is one of `leaving`. */
char *advice_vacate(const struct inventory *inventory, const struct inventory_item *item,
		    char *const *leaving);
/* Adds the namespace's data that a backup lacks, as outside_add_paths() does. */
void advice_add_outside(const struct inventory *inventory, const struct head *head,
			const struct manifest *manifest, struct pairs *gaps);

/* --- history.c (pure): which of a volume's moves have taken effect */

struct history {
	struct history_head {
		struct head *head;
		uint64_t sequence;
	} *heads; /* the namespace's entries that the log still has, oldest first */
	size_t n_heads;
	struct volume_move **moves; /* oldest first */
	size_t n_moves;
};
enum history_outcome { HISTORY_COMMITTED, HISTORY_FAILED, HISTORY_OPEN, HISTORY_UNKNOWN };
extern const char *const history_outcome_names[];
enum history_outcome history_outcome(const struct history *history, size_t index);
/* Returns what a move did or attempted, such as `move from a to b`. The caller owns it. */
char *history_subject(const struct volume_move *move);
/* Returns the figures of a move, or NULL for a removal or an adoption. The caller owns it. */
char *history_figures(const struct volume_move *move);
/* Describes how a copy was verified; `contents` may be NULL. The caller owns the result. */
char *history_proof(enum proof proof, const char *contents);
void history_clear(struct history *history);

/* --- inventory-gather.c: the int functions print nothing on stdout, and return like
 * await_answer(). The caller clears `ret` in every case. */

enum inventory_depth {
	INVENTORY_STATES,    /* the state of each copy */
	INVENTORY_ANCESTORS, /* also whether a recorded copy descends from it */
	INVENTORY_SIZES,     /* also its size */
};
/* Lists the copies on every member, and joins them with the records. A NULL `ns` or `volume`
 * matches all. It reads a snapshot unless the inventory has one. */
int inventory_gather(struct ployzctl *ctl, const char *ns, const char *volume,
		     enum inventory_depth depth, struct inventory *ret, struct failure *failure);
/* Adds the namespace's committed release to the inventory, if the store has it. Without it, the
 * advice for a lost volume is an adoption. inventory_gather() calls this for such a volume. */
void inventory_read_release(struct ployzctl *ctl, const struct head *head,
			    struct inventory *inventory);
/* Reads a volume's moves and the entries of its namespace. */
int inventory_read_history(struct ployzctl *ctl, const struct snapshot *snapshot, const char *ns,
			   const char *volume, struct history *ret, struct failure *failure);

/* --- lookup.c: the int functions return 0, or an exit code after printing an error */

/* Splits NS/VOLUME; the caller owns both parts. */
int lookup_argument(const char *word, char **ret_ns, char **ret_volume);
/* The same for NS[/VOLUME]; *ret_volume may stay NULL. */
int lookup_target(const char *word, char **ret_ns, char **ret_volume);
/* Reads the snapshot into the inventory. */
int lookup_snapshot(struct ployzctl *ctl, struct inventory *inventory);
/* Calls inventory_gather(). */
int lookup_copies(struct ployzctl *ctl, const char *ns, const char *volume,
		  enum inventory_depth depth, struct inventory *ret);
/* Reports each member that has not answered, or only `machine` if that is not NULL. Returns true if
 * there is one. */
bool lookup_report_silent(const struct inventory *inventory, const char *machine, const char *hint);
/* Refuses a namespace that has neither a head nor a copy. */
int lookup_check_namespace(const struct inventory *inventory, const char *ns);
/* Reports that no such volume was found, on `machine` if that is not NULL. */
int lookup_not_found(const struct inventory *inventory, const char *ns, const char *volume,
		     const char *machine);
int lookup_no_snapshot(const struct inventory *inventory, const char *ns, const char *volume,
		       const char *name);
/* Returns the id (borrowed) of a member or a removed machine, or else `machine` itself. */
const char *lookup_machine(const struct ployzctl *ctl, const struct inventory *inventory,
			   const char *machine);
/* Returns the sequence of the namespace's last commit; 0: none. */
int64_t lookup_sequence(const struct inventory *inventory, const char *ns);

/* --- submit.c */

struct submitted {
	int code;	  /* exit code of the deploy */
	bool succeeded;	  /* it has committed, or had nothing to change */
	int64_t sequence; /* of its commit; 0: none */
};
/* Completes the request with an id unless it has one, submits it and follows it to its end. See
 * struct follow_options for `replan`. */
struct submitted submit_request(struct ployzctl *ctl, enum subject_id subject,
				struct deploy_request *request, struct waiting *replan);
/* The same for a deploy that prepares the command's own. With --json, it prints nothing on
 * stdout. */
struct submitted submit_step(struct ployzctl *ctl, enum subject_id subject,
			     struct deploy_request *request);

/* --- deletion.c */

/* The items that one command deletes. */
struct deletion {
	struct ployzctl *ctl;
	/* The next five fields select the items; NULL and 0 match all. */
	const char *ns, *volume, *snapshot;
	const char *machine; /* an id, or a name until deletion_find() */
	int64_t generation;
	bool prune;	      /* only what inventory_may_prune() permits is selected */
	uint64_t before_usec; /* with `prune`: only older copies, by the wall clock; 0: all */
	struct inventory inventory;
	const struct inventory_item **targets; /* point into the inventory */
	size_t n_targets;
	int64_t sequence; /* of the last commit of `ns` that the operator has seen or made */
	bool stopped;	  /* the command has removed the services of `ns` since the question */
};
void deletion_clear(struct deletion *deletion);
/* Fills the inventory, the targets and `sequence`. Returns 0, or an exit code after printing an
 * error. */
int deletion_find(struct deletion *deletion);
/* Refuses what cannot be deleted now, names the targets, asks `question`, and refuses if the
 * selection has changed meanwhile. `what` completes "cannot WHAT". Returns like deletion_find(). */
int deletion_confirm(const struct deletion *deletion, const char *question, const char *what);
/* Removes the targets' records, which must be in one namespace, and then their data, and names the
 * selected copies that have appeared since. Returns the exit code. */
int deletion_run(struct deletion *deletion);
/* Lets the volumes that `current` shows without a standby start at boot again, even if the store is
 * away. Returns the exit code. */
int deletion_release_guards(const struct deletion *deletion, const struct inventory *current);
/* Deletes one copy without a word. Returns 0, -EINTR after a signal, or another negative errno with
 * `failure`. */
int deletion_remove_copy(struct ployzctl *ctl, const struct inventory_item *item,
			 struct failure *failure);

/* --- filling.c: a deploy that gives volumes other data */

/* The int functions return 0, or an exit code after printing an error. */

struct filling {
	struct deploy_task task;
	struct release *release; /* owned; may be NULL */
};
/* Reads the committed release of a head. `what` completes "cannot". */
int filling_release(struct ployzctl *ctl, const struct head *head, const char *what,
		    struct release **ret);
/* The same, but the result is an outline if the key may not read the namespace. */
int filling_outline(struct ployzctl *ctl, const struct head *head, const char *what,
		    struct release **ret);
/* Makes the task deploy the committed revision of a namespace. */
int filling_redeploy(struct filling *filling, const struct inventory *inventory, const char *ns,
		     const char *what);
/* Has a volume get the data of a snapshot, on `machine`; see struct fill for `chosen`. */
void filling_add(struct filling *filling, const struct inventory_item *snapshot,
		 const char *machine, bool chosen);
/* Prints the task's plan and its copies, or refuses them. */
int filling_plan(struct filling *filling);
void filling_clear(struct filling *filling);

/* --- standby.c */

/* The int functions return 0, or an exit code after printing an error. */

/* Adds to `ret` the machine for the standby of each volume, and prints why. A volume for which none
 * is found is reported and left out. The inventory has the states of the namespace's copies. */
int standby_choose(struct ployzctl *ctl, struct inventory *inventory, const struct head *head,
		   char *const *volumes, struct pairs *ret);

/* What `volume standby --all` does with one volume. */
struct standby_site {
	char *ns, *volume;
	enum coverage coverage;
	char *taken;   /* of its newest standby, or NULL */
	char *machine; /* that gets the standby; NULL: it is not wanted, or see `obstacle` */
	struct failure obstacle;
	bool failed; /* the obstacle is a fault, and not a lack of machines or room */
	/* The costs of a first standby. The first of the volumes that fail over together has all.
	 */
	int64_t bytes, inodes;
	uint64_t pause_usec;
};
struct standby_sites {
	struct standby_site *items;
	size_t count;
	bool leaves_room_check; /* only leased checks the room for a refresh; set by the caller */
};
/* Whether a standby on this machine is refreshed, and not replaced by one elsewhere. */
bool standby_site_is_active(const struct snapshot *snapshot, const char *machine);
/* Like standby_choose() for the last of the sites, but it prints nothing, and leaves spare room. */
void standby_propose(struct ployzctl *ctl, const struct inventory *inventory,
		     const struct head *head, struct standby_sites *sites);

/* --- standby-turns.c (pure decision) */

/* Returns the volume (borrowed) because of whose pause the due run of the schedule leaves the site
 * out, or NULL. The inventory has the namespace's release, and `sites` are those of its volumes. */
const struct head_volume *standbys_waiting(const struct timetable_row *row,
					   const struct inventory *inventory,
					   const struct standby_sites *sites,
					   const struct standby_site *site, uint64_t now_usec);

/* --- standby-currency.c (pure decision) */

/* Returns the volume's newest standby (borrowed) if that has all its data, and otherwise NULL. The
 * inventory has the stamps, and may be that of all namespaces. */
const struct inventory_item *standby_if_current(const struct inventory *inventory,
						const struct inventory_item *live,
						uint64_t now_usec);

/* --- standby-survey.c */

/* The int functions return 0, or an exit code after printing an error. */

/* Adds a site for each volume of the head. The inventory has the states of its copies. */
int standbys_survey(struct ployzctl *ctl, const struct timetable *timetable,
		    struct inventory *inventory, const struct head *head,
		    struct standby_sites *sites);
void standby_sites_clear(struct standby_sites *sites);
struct standby_options {
	char *on;
	uint64_t rate;
	bool all;
};
int standby_check_arguments(const struct command *command);

#endif

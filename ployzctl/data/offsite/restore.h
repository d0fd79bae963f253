/* The restore of an off-site backup (part of offsite.h). Unless noted otherwise, the int functions
 * return 0, or an exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_RESTORE_H
#define PLOYZ_PLOYZCTL_OFFSITE_RESTORE_H

#include "lib/model/namespace/assumption.h"
#include "lib/model/recovery/risk.h"
#include "lib/model/recovery/unfinished.h"
#include "lib/model/rules/restore-placement.h"
#include "ployzctl/data/offsite/offsite.h"

enum arrival {
	ARRIVAL_IMPORT,	  /* the archive becomes the volume */
	ARRIVAL_SNAPSHOT, /* it becomes a snapshot, and the deploy replaces the volume's data */
};
struct restored_volume {
	char *name;
	enum restore_data_source source;
	const struct catalogue
		*catalogue; /* this field and the next are NULL without RESTORE_DATA_BACKUP */
	const struct part *part;
	int64_t epoch; /* as in struct fill */
	char *label;   /* of its snapshot or its import */
	enum arrival arrival;
	bool pooled;		    /* it arrives in the btrfs pool */
	bool written;		    /* a container of a failed attempt has run on its download */
	bool present;		    /* an earlier command has brought the archive */
	const char *machine, *from; /* of the volume and of its snapshot; borrowed */
	bool imported;		    /* this command has made it a volume */
	bool failed;		    /* its archive has not arrived */
};
/* The restore of one namespace, or of one volume under the committed revision. */
struct restoration {
	const struct catalogue *catalogue;
	const struct saved_namespace *saved;
	const struct saved_namespace *latest; /* may have further images; never NULL */
	const char *ns;			      /* under which it is restored */
	const char *volume;		      /* NULL: the whole namespace */
	const struct risk_deploy *failover;   /* it brings the downloads of this deploy; or NULL */
	char *label;
	const struct head *head;   /* the cluster's, when the command began; may be NULL */
	int64_t sequence;	   /* of the last commit that the operator has seen or made */
	struct manifest *manifest; /* adapted to this cluster */
	struct lineage *lineage;   /* NULL: it does not become a branch */
	bool internal;		   /* as in struct deploy_request */
	struct restored_volume *volumes;
	size_t n_volumes;
	struct plan *plan; /* made in advance, and may have refusals; NULL: placerd is older */
	char **notes;	   /* further lines of the plan */
	struct pairs digests, references; /* as in struct deploy_request */
	bool done;			  /* this or an earlier command has restored it */
	char *detached; /* the deploy whose end this command has not seen, or NULL */
};

/* --- layout.c (pure): fits the namespaces of a backup to the machines of this cluster */

struct layout {
	const struct inventory *inventory;
	struct pairs names;  /* id of a machine of the backup → its name */
	struct pairs chosen; /* name of such a machine → the member that the operator has named */
	struct pairs map;    /* name of each such machine → id of a member */
	struct copy_holder *machines;	       /* those of the inventory */
	struct restore_placement_space *taken; /* as in struct restore_placement_input */
};
/* The caller has set `inventory` and `chosen`. Returns like await_answer(). */
int layout_begin(struct layout *layout, const struct catalogue *catalogue, struct failure *failure);
/* Returns the name (borrowed) of the member that takes the place of a machine, or NULL. */
const char *layout_successor(const struct layout *layout, const char *machine);
/* Adapts the manifest, and chooses a machine for each volume. `plan` may be NULL. Returns like
 * await_answer(); the refusals of a plan are no failure. */
int layout_place(struct layout *layout, struct restoration *restoration,
		 restore_placement_plan_fn *plan, void *userdata, struct failure *failure);
/* Returns the machines on which a service of a placed namespace may run. The caller owns them. */
char **layout_hosts(const struct layout *layout, const struct restoration *restoration,
		    const struct service *service);
void layout_clear(struct layout *layout);

/* --- restoration-rules.c (pure); the returned pointers are borrowed, and may be NULL */

/* Returns the item of the volume's record. */
const struct inventory_item *restoration_item(const struct inventory *inventory, const char *ns,
					      const char *volume);
bool restoration_has_data(const struct inventory *inventory, const char *ns, const char *volume);
int64_t restoration_epoch(const struct backup_source *source, const struct catalogue *catalogue,
			  const char *ns, const struct part *part);
/* `item` is that of the volume that the operator has named, or NULL. */
bool restoration_wants_backup(const struct backup_source *source,
			      const struct inventory_item *item);
/* Both return the backup that overwrites a volume: one that the namespace's backup lacks, and one
 * in the group of the named volume. */
const struct listed_backup *restoration_lacking_backup(const struct backup_source *source,
						       const struct inventory *inventory,
						       const struct restoration *restoration,
						       const char *volume);
const struct listed_backup *restoration_companion_backup(const struct backup_source *source,
							 const struct inventory *inventory,
							 const struct restoration *restoration,
							 const char *volume);
/* Returns the label of the restore that has made the volume, unless a revision has had services
 * since. */
const char *restoration_unused_label(const struct history *history,
				     const struct head_volume *record);
bool restoration_needs_snapshot(const struct inventory *inventory,
				const struct restoration *restoration, const char *volume);
/* Whether the item is a snapshot that a restore has made. */
bool restoration_is_download(const struct inventory_item *item);
bool restoration_owns_download(const struct restoration *restoration,
			       const struct inventory_item *item);
/* Both add targets from the deletion's inventory. `unused` is from restoration_is_unused(). */
void restoration_select_imported(const struct restoration *restoration, struct deletion *deletion);
void restoration_select_abandoned(const struct offsite_state *state,
				  const struct unfinished_restore *restore, bool unused,
				  struct deletion *deletion);
/* Whether the namespace was restored before, and still has what this restore would bring. */
bool restoration_is_intact(const struct inventory *inventory,
			   const struct restoration *restoration);
/* For such a namespace. `record` may be NULL, and `dated` is as in restoration_settle(). */
bool restoration_has_committed(const struct inventory *inventory,
			       const struct restoration *restoration,
			       const struct unfinished_restore *record, bool dated);
/* Returns the backup from which the namespace was last restored. */
const struct listed_backup *restoration_origin(const struct backup_list *list,
					       const struct head *head);
/* Whether the namespace exists, and nothing relates it to the repository's backups. */
bool restoration_is_namesake(const struct backup_source *source, const struct head *head);
/* Returns whether a restore of the whole cluster is unfinished, and then sets each `done`. */
bool restoration_continue(const struct offsite_state *state, struct restoration *restorations,
			  size_t count);
enum existing {
	EXISTING_KEPT,
	EXISTING_OTHER_BACKUP, /* it is restored from another backup */
	EXISTING_CONFLICT,     /* it may be replaced only if it is unused */
};
/* Judges a namespace that a restore of the whole cluster finds. `restoration` may be NULL. */
enum existing restoration_judge_existing(const struct backup_source *source,
					 const struct restoration *restoration,
					 const struct head *head, bool is_resumed);
/* Returns the `internal` of the deploy that brings the namespace back; `has_lineage`: that deploy
 * makes a branch. */
bool restoration_isolates(const struct restoration *restoration, bool has_lineage);
/* `code` is that of the first failure, or 0. */
int restoration_exit_code(const struct restoration *restorations, size_t count, int code);

/* --- restoration-choice.c; the caller clears the restoration in every case */

/* The caller may have set restoration->ns to another name. */
int restoration_choose_namespace(struct backup_source *source, const struct inventory *inventory,
				 const char *ns, struct restoration *restoration);
/* The caller has set restoration->volume. */
int restoration_choose_volume(struct backup_source *source, struct inventory *inventory,
			      const char *ns, struct restoration *restoration);
/* For a failover, whose namespace exists. The second adds the last backup of a volume, or with NULL
 * that of the images; it returns like await_answer(). */
void restoration_begin_failover(struct restoration *restoration, const struct inventory *inventory,
				const struct risk_deploy *deploy);
int restoration_add_backup(struct backup_source *source, struct restoration *restoration,
			   const struct fill *fill, struct failure *failure);
bool restoration_keeps_revision(const struct restoration *restoration);
/* Returns the saved image (borrowed) that the service must run, or NULL. */
const struct part *restoration_image(const struct restoration *restoration, const char *service);
void restoration_clear(struct restoration *restoration);

/* --- restoration-plan.c */

/* Places the namespace, and plans its deploy unless `assumed` is NULL. Adds to `assumed` what that
 * deploy takes of the machines. */
int restoration_plan(struct ployzctl *ctl, struct layout *layout, struct assumptions *assumed,
		     struct restoration *restoration);

/* --- restoration-record.c */

/* Both only warn of a failure, which must not keep the services down. */
void restoration_record_begin(struct ployzctl *ctl, const struct restoration *restorations,
			      size_t count, char *arguments);
void restoration_record_end(struct ployzctl *ctl, const struct restoration *restoration);
/* Deletes what an unfinished restore has downloaded, and its record. `volume` may be NULL. */
int restoration_abandon(struct ployzctl *ctl, char *ns, char *volume);
/* If the deploy of an interrupted command has committed, only cleans up after it, and sets `done`.
 * `dated`: the operator has chosen the backup. */
int restoration_settle(struct ployzctl *ctl, const struct inventory *inventory,
		       struct restoration *restoration, bool dated);

/* --- restoration.c */

/* Finds out what the cluster already has of each volume. */
int restoration_survey(struct ployzctl *ctl, const struct inventory *inventory,
		       struct restoration *restoration);
/* Sets *ret to whether the namespace has nothing but volumes that a restore has made, with this
 * label unless it is NULL, and that no revision has used. */
int restoration_is_unused(struct ployzctl *ctl, const struct inventory *inventory,
			  const struct head *head, const char *label, bool *ret);
/* The steps, in their order. The last one needs the namespace's secrets in the store. */
int restoration_volumes(const struct repository *repository, struct restoration *restoration);
int restoration_images(const struct repository *repository, const struct layout *layout,
		       struct restoration *restoration);
int restoration_services(struct ployzctl *ctl, struct restoration *restoration);
/* Parts of the last step: adds the downloads to a deploy, and deletes them after its commit. */
int restoration_fills(const struct restoration *restoration, const struct inventory *inventory,
		      struct filling *filling);
void restoration_clean_up(struct ployzctl *ctl, const struct restoration *restoration);

/* --- import.c: the records of a catalogue */

struct importing {
	struct ployzctl *ctl;
	const struct catalogue *catalogue;
	const struct recovery *recovery;
	const struct snapshot *snapshot;
};
/* Stores what the cluster lacks of a namespace's secrets, and makes `manifest`, which may be NULL,
 * refer to those versions. */
[[nodiscard]] int import_secrets(const struct importing *importing, const char *ns,
				 struct manifest *manifest);
/* Adds the secrets of a namespace to `list`, sealed to the members. */
void import_reseal(const struct importing *importing, const char *ns, struct secrets *list);
/* Returns the saved policy, which the caller owns, or NULL. */
struct policy *import_saved_policy(const struct catalogue *catalogue, const char *ns);
/* Stores the namespace's policy, unless it has one. */
[[nodiscard]] int import_policy(const struct importing *importing, const char *ns);
/* Returns the namespaces that have a secret or a policy. The caller owns the list. */
char **import_namespaces(const struct catalogue *catalogue);
/* Gives certd the certificates of a manifest's hosts, or without one the account and the CA. */
int import_certificates(const struct importing *importing, const struct manifest *manifest);
/* Adds the schedules that the cluster lacks, paused. */
int import_schedules(const struct importing *importing, const struct layout *layout);
/* Stores the repository with its credentials and its newest rules, and what it has saved. */
[[nodiscard]] int import_settings(const struct backup_source *source,
				  const struct restoration *restorations, size_t count);

/* --- restore-options.c */

struct restore_options {
	struct source_options source;
	char *as;
	char **maps, **hosts;
	bool copy_secrets, abandon, internal, allow_outside;
};
extern const struct verb_options options_offsite_restore;
int restore_argument(const char *word);
/* Adds the pairs of --map to `chosen`. `ns` and `volume` may be NULL. */
int restore_check_options(const struct restore_options *options, const char *ns, const char *volume,
			  struct pairs *chosen);
/* Returns the arguments that repeat the command in any directory, with this value of --at. `target`
 * and `at` may be NULL. The caller owns the text. */
char *restore_arguments(const struct restore_options *options, const char *target, const char *at);

/* --- restore.c */

int verb_offsite_restore(struct ployzctl *ctl, const struct command *command);

/* --- earlier-backups.c */

int verb_branch(struct ployzctl *ctl, const struct command *command);
int verb_volume_restore(struct ployzctl *ctl, const struct command *command);

/* --- report.c */

void report_plan(const struct ployzctl *ctl, const struct restoration *restoration);
/* Prints the refusals of the plan, if it has any. */
int report_refusals(const struct restoration *restoration);
void report_restored(const struct ployzctl *ctl, const struct restoration *restoration);
/* Prints the command that resumes what was running at the time of the backup. `whole` is the
 * catalogue from which the schedules were imported, or NULL. */
void report_paused(struct ployzctl *ctl, const struct catalogue *whole,
		   const struct restoration *restorations, size_t count);
/* Names the operators and alerts, which no restore brings back. */
void report_omitted(const struct catalogue *catalogue, const struct layout *layout);

#endif

/* The restore of an off-site backup (part of offsite.h). Unless noted otherwise, the int functions
 * return 0, or an exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_RESTORE_H
#define PLOYZ_PLOYZCTL_OFFSITE_RESTORE_H

#include "ployzctl/offsite/offsite.h"

/* Followed by a backup's id, it names the snapshots and the imports that are made from it. */
#define RESTORATION_LABEL "offsite-"

enum arrival {
	ARRIVAL_IMPORT,	  /* the archive becomes the volume */
	ARRIVAL_SNAPSHOT, /* it becomes a snapshot, and the deploy replaces the volume's data */
};
struct restored_volume {
	const struct part *part;
	enum arrival arrival;
	bool present;	     /* an earlier command has brought the archive */
	const char *machine; /* borrowed from the inventory */
	bool imported;	     /* this command has made it a volume */
};
/* The restore of one namespace. */
struct restoration {
	const struct catalogue *catalogue;
	const struct saved_namespace *saved;
	const char *ns; /* under which it is restored */
	char *label;
	const struct head *head;	 /* the cluster's, when the command began; may be NULL */
	int64_t sequence;		 /* of the last commit that the operator has seen or made */
	struct manifest *manifest;	 /* adapted to this cluster */
	struct lineage *lineage;	 /* NULL: it does not become a branch */
	struct restored_volume *volumes; /* one for each of the saved ones */
	char **notes;			 /* further lines of the plan */
	struct pairs digests, references; /* as in struct deploy_request */
	bool done;			  /* this or an earlier command has restored it */
};

/* --- layout.c (pure): fits the namespaces of a backup to the machines of this cluster */

struct layout {
	const struct inventory *inventory;
	struct pairs names;  /* id of a machine of the backup → its name */
	struct pairs chosen; /* name of such a machine → the member that the operator has named */
	struct pairs map;    /* name of each such machine → id of a member */
	int64_t *room;	     /* bytes that are left on each machine of the inventory */
};
/* The caller has set `inventory` and `chosen`. Returns like await_answer(). */
int layout_begin(struct layout *layout, const struct catalogue *catalogue, struct failure *failure);
/* Returns the name (borrowed) of the member that takes the place of a machine, or NULL. */
const char *layout_successor(const struct layout *layout, const char *machine);
/* Adapts the manifest, and chooses a machine for each volume. Returns like await_answer(). */
int layout_place(struct layout *layout, struct restoration *restoration, struct failure *failure);
/* Returns the machines on which a service of a placed namespace may run. The caller owns them. */
char **layout_hosts(const struct layout *layout, const struct restoration *restoration,
		    const struct service *service);
void layout_clear(struct layout *layout);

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

/* --- import.c: the records of a catalogue */

struct importing {
	struct ployzctl *ctl;
	const struct catalogue *catalogue;
	const struct recovery *recovery;
	const struct snapshot *snapshot;
};
/* Stores what the cluster lacks of a namespace's secrets, and makes `manifest`, which may be NULL,
 * refer to those versions. */
int import_secrets(const struct importing *importing, const char *ns, struct manifest *manifest);
/* Adds the secrets of a namespace to `list`, sealed to the members. */
void import_reseal(const struct importing *importing, const char *ns, struct secrets *list);
/* Stores the namespace's policy, unless it has one. */
int import_policy(const struct importing *importing, const char *ns);
/* Returns the namespaces that have a secret or a policy. The caller owns the list. */
char **import_namespaces(const struct catalogue *catalogue);
/* Gives certd the certificates of a manifest's hosts, or without one the account and the CA. */
int import_certificates(const struct importing *importing, const struct manifest *manifest);
/* Adds the schedules that the cluster lacks, paused. */
int import_schedules(const struct importing *importing, const struct layout *layout);

/* --- restore.c */

extern const struct verb_options options_offsite_restore;
int verb_offsite_restore(struct ployzctl *ctl, const struct command *command);

/* --- report.c */

void report_plan(const struct ployzctl *ctl, const struct restoration *restoration);
void report_restored(const struct ployzctl *ctl, const struct restoration *restoration);
/* Prints the command that resumes what was running at the time of the backup. `whole` is the
 * catalogue from which the schedules were imported, or NULL. */
void report_paused(struct ployzctl *ctl, const struct catalogue *whole,
		   const struct restoration *restorations, size_t count);
/* Names the operators and alerts, which no restore brings back. */
void report_omitted(const struct catalogue *catalogue, const struct layout *layout);

#endif

/* Fits the restore of volumes from a backup to the machines that are left. The restore and its
 * prediction both use it. */
#ifndef PLOYZ_MODEL_REFIT_H
#define PLOYZ_MODEL_REFIT_H

#include "lib/model/namespace/plan.h"
#include "lib/model/rules/copy-ranking.h"

/* Followed by a backup's id, it names the snapshots and the imports that are made from it. */
#define RESTORATION_LABEL "offsite-"
/* The snapshot from which a lost volume starts empty. */
#define RESTORATION_EMPTY RESTORATION_LABEL "empty"

/* A volume that a backup has. A prediction sets only the first two fields. */
struct refit_backup {
	const char *volume;
	int64_t bytes;
	const char *snapshot;  /* the name of its download, which a machine may have already */
	const char *preferred; /* id of a machine */
	bool imported;	       /* the download is no snapshot, but the volume itself */
};

/* Disk space on one machine. */
struct refit_space {
	int64_t bytes, pool_bytes;
};

/* Sets *ret to the plan of a deploy, which may have refusals. The snapshots of the fills need not
 * exist. Returns 0, or a negative errno with `failure`. */
typedef int refit_plan_fn(const struct manifest *manifest, const struct fill *fills, size_t n_fills,
			  void *userdata, struct plan **ret, struct failure *failure);

/* All pointers are borrowed. */
struct refit_input {
	const struct head *head;	 /* NULL: the namespace does not exist */
	const struct manifest *manifest; /* may have no services */
	/* This volume is restored, with the lost ones that its services mount. NULL: all of
	 * `backups` are, and every service may be adapted. */
	const char *volume;
	/* For a failover: only these volumes are restored, each with this data. */
	const struct refit_data *chosen;
	size_t n_chosen;
	const struct refit_backup *backups;
	size_t n_backups;
	const struct salvage_machine *machines; /* the members; one without `listed` is lost */
	size_t n_machines;
	const struct refit_space *taken; /* by other restores, on each of them; may be NULL */
	refit_plan_fn *plan;		 /* NULL: the best machines are used without a plan */
	void *userdata;
};

enum refit_source {
	REFIT_BACKUP,
	REFIT_STANDBY, /* it is lost, and gets a copy that a machine has */
	REFIT_EMPTY,   /* it is lost, and has `backup: false` and no standby */
};
struct refit_fill {
	struct fill fill; /* without `present`, it describes the download, but not its generation */
	enum refit_source source;
	bool present; /* the snapshot exists */
};
struct refit {
	struct manifest *manifest; /* adapted */
	struct refit_fill *fills;
	size_t n_fills;
	struct refit_space *taken; /* as in the input, with the bytes of this restore */
	char **notes;	   /* one line for each change of the manifest, or copy without room */
	struct plan *plan; /* NULL: none was made */
};

/* Tries the machines in their order, and then without reservations, until a plan has no refusals.
 * Returns 0, or a negative errno with `failure`; `plan` is then set only if its refusals are the
 * cause. The caller clears `ret` in every case. */
int refit_volumes(const struct refit_input *input, struct refit *ret, struct failure *failure);
void refit_clear(struct refit *refit);

/* Whether the row gets RESTORATION_EMPTY, so that its services must treat it as a new volume. */
bool refit_starts_empty(const struct plan_volume *volume);
/* Returns the volume and those that need the same machine. The caller owns the list. */
char **refit_group(const struct manifest *manifest, const char *volume);
/* Whether the machine can take volumes and instances now. */
bool refit_is_usable(const struct salvage_machine *machine);

#endif

/* Fits the restore of volumes from a backup to the machines that are left. The restore and its
 * prediction both use it. */
#ifndef PLOYZ_MODEL_RESTORE_PLACEMENT_H
#define PLOYZ_MODEL_RESTORE_PLACEMENT_H

#include "lib/model/namespace/plan.h"
#include "lib/model/rules/copy-ranking.h"

/* Followed by a backup's id, it names the snapshots and the imports that are made from it. */
#define RESTORATION_LABEL "offsite-"
/* The snapshot from which a lost volume starts empty. */
#define RESTORATION_EMPTY RESTORATION_LABEL "empty"

/* A volume that a backup has. A prediction sets only the first two fields. */
struct restore_data_backup {
	const char *volume;
	int64_t bytes;
	const char *snapshot;  /* the name of its download, which a machine may have already */
	const char *preferred; /* id of a machine */
	bool imported;	       /* the download is no snapshot, but the volume itself */
	int64_t inodes;	       /* 0: not known */
};

/* Disk space on one machine. */
struct restore_placement_space {
	int64_t bytes, pool_bytes;
	int64_t inodes; /* outside the pool */
};

/* Sets *ret to the plan of a deploy, which may have refusals. The snapshots of the fills need not
 * exist. Returns 0, or a negative errno with `failure`. */
typedef int restore_placement_plan_fn(const struct manifest *manifest, const struct fill *fills,
				      size_t n_fills, void *userdata, struct plan **ret,
				      struct failure *failure);

/* All pointers are borrowed. */
struct restore_placement_input {
	const struct head *head;	 /* NULL: the namespace does not exist */
	const struct manifest *manifest; /* may have no services */
	/* This volume is restored, with the lost ones that its services mount. NULL: all of
	 * `backups` are, and every service may be adapted. */
	const char *volume;
	/* For a failover: only these volumes are restored, each with this data. */
	const struct restore_data *chosen;
	size_t n_chosen;
	const struct restore_data_backup *backups;
	size_t n_backups;
	const struct copy_holder *machines; /* the members; one without `listed` is lost */
	size_t n_machines;
	const struct restore_placement_space
		*taken;			 /* by other restores, on each of them; may be NULL */
	restore_placement_plan_fn *plan; /* NULL: the best machines are used without a plan */
	void *userdata;
};

enum restore_data_source {
	RESTORE_DATA_BACKUP,
	RESTORE_DATA_STANDBY, /* it is lost, and gets a copy that a machine has */
	RESTORE_DATA_EMPTY,   /* it is lost, and has `backup: false` and no standby */
};
struct restore_placement_fill {
	struct fill fill; /* without `present`, it describes the download, but not its generation */
	enum restore_data_source source;
	bool present; /* the snapshot exists */
};
struct restore_placement {
	struct manifest *manifest; /* adapted */
	struct restore_placement_fill *fills;
	size_t n_fills;
	struct restore_placement_space *taken; /* as in the input, with the bytes of this restore */
	char **notes;	   /* one line for each change of the manifest, or copy without room */
	struct plan *plan; /* NULL: none was made */
};

/* Tries the machines in their order, and then without reservations, until a plan has no refusals.
 * Returns 0, or a negative errno with `failure`; `plan` is then set only if its refusals are the
 * cause. The caller clears `ret` in every case. */
int restore_placement_choose(const struct restore_placement_input *input,
			     struct restore_placement *ret, struct failure *failure);
void restore_placement_clear(struct restore_placement *placement);

/* Whether the row gets RESTORATION_EMPTY, so that its services must treat it as a new volume. */
bool restore_placement_starts_empty(const struct plan_volume *volume);
/* Returns the volume and those that need the same machine. The caller owns the list. */
char **restore_placement_group(const struct manifest *manifest, const char *volume);
/* Whether the machine can take volumes and instances now. */
bool restore_placement_is_usable(const struct copy_holder *machine);

#endif

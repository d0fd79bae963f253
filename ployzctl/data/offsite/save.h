/* The writing of an off-site backup (part of offsite.h). */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_SAVE_H
#define PLOYZ_PLOYZCTL_OFFSITE_SAVE_H

#include "ployzctl/data/offsite/offsite.h"

/* --- save-rules.c (pure): the caller owns the returned lists */

char **save_choose_volumes(const struct head *head, char *const *lost);
/* Returns the volumes on which the backup leaves a mark, and adds to `link->pinned`. */
char **save_choose_marked(const struct inventory *inventory, const struct offsite_state *state,
			  char *const *volumes, struct chain_link *link);
/* Sets `marked`, `rewound` and `epoch` of a part that has its name. `asked`: the backup has asked
 * for a mark on the volume. */
void save_describe_data(const struct inventory *inventory, const struct offsite_state *state,
			const struct volume_copy *snapshot, bool asked, struct part *part);
/* Returns a silent machine (borrowed) that may have the data outside volumes that the namespace's
 * previous backup has lacked, or nullptr. `previous` may be nullptr. */
const char *save_find_unlisted(const struct inventory *inventory, const struct head *head,
			       const struct listed_backup *previous);
/* Adds the uploads that the newest backup does not name. */
void save_add_debris(struct backup_list *list, const struct catalogue *catalogue,
		     char *const *uploaded);
bool save_has_failures(const struct catalogue *catalogue);
/* Whether the backup before the newest is of another cluster, and names no predecessor. */
bool save_follows_intruder(const struct backup_list *list);
/* Without failures, the list has the new backup. `cleaned`: no removal has failed. */
int save_exit_code(const struct catalogue *catalogue, const struct backup_list *list, bool cleaned);
const char *save_state_name(const struct listed_backup *backup);

/* --- save.c: the parts of one namespace */

struct saving {
	struct ployzctl *ctl;
	struct repository repository;
	struct turn turn;
	struct snapshot *snapshot;
	struct catalogue *catalogue;
	char **tags;	 /* of each part */
	char **uploaded; /* the snapshots that this command has written, also in vain */
	const struct backup_list *list; /* the earlier backups */
	char **searched;		/* the ids of those whose images are in `images` */
	struct part *images;		/* those that the repository is known to have */
	size_t n_images;
};
/* Adds the namespace to the catalogue, unless it is empty or none of its volumes can be saved.
 * Returns 0, or an exit code after printing an error. A single volume that fails is printed too,
 * but only added to `lost`. */
[[nodiscard]] int save_namespace(struct saving *saving, const char *ns);

/* --- save-images.c */

/* Adds the committed images to `saved`. One that fails is printed, and added to `lacks`. Returns 0
 * or -EINTR. */
[[nodiscard]] int save_images(struct saving *saving, struct saved_namespace *saved);

/* --- catalogue.c: the caller owns the tags */

/* Those of a part that several backups may name. */
char **catalogue_shared_tags(const struct catalogue *catalogue);
/* Those of a snapshot that records `keep` and `own_images` until backup `number` has them. */
char **catalogue_rules_tags(const struct catalogue *catalogue);

/* --- forget.c */

/* Takes at least one id, which may be short. The failure's message is only the reason. */
int forget_snapshots(const struct repository *repository, char *const *snapshots, uint64_t usec,
		     struct failure *failure);

#endif

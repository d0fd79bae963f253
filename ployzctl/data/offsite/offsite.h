/* The verbs `offsite`: backups of the whole cluster in a restic repository, and their restore.
 *
 * One backup is several restic snapshots, its parts, and a catalogue that is written last. A part
 * that no catalogue names is debris.
 *
 * It may use syntax/, core/, compose/, secrets/, diagnosis/, deploy/, copies/, attach/, volumes/,
 * redeploy/ and lib/. Unless noted otherwise, the int functions return like await_answer(). */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_H
#define PLOYZ_PLOYZCTL_OFFSITE_H

#include "lib/model/cluster/backup.h"
#include "lib/model/recovery/offsite.h"
#include "ployzctl/data/offsite/repository.h"

#define OFFSITE_FORMAT 1 /* of the recovery file, the tags and the catalogue */
#define NEXT_NEWER "use the version of Ployz that wrote it, or a later one"

static inline int64_t offsite_now_s(void)
{
	return (int64_t)(time_now_usec() / 1000000);
}

/* --- settings.c */

/* The content of a recovery file. */
struct recovery {
	int64_t format;
	char *repository;
	char *password;
	struct pairs variables;
	char *ssh_key;
	char *known_hosts;
	char *log_key; /* the private key to which a catalogue's secrets are sealed */
};
/* The value of the secret OFFSITE_SECRET. */
struct offsite_settings {
	struct recovery *recovery;
	char *keep;
	bool own_images; /* the images of registries outside the cluster are not saved */
};
DEFINE_MODEL(recovery);
DEFINE_MODEL(offsite_settings);
/* Both return 0, or an exit code after printing an error. `next` is the step for a file of another
 * kind. The second replaces no file. */
int settings_read_file(const char *path, const char *next, struct recovery **ret);
[[nodiscard]] int settings_write_file(const char *path, const struct recovery *recovery);
/* Sets *ret to the cluster's settings, or to NULL if it has none. */
int settings_read(struct ployzctl *ctl, struct offsite_settings **ret, struct failure *failure);
/* Like settings_read(), but fails without settings. */
int settings_require(struct ployzctl *ctl, struct offsite_settings **ret, struct failure *failure);
/* Returns 0, or an exit code after printing an error. */
[[nodiscard]] int settings_store(struct ployzctl *ctl, const struct offsite_settings *settings);

/* --- backup-list.c (pure): the backups that the tags of a repository's snapshots describe */

/* The place of a backup in its chain. Each text is the id of a backup. */
struct chain_link {
	char *previous;	    /* CHAIN_START for the first; NULL: it is from an earlier release */
	int64_t generation; /* of the writer's store */
	char **others;	    /* those of other writers that the repository had */
	char **dismissed, **pinned; /* as in struct offsite_chain */
};
#define CHAIN_START "none"
DEFINE_MODEL(chain_link);

struct listed_backup {
	int64_t format, number, began_s, bytes;
	char *id, *store, *cluster;
	char *snapshot; /* of the catalogue */
	/* Every namespace of that time is in one of these three. `failed` also has those that have
	 * lost a part since. */
	char **saved, **failed, **skipped;
	char **damaged;		 /* those of `failed` that have lost a part */
	char **flawed;		 /* those of `saved` that lack a secret or an image */
	char **outside;		 /* those of `saved` that lack data outside their volumes */
	char **bare, **branches; /* those of `saved` without services, and with a lineage */
	bool foreign;		 /* see backup_list_disown() and chain_judge() */
	bool rival;		 /* it is outside the chain, and not dismissed */
	bool forgotten;		 /* it ends the chain, although the store has no record of it */
	struct chain_link link;
	char **rewound; /* NAMESPACE/NAME of each volume that was older than one of its copies */
	char **volumes, **images; /* NAMESPACE/NAME of each part */
	char **parts;		  /* their snapshots */
	char **shared;		  /* those of `parts` that later backups may name too */
	char **lost;		  /* NAMESPACE/NAME of each volume that a saved namespace lacks */
	char **origins;		  /* NAMESPACE/NAME:EPOCH, the deploy that gave a volume its data */
};
struct backup_list {
	struct listed_backup *backups; /* newest first */
	size_t count;
	struct debris {
		char *snapshot, *store;
		int64_t began_s;
		char *run; /* the id of its backup, if that names a predecessor; otherwise NULL */
		bool foreign; /* the cluster has not begun that backup */
	} *debris;
	size_t n_debris;
	bool undecided; /* there are rivals, and nothing shows which side is wanted */
	/* What `offsite set` has chosen since the newest backup, unless `keep` is NULL. */
	char *keep;
	bool own_images;
};
/* Takes the answer of `restic snapshots --json`. Returns 0 or -EINVAL. */
int backup_list_parse(const json_t *snapshots, struct backup_list *ret);
/* Adds a backup as the newest, from the tags of its catalogue. All its parts exist. */
void backup_list_add(struct backup_list *list, const char *snapshot, char *const *tags);
void backup_list_clear(struct backup_list *list);
/* Of the backups without a predecessor, marks those that other clusters have written since the
 * first one of this store. Those from before it are of the cluster that it has replaced, and count
 * as its own. */
void backup_list_disown(struct backup_list *list, const char *store);
/* Ignores `outside`, because no later backup would have that data either. */
bool listed_backup_is_complete(const struct listed_backup *backup);
/* Returns the newest backup that is not foreign, began at `at_s` or before, and has saved `ns`
 * unless that is NULL. One in a newer format may have any namespace. Returns NULL if there is none.
 */
const struct listed_backup *backup_list_find(const struct backup_list *list, const char *ns,
					     int64_t at_s);
/* Like backup_list_find(), for a backup that still has the part of this volume. It may have lost
 * other parts of the namespace. */
const struct listed_backup *backup_list_find_volume(const struct backup_list *list, const char *ns,
						    const char *volume, int64_t at_s);
/* Returns the backup with the volume's newest writes. That is the one with the id `recorded`, if
 * the later ones are of a disk that had gone back in time. */
const struct listed_backup *backup_list_find_newest(const struct backup_list *list, const char *ns,
						    const char *volume, const char *recorded);
/* Returns the newest backup that backup_list_find() passes over because it has lost a part of `ns`.
 */
const struct listed_backup *backup_list_find_damaged(const struct backup_list *list, const char *ns,
						     int64_t at_s);
/* Like backup_list_find(), for a backup in which `ns` has services. */
const struct listed_backup *backup_list_find_serving(const struct backup_list *list, const char *ns,
						     int64_t at_s);
/* Returns the namespaces that existed at the time of the backup, sorted. The caller owns them. */
char **listed_backup_namespaces(const struct listed_backup *backup);
bool backup_list_has_store(const struct backup_list *list, const char *store);

/* --- chain.c (pure): which backups are the cluster's own */

/* What the reader of a repository knows. All pointers are borrowed, and may be NULL. */
struct chain_reader {
	const struct backup_origin *origin;
	const struct offsite_state *state;
	const struct listed_backup *side; /* the operator has named it as the end of the chain */
	const struct schedule_record *schedule; /* of the backups; needed until the first own one */
};
/* Sets `foreign` and `rival` of the backups, `foreign` of the debris, and `undecided`. */
void chain_judge(struct backup_list *list, const struct chain_reader *reader);
/* The remaining functions take a list that was judged. These two may return NULL. */
const struct listed_backup *chain_find(const struct backup_list *list, const char *id);
const struct listed_backup *chain_rival(const struct backup_list *list);
/* Returns the link of the next backup, which the caller clears. */
struct chain_link chain_next(const struct backup_list *list, const struct offsite_chain *chain,
			     int64_t generation);
/* Records the end of the chain and its rival, and the backup `run` unless that is NULL. */
void chain_record(const struct backup_list *list, const char *run, struct offsite_state *state);
/* Records that the cluster continues this chain, and dismisses all others. `changed`: it has had
 * another one so far. */
void chain_choose(struct backup_list *list, bool changed, struct offsite_state *state);

/* --- retention.c (pure) */

#define KEEP_DEFAULT "daily=7,weekly=4,monthly=6"
enum keep_period { KEEP_LAST, KEEP_HOURLY, KEEP_DAILY, KEEP_WEEKLY, KEEP_MONTHLY, KEEP_YEARLY };
struct keep {
	bool all;
	int64_t counts[KEEP_YEARLY + 1];
};
int retention_parse(const char *text, struct keep *ret, struct failure *failure);
/* Returns NAMESPACE/NAME (borrowed) of a volume that was rewound at its last backup, or NULL. */
const char *retention_rewound(const struct backup_list *list);
/* Returns the snapshots to forget, which the caller owns, for a list whose newest backup is that
 * of the running command. *ret_backups is the number of backups among them. */
char **retention_decide(struct backup_list *list, const struct keep *keep, size_t *ret_backups);

/* --- catalogue.c */

struct saved_namespace {
	struct head *head;
	struct release *release; /* NULL: it had no services */
	char *taken;		 /* the instant of its volumes; RFC 3339 */
	struct part *volumes, *images;
	size_t n_volumes, n_images;
	char **lost;  /* the volumes that could not be saved; an earlier backup may have them */
	char **lacks; /* what its services need, and the cluster no longer had; as in `secret KEY`
		       */
	struct pairs outside; /* see outside_add_paths() */
};
struct catalogue {
	int64_t format, number, began_s;
	char *id, *store, *cluster, *version, *keep;
	bool own_images;  /* as in struct offsite_settings */
	char *public_key; /* to which its secrets are sealed */
	struct chain_link link;
	struct saved_namespace *namespaces;
	size_t n_namespaces;
	char **failed, **skipped;
	struct record_list records; /* the last entries of the log, other than the heads */
};
DEFINE_MODEL(saved_namespace);
DEFINE_MODEL(catalogue);
/* Both return tags that the caller owns: those of each part, and those of the catalogue itself. */
char **catalogue_part_tags(const struct catalogue *catalogue);
char **catalogue_tags(const struct catalogue *catalogue);
int64_t catalogue_bytes(const struct saved_namespace *saved);
const struct saved_namespace *catalogue_namespace(const struct catalogue *catalogue,
						  const char *ns);
const struct part *catalogue_volume(const struct saved_namespace *saved, const char *name);
const struct part *catalogue_image(const struct saved_namespace *saved, const char *id);
/* Returns a line for each kind of data of the namespace that no backup has. The caller owns it. */
char **catalogue_unsaved(const struct saved_namespace *saved);
int catalogue_list(const struct repository *repository, struct backup_list *ret,
		   struct failure *failure);
int catalogue_read(const struct repository *repository, const struct listed_backup *backup,
		   struct catalogue **ret, struct failure *failure);
/* Replaces `keep` and `own_images` with the newest that the repository has. The list has a backup.
 */
int catalogue_read_rules(const struct repository *repository, const struct backup_list *list,
			 struct offsite_settings *settings, struct failure *failure);

/* --- turn.c: the right to change the repository, which one command has at a time */

struct turn {
	struct ployzctl *ctl;
	struct offsite_state *state; /* the command changes it, and each write stores it */
	int64_t sequence;
	struct timer *timer;
	struct bus_request *renewal;
	uint64_t sent_usec, renewed_usec;
	bool starts_restic;
	bool beside_lock; /* another restic has a lock */
	/* The exports that have not begun. agentd removes a snapshot for which nobody asks. */
	struct turn_export {
		const char *machine;
		struct volume_archive request;
	} *exports;
	size_t n_exports;
};
/* Takes the turn, and renews it during every blocking call. If it is lost, the session ends. The
 * caller clears `ret` in every case. */
int turn_take(struct ployzctl *ctl, struct turn *ret, struct failure *failure);
/* Records that restic runs on this host, unless `beside_lock` is set. */
[[nodiscard]] int turn_add_host(struct turn *turn, const char *host, struct failure *failure);
void turn_forget_hosts(struct turn *turn);
/* Makes the state that of this repository, unless it already is. */
void turn_use_repository(struct turn *turn, const char *repository);
/* For a repository that was found empty. Does nothing unless the record is about that one. */
void turn_forget_backups(struct turn *turn, const char *repository);
int turn_renew(struct turn *turn, struct failure *failure);
int turn_release(struct turn *turn, struct failure *failure);
void turn_clear(struct turn *turn);

/* --- saved.c (pure): what the store records of the last backups */

/* Returns the time of the namespace's data, in seconds. */
int64_t saved_instant(const struct catalogue *catalogue, const struct saved_namespace *saved);
/* `own` is false for a backup of another writer, whose epochs mean nothing here. */
void saved_note(struct offsite_state *state, const struct catalogue *catalogue,
		const struct saved_namespace *saved, bool own);
/* Takes all of a new backup of the cluster. */
void saved_update(struct offsite_state *state, const struct catalogue *catalogue,
		  const struct listed_backup *backup);

/* --- locks.c */

/* Removes the locks of runs that have ended. Returns 1 if restic itself would not yet have taken
 * one of them for stale. */
int locks_remove(const struct repository *repository, struct turn *turn, struct failure *failure);

/* --- listing.c */

void listing_print_new(const struct ployzctl *ctl, const struct listed_backup *backup);
extern const struct verb_options options_offsite_ls;
int verb_offsite_ls(struct ployzctl *ctl, const struct command *command);

/* --- set.c, backup.c, choose.c and verify.c */

extern const struct verb_options options_offsite_set, options_offsite_backup,
	options_offsite_choose, options_offsite_verify;
int verb_offsite_choose(struct ployzctl *ctl, const struct command *command);
int verb_offsite_set(struct ployzctl *ctl, const struct command *command);
int verb_offsite_backup(struct ployzctl *ctl, const struct command *command);
int verb_offsite_verify(struct ployzctl *ctl, const struct command *command);

/* --- source.c: the backups that a command reads */

struct source_options {
	char *from, *at, *side;
	char *repository, *env_file, *ssh_key; /* these replace what the recovery file has */
	bool accept_host_key;
};
#define OPTION_SOURCE(type, name, kind, member, value, help) \
	{ name, kind, offsetof(type, source.member), NULL, value, help, 0, 0 }
/* clang-format off */
#define OPTIONS_SOURCE(type) \
	OPTION_SOURCE(type, "from", CONFIG_STRING, from, "FILE", \
		      "recovery file; by default, the cluster's own repository is read"), \
	OPTION_SOURCE(type, "repository", CONFIG_STRING, repository, "REPOSITORY", \
		      "where the repository is now, if it has moved"), \
	OPTION_SOURCE(type, "env-file", CONFIG_STRING, env_file, "FILE", \
		      "new credentials for the repository, as lines NAME=VALUE"), \
	OPTION_SOURCE(type, "ssh-key", CONFIG_STRING, ssh_key, "FILE", \
		      "new private key for SFTP, without a passphrase"), \
	OPTION_SOURCE(type, "accept-host-key", CONFIG_BOOL, accept_host_key, NULL, \
		      "trust the key that the SFTP server has now")
/* clang-format on */
#define OPTION_AT(type)                                                                        \
	OPTION_SOURCE(type, "at", CONFIG_STRING, at, "TIME",                                   \
		      "use the last backups that began at this time or before"),               \
		OPTION_SOURCE(type, "side", CONFIG_STRING, side, "ID",                         \
			      "where several writers have made backups, use this one and its " \
			      "predecessors")

/* Adds the content of the two files, which may be NULL, to a recovery that has only its repository.
 * Returns like source_open(). */
int source_credentials(const char *env_file, const char *ssh_key, struct recovery *recovery);

struct backup_source {
	struct recovery *recovery;
	bool changed;		      /* options have replaced a part of `recovery` */
	struct backup_origin *origin; /* NULL: there is no session */
	bool other_side;	      /* --side has named a backup of another writer */
	int64_t chain_serial;	      /* of the record by which the list was judged */
	struct repository repository;
	struct backup_list list;
	int64_t at_s;
	struct map catalogues; /* id → struct catalogue */
};
/* Opens the session, unless a recovery file makes that needless. Returns like source_open(). */
int source_connect(struct ployzctl *ctl, const char *from);
/* Opens the repository of a recovery file, or without one that of the open session's cluster.
 * Returns 0, or an exit code after printing an error. The caller clears `ret` in every case. */
int source_open(struct ployzctl *ctl, const struct source_options *options,
		struct backup_source *ret);
/* Sets *ret to the catalogue (borrowed) of the backup that backup_list_find() returns. Fails with
 * FAILURE_NOT_FOUND if there is none. */
int source_catalogue(struct backup_source *source, const char *ns, const struct catalogue **ret,
		     struct failure *failure);
/* The same for a backup of the list, or NULL. */
int source_read(struct backup_source *source, const struct listed_backup *backup, const char *ns,
		const struct catalogue **ret, struct failure *failure);
/* Warns if another writer has a newer backup of the namespace than that with the number `used`. */
void source_warn_of_rival(const struct backup_source *source, const char *ns, int64_t used);
/* Warns if the backup has a volume of the namespace whose disk had gone back in time. */
void source_warn_of_rewind(const struct listed_backup *backup, const char *ns);
/* Reads the schedule of the backups; *ret is NULL if there is none. Returns like await_answer(). */
int source_read_schedule(struct ployzctl *ctl, struct schedule_record **ret,
			 struct failure *failure);
void source_clear(struct backup_source *source);

#endif

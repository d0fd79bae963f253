/* What a plan reads from the store, and what placerd keeps for the next plan. */
#ifndef PLOYZ_PLACERD_SNAPSHOT_H
#define PLOYZ_PLACERD_SNAPSHOT_H

#include "lib/model/manifest/policy.h"
#include "lib/model/rules/liveness.h"
#include "lib/ployz.h"
#include "lib/store/view.h"

struct placerd;

/* --- snapshot.c */

/* Identifies the entry that the view has for a subject. */
struct stamp {
	uint64_t sequence, time_usec;
	bool delivered;		   /* the current reading has confirmed the entry */
	struct manifest *manifest; /* for a head: the committed manifest, if it has been read */
	bool has_split_hash; /* the head's hash is the `split_hash` of that manifest's release */
	struct offsite_state *offsite;	  /* for the entry of the backups, if it can be decoded */
	struct schedule_record *schedule; /* for the entry of a schedule, likewise */
};
struct namespace_entry {
	const struct head *head; /* borrowed from the view */
	struct stamp *stamp;	 /* borrowed */
};
struct member_entry {
	struct member *placeholder;   /* stands in for an undecodable record, or NULL */
	const struct member *member;  /* the placeholder, or borrowed from the view */
	const char *error;	      /* why the record cannot be decoded, or NULL */
	struct probe *probe;	      /* set by gather.c; NULL: the machine did not answer */
	char *probe_error;	      /* why `probe` is NULL */
	struct volume_listed *copies; /* of the planned namespace, from gather.c; NULL: not known */
	struct machine_usage *usage;  /* for a new copy, of its source; NULL: not known */
	/* Set by gather.c if `probe` is NULL, and the namespace has a slot or a volume there. */
	struct liveness liveness;
};
/* The fields after `view` are filled when the snapshot is complete. */
struct snapshot {
	struct snapshot_reading *reading; /* NULL once the snapshot is complete or has failed */
	struct map stamps;		  /* by subject */
	struct view view;
	struct namespace_entry *namespaces; /* namespaces whose last entry is decodable */
	size_t n_namespaces;
	char **unreadable;	      /* namespaces whose last entry cannot be decoded */
	struct member_entry *members; /* machines that take part in deploys */
	size_t n_members;
	const struct region **regions;
	size_t n_regions;
	struct route_claimed *claims;
	size_t n_claims;
	struct map policies;	   /* planned namespace → its struct policy, borrowed */
	struct warning **warnings; /* about entries that cannot be decoded, and paused routes */
	size_t n_warnings;
	bool is_protected; /* known only if a namespace is planned */
};
/* Called once. `failure` is NULL if the snapshot is complete, meaning that it has all of the
 * leader's entries and the namespace's last entry is at sequence `head` or later. */
typedef void (*snapshot_fn)(const struct failure *failure, void *userdata);
struct snapshot_scope {
	const char *ns;	   /* the planned namespace; NULL: all are planned */
	uint64_t head;	   /* the least sequence of its last entry */
	char *const *only; /* if set, the snapshot has no other namespaces, and no claims */
};
/* Takes over the entries of `placerd->last`, and decodes only those that have changed. */
struct snapshot *snapshot_read(struct placerd *placerd, const struct snapshot_scope *scope,
			       snapshot_fn fn, void *userdata);
void snapshot_free(struct snapshot *snapshot);
/* Frees a complete snapshot, but keeps its entries in `placerd->last`. */
void snapshot_retire(struct placerd *placerd, struct snapshot *snapshot);
/* Returns the namespace's entry (borrowed), or NULL if it has no decodable entry. */
struct namespace_entry *snapshot_namespace(const struct snapshot *snapshot, const char *ns);
/* The same for a member; `machine` may be NULL. */
struct member_entry *snapshot_member(const struct snapshot *snapshot, const char *machine);

/* --- manifests.c */

struct manifests;
/* Called once. `failure` is NULL if every manifest has been read or is no longer in the store. */
typedef void (*manifests_fn)(const struct failure *failure, void *userdata);
struct manifests *manifests_read(struct placerd *placerd, struct snapshot *snapshot,
				 manifests_fn fn, void *userdata);
void manifests_free(struct manifests *manifests);

/* --- preview.c */

/* Keeps a copy of the plan if it can serve as a preview. `head` may be NULL. */
void preview_keep(struct placerd *placerd, const struct plan_request *request,
		  const struct head *head, const struct plan *plan);
/* Returns whether it has answered the call. */
bool preview_answer(struct placerd *placerd, struct bus_call *call,
		    const struct plan_request *request);
void preview_drop(struct placerd *placerd);

#endif

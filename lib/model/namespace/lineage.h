/* Where the data of a volume comes from, and what makes a namespace a branch of another. */
#ifndef PLOYZ_MODEL_LINEAGE_H
#define PLOYZ_MODEL_LINEAGE_H

#include "lib/model/manifest/manifest.h"

/* The data that a deploy gives to a volume, in place of the data that it has. */
struct fill {
	char *volume;
	char *machine; /* of the new copy */
	/* The copy that is read: a snapshot of this volume, in a failover also an old copy, or for
	 * a branch the live copy of the source's volume. */
	char *from;
	int64_t generation;
	enum volume_driver driver;
	char *snapshot; /* its name; NULL: it is live */
	bool chosen;	/* the operator has named its generation, so it need not be an ancestor */
	bool temporary; /* the snapshot was made for this deploy, and need not outlast it */
	int64_t epoch;	/* of the data, if that is older than the snapshot; otherwise 0 */
};
DEFINE_MODEL(fill);
/* Completes "the data of" for a fill that has a `snapshot`. */
const char *fill_snapshot_text(const struct fill *fill);

#define SECRET_BRANCH_AUTH "branch-auth"
#define EXPIRE_MAX_USEC (3650LL * 24 * 3600 * 1000000)

/* The origin of a branch, and how its manifest differs from that of its source. */
struct lineage {
	char *source;
	char **ancestors;   /* the sources of the source, if that is a branch too */
	int64_t revision;   /* of the source */
	struct pairs hosts; /* host of the source → host of the branch */
	int64_t replicas;   /* of each service that may have several; 0: as in the manifest */
	char *machine;	    /* the only machine that it runs on, or NULL */
	bool has_env;	    /* its manifests have `branch_env`, except that of a removal */
	struct fill *volumes;
	size_t n_volumes;
	char *deploy;
	char *operator_;
	char *at;	 /* RFC 3339 */
	char *data_at;	 /* with --at: the time of its data; RFC 3339 */
	bool internal;	 /* its containers reach only each other */
	bool auth;	 /* its routes ask for the passwords in SECRET_BRANCH_AUTH */
	bool tls;	 /* its routes have `tls: auto` */
	bool rehearsal;	 /* see lib/model/cluster/rehearsal-name.h */
	uint64_t expire; /* µs after the last deploy or rollback at which it is removed; 0: never */
	char *expires;	 /* that date; RFC 3339 */
};
DEFINE_MODEL(lineage);

/* Turns a manifest into that of the branch `ns`. Returns one line for each route or port that is
 * left out; the caller owns the list. */
char **lineage_apply(const struct lineage *lineage, const char *ns, struct manifest *manifest);
/* Gives the routes the passwords and the certificates of the branch. A route that gets the secret
 * refers to `version`, which may be 0. */
void lineage_protect(const struct lineage *lineage, struct manifest *manifest, int64_t version);
/* Returns the source and the ancestors; the caller owns the list. */
char **lineage_sources(const struct lineage *lineage);
/* Whether a route of the manifest has this host. */
bool lineage_has_host(const struct manifest *manifest, const char *host);

#endif

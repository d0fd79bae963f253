/* A release is the manifest of one revision, together with the resolved id of each image. */
#ifndef PLOYZ_MODEL_RELEASE_H
#define PLOYZ_MODEL_RELEASE_H

#include "lib/model/manifest/manifest.h"
#include "lib/model/namespace/namespace.h"

/* ployz.v1.manifest.<ns>: a release is written before the head that refers to it is committed. */
struct release {
	char *ns;
	int64_t revision; /* revision that the deploy intended to commit */
	int64_t number;	  /* release number within the namespace, starting at 1 */
	char *deploy;
	char *hash; /* release_hash */
	struct manifest *manifest;
	char *split_hash;     /* see release_manifest_hash(); NULL unless it was stored with derived
				 keys */
	struct pairs digests; /* service → image id */
	struct pairs references; /* service → NAME@DIGEST, if a registry has its image */
	/* The last revisions before it. The log may drop their entries, and a head names only
	 * HEAD_EARLIER_MAX, so older ones are found from release to release. */
	struct head_revision *earlier; /* oldest first */
	size_t n_earlier;
	char *at;	 /* RFC 3339 */
	char *nonce;	 /* identifies this write */
	bool is_outline; /* it lacks the values and files, and is never stored; see outline.h */
};
DEFINE_MODEL(release);

/* Whether the release that is stored at the sequence named by a revision is that revision's. After
 * a recovery that lost manifests, the sequence may hold a later one. `release` may be NULL. */
bool release_is_of(const struct release *release, const char *ns, int64_t revision);

/* Returns the `hash` of the heads that refer to the release. The caller owns it. */
char *release_manifest_hash(const struct release *release);
/* SHA-256 over manifest and digests; owned by the caller. */
char *release_hash(const struct manifest *manifest, const struct pairs *digests);

#endif

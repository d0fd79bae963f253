/* Writes the JSON files of OCI archives, and remembers the manifests of uploaded images.
 *
 * containerd's store loads such an archive without the files that it has already, if the manifest
 * gives their digests and sizes. Docker reports these only in an export of the whole image. */
#ifndef PLOYZ_AGENTD_OCI_H
#define PLOYZ_AGENTD_OCI_H

#include "agentd/image/image.h"

/* --- oci.c (pure): each function consumes its JSON argument, and the caller owns the result */

json_t *oci_index(json_t *descriptors);
/* Adds a manifest or an index to the archive, and returns its descriptor. */
json_t *oci_add_blob(struct strbuf *archive, json_t *json);
/* Adds the manifest or index that the engine shall load, and returns its digest. */
char *oci_add_root(struct strbuf *archive, json_t *json);

/* --- uploaded.c: `state` is the state directory */

/* Remembers the manifest if `id`, which may be NULL, is its digest. */
void uploaded_remember(const char *state, const char *id, const json_t *manifest);
/* Returns the manifest with this digest (a new reference), or NULL. */
json_t *uploaded_find(const char *state, const char *id);
/* Returns the digests of all of them. The caller frees the list. */
char **uploaded_ids(const char *state);

#endif

/* Finds the images of this machine whose layers a copy or an upload need not carry. */
#ifndef PLOYZ_AGENTD_BASES_H
#define PLOYZ_AGENTD_BASES_H

#include "agentd/image/image.h"

struct base {
	char *id;
	int64_t built_s;
	bool is_preferred;
	char **layers; /* NULL: not inspected */
};
struct bases_filter {
	/* Unless NULL, only its builds and the images of its containers count. It can read those,
	 * whereas the digest of a layer must not give it the content. */
	const char *ns;
	const char *id; /* unless NULL, only this image counts */
	uint64_t usec;	/* older images are left out after this long */
	/* Prefers the images that an upload to containerd's store can use without an export. */
	bool for_upload;
};
struct bases;
/* The filter's strings are borrowed. Calls `done` once, from the loop; it may free the result. An
 * image that the engine fails to describe is left out. */
struct bases *bases_new(struct agentd *agentd, const struct bases_filter *filter, loop_fn done,
			void *userdata);
/* Returns the first of the images that share the most layers (borrowed), or NULL if none shares
 * any. `bases` may be NULL. */
const struct base *bases_best(const struct bases *bases, char *const *layers);
/* Leaves a result of bases_best() out of its later results. */
void bases_exclude(struct bases *bases, const struct base *base);
void bases_free(struct bases *bases);
/* Frees the layers that earlier searches have read. */
void bases_forget(struct agentd *agentd);
/* Whether the engine loads an archive without the layers that it has. */
bool bases_are_implied(const struct engine *engine);
/* Serves image.layers and image.own-layers. */
void bases_serve(struct bus_call *call, void *request, void *userdata);

#endif

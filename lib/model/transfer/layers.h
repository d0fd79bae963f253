/* Asks a machine which layers of an image it has, so that an upload can leave them out. */
#ifndef PLOYZ_MODEL_LAYERS_H
#define PLOYZ_MODEL_LAYERS_H

#include "lib/codec/codec.h"

struct layers_query {  /* agentd.image.layers */
	char **layers; /* digests without compression, lowest first */
};
struct own_layers_query { /* agentd.image.own-layers */
	char *ns;
	char **layers;
};
struct layers_found {
	char *base;    /* the id of the image that shares the most layers, or NULL */
	int64_t count; /* of those layers */
	char *arch;    /* of the machine */
};
DEFINE_MODEL(layers_query);
DEFINE_MODEL(own_layers_query);
DEFINE_MODEL(layers_found);

#endif

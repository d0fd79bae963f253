/* Decodes a manifest strictly and checks it as a daemon does. */
#ifndef PLOYZ_TESTS_LIB_MANIFEST_DECODE_H
#define PLOYZ_TESTS_LIB_MANIFEST_DECODE_H

#include "lib/model/manifest/manifest.h"

static inline int manifest_decode(const json_t *json, struct manifest **ret,
				  struct failure *failure)
{
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	int r = codec_decode_new(&manifest_schema, json, CODEC_STRICT, (void **)&manifest, failure);

	if (r == 0)
		r = manifest_recheck(manifest, failure);
	if (r == 0)
		*ret = steal(manifest);
	return r;
}

#endif

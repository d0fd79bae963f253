/* The decoder for the heads in the log (pure).
 *
 * A head that cannot be decoded is unknown, and never absent, because a later version may have
 * written it. Its reader keeps the previous head or fails. It removes nothing, and does not report
 * the namespace or any of its parts as missing. */
#ifndef PLOYZ_HEAD_DECODE_H
#define PLOYZ_HEAD_DECODE_H

#include "lib/model/namespace/namespace.h"

/* Decodes the text of an entry on `subject`. Returns 0 and sets *ret, which the caller frees.
 * Returns -EBADMSG if the head is unknown: the text is not a head, or is that of another namespace.
 * `failure` (may be NULL) then has the reason and the field's path. */
int head_decode(const char *subject, const void *data, size_t size, struct head **ret,
		struct failure *failure);
/* The same for an entry that is already parsed. */
int head_decode_json(const char *subject, const json_t *json, struct head **ret,
		     struct failure *failure);
/* For readers of several kinds of entries: head_decode() for a head, and otherwise a lenient
 * codec_parse(). */
int head_decode_or_parse(const struct codec_schema *schema, const char *subject, const void *data,
			 size_t size, void **ret, struct failure *failure);

#endif

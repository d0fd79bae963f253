/* Records what a reader has seen of a stream, to detect a stream that was replaced or reverted
 * (pure). */
#ifndef PLOYZ_STREAM_SEEN_H
#define PLOYZ_STREAM_SEEN_H

#include <jansson.h>

#include "lib/base/failure.h"

struct stream_seen {
	char *created;	    /* creation time as the server formats it, or NULL; owned */
	char *store;	    /* the store's random id (lib/store/streams.h), or NULL; owned */
	int64_t generation; /* generation of the store; 0: unknown */
	uint64_t sequence;  /* highest known sequence; 0: none */
	uint64_t time_usec; /* when that entry was stored, CLOCK_REALTIME; 0: unknown */
};

enum stream_verdict {
	STREAM_FIRST,	/* the stream has not been seen before */
	STREAM_SAME,	/* apparently unchanged; compare a known entry to be sure */
	STREAM_NEWER,	/* higher generation: read the stream from the beginning */
	STREAM_FOREIGN, /* re-created, has a lower generation, or lacks entries */
};

/* Fills *ret from a STREAM.INFO answer. */
void stream_seen_parse(const json_t *info, struct stream_seen *ret);
/* `failure` is set for STREAM_FOREIGN; its hint names `ployzctl store accept`. */
enum stream_verdict stream_seen_compare(const struct stream_seen *seen,
					const struct stream_seen *now, const char *stream,
					struct failure *failure);
/* Sets `failure` to report that the entry at `seen->sequence` has changed. */
void stream_seen_reverted(const struct stream_seen *seen, const char *stream,
			  struct failure *failure);
void stream_seen_copy(struct stream_seen *to, const struct stream_seen *from);
void stream_seen_clear(struct stream_seen *seen);

#endif

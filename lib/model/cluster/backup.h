/* Snapshots of the store's streams, and the requests that transfer snapshots through meshd. */
#ifndef PLOYZ_MODEL_BACKUP_H
#define PLOYZ_MODEL_BACKUP_H

#include "lib/codec/codec.h"

/* Small enough for a base64-encoded chunk to fit into an operator's request. */
#define SAVED_CHUNK_BYTES (320u * 1024)

/* The codec of a `json_t *` member. A backup must preserve stored entries and JetStream's own
 * objects unchanged, including the keys that this version does not know. */
extern const struct codec_custom verbatim_custom;

struct save_request { /* meshd.backup.save */
	char *stream;
	bool mirror; /* save this machine's mirror instead of the store's stream */
};
struct saved_stream {
	char *machine; /* machine that holds the snapshot */
	char *id;
	int64_t size;  /* bytes */
	json_t *state; /* JetStream's StreamState */
};
struct read_request { /* meshd.backup.read */
	char *id;
	int64_t offset;
};
struct saved_chunk {
	char *data; /* base64 */
};
DEFINE_MODEL(save_request);
DEFINE_MODEL(saved_stream);
DEFINE_MODEL(read_request);
DEFINE_MODEL(saved_chunk);
/* Returns a numeric field of the StreamState, or 0 if `saved` is NULL. */
int64_t saved_number(const struct saved_stream *saved, const char *key);
/* Encodes bytes as the `data` of a chunk. The caller frees the result. */
char *saved_encode(const void *bytes, size_t size);
/* Decodes the `data` of a chunk. The caller frees the result. Returns NULL if the text is empty or
 * not base64. */
void *saved_decode(const char *data, size_t *ret_size);

struct backup_origin { /* meshd.backup.origin */
	char *cluster; /* name */
	char *store;   /* id */
	int64_t generation;
	char *machine; /* name */
	char *version;
	char *since;		/* RFC 3339 */
	char *configuration;	/* text of the machine's ployz.conf, or NULL */
	char *generation_since; /* when the machine first saw this generation; RFC 3339, or NULL */
};
DEFINE_MODEL(backup_origin);

/* One entry of a stream. */
struct backup_record {
	char *subject;
	json_t *value;
};
DEFINE_MODEL(backup_record);

/* The part of an upload that is appended to the restored streams: one backup_record per line. */
#define UPLOAD_RECORDS "records"
struct upload_request { /* meshd.backup.upload */
	char *upload;	/* random id shared by all parts */
	char *part;	/* a stream, or UPLOAD_RECORDS */
	int64_t offset;
	char *data;    /* base64; may be NULL */
	json_t *state; /* the part's StreamState or {}; set only in the last request */
	char *operator_;
};
DEFINE_MODEL(upload_request);

/* The backup that a recovery uses instead of mirrors. */
struct backup_ref {
	char *cluster, *store;
	int64_t generation;
	char *upload;
};
DEFINE_MODEL(backup_ref);

#endif

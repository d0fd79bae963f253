/* The migration of a `dev` directory whose store has format 1. In that format, the log held the
 * manifests, the machine and the instances, and the streams had no store id. */
#ifndef PLOYZ_PLOYZCTL_MIGRATION_H
#define PLOYZ_PLOYZCTL_MIGRATION_H

#include "ployzctl/dev/dev.h"

#define MIGRATION_GENERATION 1 /* generation of the new store */

struct migration_entry {
	int64_t sequence;
	char *subject;
	json_t *value;
};
/* The entries of one stream, in ascending order. Their sequences may have gaps. */
struct migration_stream {
	struct migration_entry *entries;
	size_t count;
};
struct migration_store {
	struct migration_stream streams[STREAMS_COUNT];
};
struct migration {
	struct migration_store store; /* in the current format */
	char **namespaces;
	char **volumes;	  /* NS.VOLUME, for each volume that a head records */
	char **instances; /* names of the containers that may exist */
	size_t revisions;
	int64_t releases_max; /* highest number of releases of one namespace */
};

/* --- migration-convert.c (pure) */

/* Returns the sequence of the last entry, or 0. */
int64_t migration_end(const struct migration_stream *stream);
/* Appends an entry, and consumes the reference to `value`. Sequence 0 selects the next one. */
void migration_add(struct migration_stream *stream, int64_t sequence, const char *subject,
		   json_t *value);
/* Converts every entry of `old`. Heads keep their sequences, because other records refer to them.
 * Returns 0, or a negative errno and sets `failure`. The caller clears `migration` in both cases.
 */
int migration_convert(const struct migration_store *old, struct migration *migration,
		      struct failure *failure);
void migration_store_clear(struct migration_store *store);
void migration_clear(struct migration *migration);

/* --- migration-streams.c: the functions block; the int functions return 0, or a negative errno and
 * set `failure` */

/* Returns the last sequence of PLOYZ_INTENT, or 0 if the server cannot open that stream. */
int64_t migration_last(struct bus *bus);
/* Reads all entries of a store of format 1. */
int migration_read(struct bus *bus, struct migration_store *old, struct failure *failure);
/* Replaces the streams of format 1 with those of `migration`, as the store with this id. */
[[nodiscard]] int migration_write(struct bus *bus, const struct migration *migration,
				  const char *id, struct failure *failure);

/* --- migration-server.c: a private nats-server for the data directory `data` */

struct migration_server {
	pid_t pid;  /* 0: not running */
	int output; /* valid while `pid` is set */
	sd_event *loop;
	struct bus *bus;
};
/* Starts the server and connects to it. Returns 0, or a negative errno and sets `failure`. */
int migration_server_start(const struct dev *dev, const char *data, struct migration_server *server,
			   struct failure *failure);
/* Stops the server, if it runs, and waits until it has exited. */
void migration_server_stop(struct migration_server *server);

/* --- migration.c */

/* Migrates the directory if its store has format 1, and otherwise does nothing. Blocks. Returns 0,
 * or a negative errno and sets `failure`. */
int migration_run(const struct dev *dev, struct failure *failure);

#endif

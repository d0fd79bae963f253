/* Undo files: each has the entries and blocks that lead from one state of a volume to an earlier
 * one. ployz-volume(8) describes their format. */
#ifndef PLOYZ_VOLUME_UNDO_H
#define PLOYZ_VOLUME_UNDO_H

#include <zstd.h>

#include "ployz-volume/capture.h"

/* --- undo-file.c; its int functions return 0 or a negative errno */

/* What the earlier state has at one path. Each name of a file has its own record and blocks, so
 * that a path never depends on another one. */
struct undo_path {
	const char *path;
	const char *entry; /* the data of a FRAME_ENTRY; nullptr: the path does not exist */
	size_t entry_size;
	uint64_t size; /* of a regular file */
	/* Below this index, a block without a record is that of the later state's file at this
	 * path. From there on it is zeros. */
	uint64_t kept;
};
struct undo_block {
	uint64_t index;
	const char *bytes;
	size_t size; /* 0: zeros; BLOCK_BYTES: not compressed */
};

struct undo_writer {
	const struct work *work;
	int directory;
	char *draft;
	FILE *file;
	int64_t bytes, synced_bytes;
};
#define UNDO_WRITER_INIT { .directory = -1 }
/* Begins the job's `output`. The functions that write return -EFBIG beyond its `quota`, and -ENOSPC
 * before the disk is nearly full. */
[[nodiscard]] int undo_create(struct undo_writer *writer, const struct work *work);
/* The paths come in the order of a scan, and the blocks of each in their order. */
[[nodiscard]] int undo_write_path(struct undo_writer *writer, const struct undo_path *path);
[[nodiscard]] int undo_write_block(struct undo_writer *writer, const struct undo_block *block);
/* Syncs the file, gives it its name, and reports its size. */
[[nodiscard]] int undo_finish(struct undo_writer *writer);
void undo_writer_clear(struct undo_writer *writer);

/* Reads the job's `undos` as if they were one file. A damaged file is named in the job's report. */
struct undoing {
	const struct work *work;
	struct undo_reader *readers; /* the newest is first */
	size_t count;
	struct undo_path at; /* its `path` is nullptr at the end */
	struct strbuf path_data, block_data;
};
/* Also reads the first path. */
[[nodiscard]] int undoing_open(struct undoing *undoing, const struct work *work);
[[nodiscard]] int undoing_next_path(struct undoing *undoing);
/* Returns 1 and the next block of the current path, or 0 after the last. */
[[nodiscard]] int undoing_next_block(struct undoing *undoing, struct undo_block *ret);
void undoing_clear(struct undoing *undoing);
/* Sets `failure` for an error of these functions, and returns it. */
int undo_explain(const struct work *work, int error, struct failure *failure);

/* --- the jobs: undo-make.c, undo-thin.c and rebuild.c */

int undo_make(const struct work *work, struct failure *failure);
int undo_merge(const struct work *work, struct failure *failure);
int undo_tidy(const struct work *work, struct failure *failure);
int rebuild_run(const struct work *work, struct failure *failure);

#endif

/* Captures one instant of a volume in a short freeze, so that sending and comparing can follow the
 * thaw. The instant consists of an image of the tree, of the sums, and of the last changed blocks.
 */
#ifndef PLOYZ_VOLUME_CAPTURE_H
#define PLOYZ_VOLUME_CAPTURE_H

#include "ployz-volume/tracking.h"

/* --- image.c: the names and metadata of a tree; its int functions return 0 or a negative errno */

struct image_entry {
	struct stat st;
	uint32_t path_size, extras_size; /* the path ends with a zero byte */
	char path[];			 /* the extras of survey_describe() follow it */
};
struct image {
	struct image_piece *pieces;
	size_t count;
	size_t own_bytes; /* of the entries that its base does not have */
	/* When its first scan began, by the wall clock and by the tracker's. */
	time_t begun_s;
	uint64_t begun_usec;
};
/* Scans `top`, which is the working directory afterwards, into a file in `state`. */
int image_scan(struct image *image, const char *top, int state, struct failure *failure);
/* `old` is the base's entry for that file at that path: `entry` itself if that is unchanged, and
 * nullptr if there is none. */
typedef int (*image_file_fn)(const struct image_entry *entry, const struct image_entry *old,
			     void *userdata);
/* Makes an image of the present tree from `base`, which must be a scan and outlive it. It examines
 * only the `examined` inodes, or all if that is nullptr, and calls `fn` for their regular files. */
int image_revise(struct image *image, const struct image *base, const struct spans *examined,
		 image_file_fn fn, void *userdata);
struct image_cursor {
	const struct image *image;
	size_t piece, offset;
};
/* Returns the next entry (borrowed) in the order of a scan, or nullptr. */
const struct image_entry *image_next(struct image_cursor *cursor);
/* Returns the first name (borrowed) of the entry's inode. It must see every entry, in their order.
 */
const char *image_first_name(struct inodes **linked, const struct image_entry *entry);
/* A tree_fn; `image` is the struct image. */
int image_walk(const void *image, scan_fn visit, void *userdata, struct failure *failure);
void image_clear(struct image *image);

/* --- capture.c */

struct captured_file {
	struct delta delta;   /* since the file's sums */
	struct block *blocks; /* those of the delta that are not zeros, in their order */
	size_t count;
	struct seen unchanged; /* as in struct change */
	bool is_whole;	       /* the receiver may lack the file, so all its blocks are needed */
	bool is_read;
	bool is_settled; /* any later change gives it another ctime */
};
struct capture_state {
	struct image base, image;
	struct inodes *numbers; /* each with its index in `files` */
	struct captured_file *files;
	size_t count;
	size_t bytes;
};
/* Takes part in agentd's freeze. Returns false if the pass has no instant, and must be a round. */
bool capture_take(struct capture_state *capture, struct source *source);
/* Returns the file (borrowed), or nullptr if the capture has found it unchanged. */
const struct captured_file *capture_find(const struct capture_state *capture, uint64_t device,
					 uint64_t inode);
void capture_clear(struct capture_state *capture);

/* --- metadata.c: what rsync sends in other passes */

/* Sends the entries of the image that have changed, and the directories above them. */
struct metadata_sender {
	struct image_cursor cursor;
	const struct image_entry *parents[SCAN_PATH_MAX / 2 + 1]; /* by depth */
	size_t sent_depth;					  /* those above it are sent */
	FILE *out;
};
/* The paths come in the order of a scan. `first` is the first name of the entry's inode. */
void metadata_send(struct metadata_sender *sender, const char *path, const char *first);
/* Appends the data of a FRAME_ENTRY. */
void metadata_encode(const struct image_entry *entry, const char *first, struct strbuf *data);
struct bytes {
	const char *start; /* nullptr: the data was too short */
	size_t size;
};
/* Such data, into which it points. */
struct metadata_entry {
	struct stat st;
	const char *path, *first;
	struct bytes target, attributes; /* the second begins with their number */
};
/* Returns 0 or -EPROTO. */
int metadata_parse(const char *data, size_t size, struct metadata_entry *ret);
/* Creates the entry unless it is a regular file. */
int metadata_create(const char *data, size_t size, struct failure *failure);
/* Sets the metadata of each FRAME_ENTRY that was written to a spool, after all entries have been
 * created. `sums` may be nullptr. An error of the spool sets no `failure`. */
int metadata_set_all(FILE *entries, const struct sums *sums, struct failure *failure);

#endif

/* The archive of an image of this host, and the stream that carries it to a machine. */
#ifndef PLOYZ_PLOYZCTL_IMAGE_ARCHIVE_H
#define PLOYZ_PLOYZCTL_IMAGE_ARCHIVE_H

#include "ployzctl/app/images/images.h"
#include "ployzctl/client/attach/attach.h"

/* --- image-pack.c: reads the output of `docker save` without some layers, and compresses it */

struct image_pack;
/* `file` is borrowed. `layers` are the image's digests, and the first `omit` are left out if the
 * archive allows that. */
struct image_pack *image_pack_new(int file, uint64_t size, char *const *layers, size_t omit,
				  bool compress);
/* Like read(2). It fails with EAGAIN after a piece of work that has given no output. */
ssize_t image_pack_read(struct image_pack *pack, void *buffer, size_t size);
struct image_pack_counts {
	size_t omitted;			  /* layers */
	uint64_t read_bytes, total_bytes; /* before compression */
	uint64_t sent_bytes;
};
const struct image_pack_counts *image_pack_counts(const struct image_pack *pack);
void image_pack_free(struct image_pack *pack);
DEFINE_CLEANUP(struct image_pack, image_pack_free);

/* --- image-meter.c: a progress bar on a terminal, and otherwise a line every few seconds */

struct image_meter {
	uint64_t next_usec; /* boot-time clock; 0: not begun */
	bool drawn;
};
/* Without a total, there is no bar. */
void image_meter_show(struct image_meter *meter, const char *action, uint64_t done_bytes,
		      uint64_t total_bytes);
/* Erases the bar. */
void image_meter_clear(struct image_meter *meter);

/* --- image-save.c: reads an image from this host's docker or podman */

struct image_save {
	const char *engine, *image;
	char *id, *arch;
	char **layers;
	int64_t image_bytes;
	struct tool tool;
	int file; /* begins as -1 */
	uint64_t size;
	bool whole; /* the file is complete, and has all layers */
};
/* Sets `id`, `arch` and `layers`. The engine begins to export a small image in the background. */
int image_save_start(struct image_save *save, struct failure *failure);
/* Completes the file, which may lack the content of the first `omit` layers. It may be called again
 * with another number. */
int image_save_await(struct ployzctl *ctl, struct image_save *save, size_t omit,
		     struct image_meter *meter, struct failure *failure);
void image_save_clear(struct image_save *save);

/* --- image-receive.c: lets the engine push an image, so that it need not read the lower layers */

/* Writes the archive to the empty file of `save`. The first `omit` layers may be empty in it.
 * Returns 0 or a negative errno: -ENOTSUP if this engine cannot deliver this image that way, and
 * -ECHILD if it has failed. */
int image_receive(struct ployzctl *ctl, struct image_save *save, size_t omit);
/* Returns the only manifest in the array that describes an image with that many layers, or NULL. */
const json_t *image_choose_manifest(const json_t *manifests, size_t layers);

#endif

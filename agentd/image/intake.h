/* Reads image archives: those of uploads, and the engine's exports for copies and backups. */
#ifndef PLOYZ_AGENTD_INTAKE_H
#define PLOYZ_AGENTD_INTAKE_H

#include "agentd/image/image.h"

/* --- intake.c */
#define INTAKE_MAX_BYTES (TAR_SIZE_MAX - 1) /* for a namespace's key, without compression */
struct intake_file {
	uint64_t start, size;		     /* in the new archive */
	char digest[sizeof("sha256:") + 64]; /* of those bytes, which may be compressed */
};
struct intake;
/* The new archive goes to `file`, which stays the caller's. Its layers are uncompressed, except
 * for those in gzip if `keeps_gzip` is set. */
struct intake *intake_new(int file, uint64_t max_bytes, bool keeps_gzip);
/* Returns how many of the bytes it has taken. That may be less than `size`, to bound its work. */
size_t intake_feed(struct intake *intake, const void *data, size_t size);
/* Prepares for another archive with further files. Returns the digest of the configuration that the
 * first archive names, or else the name of the missing manifest (borrowed). */
const char *intake_next(struct intake *intake);
/* Chooses the image with this configuration. Returns false after a refusal. */
bool intake_select(struct intake *intake, const char *config);
/* Does both, and returns whether the archive has ended and its image's id begins with `digits`. */
bool intake_identify(struct intake *intake, const char *digits);
/* Returns the layers of the chosen image (borrowed). */
char *const *intake_layers(const struct intake *intake);
/* Returns the file whose uncompressed content has the digest (borrowed), or NULL. */
const struct intake_file *intake_find(const struct intake *intake, const char *digest);
/* Returns the OCI manifest for the result of intake_next() (a new reference), or NULL. */
json_t *intake_manifest(const struct intake *intake);
/* Lets the new archive refer to the lowest `count` layers of `base`, a manifest that containerd's
 * store has with all its files. */
void intake_refer(struct intake *intake, const json_t *base, size_t count);
/* Returns the manifest that containerd's store usually gives the finished archive (a new
 * reference). */
json_t *intake_describe(const struct intake *intake);
/* Ends the new archive, if it has all layers but the lowest `implied`. Returns the digest of the
 * configuration (borrowed), or NULL. */
const char *intake_finish(struct intake *intake, size_t implied);
/* Returns why the archive is refused (borrowed), or NULL. */
const char *intake_error(const struct intake *intake);
uint64_t intake_size(const struct intake *intake);
void intake_free(struct intake *intake);

/* --- image-export.c */
struct image_export;
/* Begins to read the image from the engine. `id` is borrowed. */
struct image_export *image_export_new(struct agentd *agentd, const char *id, enum room_claim claim);
/* Returns the offer, without an address and a token (borrowed). It ends a stalled export. */
const struct image_offered *image_export_poll(struct image_export *e);
/* Returns a new descriptor that has the offered file at *ret, or a negative value. */
int image_export_open(const struct image_export *e, const char *digest, struct intake_file *ret);
void image_export_free(struct image_export *e);

#endif

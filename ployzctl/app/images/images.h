/* The verb `image push`, and the upload of an image from this host.
 *
 * Unless noted otherwise, the int functions return 0, or a negative errno and set `failure`. They
 * leave it unset if a signal has ended the session.
 *
 * It may use core/, deploy/, attach/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_IMAGES_H
#define PLOYZ_PLOYZCTL_IMAGES_H

#include "ployzctl/core/core.h"

/* --- image-upload.c */

/* Returns the name with `:latest` if it has no tag. The caller frees it. */
char *image_tagged(const char *image);
/* Sets *ret_id to the image's id in this host's `docker` or `podman`, or leaves it NULL. */
int image_find_in(const char *engine, const char *image, char **ret_id, struct failure *failure);
/* Sends the image to the session's machine, unless that has the name with this id. If `id` is NULL,
 * the name identifies the image, and another machine gets it if that has more of its layers.
 * Returns like channel_run(). */
int image_send(struct ployzctl *ctl, const char *engine, char *image, const char *id,
	       struct failure *failure);
/* Sends the image from this host's engine to the session's machine, unless that has it. Does
 * nothing if this host lacks it. Returns 0, or an exit code after printing an error. */
int image_upload(struct ployzctl *ctl, const char *image);

/* --- image.c */

extern const struct verb_options options_image_push;
int verb_image_push(struct ployzctl *ctl, const struct command *command);

#endif

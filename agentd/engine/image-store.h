/* The disk on which the engine keeps its images. */
#ifndef PLOYZ_AGENTD_IMAGE_STORE_H
#define PLOYZ_AGENTD_IMAGE_STORE_H

#include "agentd/engine/engine.h"

/* Returns the directory (borrowed) of the images and the containers' own files, or NULL. */
static inline const char *image_store_path(const struct engine *engine)
{
	return engine->images ?: engine->root;
}
/* Sets `images` from containerd's configuration, after the engine has reported its settings. */
void image_store_guess(struct engine *engine);
/* Corrects it as soon as the mount of a container shows the directory. */
void image_store_poll(struct engine *engine);
/* Both return containerd's directory, which the caller frees. The first takes the options of a
 * mount, and returns NULL unless containerd has made it. The second takes config.toml, or NULL. */
char *image_store_of_mount(const char *options);
char *image_store_of_config(const char *text);

#endif

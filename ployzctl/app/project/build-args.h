/* Records the arguments and the target of a build in the name of its image, so that a plan sees a
 * change without building. The name of a database's image also records its sources. */
#ifndef PLOYZ_PLOYZCTL_BUILD_ARGS_H
#define PLOYZ_PLOYZCTL_BUILD_ARGS_H

#include "ployzctl/app/project/project.h"

/* Takes and returns IMAGE_BUILT NS/SERVICE[_HASH]:ID. The result has the hash of `build`, or none
 * if that has neither arguments nor a target. The caller frees it. */
char *build_args_name(const struct node *build, const char *image);
/* Whether the built image is known to differ from `build` in them. */
bool build_args_changed(const struct node *build, const char *image);
/* Returns the end of SERVICE for an image with this tag, given the result of build_context_hash().
 * The caller frees it. */
char *build_args_suffix(const char *sources, const char *tag);
/* Returns what follows that: the mark of lib/model/rules/build-values.h, or "" if the build has
 * neither arguments nor a target. The caller frees it. */
char *build_args_mark(const struct node *build);
/* Whether the image was built from these sources, with the arguments and the target of `build`. */
bool build_args_match(const struct node *build, const char *sources, const char *image);

#endif

/* Validation of route paths, with suggested corrections (pure). */
#ifndef PLOYZ_MODEL_ROUTE_PATH_H
#define PLOYZ_MODEL_ROUTE_PATH_H

#include <stdbool.h>

/* Returns NULL if the gateway can match the path literally. Otherwise returns a message with the
 * reason and a corrected path. The caller frees the message. */
char *route_path_error(const char *path);
/* Whether the path begins with / and has no character that is special in a request or in the
 * gateway's configuration, except those listed in `allowed`. */
bool route_path_valid(const char *path, const char *allowed);
/* Counts the non-empty segments: 2 for /a/b. */
int route_path_segments(const char *path);

#endif

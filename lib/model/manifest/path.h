/* Validates the file paths and URL paths of a manifest (pure). */
#ifndef PLOYZ_MODEL_PATH_H
#define PLOYZ_MODEL_PATH_H

#include <stdbool.h>

enum path_kind {
	PATH_FILE,  /* on a machine or in a container */
	PATH_ROUTE, /* of a URL; ASCII only */
	PATH_PROBE, /* of a URL, with an optional query; ASCII only */
};
/* Whether the path is absolute and has neither control characters nor characters that are special
 * where this kind of path is used. */
bool path_valid(const char *path, enum path_kind kind);
/* Returns the path with empty and `.` segments removed and a trailing slash added. The caller frees
 * the result. */
char *path_normalize(const char *path);
/* Returns a static text with the reason why the path cannot be used in a mount, or NULL. */
const char *file_path_error(const char *path);

/* Returns NULL if the gateway can match the path literally. Otherwise returns a message with the
 * reason and a corrected path. The caller frees the message. */
char *route_path_error(const char *path);
/* Counts the non-empty segments: 2 for /a/b. */
int route_path_segments(const char *path);
/* Whether a route's path is at or below that of another, without regard to letter case. */
bool route_path_covers(const char *above, const char *path);

#endif

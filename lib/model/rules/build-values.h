/* Compares the values with which two images were built, by their names.
 *
 * The values of a build are those of its arguments and its target that can differ between
 * namespaces. An image with arguments or a target is named IMAGE_BUILT NS/SERVICE, then
 * BUILD_VALUES_MARK with the hash of these values, and then _HASH:ID. Up to version 0.5.0, the name
 * had no mark. */
#ifndef PLOYZ_MODEL_BUILD_VALUES_H
#define PLOYZ_MODEL_BUILD_VALUES_H

#define BUILD_VALUES_MARK "--args"
#define BUILD_VALUES_NONE "0" /* in place of the hash */

enum build_values { BUILD_VALUES_FIT, BUILD_VALUES_DIFFER, BUILD_VALUES_UNKNOWN };

/* Whether `image`, of a branch, can replace the image `running` of its source. */
enum build_values build_values_compare(const char *image, const char *running);

#endif

/* The names of the Container Device Interface, such as nvidia.com/gpu=all (pure). */
#ifndef PLOYZ_MODEL_CDI_H
#define PLOYZ_MODEL_CDI_H

#include <stdbool.h>

/* Whether the text has the form VENDOR/CLASS=NAME. */
bool cdi_name_valid(const char *text);
/* Whether the list has the device, or the device `all` of its class. */
bool cdi_is_permitted(char *const *list, const char *device);
/* Returns the length of the machine's name for an item of `devices`, which may also be a path. */
int cdi_source_length(const char *device);

#endif

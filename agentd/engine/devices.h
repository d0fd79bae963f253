/* Devices: finds the CDI devices that the engine can give to a container. */
#ifndef PLOYZ_AGENTD_DEVICES_H
#define PLOYZ_AGENTD_DEVICES_H

#include <jansson.h>

/* Returns the directories in which the engine looks for CDI files, or NULL if it cannot use CDI.
 * `version` is that of struct engine. The caller owns the list. */
char **devices_directories(const json_t *info, const char *version);
/* Returns the names of the devices in these directories, or NULL. The caller owns the list. */
char **devices_list(char *const *directories);

#endif

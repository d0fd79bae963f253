/* The version of this program, as machines record and compare it. */
#ifndef PLOYZ_VERSION_H
#define PLOYZ_VERSION_H

extern const char version_current[];

/* A missing version is older than every other. */
bool version_is_older(const char *version);

#endif

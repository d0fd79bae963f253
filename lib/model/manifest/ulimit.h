/* Ulimits: the resource limits of the processes in a container, as in setrlimit(2). */
#ifndef PLOYZ_MODEL_ULIMIT_H
#define PLOYZ_MODEL_ULIMIT_H

#include "lib/codec/codec.h"

#define ULIMIT_UNLIMITED (-1)
#define ULIMIT_NOFILE_MIN 16
#define ULIMIT_NOFILE_MAX 1048576

struct ulimit {
	char *name; /* such as `nofile` */
	int64_t soft, hard;
};
struct ulimits {
	struct ulimit *items;
	size_t count;
};

/* The codec of struct ulimits. In JSON, each name maps to one number or to {soft, hard}. */
extern const struct codec_custom ulimits_custom;
extern const struct codec_schema ulimit_schema;

#endif

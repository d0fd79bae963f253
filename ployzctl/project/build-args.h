/* Records the arguments of a project's builds in its manifest, so that a plan sees a change without
 * building. */
#ifndef PLOYZ_PLOYZCTL_BUILD_ARGS_H
#define PLOYZ_PLOYZCTL_BUILD_ARGS_H

#include "ployzctl/project/project.h"

/* Sets the manifest's `build_args`. Returns false if a member cannot take that key. */
bool build_args_record(const struct project *project);

#endif

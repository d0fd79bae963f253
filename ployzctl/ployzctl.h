/* ployzctl is the command-line client of a cluster. It has four levels, lowest first:
 *
 *   core/    the command line, the session and the requests
 *   client/  what several groups of verbs share; it has no verbs
 *   app/, data/, cluster/, report/, automation/ and dev/
 *            the groups of verbs, which do not use each other
 *   meta/    the verbs that describe the other verbs
 *
 * The top has main() and the table of verbs. It may use every folder. */
#ifndef PLOYZ_PLOYZCTL_H
#define PLOYZ_PLOYZCTL_H

#include "ployzctl/core/core.h"

#endif

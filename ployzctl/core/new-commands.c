/* The verbs and options that are new since the last release, and that its daemons cannot serve.
 * Each release empties the list. */
#include "ployzctl/core/core.h"

const struct new_command new_commands[] = {
	{ "branch", "at" },	    { "run", "no-volumes" },
	{ "run", "write-volumes" }, { "scale", "accept-hidden-data" },
	{ nullptr, nullptr },
};

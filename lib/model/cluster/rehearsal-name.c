/* Converts between the names of a rehearsal and of its source (pure). */
#include "lib/model/cluster/rehearsal-name.h"

#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"

char *rehearsal_name(const char *source)
{
	return xasprintf("%s" REHEARSAL_SUFFIX, source);
}

char *rehearsal_owner(const char *ns)
{
	const size_t length = strlen(ns), suffix = strlen(REHEARSAL_SUFFIX);

	if (length > suffix && streq(ns + length - suffix, REHEARSAL_SUFFIX))
		return xstrndup(ns, length - suffix);
	return xstrdup(ns);
}

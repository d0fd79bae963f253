/* Compares a version of Ployz with that of this program (pure). */
#include "lib/base/version.h"

#include <string.h>

const char version_current[] = PLOYZ_VERSION;

bool version_is_older(const char *version)
{
	return !version || strverscmp(version, version_current) < 0;
}

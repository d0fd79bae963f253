/* Loads libmicrohttpd. */
#include "ployzctl/core/mhd.h"

#include <dlfcn.h>

int mhd_load(struct mhd *ret, struct failure *failure)
{
	void *library = dlopen("libmicrohttpd.so.12", RTLD_NOW);
	bool complete = library;

#define MHD_FUNCTION(name)                                                                 \
	ret->name = complete ? (__typeof__(ret->name))dlsym(library, "MHD_" #name) : NULL; \
	complete = ret->name;
	MHD_FUNCTIONS(MHD_FUNCTION)
#undef MHD_FUNCTION
	if (complete)
		return 0;
	return failure_set(failure, FAILURE_FAILED, "install the package libmicrohttpd12",
			   "cannot load libmicrohttpd: %s", dlerror());
}

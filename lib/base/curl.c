/* libcurl's functions, loaded when they are first needed. */
#include "lib/base/curl.h"

#include <dlfcn.h>
#include <errno.h>

#include "lib/base/log.h"

struct curl curl;

/* Both builds of libcurl have the same interface; distributions ship one or the other. */
static void *open_library(void)
{
	void *library = dlopen("libcurl-gnutls.so.4", RTLD_NOW);

	return library ? library : dlopen("libcurl.so.4", RTLD_NOW);
}

int curl_load(void)
{
	static const struct {
		const char *name;
		void **function;
	} functions[] = {
#define CURL_FUNCTION(name) { "curl_" #name, (void **)&curl.name },
		CURL_FUNCTIONS(CURL_FUNCTION)
#undef CURL_FUNCTION
	};
	static void *library;
	void *opened;

	if (library)
		return 0;
	opened = open_library();
	for (size_t i = 0; opened && i < sizeof(functions) / sizeof(*functions); i++) {
		*functions[i].function = dlsym(opened, functions[i].name);
		if (!*functions[i].function)
			opened = NULL;
	}
	library = opened;
	if (library)
		return 0;
	log_error("cannot load libcurl: %s; install libcurl3-gnutls", dlerror());
	return -ELIBACC;
}

/* libcurl's functions, loaded when they are first needed.
 *
 * Loading libcurl and its dependencies takes longer than most ployzctl commands take to run. */
#ifndef PLOYZ_CURL_H
#define PLOYZ_CURL_H

#include <curl/curl.h>

#define CURL_FUNCTIONS(X)      \
	X(global_init_mem)     \
	X(global_cleanup)      \
	X(easy_init)           \
	X(easy_cleanup)        \
	X(easy_setopt)         \
	X(easy_getinfo)        \
	X(easy_pause)          \
	X(multi_init)          \
	X(multi_cleanup)       \
	X(multi_setopt)        \
	X(multi_assign)        \
	X(multi_add_handle)    \
	X(multi_remove_handle) \
	X(multi_info_read)     \
	X(multi_socket_action) \
	X(slist_append)        \
	X(slist_free_all)

/* Named as in <curl/curl.h>, without `curl_`. */
struct curl {
#define CURL_FUNCTION(name) __typeof__(curl_##name) *name;
	CURL_FUNCTIONS(CURL_FUNCTION)
#undef CURL_FUNCTION
};
extern struct curl curl;

/* Loads libcurl unless it is already loaded. Returns 0, or -ELIBACC after logging the reason. */
int curl_load(void);

#endif

/* Loads libmicrohttpd on demand, because its TLS library would slow down every verb. */
#ifndef PLOYZ_PLOYZCTL_MHD_H
#define PLOYZ_PLOYZCTL_MHD_H

#include <microhttpd.h>

#include "lib/base/failure.h"

#define MHD_FUNCTIONS(X)                 \
	X(start_daemon)                  \
	X(stop_daemon)                   \
	X(get_daemon_info)               \
	X(get_timeout)                   \
	X(add_connection)                \
	X(run_wait)                      \
	X(lookup_connection_value)       \
	X(run)                           \
	X(get_connection_values)         \
	X(suspend_connection)            \
	X(resume_connection)             \
	X(create_response_from_buffer)   \
	X(create_response_from_callback) \
	X(add_response_header)           \
	X(queue_response)                \
	X(destroy_response)

/* Named as in <microhttpd.h>, without `MHD_`. */
struct mhd {
#define MHD_FUNCTION(name) __typeof__(MHD_##name) *name;
	MHD_FUNCTIONS(MHD_FUNCTION)
#undef MHD_FUNCTION
};
/* Returns 0, or a negative errno with `failure`. */
int mhd_load(struct mhd *ret, struct failure *failure);

#endif

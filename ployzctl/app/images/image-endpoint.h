/* The HTTP server to which the engine of this host pushes an image.
 *
 * The int functions return 0 or a negative errno: -ESRCH if the process `client` has ended, and
 * -EINTR if the session has. */
#ifndef PLOYZ_PLOYZCTL_IMAGE_ENDPOINT_H
#define PLOYZ_PLOYZCTL_IMAGE_ENDPOINT_H

#include <netinet/in.h>

#include "ployzctl/core/core.h"
#include "ployzctl/core/mhd.h"

struct endpoint_request {
	const char *method, *path;
	const char *digest; /* from the query; nullptr if that has none */
	uint64_t bytes;	    /* of the body so far */
};
struct endpoint {
	struct ployzctl *ctl;
	/* `take` gets each piece of a request's body. Then `serve` calls endpoint_answer(). */
	int (*take)(const struct endpoint_request *request, const char *data, size_t size,
		    void *userdata);
	int (*serve)(const struct endpoint_request *request, void *userdata);
	void *userdata;
	int client;   /* a pidfd of the program that waits for the push; borrowed */
	int listener; /* begins as -1 */
	struct sockaddr_in address;
	struct mnl_socket *owners; /* finds the user of a connection */
	uint64_t pause_usec;	   /* when the session's loop runs next, on the boot-time clock */
	struct mhd mhd;
	struct MHD_Connection *connection;
	struct endpoint_request request;
	int error; /* of `take` or `serve` */
};

/* Listens in the network in which the command was started. Returns -ELIBACC without libmicrohttpd.
 */
int endpoint_open(struct endpoint *endpoint);
/* Serves the requests of root and of this user until an error, which it returns. */
int endpoint_serve(struct endpoint *endpoint);
/* Answers without a body. `bytes` is for the answer to HEAD. `headers` has names and values in
 * turn, and ends with nullptr; it may be nullptr. */
void endpoint_answer(struct endpoint *endpoint, unsigned status, uint64_t bytes,
		     const char *const *headers);
void endpoint_close(struct endpoint *endpoint);

#endif

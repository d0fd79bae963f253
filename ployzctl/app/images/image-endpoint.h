/* The HTTP server to which the engine of this host pushes an image.
 *
 * The int functions return 0 or a negative errno: -ESRCH if the process `client` has ended, and
 * -EINTR if the session has. */
#ifndef PLOYZ_PLOYZCTL_IMAGE_ENDPOINT_H
#define PLOYZ_PLOYZCTL_IMAGE_ENDPOINT_H

#include <netinet/in.h>

#include "ployzctl/core/core.h"

struct endpoint {
	struct ployzctl *ctl;
	int client;		  /* a pidfd of the program that waits for the push; borrowed */
	int listener, connection; /* both begin as -1 */
	struct sockaddr_in address;
	struct mnl_socket *owners; /* finds the user of a connection */
	uint64_t pause_usec;	   /* when the session's loop runs next, on the boot-time clock */
	size_t start, end;	   /* of the unread bytes in `buffer` */
	char buffer[64 << 10];
};
struct endpoint_request {
	char method[8], target[512];
	bool chunked;
	int64_t bytes; /* of the body, unless it is chunked */
};

/* Listens in the network in which the command was started. */
int endpoint_open(struct endpoint *endpoint);
/* Waits for a request of root or of this user. It must get an answer before the next one. */
int endpoint_next(struct endpoint *endpoint, struct endpoint_request *ret);
/* Writes the request's body to the file. */
int endpoint_copy(struct endpoint *endpoint, const struct endpoint_request *request, int file);
/* Answers without a body. `bytes` is for the answer to HEAD. Each header ends with CRLF. */
void endpoint_answer(struct endpoint *endpoint, int status, uint64_t bytes, const char *headers);
void endpoint_close(struct endpoint *endpoint);

#endif

/* Sends a job to ployz-volume as agentd does. */
#ifndef PLOYZ_TESTS_VOLUME_JOB_H
#define PLOYZ_TESTS_VOLUME_JOB_H

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "lib/base/base.h"
#include "lib/model/transfer/volume-job.h"

static int must(int result, const char *what)
{
	if (result < 0) {
		perror(what);
		exit(2);
	}
	return result;
}

static void connect_ends(int ends[2])
{
	struct sockaddr_in address = { .sin_family = AF_INET,
				       .sin_addr = { htonl(INADDR_LOOPBACK) } };
	socklen_t length = sizeof(address);
	_cleanup_close_ int listener = must(socket(AF_INET, SOCK_STREAM, 0), "socket");

	must(bind(listener, (struct sockaddr *)&address, length), "bind");
	must(listen(listener, 1), "listen");
	must(getsockname(listener, (struct sockaddr *)&address, &length), "getsockname");
	ends[0] = must(socket(AF_INET, SOCK_STREAM, 0), "socket");
	must(connect(ends[0], (struct sockaddr *)&address, length), "connect");
	ends[1] = must(accept(listener, NULL, NULL), "accept");
}

/* Returns the connection to the helper, and closes `stream`. */
static int send_job(const char *path, char *job, int stream)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	_Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = { 0 };
	struct msghdr message = { .msg_iov = &(struct iovec){ job, strlen(job) }, .msg_iovlen = 1 };
	int fd = must(socket(AF_UNIX, SOCK_SEQPACKET, 0), "socket");

	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	must(connect(fd, (struct sockaddr *)&address, sizeof(address)), path);
	if (stream >= 0) {
		struct cmsghdr *header = (struct cmsghdr *)control;

		*header = (struct cmsghdr){ CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS };
		memcpy(CMSG_DATA(header), &stream, sizeof(int));
		message.msg_control = control;
		message.msg_controllen = sizeof(control);
	}
	must((int)sendmsg(fd, &message, 0), "sendmsg");
	closep(&stream);
	return fd;
}

#endif

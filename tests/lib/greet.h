/* A loopback listener that sends a given text to one client, to simulate an old or broken
 * nats-server. */
#ifndef PLOYZ_TESTS_LIB_GREET_H
#define PLOYZ_TESTS_LIB_GREET_H

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

/* Starts a listener that sends the text to one client, split in two at a `|`. NULL sends
 * nothing. */
static inline pid_t greet(int family, const char *greeting, char *port, size_t room)
{
	union {
		struct sockaddr any;
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} address = { .six = { .sin6_family = (sa_family_t)family } };
	socklen_t size = sizeof(address);
	int fd = socket(family, SOCK_STREAM, 0), client;
	const char *cut = greeting ? strchr(greeting, '|') : NULL;
	pid_t pid;

	if (family == AF_INET)
		address.four.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	else
		address.six.sin6_addr = in6addr_loopback;
	if (bind(fd, &address.any, size) < 0 || listen(fd, 1) < 0) {
		close(fd);
		return -1;
	}
	if (getsockname(fd, &address.any, &size) < 0) {
		close(fd);
		return -1;
	}
	snprintf(port, room, "%d", ntohs(address.four.sin_port));
	fflush(stdout);
	pid = fork();
	if (pid > 0) {
		close(fd);
		return pid;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	client = accept(fd, NULL, NULL);
	if (cut) {
		dprintf(client, "%.*s", (int)(cut - greeting), greeting);
		usleep(20000);
		greeting = cut + 1;
	}
	if (greeting)
		dprintf(client, "%s", greeting);
	else
		pause();
	_exit(0);
}

#endif

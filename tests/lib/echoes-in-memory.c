/* Preloaded into the meshd of a simulated machine: every ICMPv6 echo is answered from memory. 200
 * machines exchange 80,000 such packets a second, which one kernel cannot carry on two cores. */
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ECHOES_MAX 1024

static int echo_fd = -1; /* an eventfd, readable while `count` is not 0 */
static size_t count;
static struct echo {
	struct sockaddr_in6 peer;
	size_t size;
	char packet[64]; /* its beginning; meshd reads with MSG_TRUNC */
} echoes[ECHOES_MAX];

int socket(int domain, int type, int protocol)
{
	if (domain != AF_INET6 || protocol != IPPROTO_ICMPV6)
		return (int)syscall(SYS_socket, domain, type, protocol);
	echo_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return echo_fd;
}

int setsockopt(int fd, int level, int name, const void *value, socklen_t length)
{
	return fd == echo_fd ? 0 : (int)syscall(SYS_setsockopt, fd, level, name, value, length);
}

ssize_t sendto(int fd, const void *data, size_t size, int flags, const struct sockaddr *to,
	       socklen_t length)
{
	if (fd != echo_fd)
		return syscall(SYS_sendto, fd, data, size, flags, to, length);
	if (count == ECHOES_MAX) {
		errno = ENOBUFS;
		return -1;
	}
	memcpy(&echoes[count].peer, to, sizeof(echoes->peer));
	memcpy(echoes[count].packet, data, MIN(size, sizeof(echoes->packet)));
	echoes[count].size = size;
	return count++ == 0 && eventfd_write(fd, 1) < 0 ? -1 : (ssize_t)size;
}

ssize_t recvfrom(int fd, void *data, size_t size, int flags, struct sockaddr *from,
		 socklen_t *length)
{
	eventfd_t value;

	if (fd != echo_fd)
		return syscall(SYS_recvfrom, fd, data, size, flags, from, length);
	if (!count) {
		errno = EAGAIN;
		return -1;
	}
	count--;
	memcpy(from, &echoes[count].peer, sizeof(echoes->peer));
	memcpy(data, echoes[count].packet, MIN(size, sizeof(echoes->packet)));
	return count == 0 && eventfd_read(fd, &value) < 0 ? -1 : (ssize_t)echoes[count].size;
}

/* Reads the kernel's tables of sockets, as ployz-volume has copied them (pure). */
#ifndef PLOYZ_AGENTD_SOCKET_TABLES_H
#define PLOYZ_AGENTD_SOCKET_TABLES_H

#include <sys/types.h>

#include "lib/model/namespace/instance.h"

#define SOCKET_PORTS_MAX 16

/* Sockets on loopback do not count. */
struct socket_summary {
	bool is_known;
	uint16_t ports[SOCKET_PORTS_MAX]; /* the first TCP ports on which it listens */
	size_t n_ports;
	bool has_udp_port; /* below the range from which the kernel chooses for clients */
	bool has_peer;	   /* it is connected to one of `ports` on another host */
};

/* `text` is the result of a JOB_SOCKETS. */
struct socket_summary socket_tables_read(const char *text, pid_t pid);
/* Returns what the sockets show without a request to them. */
enum instance_sockets socket_tables_judge(const struct socket_summary *summary,
					  const struct service *service);

#endif

/* Runs the Ethernet switch of `ployzctl dev` for the machines of tests/hosts/lab.
 *
 * It reads one command at a time from standard input, and answers "ok" or the error:
 *
 *   plug N PID       creates eth0 with 10.9.0.N/24 in the network namespace of this process
 *   unplug N
 *   cut A B | loss A B PERCENT | delay A B MILLISECONDS | heal */
#include <sched.h>
#include <stdio.h>
#include <sys/pidfd.h>
#include <unistd.h>

#include "ployzctl/dev/lan.h"

#define NETWORK 0x0a090000

static bool is_port(unsigned number)
{
	return number != LAN_HOST && number < LAN_PORTS;
}

/* The switch stays in that namespace, because it does not use the network itself. */
static int plug(struct ports *ports, unsigned port, pid_t pid)
{
	int fd = pidfd_open(pid, 0), r;

	if (fd < 0)
		return -errno;
	ports_close(ports, port);
	r = setns(fd, CLONE_NEWNET) < 0 ? -errno : ports_open(ports, port, "eth0");
	close(fd);
	return r;
}

static int set_fault(struct lan_link *link, const char *verb, unsigned value)
{
	if (streq(verb, "cut"))
		link->cut = true;
	else if (streq(verb, "loss") && value <= 100)
		link->loss = value;
	else if (streq(verb, "delay") && value <= LAN_DELAY_MAX_USEC / 1000)
		link->delay_usec = value * 1000ull;
	else
		return -EINVAL;
	return 0;
}

static int execute(struct ports *ports, const char *line)
{
	struct lan *lan = ports_lan(ports);
	unsigned a = 0, b = 0, value = ~0u;
	char verb[8];

	/* NOLINTNEXTLINE(cert-err34-c): a missing number keeps its invalid default. */
	if (sscanf(line, "%7s %9u %9u %9u", verb, &a, &b, &value) < 1)
		return -EINVAL;
	if (streq(verb, "heal"))
		memset(lan->links, 0, sizeof(lan->links));
	else if (streq(verb, "unplug") && is_port(a))
		ports_close(ports, a);
	else if (streq(verb, "plug") && is_port(a))
		return plug(ports, a, (pid_t)b);
	else if (is_port(a) && is_port(b) && a != b)
		return set_fault(lan_link(lan, a, b), verb, value);
	else
		return -EINVAL;
	return 0;
}

static int on_command(sd_event_source *source, _unused_ int fd, _unused_ uint32_t events,
		      void *userdata)
{
	char line[128];
	int r;

	if (!fgets(line, sizeof(line), stdin))
		return sd_event_exit(sd_event_source_get_event(source), 0);
	r = execute(userdata, line);
	puts(r < 0 ? strerror(-r) : "ok");
	fflush(stdout);
	return 0;
}

int main(void)
{
	_cleanup_(sd_event_unrefp) sd_event *loop = NULL;
	_cleanup_(ports_freep) struct ports *ports = NULL;
	int r = loop_new(&loop);

	if (r >= 0) {
		ports = ports_new(loop, NETWORK);
		r = sd_event_add_io(loop, NULL, STDIN_FILENO, EPOLLIN, on_command, ports);
	}
	if (r >= 0)
		r = sd_event_loop(loop);
	if (r < 0)
		fprintf(stderr, "switch: cannot run the event loop: %s\n", strerror(-r));
	return r < 0;
}

/* Starts, kills and pauses a lab machine, and creates its namespaces. */
#include "ployzctl/dev/lab.h"

#include <fcntl.h>
#include <linux/sched.h>
#include <sched.h>
#include <signal.h>
#include <sys/syscall.h>
#include <unistd.h>

#define INTERFACE "eth0"

/* --- the init process */

/* Reopens the descriptor machine->network on `path`. The descriptor number must not change, because
 * the machine's context file refers to it. */
static int note_network(const struct lab_machine *machine, const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_CLOEXEC);

	return fd < 0 || dup3(fd, machine->network, O_CLOEXEC) < 0 ? -errno : 0;
}

/* Runs inside the machine's new network namespace. */
static int prepare(struct lab_machine *machine)
{
	int r = note_network(machine, "/proc/self/ns/net");

	ports_close(machine->lab->ports, machine->number);
	if (r >= 0)
		r = ports_open(machine->lab->ports, machine->number, INTERFACE);
	if (r >= 0 && machine->lab->ipv6)
		r = ports_add_ipv6(machine->lab->ports, machine->number, INTERFACE);
	if (r >= 0)
		r = uplink_forward(true); /* containers need forwarding */
	if (machine->group >= 0)
		close(machine->group);
	machine->group = r < 0 ? -1 : cgroup_make(machine->lab->hierarchy, machine->group_name);
	return r < 0 ? r : MIN2(machine->group, 0);
}

static pid_t clone_into(int group)
{
	struct clone_args arguments = {
		.flags = CLONE_NEWPID | CLONE_NEWNS | CLONE_NEWUTS | CLONE_NEWIPC |
			 CLONE_INTO_CGROUP,
		.exit_signal = SIGCHLD,
		.cgroup = (uint64_t)group,
	};

	return (pid_t)syscall(SYS_clone3, &arguments, sizeof(arguments));
}

pid_t lab_machine_fork(void *userdata)
{
	struct lab_machine *machine = userdata;
	_cleanup_close_ int here = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	pid_t pid = -1;
	int r;

	if (here < 0)
		return -1;
	r = unshare(CLONE_NEWNET) < 0 ? -errno : 0;
	if (r >= 0) {
		r = prepare(machine);
		if (r >= 0)
			pid = clone_into(machine->group);
		if (pid == 0)
			return 0;
		if (r >= 0 && pid < 0)
			r = -errno;
		/* The parent must return to its original network namespace. */
		if (setns(here, CLONE_NEWNET) < 0)
			abort();
	}
	if (r < 0) {
		ports_close(machine->lab->ports, machine->number);
		errno = -r;
		return -1;
	}
	machine->state = LAB_ON;
	return pid;
}

/* --- faults */

void lab_machine_off(struct lab_machine *machine)
{
	/* Disconnect first; otherwise the kernel would reset the connections of the killed
	 * processes, which a power failure does not do. */
	ports_close(machine->lab->ports, machine->number);
	note_network(machine, "/dev/null");
	machine->state = LAB_OFF;
	supervise_off(machine->lab->dev->supervise, machine->name);
}

void lab_machine_start(struct lab_machine *machine)
{
	supervise_on(machine->lab->dev->supervise, machine->name);
}

int lab_machine_pause(struct lab_machine *machine, bool paused)
{
	int r = cgroup_freeze(machine->group, paused);

	if (r < 0)
		return r;
	ports_lan(machine->lab->ports)->up[machine->number] = !paused;
	machine->state = paused ? LAB_PAUSED : LAB_ON;
	return 0;
}

void lab_machine_clear(struct lab_machine *machine)
{
	_cleanup_free_ char *run = xasprintf("%s/run", machine->dir);

	dev_remove_tree(run); /* the directory is left behind if the machine was killed */
	if (machine->group >= 0) {
		close(machine->group);
		cgroup_remove(machine->lab->hierarchy, machine->group_name);
	}
	if (machine->network >= 0)
		close(machine->network);
	if (machine->token)
		unlink(machine->token);
	free(machine->token);
	free(machine->name);
	free(machine->invite);
	free(machine->dir);
	free(machine->group_name);
}

struct lab_machine *lab_find(const struct lab *lab, const char *name)
{
	for (size_t i = 0; i < lab->n_machines; i++)
		if (streq(lab->machines[i].name, name) || streq(lab->machines[i].name + 1, name))
			return &lab->machines[i];
	return NULL;
}

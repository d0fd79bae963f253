/* Declarations for the lab of `ployzctl dev --machines N`, in which each simulated machine is a set
 * of namespaces that runs an ordinary `ployzctl dev`. */
#ifndef PLOYZ_PLOYZCTL_LAB_H
#define PLOYZ_PLOYZCTL_LAB_H

#include "ployzctl/dev/dev.h"
#include "ployzctl/dev/lan.h"

/* Time allowed for a machine to remove its containers and stop its engine before it is killed. */
#define LAB_STOP_USEC 90000000ull

enum lab_state { LAB_ON, LAB_PAUSED, LAB_OFF };

struct lab_machine {
	struct lab *lab;
	unsigned number; /* machine number, from 1; also its switch port */
	char *name;	 /* such as "m1" */
	char *invite;	 /* name of the child that requests its invite */
	char *dir;
	char *token; /* FIFO that delivers the join token */
	char *group_name;
	int group;   /* descriptor of its cgroup, or -1 */
	int network; /* network namespace descriptor; /dev/null while the machine is off */
	enum lab_state state;
};

struct lab {
	struct dev *dev;
	struct ports *ports;
	bool ipv6; /* the host and the machines have IPv6 addresses */
	struct uplink *uplink;
	int hierarchy; /* descriptor of the cgroup2 root */
	struct lab_machine *machines;
	size_t n_machines;
	int control; /* listening control socket, or -1 */
	sd_event_source *control_source;
};

/* --- cgroup.c: the int functions return 0, a descriptor, or a negative errno */

/* Opens the root of the cgroup2 hierarchy with fsmount(), so the hierarchy need not be mounted. The
 * caller closes the descriptor. */
int cgroup_hierarchy(void);
/* Creates and opens a cgroup, after removing any cgroup of that name left by an earlier run. */
int cgroup_make(int hierarchy, const char *name);
int cgroup_freeze(int group, bool frozen);
/* Kills the processes in a cgroup, then removes the cgroup and its descendants. */
void cgroup_remove(int hierarchy, const char *name);

/* --- uplink.c: the machines' access to other networks */

struct uplink;
/* Sets up NAT for the lab. `interface` and `address` identify the host's interface on the lab
 * network; the nftables table is named after the interface. Returns 0, or a negative errno and sets
 * `failure`. The caller frees *ret in either case. */
int uplink_new(const char *interface, const char *address, struct uplink **ret,
	       struct failure *failure);
void uplink_free(struct uplink *uplink);
/* Turns IPv4 forwarding on or off in the current network namespace. Returns 0 or a negative
 * errno. */
int uplink_forward(bool on);

/* --- machine.c */

/* Creates the machine's namespaces, network interface, cgroup and init process. The return value is
 * that of fork(). Used as the `fork` hook of struct supervise_child. */
pid_t lab_machine_fork(void *machine);
/* Simulates a power failure: disconnects the machine, then kills its processes. */
void lab_machine_off(struct lab_machine *machine);
void lab_machine_start(struct lab_machine *machine);
/* Freezes or thaws all processes of the machine. A frozen machine is also disconnected from the
 * switch. Returns 0 or a negative errno. */
int lab_machine_pause(struct lab_machine *machine, bool paused);
void lab_machine_clear(struct lab_machine *machine);
/* Finds a machine by a name such as "m2" or "2", or returns NULL. */
struct lab_machine *lab_find(const struct lab *lab, const char *name);

/* --- lab.c */

/* Checks the preconditions of a lab before its directory is created. Returns 0, or a negative errno
 * and sets `failure`. */
int lab_check(const struct dev *dev, struct failure *failure);
/* Creates the switch and the machines (initially off), and connects the host to the switch. Returns
 * 0, or a negative errno and sets `failure`. The caller frees dev->lab in either case. */
int lab_new(struct dev *dev, struct failure *failure);
void lab_free(struct lab *lab);
/* Adds the machines to dev's children. */
void lab_children(struct lab *lab);
/* Writes the context through which ployzctl reaches the first machine. Call it when all machines
 * are ready. Returns 0 or a negative errno. */
int lab_write_context(const struct lab *lab);
/* Prints the machines' addresses and some example commands. */
void lab_show_ready(const struct lab *lab);
/* Resumes paused machines so that they can shut down. */
void lab_stop(struct lab *lab);

/* --- control.c */

/* Listens on the lab's control socket. Returns 0 or a negative errno. */
int control_new(struct lab *lab);
void control_free(struct lab *lab);

/* --- faults.c */

/* Prefix of the error message for a machine that does not exist. */
#define FAULTS_NO_MACHINE "there is no machine"

/* Executes a fault verb; `words` are its name and arguments. Returns NULL, or an error message that
 * the caller owns. */
char *faults_run(struct lab *lab, char *const *words);

#endif

/* `ployzctl dev --machines N`: a lab of several machines on this one. Each is a set of namespaces
 * in which the ordinary `ployzctl dev` runs. */
#ifndef PLOYZ_PLOYZCTL_LAB_H
#define PLOYZ_PLOYZCTL_LAB_H

#include "ployzctl/dev/dev.h"
#include "ployzctl/dev/lan.h"

#define LAB_MACHINES_MAX 9
/* An orderly end removes containers and ends the engine; then the machine is turned off. */
#define LAB_STOP_USEC 90000000ull

enum lab_state { LAB_ON, LAB_PAUSED, LAB_OFF };

struct lab_machine {
	struct lab *lab;
	unsigned number; /* from 1; also its port of the switch */
	char *name;	 /* m1 */
	char *invite;	 /* name of the child that invites it */
	char *dir;
	char *token; /* FIFO through which it gets a token of the first machine's cluster */
	char *group_name;
	int group;   /* its control group, or -1 */
	int network; /* its network namespace; /dev/null while it is off */
	enum lab_state state;
};

struct lab {
	struct dev *dev;
	struct ports *ports;
	struct uplink *uplink;
	int hierarchy; /* of control groups */
	struct lab_machine *machines;
	size_t n_machines;
	int control; /* socket of the verbs, or -1 */
	sd_event_source *control_source;
};

/* --- cgroup.c: the control group of a machine. Each 0, a descriptor, or negative errno. */

/* The root of the hierarchy (cgroup2), to be closed by the caller. */
int cgroup_hierarchy(void);
/* A new group; one of this name that an earlier run left is removed first. */
int cgroup_make(int hierarchy, const char *name);
int cgroup_freeze(int group, bool frozen);
/* Kills what still runs in the group, and removes it with all below it. */
void cgroup_remove(int hierarchy, const char *name);

/* --- uplink.c: the machines' access to other networks. */

struct uplink;
/* `card` and `address` are the host's interface to the machines; the nftables table is named after
 * it. 0, or negative errno with `failure`. The caller frees *ret in either case. */
int uplink_new(const char *card, const char *address, struct uplink **ret, struct failure *failure);
void uplink_free(struct uplink *uplink);
/* Turns IPv4 forwarding on or off in the current network namespace. 0 or negative errno. */
int uplink_forward(bool on);

/* --- machine.c: what is done to one machine. */

/* Makes the machine's namespaces, network card and control group, and its first process, as fork()
 * does. For struct supervise_child. */
pid_t lab_machine_fork(void *machine);
/* Simulates a power failure: disconnects the machine, then kills its processes. */
void lab_machine_off(struct lab_machine *machine);
void lab_machine_start(struct lab_machine *machine);
/* Stops or continues all processes; its network card is disconnected while they are stopped. 0 or
 * negative errno. */
int lab_machine_pause(struct lab_machine *machine, bool paused);
void lab_machine_clear(struct lab_machine *machine);

/* --- lab.c */

/* Whether machines can run in dev's directory, which does not exist yet. 0, or negative errno with
 * `failure`. */
int lab_check(const struct dev *dev, struct failure *failure);
/* The machines, all off, their switch, and this machine's port. 0, or negative errno with
 * `failure`. dev->lab is to be freed in each case. */
int lab_new(struct dev *dev, struct failure *failure);
void lab_free(struct lab *lab);
/* Adds the machines to dev's children. */
void lab_children(struct lab *lab);
/* After all are ready: writes the context with which ployzctl finds the first one. 0 or negative
 * errno. */
int lab_write_context(const struct lab *lab);
/* Prints how to reach them. */
void lab_show_ready(const struct lab *lab);
/* Resumes paused machines so that they can shut down. */
void lab_stop(struct lab *lab);
/* m2 or 2; NULL: there is none of this name. */
struct lab_machine *lab_find(const struct lab *lab, const char *name);

/* --- control.c: `ployzctl dev cut` and the others, which reach the lab by a socket in its
 * directory. */

/* 0 or negative errno. */
int control_new(struct lab *lab);
void control_free(struct lab *lab);

/* --- faults.c: what these verbs do. */

/* How many arguments a verb takes. */
void faults_arguments(const char *verb, size_t *ret_min, size_t *ret_max);
/* The words are the verb and its arguments. NULL, or why it is refused; owned by the caller. */
char *faults_run(struct lab *lab, char *const *words);

#endif

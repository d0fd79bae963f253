/* Watch: the state of the engine and the kernel that no request of a deploy shows. */
#ifndef PLOYZ_AGENTD_WATCH_H
#define PLOYZ_AGENTD_WATCH_H

#include "lib/health.h"

/* Times are counted in polls, one per second, so time in which agentd is suspended is ignored. */
#define WATCH_SILENT_POLLS 2  /* without an answer from the engine; a ping takes milliseconds */
#define WATCH_BRIDGE_POLLS 2  /* the engine makes a bridge and its rules in several steps */
#define WATCH_NETWORK_POLLS 3 /* between two inspections of a network that may have changed */

struct agentd;

/* watch-images.c: whether the engine still has the images of this machine's instances */

struct image_watch {
	struct map images; /* name → struct watched_image */
	struct engine_request *events;
};
void image_watch_poll(struct agentd *agentd);
void image_watch_check(const struct agentd *agentd, struct problem_list *list);
void image_watch_clear(struct image_watch *watch);

/* watch-bridge.c: the containers' network in the kernel */

struct bridge_watch {
	struct problem_list found; /* by the last poll */
	unsigned faulty;	   /* polls in a row that found something */
	unsigned chains;	   /* bits: chains in which the engine has had rules */
	unsigned index;		   /* of the bridge at the last inspection of its network */
	unsigned polls;		   /* since then */
	struct engine_request *inspection;
	struct mnl_socket *netfilter; /* NULL: not open yet */
};
void bridge_watch_poll(struct agentd *agentd);
void bridge_watch_check(const struct agentd *agentd, struct problem_list *list);
void bridge_watch_clear(struct bridge_watch *watch);

/* problems.c */

extern const struct health_ops agentd_health;

#endif

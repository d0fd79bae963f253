/* Declarations for the trial (part of network.h): test packets that show whether a packet filter
 * other than agentd's drops what Ployz needs.
 *
 * A temporary table counts the test packets before and after all other chains of a hook, and then
 * drops them. A temporary link on the bridge stands in for a container. The packets from the mesh
 * come from the neighbours in the order of the ids, which `ployzctl doctor` asks at the same time.
 */
#ifndef PLOYZ_AGENTD_NETWORK_TRIAL_H
#define PLOYZ_AGENTD_NETWORK_TRIAL_H

#include "lib/model/cluster/firewall.h"
#include "lib/ployz.h"

#define TRIAL_HOPS 7 /* the hop limit that marks a test packet */
#define TRIAL_PORT 9 /* the UDP port of test packets to containers */

struct agentd;

/* --- trial-rules.c (pure) */
struct trial_model {
	struct firewall_links links;
	const char *address; /* the bridge's address */
	const char *mac;     /* the bridge's MAC address; NULL: there is no bridge to test */
};
/* Names the end of the link that is a port of the bridge, or else the other end. The caller frees
 * the result, here and below. */
char *trial_link_name(const char *address, bool port);
/* Returns the nft commands that create the temporary tables. */
char *trial_rules(const struct trial_model *model);
/* Returns the nft command that lists the counters. */
char *trial_list(const struct trial_model *model);
/* From that listing: whether enough test packets of the path have arrived for a verdict, and
 * whether those of one kind were all dropped. */
bool trial_has_seen(const json_t *counters, enum firewall_path path);
bool trial_is_dropped(const json_t *counters, enum firewall_path path);

/* --- trial-advice.c (pure) */
/* Returns `WHAT; NEXT STEP` for a path that is dropped. `ruleset` is nft's JSON listing of the
 * chains and their rules, or NULL. */
void trial_advice(const json_t *ruleset, enum firewall_path path,
		  const struct firewall_links *links, struct problem_list *list);

/* --- trial-link.c: the link that stands in for a container */
/* Creates the link, and returns a UDP socket that sends from it, or a negative errno. */
int trial_link_open(const char *bridge, const char *address);
/* Does nothing if the link does not exist. */
void trial_link_remove(const char *address);

/* --- trial.c */
struct trial;
/* Answers agentd.firewall. */
void trial_serve(struct bus_call *call, void *request, void *userdata);
void trial_free(struct agentd *agentd);

#endif

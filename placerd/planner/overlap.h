/* Decides how an instance is replaced if its service has `overlap`, and nothing else requires
 * stop-first (pure decision). */
#ifndef PLOYZ_PLACERD_OVERLAP_H
#define PLOYZ_PLACERD_OVERLAP_H

#include "lib/model/namespace/instance.h"

struct overlap_facts {
	enum overlap_policy policy;
	enum instance_sockets sockets; /* of the old instance, which runs */
	bool has_unmounted_volume;
};
enum overlap_order { ORDER_OVERLAP, ORDER_SIGNAL_FIRST, ORDER_STOP_FIRST };
struct overlap_choice {
	enum overlap_order order;
	const char *why; /* static; NULL for OVERLAP_ALWAYS */
};

struct overlap_choice overlap_choose(const struct overlap_facts *facts);

#endif

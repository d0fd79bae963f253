/* The elements of a set or map of nftables. They are collected first, because nft rejects an empty
 * list. */
#ifndef PLOYZ_AGENTD_NETWORK_ELEMENTS_H
#define PLOYZ_AGENTD_NETWORK_ELEMENTS_H

#include "lib/ployz.h"

struct elements {
	struct strbuf text;
	unsigned count;
};
void _printf_(2, 3) elements_add(struct elements *elements, const char *format, ...);
/* Writes a set or map, and clears `elements`. */
void elements_write(struct strbuf *rules, const char *kind, const char *name, const char *type,
		    struct elements *elements);

#endif

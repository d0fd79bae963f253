/* The changes that a machine has seen in an earlier generation, and that the store lacks. */
#ifndef PLOYZ_LOST_H
#define PLOYZ_LOST_H

#include "lib/codec/codec.h"

struct lost_change {
	char *what; /* such as `namespace shop` */
	char *at;   /* time of its last lost entry, RFC 3339 */
};
struct lost_report {
	struct lost_change *changes;
	size_t n_changes;
};
DEFINE_MODEL(lost_report);

/* Copies the texts. Each `what` is listed once, with the time that was given last. */
void lost_report_add(struct lost_report *report, const char *what, const char *at);

#endif

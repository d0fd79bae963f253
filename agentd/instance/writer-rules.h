/* The decisions of writers.c. `other` has the exclusive volume or the address that `control` needs.
 */
#ifndef PLOYZ_AGENTD_WRITER_RULES_H
#define PLOYZ_AGENTD_WRITER_RULES_H

#include "agentd/instance/instance.h"

enum writer_step {
	WRITER_QUIET, /* it neither runs nor can start by itself */
	WRITER_WAIT,
	WRITER_INSPECT,
	WRITER_CLEAR_POLICY,
};

/* Whether one has taken over the address of the other. */
bool writer_rules_share_address(const struct control *a, const struct control *b);
/* Returns what must happen to the other container before the start. */
enum writer_step writer_rules_step(const struct control *other, bool is_booting);
/* Whether the instance fails instead of waiting for the volume. `is_barred` is about `other`. */
bool writer_rules_refuse(const struct control *control, const struct control *other,
			 bool is_barred);
/* Whether a pre_deploy container, which may be NULL, can still write, and is not of `deploy`. */
bool writer_rules_command_blocks(const struct instance *command, const char *deploy);

#endif

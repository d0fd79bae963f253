/* Decides what the command of `ployzctl run` may do with data while an instance writes to it. */
#ifndef PLOYZ_AGENTD_ONE_OFF_RULES_H
#define PLOYZ_AGENTD_ONE_OFF_RULES_H

#include "lib/model/manifest/manifest.h"
#include "lib/model/transfer/attach.h"

struct one_off_writer {
	const struct service *service;
	char *const *entrypoint, *const *command; /* of its container; both may be null */
	const struct mount *mount;		  /* through which it writes */
	bool exclusive;				  /* the volume has one writer */
	bool own;				  /* it is of the command's service */
};
enum one_off_access {
	ONE_OFF_WRITES,
	ONE_OFF_READS,
	ONE_OFF_REFUSED, /* the command could be a second server */
};
enum one_off_access one_off_rules_access(const struct attach_command *request,
					 const struct one_off_writer *writer);

#endif

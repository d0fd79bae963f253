/* The `head` phase: reads the last entry of the namespace. */
#include "leased/phases/phases.h"

static void read_head(struct rollout *r)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, r->ns, NULL);

	read_begin(&r->read, STREAM_INTENT, subject);
}

enum phase_result phase_head_start(struct rollout *r)
{
	rollout_phase(r, DEPLOY_PLANNING, NULL);
	read_head(r);
	phase_secrets_ahead(r);
	phase_preview_ahead(r);
	return PHASE_WAIT;
}

enum phase_result phase_head_poll(struct rollout *r)
{
	enum phase_result result;

	if (r->read.state == RPC_IDLE) /* the last read failed */
		read_head(r);
	result = rollout_poll_read(r);
	return result == PHASE_DONE ? opening_take(r, &r->read) : result;
}

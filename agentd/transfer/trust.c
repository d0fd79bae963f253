/* Decides how long the sums of a standby are trusted, and judges the comparison of an original
 * (pure decision). */
#include "agentd/transfer/transfer.h"

static constexpr uint64_t HOUR_USEC = 3600'000'000;
/* The helper removes a listing that has been unused for a day. */
static constexpr uint64_t DAY_USEC = 23 * HOUR_USEC;
static constexpr uint64_t AUDIT_LIMIT_USEC = 7 * 24 * HOUR_USEC;

/* Without a tracker, the daily full reading is part of a refresh. With one, it is an audit, which a
 * refresh does not wait for. A backup does: it reads everything unless the last audit is recent. */
bool trust_lasts(const struct trust *trust, uint64_t now_usec, bool is_exported)
{
	if (now_usec < trust->ended_usec || now_usec - trust->ended_usec > DAY_USEC)
		return false;
	return now_usec - trust->read_usec <=
	       (trust->is_tracked && !is_exported ? AUDIT_LIMIT_USEC : DAY_USEC);
}

enum original_state original_judge(const struct volume_step *step, const char *digest,
				   const char *contents)
{
	if (step->state != VOLUME_STEP_DONE)
		return ORIGINAL_UNREAD;
	if (streq(step->contents, contents))
		return ORIGINAL_EQUAL;
	return streq(step->digest, digest) ? ORIGINAL_DIFFERS : ORIGINAL_CHANGED;
}

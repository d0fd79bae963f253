/* Derives fields from the texts of released daemons (pure). The texts below are those of the
 * releases; they do not follow changes of the messages. */
#include "lib/model/rules/older-reasons.h"

#include "lib/base/str.h"

static const char *cause_of(const struct instance *instance)
{
	if (!instance->reason)
		return NULL;
	if (instance->ended && str_starts(instance->reason, instance->ended))
		return INSTANCE_EXITED;
	if (streq(instance->reason, "its process was restarted"))
		return INSTANCE_RESTARTED;
	return strstr(instance->reason, "no answer within") ? INSTANCE_TIMED_OUT : INSTANCE_OTHER;
}

bool instance_has_cause(const struct instance *instance, const char *cause)
{
	return streq(instance->cause ?: cause_of(instance), cause);
}

const char *older_reason_hint(const char *reason)
{
	const char *last = NULL;

	for (const char *at = reason; (at = strstr(at, "; ")); at += strlen("; "))
		last = at;
	return last && strstr(last, " deploy again") ? last + strlen("; ") : NULL;
}

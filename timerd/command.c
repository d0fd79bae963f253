/* Starts ployzctl as this machine's operator. */
#include "timerd/timerd.h"

/* ployzctl refuses an option that is given twice, so the words cannot select another context, bus
 * or machine. */
struct subprocess *command_start(const struct timerd *timerd, const char *schedule,
				 char *const *words, uint64_t timeout_usec, subprocess_fn fn,
				 void *userdata)
{
	const struct daemon_config *config = &timerd->config->daemon;
	_cleanup_(strv_freep) char **argv = NULL, **environment = NULL;

	strv_push(&argv, xstrdup(timerd->config->ployzctl));
	strv_push(&argv, xasprintf("--context=%s/" USER_OPERATOR ".conf", config->credentials));
	strv_push(&argv, xasprintf("--bus=%s", config->bus));
	strv_push(&argv, xasprintf("--machine=%s", timerd->machine));
	for (; *words; words++)
		strv_push(&argv, xstrdup(*words));
	if (schedule)
		strv_push(&environment, xasprintf("PLOYZ_SCHEDULE=%s", schedule));
	return subprocess_start(timerd->loop, argv, environment, timeout_usec, fn, userdata);
}

/* Starts ployzctl as this machine's operator. */
#include "timerd/timerd.h"

/* ployzctl refuses an option that is given twice, so the words cannot select another context, bus
 * or machine. */
static char **argv_of(const struct timerd *timerd, char *const *words)
{
	const struct daemon_config *config = &timerd->config->daemon;
	char **argv = NULL;

	strv_push(&argv, xstrdup(timerd->config->ployzctl));
	strv_push(&argv, xasprintf("--context=%s/" USER_OPERATOR ".conf", config->credentials));
	strv_push(&argv, xasprintf("--bus=%s", config->bus));
	strv_push(&argv, xasprintf("--machine=%s", timerd->machine));
	for (; *words; words++)
		strv_push(&argv, xstrdup(*words));
	return argv;
}

/* Alerts and restic may need the HTTPS proxy, and restic keeps a cache. */
static char **environment_of(const struct timerd *timerd)
{
	static const char *const inherited[] = { "PATH", "HTTPS_PROXY", "https_proxy", "NO_PROXY",
						 "no_proxy" };
	char **environment = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(inherited); i++) {
		const char *value = getenv(inherited[i]);

		if (value)
			strv_push(&environment, xasprintf("%s=%s", inherited[i], value));
	}
	strv_push(&environment, xasprintf("XDG_CACHE_HOME=%s", timerd->config->daemon.state));
	return environment;
}

struct subprocess *command_start(const struct timerd *timerd, const char *schedule, bool due,
				 char *const *words, uint64_t timeout_usec, subprocess_fn fn,
				 void *userdata)
{
	_cleanup_(strv_freep) char **argv = argv_of(timerd, words);
	_cleanup_(strv_freep) char **environment = environment_of(timerd);

	strv_push(&environment, xasprintf("PLOYZ_SCHEDULE=%s", schedule));
	if (due)
		strv_push(&environment, xstrdup("PLOYZ_SCHEDULE_DUE=yes"));
	return subprocess_start(timerd->loop, argv, environment, timeout_usec, fn, userdata);
}

struct subprocess *command_ask(const struct timerd *timerd, char *const *words, const char *input,
			       uint64_t timeout_usec, subprocess_fn fn, void *userdata)
{
	_cleanup_(strv_freep) char **argv = argv_of(timerd, words);
	_cleanup_(strv_freep) char **environment = environment_of(timerd);

	return subprocess_ask(timerd->loop, argv, environment, input, timeout_usec, fn, userdata);
}

/* Validates the ssh destination of a remote machine and checks whether the machine can join
 * (pure). */
#include <ctype.h>

#include "ployzctl/setup/remote.h"

#define DEBIAN_MIN "12"
#define SYSTEMD_MIN 252

#define ROW(key, type, member) \
	{ key, type, offsetof(struct host_facts, member), NULL, NULL, NULL, 0, INT32_MAX }
static const struct config_row rows[] = {
	ROW("system", CONFIG_STRING, system),
	ROW("release", CONFIG_STRING, release),
	ROW("boot", CONFIG_STRING, boot),
	ROW("systemd", CONFIG_INT, systemd),
	ROW("apt", CONFIG_BOOL, apt),
	ROW("root", CONFIG_BOOL, root),
	ROW("version", CONFIG_STRING, version),
	ROW("machine", CONFIG_STRING, machine),
	ROW("undo", CONFIG_STRV, undo),
	ROW("change", CONFIG_STRV, changes),
	CONFIG_END,
};

/* The check is strict because ssh may pass the user and host names to a shell via ProxyCommand. */
int host_check_destination(const char *text, struct failure *failure)
{
	const char *at = strrchr(text, '@'), *host = at ? at + 1 : text;
	bool valid = *host && *host != '-' && *text != '-' && *text != '@' && !strstr(text, "/-");

	for (const char *c = text; *c; c++)
		valid &= isalnum((unsigned char)*c) || strchr("@._-:/[]%", *c);
	if (valid)
		return 0;
	return failure_set(failure, FAILURE_INVALID, "use USER@HOST, HOST or ssh://USER@HOST:PORT",
			   "cannot connect to '%s': not an ssh destination", text);
}

void host_facts_read(struct host_facts *facts, const char *output)
{
	_cleanup_free_ char *text = str_valid(output, strlen(output));
	_cleanup_(strv_freep) char **lines = strv_split(text, "\r\n");

	for (char **line = lines; line && *line; line++) {
		char *value = strchr(*line, '=');

		if (!value)
			continue;
		*value++ = '\0';
		config_set(rows, facts, *line, value, NULL);
	}
}

void host_facts_clear(struct host_facts *facts)
{
	config_clear(rows, facts);
}

/* Debian's testing and unstable have no release number. */
static bool is_old_debian(const struct host_facts *facts)
{
	return streq(facts->system, "debian") && facts->release && *facts->release &&
	       strverscmp(facts->release, DEBIAN_MIN) < 0;
}

int host_check_new(const struct host *host, const char *version, struct failure *failure)
{
	static const char newer[] = "install Debian " DEBIAN_MIN " or newer there";
	const struct host_facts *facts = &host->facts;

	if (facts->machine)
		return failure_set(failure, FAILURE_REFUSED, "run `ployzctl uninit` there",
				   "cannot add %s: it belongs to another cluster, or was removed "
				   "from this one",
				   host->label);
	if (is_old_debian(facts))
		return failure_set(failure, FAILURE_REFUSED, newer,
				   "cannot add %s: Debian %s is too old", host->label,
				   facts->release);
	if (facts->systemd < SYSTEMD_MIN)
		return failure_set(failure, FAILURE_REFUSED, newer,
				   "cannot add %s: it does not run systemd %d or newer",
				   host->label, SYSTEMD_MIN);
	if (facts->version && strverscmp(facts->version, version) < 0)
		return failure_set(failure, FAILURE_REFUSED, "upgrade or remove Ployz there",
				   "cannot add %s: its Ployz version %s is too old for this "
				   "cluster, which runs %s",
				   host->label, facts->version, version);
	if (!facts->version && !facts->apt)
		return failure_set(failure, FAILURE_REFUSED,
				   "install Ployz there with `make install`",
				   "cannot add %s: it has neither Ployz nor apt-get", host->label);
	return 0;
}

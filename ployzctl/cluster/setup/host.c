/* Validates the ssh destination of a remote machine and checks whether the machine can join
 * (pure). */
#include <ctype.h>

#include "ployzctl/cluster/setup/remote.h"
#include "ployzctl/cluster/setup/setup.h"

#define SYSTEMD_MIN 252
#define GLIBC_MIN "2.36"

#define ROW(key, type, member) \
	{ key, type, offsetof(struct host_facts, member), NULL, NULL, NULL, 0, INT32_MAX }
static const struct config_row rows[] = {
	ROW("boot", CONFIG_STRING, boot),
	ROW("systemd", CONFIG_INT, systemd),
	ROW("glibc", CONFIG_STRING, glibc),
	ROW("architecture", CONFIG_STRING, architecture),
	ROW("nats-server", CONFIG_STRING, nats_server),
	ROW("port", CONFIG_STRV, ports),
	ROW("udp-port", CONFIG_STRV, udp_ports),
	ROW("container-port", CONFIG_STRV, container_ports),
	ROW("lacks-ipv6", CONFIG_BOOL, lacks_ipv6),
	ROW("client", CONFIG_BOOL, client),
	ROW("apt", CONFIG_BOOL, apt),
	ROW("apt-wait", CONFIG_INT, apt_wait_s),
	ROW("docker-snap", CONFIG_BOOL, docker_snap),
	ROW("root", CONFIG_BOOL, root),
	ROW("version", CONFIG_STRING, version),
	ROW("machine", CONFIG_STRING, machine),
	ROW("cluster", CONFIG_STRING, cluster),
	ROW("store", CONFIG_STRING, store),
	ROW("packaged", CONFIG_STRV, packaged),
	ROW("undo", CONFIG_STRV, undo),
	ROW("change", CONFIG_STRV, changes),
	ROW("store-stays", CONFIG_BOOL, store_stays),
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

int host_check_new(const struct host *host, const char *version, struct failure *failure)
{
	static const char newer[] =
		"install a newer system there, such as Debian 12 or Ubuntu 24.04";
	const struct host_facts *facts = &host->facts;

	if (facts->machine)
		return failure_set(failure, FAILURE_REFUSED, "run `ployzctl uninit` there",
				   "cannot add %s: it belongs to another cluster, or was removed "
				   "from this one",
				   host->label);
	if (facts->glibc && strverscmp(facts->glibc, GLIBC_MIN) < 0)
		return failure_set(failure, FAILURE_REFUSED, newer,
				   "cannot add %s: it has glibc %s, and Ployz needs " GLIBC_MIN,
				   host->label, facts->glibc);
	if (facts->systemd < SYSTEMD_MIN)
		return failure_set(failure, FAILURE_REFUSED, newer,
				   "cannot add %s: it does not run systemd %d or newer",
				   host->label, SYSTEMD_MIN);
	if (facts->client)
		return failure_set(failure, FAILURE_REFUSED, "run `apt-get remove ployzctl` there",
				   "cannot add %s: it has the package with only the client",
				   host->label);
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

/* A host that has Ployz checks its configured engine itself. */
int host_check_engine(const struct host *host, const char *engine, struct failure *failure)
{
	const struct engine_kind *kind = engine_kind_find(engine);

	if (!host->facts.docker_snap || host->facts.version ||
	    (kind && streq(kind->name, "podman")))
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "run `snap remove docker` there, which deletes its containers and "
			   "volumes, or use `--engine podman`",
			   "cannot add %s: " SETUP_SNAP_REASON, host->label);
}

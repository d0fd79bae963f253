/* Maps the paths of manifest errors to suggested corrections. */
#include "lib/model/manifest/manifest-hint.h"

#include <regex.h>

#include "lib/base/map.h"
#include "lib/base/str.h"

#define COMMAND_MAX 200 /* longest command, in bytes, that a hint quotes */

/* The path patterns are extended regular expressions in which slashes separate the keys. */
#define NAME "[^/]+"
#define ITEM "(\\[[0-9]+])?"
#define SERVICE "services/" NAME "/"

#define ENV "`env: {KEY: \"value\"}`"
#define SECRET "run `ployzctl secret set NS/db`, and write `env: {KEY: {secret: db}}`"
#define FILES "`files: {/etc/app.conf: \"text\"}`"
#define PORTS "`ports: {http: {port: 8080}}`"
#define PUBLISH "`publish: [{port: http, host_port: 80}]`"
#define ROUTES "`routes: [{http: {port: http, hosts: [example.com]}}]`"
#define READY "`ready: {http: {port: http, path: /health}}` or `ready: {exec: [/bin/check]}`"
#define MOUNTS "`mounts: [{volume: data, target: /data}]`"
#define RESOURCES "`resources: {cpus: 0.5, memory: 512M}`"
#define PLACEMENT "`placement: {labels: {disk: ssd}}`"
#define NETWORKS                                                                         \
	"remove it: services in a namespace reach each other by name; to allow another " \
	"namespace to connect, write `reachable_from: [blog]`"

struct hint {
	const char *path;
	const char *text;
};

/* Hints for unknown keys. */
static const struct hint keys[] = {
	{ "version", "remove it: a manifest has no version" },
	{ "name", "`name` is called `namespace` here" },
	{ "(" SERVICE ")?x-ployz", "it is for Compose files; write its keys in its place" },
	{ "(" SERVICE ")?(networks|links|external_links)", NETWORKS },
	{ "(" SERVICE ")?secrets", SECRET " in the service" },
	{ "(" SERVICE ")?configs", "write " FILES " in the service" },
	{ "(" SERVICE ")?(include|extends|profiles)",
	  "remove it: all services of a namespace must be fully defined in one manifest" },
	{ "volumes/" NAME "/(external|name|driver_opts|labels)",
	  "remove it: a deploy creates and names the volume" },
	{ SERVICE "environment", "`environment` is called `env` here: write " ENV },
	{ SERVICE "env_file", "write " ENV "; for a secret, " SECRET },
	{ SERVICE "build", "build the image first, and write `image: app:1`" },
	{ SERVICE "(cmd|args)", "write `command: [/bin/app, --flag]`" },
	{ SERVICE "(expose|port)", "write " PORTS },
	{ SERVICE "volumes", "a service's `volumes` key is called `mounts` here: write " MOUNTS
			     ", and declare `data` under the top-level `volumes` key" },
	{ SERVICE "volumes_from", "write " MOUNTS " in both services" },
	{ SERVICE "tmpfs", "write `mounts: [{tmpfs: 64M, target: /tmp}]`" },
	{ SERVICE "mounts" ITEM "/(type|source)", "write " MOUNTS },
	{ SERVICE "healthcheck", "`healthcheck` is called `ready` here: write " READY },
	{ SERVICE "ready/test", "write " READY },
	{ SERVICE "deploy", "write `replicas: 2`, " RESOURCES " or " PLACEMENT " in the service" },
	{ SERVICE "scale", "`scale` is called `replicas` here" },
	{ SERVICE "(cpus|cpu_.*|mem_.*|memory|resources/limits|resources/reservations)",
	  "write " RESOURCES },
	{ SERVICE "pids_limit", "write `resources: {pids: 512}`" },
	{ SERVICE "ulimits", "write `resources: {ulimits: {nofile: 4096}}`" },
	{ SERVICE "shm_size", "write `resources: {shm_size: 256M}`" },
	{ SERVICE "logging", "run `ployzctl logs` to see the output; to limit the log size, write "
			     "`resources: {log: 10M}`" },
	{ SERVICE "(platform|(place|placement)/constraints)",
	  "to choose machines, write " PLACEMENT },
	{ SERVICE "ports/" NAME "/(target|published)", "write " PORTS " and " PUBLISH },
	{ SERVICE "routes" ITEM "/(host|hosts|port|path)", "write " ROUTES },
	{ SERVICE "routes" ITEM "/(http/)?(tls|https|ssl)",
	  "write `routes: [{http: {port: http, hosts: [example.com], tls: auto}}]`" },
	{ SERVICE "network_mode", "remove it, or write `host_network: true` or `network: none`" },
	{ SERVICE "pull_policy", "`pull_policy` is called `pull` here" },
	{ SERVICE "stop_grace_period", "`stop_grace_period` is called `stop_grace` here" },
	{ SERVICE "container_name", "remove it, or write `aliases: [my_db]`" },
	{ SERVICE "(dns|dns_.*)",
	  "remove it: containers use their machine's resolver; see dnsd(8)" },
	{ SERVICE "(stdin_open|security_opt|pid|ipc)",
	  "remove it: a manifest has no such setting" },
	{ NULL, NULL },
};

/* Hints for values that are missing or have the wrong type. */
static const struct hint shapes[] = {
	{ "namespace", "write `namespace: shop`" },
	{ "services(/" NAME ")?", "write `services: {web: {image: app:1}}`" },
	{ "volumes(/" NAME ")?", "write `volumes: {data: {}}`" },
	{ "volumes/" NAME "/driver", "remove it to use the machine's default" },
	{ SERVICE "image", "write `image: app:1`" },
	{ SERVICE "env", "write " ENV },
	{ SERVICE "files", "write " FILES },
	{ SERVICE "ports",
	  "write " PORTS "; to expose the port outside the cluster, add " ROUTES " or " PUBLISH },
	{ SERVICE "ports/" NAME, "write " PORTS },
	{ SERVICE "publish" ITEM "(/port)?", "write " PORTS " and " PUBLISH },
	{ SERVICE "routes" ITEM "(/http(/port|/hosts)?)?", "write " PORTS " and " ROUTES },
	{ SERVICE "routes" ITEM "/http/auth",
	  "store the passwords as a secret, and give its name as {secret: NAME}" },
	{ SERVICE "routes" ITEM "/tcp(/port)?",
	  "write `ports: {db: {port: 5432}}` and `routes: [{tcp: {port: db, listen: 5432}}]`" },
	{ SERVICE "ready(/http(/port)?)?", "write " READY },
	{ SERVICE "ready/tcp(/port)?", "write " PORTS " and `ready: {tcp: {port: http}}`" },
	{ SERVICE "mounts" ITEM, "write " MOUNTS },
	{ SERVICE "resources(/cpus)?", "write " RESOURCES },
	{ SERVICE "(place|placement)(/labels)?", "write " PLACEMENT },
	{ SERVICE "labels", "write `labels: {key: \"value\"}`" },
	{ SERVICE "sysctls", "write `sysctls: {net.core.somaxconn: \"1024\"}`" },
	{ SERVICE "depends_on",
	  "write `depends_on: [db]`; a deploy waits until the listed services are ready" },
	{ SERVICE "pre_deploy", "write `pre_deploy: {command: [/bin/migrate]}`" },
	{ SERVICE "rehearsal_test", "write `rehearsal_test: {command: [/bin/smoke-test]}`" },
	{ SERVICE "schedule", "write `schedule: \"0 3 * * *\"` or `schedule: {every: 5m}`" },
	{ NULL, NULL },
};

/* Each pattern is compiled once, and kept until the program ends. */
static const regex_t *compiled(const char *pattern)
{
	static struct map patterns;
	regex_t *regex = map_get(&patterns, pattern);
	_cleanup_free_ char *whole = NULL;

	if (regex)
		return regex;
	whole = xasprintf("^(%s)$", pattern);
	regex = xmalloc(sizeof(*regex));
	/* The patterns are constant and valid. */
	if (regcomp(regex, whole, REG_EXTENDED | REG_NOSUB) != 0)
		mem_exhausted();
	map_put(&patterns, pattern, regex);
	return regex;
}

static bool matches(const char *pattern, const char *path)
{
	_cleanup_free_ char *slashed = xstrdup(path);

	for (char *dot = slashed; (dot = strchr(dot, '.'));)
		*dot = '/';
	return regexec(compiled(pattern), slashed, 0, NULL, 0) == 0;
}

static char *hint_of(const struct hint *hints, const char *path)
{
	while (hints->path && !matches(hints->path, path))
		hints++;
	return xstrdup(hints->text);
}

/* Returns the value converted to the expected type, or NULL if there is no conversion. */
static json_t *reshaped(const json_t *value, const char *path)
{
	const char *text =
		json_string_length(value) > COMMAND_MAX ? "..." : json_string_value(value);

	if (text && matches(SERVICE "(command|ready/exec|(pre_deploy|rehearsal_test)/command)", path))
		return json_pack("[sss]", "/bin/sh", "-c", text);
	/* Do not wrap a bare program name in a shell, because the shell would not pass `command` to
	 * the program. */
	if (text && matches(SERVICE "entrypoint", path))
		return strchr(text, ' ') ? json_pack("[sss]", "/bin/sh", "-c", text)
					 : json_pack("[s]", text);
	return NULL;
}

static char *shape_hint(const json_t *given, const char *path)
{
	_cleanup_json_ json_t *value = reshaped(given, path);
	_cleanup_free_ char *text = value ? json_text(value) : NULL;

	return text ? xasprintf("write `%s`", text) : hint_of(shapes, path);
}

void manifest_hint(const json_t *value, struct failure *failure)
{
	if (!failure->path || failure->hint)
		return;
	if (!codec_is_unknown_key(failure)) {
		failure->hint = shape_hint(value, failure->path);
		return;
	}
	failure->hint = hint_of(keys, failure->path);
	/* The key is not a typo, so drop the misleading suggestion of a similar key. */
	if (failure->hint)
		failure->message[strlen(CODEC_UNKNOWN_KEY)] = '\0';
}

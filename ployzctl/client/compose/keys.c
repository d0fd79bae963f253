/* Lists every key of the Compose specification with its shape and its fate, and holds a project
 * against that list. ployz-compose(5) is generated from it. */
#include "ployzctl/client/compose/compose.h"

#include "lib/codec/text.h"

#define KEYS_MAX 128 /* in one table */

enum shape {
	SHAPE_ANY,
	SHAPE_TEXT,
	SHAPE_FLAG,
	SHAPE_TEXTS,   /* a list of scalars */
	SHAPE_PAIRS,   /* a map of scalars */
	SHAPE_LIST,    /* of anything */
	SHAPE_OBJECT,  /* a map with the keys of `inner`, or with any if that is NULL */
	SHAPE_OBJECTS, /* a list of such maps */
	SHAPE_NAMED,   /* a map of such maps */
};
enum fate { FATE_READ, FATE_COPIED, FATE_IDLE, FATE_LOST, FATE_REFUSED, FATE_NEEDED };

struct key {
	const char *name;
	enum shape shape;
	enum fate fate;
	/* The path in the manifest, the end of the message, or how a key that is read differs from
	 * Compose. */
	const char *text;
	const struct key *inner;
};

#define READ(name, shape, ...) { name, SHAPE_##shape, FATE_READ, "" __VA_ARGS__, NULL }
#define INNER(name, shape, inner, ...) { name, SHAPE_##shape, FATE_READ, "" __VA_ARGS__, inner }
#define COPY(name, shape, path) { name, SHAPE_##shape, FATE_COPIED, path, NULL }
#define IDLE(name, why) { name, SHAPE_ANY, FATE_IDLE, why, NULL }
#define LOST(name, why) { name, SHAPE_ANY, FATE_LOST, why, NULL }
#define REFUSE(name, why) { name, SHAPE_ANY, FATE_REFUSED, why, NULL }
#define NEEDED(name, why) { name, SHAPE_FLAG, FATE_NEEDED, why, NULL } /* refused if false */
#define END { .name = NULL }

#define ADDRESSES "Ployz assigns the addresses; use the service's name"
#define ONE_NETWORK "the namespace is the network"
#define RESOLVER "containers use the cluster's resolver, which forwards to that of their machine"
#define ONLY_CPUS "only `cpus` limits the processor; write that instead"
#define ENGINE "the engine's default applies"
#define NO_SETTING "a manifest has no such setting; remove it"
#define OWN_SPACES "each container has its own; remove it"
#define BY_HAND "build the image yourself, and write `image` without `build`"
#define BY_NAME "name each device, as in `devices: [/dev/NAME]`, or write `gpus: all`"
#define DEPLOYS "a deploy commits all services at once, or none"

#define AS_FILES "become the manifest's `files`, by default with mode 0444"
#define OWN_KEYS "sets keys of ployz-manifest(5)"
#define LOCAL_ONLY                                                                       \
	"refused, except the driver `local`\n"                                           \
	"Its option `o: bind` is an absolute path, and `type: tmpfs` is a tmpfs of one " \
	"container."
#define RESOLVES                                                                          \
	"as in Compose; the names resolve in the namespace\n"                             \
	"So do the service's original name, each container's host name, `shop-db-1` and " \
	"`db.shop_default`."
#define AS_CPU_LIMIT "become the manifest's `resources/cpu_limit`"
#define AS_ENV "become the manifest's `env`; variables are stored as secrets"
#define AS_CDI                                                           \
	"becomes CDI names in `devices`, such as `nvidia.com/gpu=all`\n" \
	"A `count` of 2 means the GPUs 0 and 1."
#define AS_LABELS                                                                               \
	"become the manifest's `labels`; one with a variable's value is left out, with a "      \
	"warning\n"                                                                             \
	"Labels for Traefik or caddy-docker-proxy, and the variable `VIRTUAL_HOST`, become "    \
	"routes with hosts, paths, certificates, allowed networks, and Traefik's `sticky` and " \
	"`compress`. The proxy is left out, with a warning if the project builds it. Other "    \
	"rules are refused until `x-ployz` has `routes`. A DNS challenge or a wildcard gets a " \
	"warning."
#define RESERVED "reserved if there is also a limit; otherwise no effect, with a warning"

static const struct key build_keys[] = {
	READ("additional_contexts", PAIRS),
	READ("args", PAIRS),
	READ("cache_from", TEXTS),
	READ("cache_to", TEXTS),
	READ("context", TEXT),
	READ("dockerfile", TEXT),
	READ("dockerfile_inline", TEXT),
	REFUSE("entitlements", BY_HAND),
	READ("extra_hosts", TEXTS),
	IDLE("isolation", "it is for Windows"),
	READ("labels", PAIRS),
	READ("network", TEXT),
	READ("no_cache", FLAG),
	READ("no_cache_filter", ANY),
	IDLE("platforms", "the image is built for `platform`, or for the machine that receives it"),
	REFUSE("privileged", BY_HAND),
	IDLE("provenance", "the image goes to no registry"),
	READ("pull", FLAG),
	IDLE("sbom", "the image goes to no registry"),
	INNER("secrets", OBJECTS, NULL),
	READ("shm_size", TEXT),
	READ("ssh", PAIRS),
	IDLE("tags", "the image is named after its content"),
	READ("target", TEXT),
	LOST("ulimits", ENGINE),
	END,
};

static const struct key limit_keys[] = {
	COPY("cpus", TEXT, "resources/cpu_limit"),
	COPY("memory", TEXT, "resources/memory_limit"),
	COPY("pids", TEXT, "resources/pids"),
	END,
};
static const struct key request_keys[] = {
	READ("capabilities", TEXTS),
	READ("count", TEXT),
	READ("device_ids", TEXTS),
	READ("driver", TEXT),
	LOST("options", "the device's CDI file has its settings"),
	END,
};
static const struct key reservation_keys[] = {
	READ("cpus", TEXT, RESERVED),
	READ("memory", TEXT, RESERVED),
	INNER("devices", OBJECTS, request_keys, AS_CDI),
	REFUSE("generic_resources", BY_NAME),
	END,
};
static const struct key restart_keys[] = {
	READ("condition", TEXT, "becomes the manifest's `restart`"),
	IDLE("delay", ENGINE),
	IDLE("max_attempts", "restarts are not limited"),
	IDLE("window", ENGINE),
	END,
};
static const struct key update_keys[] = {
	READ("order", TEXT, "becomes the manifest's `update`"),
	IDLE("delay", DEPLOYS),
	IDLE("failure_action", DEPLOYS),
	IDLE("monitor", DEPLOYS),
	IDLE("parallelism", DEPLOYS),
	IDLE("max_failure_ratio", DEPLOYS),
	END,
};
static const struct key placement_keys[] = {
	READ("constraints", TEXTS,
	     "only `node.hostname ==` and `node.labels.KEY ==` select machines"),
	IDLE("preferences", "replicas are spread over zones and machines"),
	LOST("max_replicas_per_node", "replicas are spread, but may share a machine"),
	END,
};
static const struct key resource_keys[] = {
	INNER("limits", OBJECT, limit_keys),
	INNER("reservations", OBJECT, reservation_keys),
	END,
};
static const struct key deploy_keys[] = {
	IDLE("endpoint_mode", "a name resolves to the ready instances"),
	READ("labels", PAIRS, "used only for a proxy's routes"),
	READ("mode", TEXT, "`global` sets `replicas`, and a job mode sets `once`"),
	INNER("placement", OBJECT, placement_keys),
	COPY("replicas", TEXT, "replicas"),
	INNER("resources", OBJECT, resource_keys),
	INNER("restart_policy", OBJECT, restart_keys),
	IDLE("rollback_config", DEPLOYS),
	INNER("update_config", OBJECT, update_keys),
	END,
};

static const struct key health_keys[] = {
	READ("disable", FLAG),	    READ("interval", TEXT),
	READ("retries", TEXT),	    IDLE("start_interval", "the first probes are frequent anyway"),
	READ("start_period", TEXT), READ("test", TEXTS),
	READ("timeout", TEXT),	    END,
};
static const struct key port_keys[] = {
	IDLE("app_protocol", "it is a comment"),
	READ("host_ip", TEXT),
	READ("mode", TEXT),
	IDLE("name", "it is a comment"),
	READ("protocol", TEXT),
	READ("published", TEXT),
	READ("target", TEXT),
	END,
};
static const struct key bind_keys[] = {
	READ("create_host_path", FLAG),
	LOST("propagation", "what is mounted below the path later is not shared"),
	REFUSE("recursive", NO_SETTING),
	IDLE("selinux", "Ployz sets no labels"),
	END,
};
static const struct key mounted_keys[] = {
	IDLE("labels", "Ployz sets the labels of its volumes"),
	LOST("nocopy", "a new volume gets the image's files"),
	REFUSE("subpath", "a volume is mounted whole; give that directory its own volume"),
	END,
};
static const struct key tmpfs_keys[] = { READ("mode", TEXT), READ("size", TEXT), END };
static const struct key mount_keys[] = {
	INNER("bind", OBJECT, bind_keys),
	IDLE("consistency", "it is for macOS"),
	REFUSE("image", "an image cannot be mounted; copy its files in the Dockerfile"),
	READ("read_only", FLAG),
	READ("source", TEXT),
	READ("target", TEXT),
	INNER("tmpfs", OBJECT, tmpfs_keys),
	READ("type", TEXT),
	INNER("volume", OBJECT, mounted_keys),
	END,
};
static const struct key grant_keys[] = {
	READ("gid", TEXT),    READ("mode", TEXT), READ("source", TEXT),
	READ("target", TEXT), READ("uid", TEXT),  END,
};
static const struct key dependency_keys[] = {
	READ("condition", TEXT,
	     "`service_started` waits for readiness too, for at most 30 seconds"),
	READ("required", FLAG),
	READ("restart", FLAG,
	     "`true` always replaces the dependent with its dependency, and `false` does not"),
	END,
};
static const struct key env_file_keys[] = {
	READ("format", TEXT),
	READ("path", TEXT),
	READ("required", FLAG),
	END,
};
static const struct key logging_keys[] = {
	READ("driver", TEXT, "any but `json-file` and `local` has no effect, with a warning"),
	READ("options", PAIRS, "only `max-size` and `max-file` count; they set `resources/log`"),
	END
};
static const struct key attachment_keys[] = {
	READ("aliases", TEXTS),
	IDLE("driver_opts", ONE_NETWORK),
	IDLE("gw_priority", ONE_NETWORK),
	IDLE("interface_name", ONE_NETWORK),
	LOST("ipv4_address", ADDRESSES),
	LOST("ipv6_address", ADDRESSES),
	LOST("link_local_ips", ADDRESSES),
	LOST("mac_address", ADDRESSES),
	IDLE("priority", ONE_NETWORK),
	NEEDED("use_service_name_alias",
	       "a service always has its name, but only in its own namespace; remove the key"),
	END,
};

static const struct key service_keys[] = {
	IDLE("annotations", "they are not passed to the runtime"),
	IDLE("attach", "a deploy shows no logs"),
	REFUSE("blkio_config", NO_SETTING),
	INNER("build", OBJECT, build_keys,
	      "builds the image `localhost/ployz/NS/SERVICE:ID`\n"
	      "With `args` or `target`, the name ends in `SERVICE--argsHASH_HASH:ID`. In your "
	      "engine, the image also gets the name in `image`."),
	COPY("cap_add", TEXTS, "cap_add"),
	COPY("cap_drop", TEXTS, "cap_drop"),
	REFUSE("cgroup", OWN_SPACES),
	REFUSE("cgroup_parent", NO_SETTING),
	COPY("command", TEXTS, "command"),
	INNER("configs", OBJECTS, grant_keys, AS_FILES),
	READ("container_name", TEXT, RESOLVES),
	IDLE("cpu_count", "it is for Windows"),
	IDLE("cpu_percent", "it is for Windows"),
	READ("cpu_period", TEXT, AS_CPU_LIMIT),
	READ("cpu_quota", TEXT, AS_CPU_LIMIT),
	REFUSE("cpu_rt_period", ONLY_CPUS),
	REFUSE("cpu_rt_runtime", ONLY_CPUS),
	LOST("cpu_shares", ENGINE),
	COPY("cpus", TEXT, "resources/cpu_limit"),
	REFUSE("cpuset", ONLY_CPUS),
	REFUSE("credential_spec", NO_SETTING),
	INNER("depends_on", NAMED, dependency_keys,
	      "becomes `depends_on`, `depends_on_start`, `once`, `replace_with` and "
	      "`follow_addresses`"),
	INNER("deploy", OBJECT, deploy_keys),
	IDLE("develop", "it is for `docker compose watch`"),
	REFUSE("device_cgroup_rules", BY_NAME),
	READ("devices", LIST, "as in Compose, if the policy allows it"),
	LOST("dns", RESOLVER),
	LOST("dns_opt", RESOLVER),
	LOST("dns_search", RESOLVER),
	READ("domainname", TEXT, RESOLVES),
	COPY("entrypoint", TEXTS, "entrypoint"),
	INNER("env_file", OBJECTS, env_file_keys, AS_ENV),
	READ("environment", PAIRS, AS_ENV),
	READ("expose", ANY,
	     "becomes the manifest's `check_ports`; services reach each other on every port"),
	READ("extends", ANY),
	REFUSE("external_links", "remove it, and use the name SERVICE.NAMESPACE.ployz.internal"),
	COPY("extra_hosts", TEXTS, "extra_hosts"),
	INNER("gpus", OBJECTS, request_keys, AS_CDI),
	COPY("group_add", TEXTS, "group_add"),
	INNER("healthcheck", OBJECT, health_keys, "becomes the manifest's `ready`"),
	READ("hostname", TEXT, RESOLVES),
	READ("image", TEXT),
	COPY("init", FLAG, "init"),
	REFUSE("ipc", "each container has its own; remove it, and set `shm_size` if needed"),
	IDLE("isolation", "it is for Windows"),
	INNER("label_file", OBJECTS, env_file_keys, AS_LABELS),
	READ("labels", PAIRS, AS_LABELS),
	READ("links", TEXTS, RESOLVES),
	INNER("logging", OBJECT, logging_keys),
	LOST("mac_address", ADDRESSES),
	COPY("mem_limit", TEXT, "resources/memory_limit"),
	READ("mem_reservation", TEXT, RESERVED),
	LOST("mem_swappiness", ENGINE),
	LOST("memswap_limit", "only `mem_limit` limits the memory"),
	REFUSE("models", "run the model as a service"),
	READ("network_mode", TEXT,
	     "refused, except `bridge`, `default`, `none` and `host`, which needs a policy"),
	INNER("networks", NAMED, attachment_keys, "all services share one network"),
	REFUSE("oom_kill_disable", "a machine without memory kills containers first; remove it"),
	LOST("oom_score_adj", "a machine without memory kills containers first"),
	REFUSE("pid", OWN_SPACES),
	COPY("pids_limit", TEXT, "resources/pids"),
	READ("platform", TEXT, "applies only to a build"),
	INNER("ports", OBJECTS, port_keys,
	      "`3000:3000` becomes a tcp route, which every machine serves\n"
	      "The service sees the gateway's address. Port 80 becomes the default route, which "
	      "waits an hour for an answer. Port 443 becomes the default route for TLS, which is "
	      "passed through. A cluster has one of each, and `mode: host` does not change them.\n"
	      "A port is published only on the service's machine if it has an address, UDP, "
	      "`mode: host` or the target 22, or belongs to a mail server. IPv6 then needs an "
	      "entry such as `[::]:993:993`, whose visitors get a private address. A well-known "
	      "port of a database is published on loopback, with a warning; `0.0.0.0:5432:5432` "
	      "opens it.\n"
	      "Port 53 needs the machine's own address, as in `192.0.2.1:53:53/udp`, because the "
	      "resolver has that port on the containers' bridge. A port without a published "
	      "number is not published, with a warning."),
	REFUSE("post_start", "run the command from `entrypoint`, or as a service that runs once"),
	REFUSE("pre_start", "write `" COMPOSE_OWN ": {pre_deploy: {command: [...]}}`"),
	REFUSE("pre_stop", "let the process do this when it gets `stop_signal`"),
	COPY("privileged", FLAG, "privileged"),
	READ("profiles", TEXTS),
	REFUSE("provider", "a service needs `image` or `build`"),
	READ("pull_policy", TEXT,
	     "becomes the manifest's `pull`; a period such as `daily` means every deploy"),
	IDLE("pull_refresh_after", "images are pulled only by a deploy"),
	COPY("read_only", FLAG, "read_only"),
	READ("restart", TEXT,
	     "as in Compose, but the number in `on-failure:N` has no effect\n"
	     "Without the key, a service is restarted after a crash or a reboot."),
	REFUSE("runtime", "remove the key; for a GPU write `gpus: all`, or else make it the "
			  "engine's default runtime"),
	COPY("scale", TEXT, "replicas"),
	INNER("secrets", OBJECTS, grant_keys, AS_FILES),
	READ("security_opt", TEXTS,
	     "a profile is refused, and `unconfined` has no effect, with a warning\n"
	     "`no-new-privileges` is the default."),
	COPY("shm_size", TEXT, "resources/shm_size"),
	IDLE("stdin_open", "a service has no input"),
	COPY("stop_grace_period", TEXT, "stop_grace"),
	COPY("stop_signal", TEXT, "stop_signal"),
	REFUSE("storage_opt", NO_SETTING),
	COPY("sysctls", PAIRS, "sysctls"),
	READ("tmpfs", TEXTS, "every tmpfs has 1 GiB by default"),
	COPY("tty", FLAG, "tty"),
	COPY("ulimits", OBJECT, "resources/ulimits"),
	REFUSE("umask", "call `umask` in the command or the entry point"),
	REFUSE("use_api_socket", "bind /var/run/docker.sock under `volumes`"),
	COPY("user", TEXT, "user"),
	REFUSE("userns_mode", NO_SETTING),
	REFUSE("uts", OWN_SPACES),
	INNER("volumes", OBJECTS, mount_keys,
	      "a named volume is on one machine, and is `colocated` if several services write to "
	      "it\n"
	      "An absolute path needs a policy, is on the service's machine, and never moves. "
	      "/etc/localtime and /etc/timezone are not mounted; set `TZ`. An unknown option, "
	      "such as `roz`, is ignored with a warning.\n"
	      "A relative path of a file, or of a directory with files, becomes read-only `files` "
	      "of up to 192 KiB, without `.git`. A change replaces the instances. Keys and env "
	      "files become secrets. So does a file that others may not read, which keeps its "
	      "owner. An unchanged file keeps its committed owner and mode.\n"
	      "A relative path of an empty or absent directory becomes the volume `dir-PATH`. "
	      "Once the cluster has that volume, the directory is not read; exchange files with "
	      "ployzctl `cp`. A relative path that is larger, or writable with binary files or "
	      "only subdirectories, is refused with the command that imports it."),
	READ("volumes_from", TEXTS),
	COPY("working_dir", TEXT, "working_dir"),
	READ("x-caddy", ANY, "refused: write `routes` in `x-ployz`"),
	COPY("x-machines", ANY, "placement/machines"),
	READ("x-ployz", OBJECT, OWN_KEYS),
	READ("x-ports", TEXTS,
	     "Uncloud's ports\n"
	     "`HOST:PORT[/http|/https]` becomes an http route. Other entries are read like "
	     "`ports`, where `@host` means `mode: host`."),
	REFUSE("x-pre_deploy", "write `" COMPOSE_OWN ": {pre_deploy: {command: [...]}}`"),
	END,
};

static const struct key volume_keys[] = {
	READ("driver", TEXT, LOCAL_ONLY),
	READ("driver_opts", PAIRS, LOCAL_ONLY),
	READ("external", ANY, "the volume must be adopted first"),
	IDLE("labels", "Ployz sets the labels of its volumes"),
	READ("name", TEXT, "a change is refused"),
	READ("x-ployz", OBJECT, OWN_KEYS),
	END,
};
static const struct key own_network_keys[] = {
	READ("internal", FLAG, "`false` opens an internal network"), END
};
static const struct key network_keys[] = {
	IDLE("attachable", ONE_NETWORK),
	READ("driver", TEXT, "refused, except `bridge` and `overlay`"),
	IDLE("driver_opts", ONE_NETWORK),
	IDLE("enable_ipv4", ONE_NETWORK),
	LOST("enable_ipv6", "containers have only IPv4"),
	LOST("external", "other projects connect only through routes, or with `reachable_from`"),
	READ("internal", FLAG, "a service with only such networks cannot connect to the outside"),
	INNER("x-ployz", OBJECT, own_network_keys, "see below"),
	LOST("ipam", ADDRESSES),
	IDLE("labels", ONE_NETWORK),
	IDLE("name", ONE_NETWORK),
	END,
};
static const struct key content_keys[] = {
	READ("content", TEXT),
	REFUSE("driver", "write `file` or `environment`"),
	REFUSE("driver_opts", "write `file` or `environment`"),
	READ("environment", TEXT),
	READ("external", ANY, "the value comes from ployzctl `secret set`"),
	READ("file", TEXT,
	     "stored byte for byte\n"
	     "A secret's file of one line with a byte order mark or a carriage return is stored "
	     "as UTF-8, without these and its line end."),
	IDLE("labels", "files have none"),
	READ("name", TEXT),
	REFUSE("template_driver", "write the content with ${VARIABLES}"),
	END,
};
static const struct key include_keys[] = {
	READ("env_file", TEXTS),
	READ("path", TEXTS),
	READ("project_directory", TEXT),
	END,
};
static const struct key project_keys[] = {
	READ("$schema", TEXT, "no effect"),
	INNER("configs", NAMED, content_keys, AS_FILES),
	INNER("include", OBJECTS, include_keys),
	REFUSE("jobs", "move a scheduled job to `services`, with `" COMPOSE_OWN
		       ": {schedule: CRON}` in place of its `triggers`; start any other like "
		       "`ployzctl run shop/web -- COMMAND`"),
	REFUSE("models", "run the model as a service"),
	READ("name", TEXT, "the namespace"),
	INNER("networks", NAMED, network_keys,
	      "become one network without multicast, with a warning if there were several\n"
	      "A warning also names each use of a fixed address."),
	INNER("secrets", NAMED, content_keys, AS_FILES),
	INNER("services", NAMED, service_keys,
	      "as in Compose\n"
	      "In names, `_` and `.` become `-`, and capitals become lower case."),
	IDLE("version", "it is obsolete"),
	INNER("volumes", NAMED, volume_keys),
	READ("x-ployz", OBJECT, OWN_KEYS),
	END,
};

static const struct {
	unsigned types; /* enum node_type */
	enum shape item;
	const char *name;
} shapes[] = {
	[SHAPE_ANY] = { NODE_SCALAR | NODE_LIST | NODE_MAP, SHAPE_ANY, "" },
	[SHAPE_TEXT] = { NODE_SCALAR, SHAPE_ANY,
			 "one value; put it in quotes if it has a colon or a bracket" },
	[SHAPE_FLAG] = { NODE_SCALAR, SHAPE_ANY, "true or false" },
	[SHAPE_TEXTS] = { NODE_LIST, SHAPE_TEXT, "a list; write [first, second]" },
	[SHAPE_PAIRS] = { NODE_MAP, SHAPE_TEXT, "a map; write `NAME: value` on indented lines" },
	[SHAPE_LIST] = { NODE_LIST, SHAPE_ANY, "a list; write [first, second]" },
	[SHAPE_OBJECT] = { NODE_MAP, SHAPE_ANY, "a map; write `key: value` on indented lines" },
	[SHAPE_OBJECTS] = { NODE_LIST, SHAPE_OBJECT, "a list; begin each item with `- `" },
	[SHAPE_NAMED] = { NODE_MAP, SHAPE_OBJECT, "a map; write `NAME:` on indented lines" },
};

/* Other tools own the other `x-` keys, but a misspelt `x-ployz` would lose its settings. */
static void check_unknown(struct compose *c, struct node *member, const struct key *keys)
{
	const char *names[KEYS_MAX] = { NULL }, *nearest = NULL;
	const char *odd = text_invisible(member->key, SIZE_MAX);
	const bool extension = str_starts(member->key, "x-");

	if (extension && strncasecmp(member->key, COMPOSE_OWN, strlen("x-plo")) != 0) {
		if (keys == service_keys)
			compose_note(c, member, "`%s` has no effect: it is for another tool",
				     member->key);
		return;
	}
	if (extension && keys == project_keys && strlen(member->key) > strlen(COMPOSE_OWN) + 1)
		return;
	for (size_t i = 0; keys[i].name; i++)
		names[i] = keys[i].name;
	nearest = c->errors.count < COMPOSE_ERRORS_MAX ? str_nearest(member->key, names) : NULL;
	if (odd)
		compose_error(c, member, "the key `%s` has %s; remove that", member->key, odd);
	else if (nearest)
		compose_error(c, member, "unknown key `%s` (did you mean `%s`?)", member->key,
			      nearest);
	else if (streq(member->key, "restart_after"))
		compose_error(c, member,
			      "unknown key `restart_after`; write `" COMPOSE_OWN
			      ": {ready: {restart_after: DURATION}}` in the service");
	else
		compose_error(
			c, member,
			"unknown key `%s`; check its indentation, or if it is a manifest's key, "
			"write it under `" COMPOSE_OWN "`",
			member->key);
	member->tag = NODE_RESET;
}

static void check_members(struct compose *c, const struct node *map, const struct key *keys);

static void check_shape(struct compose *c, struct node *node, enum shape shape,
			const struct key *key)
{
	const char *odd = NULL;

	if (shape == SHAPE_ANY || (node_is_null(node) && node->key))
		return;
	if (!(node->type & shapes[shape].types) || node_is_null(node) ||
	    (shape == SHAPE_FLAG && node_boolean(node) < 0)) {
		odd = text_invisible(node->text, SIZE_MAX);
		compose_error(c, node, "%s`%s`%s%s%s must be %s", node->key ? "" : "an item of ",
			      node->key ?: key->name, odd ? " has " : "", odd ?: "",
			      odd ? ", and" : "", shapes[shape].name);
		node->tag = NODE_RESET;
	} else if (shape == SHAPE_OBJECT && key->inner) {
		check_members(c, node, key->inner);
	} else {
		NODE_EACH (item, node)
			check_shape(c, item, shapes[shape].item, key);
	}
}

static bool is_off(const struct node *node)
{
	return node_is_null(node) || (!node->count && !*node->text) || node_boolean(node) == 0 ||
	       streq(node->text, "private");
}

static void check_members(struct compose *c, const struct node *map, const struct key *keys)
{
	NODE_EACH (member, map) {
		const struct key *key = keys;

		while (key->name && !streq(key->name, member->key))
			key++;
		if (!key->name)
			check_unknown(c, member, keys);
		else if (key->fate == FATE_IDLE)
			compose_note(c, member, "`%s` has no effect: %s", key->name, key->text);
		else if (key->fate == FATE_LOST && !is_off(member))
			compose_warn(c, member, "`%s` has no effect: %s", key->name, key->text);
		else if ((key->fate == FATE_REFUSED && !is_off(member)) ||
			 (key->fate == FATE_NEEDED && node_boolean(member) == 0))
			compose_error(c, member, "cannot use `%s`: %s", key->name, key->text);
		else
			check_shape(c, member, key->shape, key);
	}
}

void keys_check(struct compose *c)
{
	check_members(c, c->project, project_keys);
	node_prune(c->project);
}

static void copy_members(struct node *to, const struct node *from, const struct key *keys)
{
	for (; from && keys && keys->name; keys++) {
		const struct node *value = compose_at(from, keys->name);

		if (keys->fate == FATE_COPIED && !streq(node_text(value), ""))
			compose_copy(to, keys->text, value);
		else if (keys->shape == SHAPE_OBJECT)
			copy_members(to, value, keys->inner);
	}
}

void keys_copy(const struct compose_service *s)
{
	copy_members(s->to, s->from, service_keys);
}

static char *text_of(const struct key *key)
{
	static const char *const starts[] = {
		[FATE_READ] = "",
		[FATE_IDLE] = "no effect, with a note: ",
		[FATE_LOST] = "no effect, with a warning: ",
		[FATE_REFUSED] = "refused: ",
		[FATE_NEEDED] = "refused if false: ",
	};

	if (key->fate == FATE_COPIED)
		return xasprintf("becomes the manifest's `%s`", key->text);
	return xasprintf("%s%s", starts[key->fate], *key->text ? key->text : "as in Compose");
}

static void list_keys(const struct key *keys, const char *parent, json_t *list)
{
	for (; keys && keys->name; keys++) {
		_cleanup_free_ char *text = text_of(keys);
		_cleanup_free_ char *path =
			xasprintf("%s%s%s", parent, *parent ? "/" : "", keys->name);

		json_array_append_new(list,
				      json_pack("{s:s, s:s, s:s, s:s}", "table", "Compose key",
						"group", parent, "name", keys->name, "text", text));
		list_keys(keys->inner, path, list);
	}
}

void keys_add_reference(json_t *entries)
{
	list_keys(project_keys, "", entries);
}

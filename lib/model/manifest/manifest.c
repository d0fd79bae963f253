/* Defines the manifest schemas, and functions that look up items, apply defaults and compute
 * hashes. */
#include "lib/model/manifest/manifest.h"

#include <errno.h>

#include "lib/base/str.h"

#define MSEC 1000ll
#define SECOND (1000 * MSEC)
#define MINUTE (60 * SECOND)
#define HOUR (60 * MINUTE)
#define DAY (24 * HOUR)
#define UNKNOWN_OF(name) .unknown = offsetof(struct name, unknown)

const char *const protocol_names[] = { "tcp", "udp", NULL };
const char *const update_order_names[] = { "default", "start-first", "stop-first", NULL };
static const char *const overlap_policy_names[] = { "always", "stateless", "http", NULL };
static const char *const restart_policy_names[] = { "unless-stopped", "always", "on-failure", "no",
						    NULL };
const char *const pull_policy_names[] = { "missing", "always", "never", NULL };
static const char *const network_access_names[] = { "open", "internal", "none", NULL };
const char *const traffic_policy_names[] = { "near", "any", NULL };
static const char *const spread_names[] = { "zone", "machine", NULL };
const char *const volume_mode_names[] = { "exclusive", "shared", "colocated", NULL };
const char *const volume_driver_names[] = { "auto", "btrfs", "zfs", "dir", NULL };

static int replicas_decode(const struct codec_value *value, void *at)
{
	const json_t *json = value->json;
	json_int_t n = json_integer_value(json);

	if (streq(json_string_value(json), "global")) {
		*(int64_t *)at = REPLICAS_GLOBAL;
		return 0;
	}
	if (!json_is_integer(json) || n < 0 || n > REPLICAS_MAX)
		return codec_refuse(value, NULL, "must be a whole number from 0 to %d, or `global`",
				    REPLICAS_MAX);
	*(int64_t *)at = n;
	return 0;
}

static json_t *replicas_encode(const void *at)
{
	int64_t n = *(const int64_t *)at;

	return n == REPLICAS_GLOBAL ? json_string("global") : json_integer(n);
}

static void replicas_default(void *at)
{
	*(int64_t *)at = 1;
}

static const struct codec_custom replicas_custom = {
	.type = "int or \"global\"",
	.json_schema = "{\"anyOf\":[{\"type\":\"integer\",\"minimum\":0,\"maximum\":1000},"
		       "{\"const\":\"global\"}]}",
	.size = sizeof(int64_t),
	.decode = replicas_decode,
	.encode = replicas_encode,
	.set_default = replicas_default,
};

/* Accepts a single status (`200`) or a range (`200-399`). */
static int status_decode(const struct codec_value *value, void *at)
{
	const json_t *json = value->json;
	struct status_range *range = at, got = { 0, 0 };
	const char *text = json_string_value(json), *dash = text ? strchr(text, '-') : NULL;
	_cleanup_free_ char *first =
		text ? xstrndup(text, dash ? (size_t)(dash - text) : strlen(text)) : NULL;

	if (json_is_integer(json))
		got.first = got.last = json_integer_value(json);
	else if (!text || int_parse(first, 100, 599, &got.first) < 0 ||
		 int_parse(dash ? dash + 1 : first, 100, 599, &got.last) < 0)
		got.first = 0;
	if (got.first < 100 || got.last > 599 || got.first > got.last)
		return codec_refuse(
			value, NULL,
			"must be an HTTP status such as 200, or a range such as 200-399");
	*range = got;
	return 0;
}

static json_t *status_encode(const void *at)
{
	const struct status_range *range = at;
	_cleanup_free_ char *text = NULL;

	if (range->first == range->last)
		return json_integer(range->first);
	text = xasprintf("%lld-%lld", (long long)range->first, (long long)range->last);
	return json_string(text);
}

static void status_default(void *at)
{
	*(struct status_range *)at = (struct status_range){ 200, 399 };
}

static const struct codec_custom status_custom = {
	.type = "int or \"first-last\"",
	.json_schema = "{\"anyOf\":[{\"type\":\"integer\",\"minimum\":100,\"maximum\":599},"
		       "{\"type\":\"string\","
		       "\"pattern\":\"^0*[1-5][0-9]{2}(-0*[1-5][0-9]{2})?$\"}]}",
	.size = sizeof(struct status_range),
	.decode = status_decode,
	.encode = status_encode,
	.set_default = status_default,
};

static int add_namespace(const struct codec_value *value, void *at)
{
	const char *ns = json_string_value(value->json);
	char ***namespaces = at;

	if (!ns || !name_valid(ns))
		return codec_refuse(value, NULL, "'%s' is not the name of a namespace",
				    ns ? ns : "");
	strv_push_unique(namespaces, xstrdup(ns));
	return 0;
}

/* The length is checked first because decoding takes quadratic time, and because daemons decode a
 * request before they authenticate its sender. */
static int namespaces_decode(const struct codec_value *value, char ***namespaces)
{
	if (json_array_size(value->json) > MANIFEST_MAX_LIST)
		return codec_refuse(value, NULL, "has %zu namespaces, but the limit is %d",
				    json_array_size(value->json), MANIFEST_MAX_LIST);
	return codec_each(value, add_namespace, namespaces);
}

/* Accepts a list of namespaces or the string `all`. */
static int reach_decode(const struct codec_value *value, void *at)
{
	struct reach *reach = at;

	reach->set = true;
	reach->all = streq(json_string_value(value->json), "all");
	if (!json_is_array(value->json) && !reach->all)
		return codec_refuse(value, NULL, "must be a list of namespaces, or `all`");
	return namespaces_decode(value, &reach->namespaces);
}

static json_t *reach_encode(const void *at)
{
	const struct reach *reach = at;
	json_t *list;

	if (!reach->set)
		return NULL;
	if (reach->all)
		return json_string("all");
	list = json_array();
	for (char **ns = reach->namespaces; ns && *ns; ns++)
		json_array_append_new(list, json_string(*ns));
	return list;
}

static void reach_free(void *at)
{
	struct reach *reach = at;

	strv_free(reach->namespaces);
	*reach = (struct reach){ 0 };
}

const struct codec_custom reach_custom = {
	.type = "list of namespaces or \"all\"",
	.json_schema = "{\"anyOf\":[{\"const\":\"all\"},{\"type\":\"array\",\"maxItems\":256,"
		       "\"items\":{\"$ref\":\"#/definitions/name\"}}]}",
	.decode = reach_decode,
	.encode = reach_encode,
	.copy = reach_copy,
	.free = reach_free,
};

void reach_copy(void *to, const void *from)
{
	const struct reach *reach = from;

	*(struct reach *)to =
		(struct reach){ reach->set, reach->all, strv_copy(reach->namespaces) };
}

#define PORT_NUMBER .flags = CODEC_REQUIRED, .min = 1, .max = 65535

static const struct codec_field port_fields[] = {
	FIELD(struct port, port, CODEC_INT, PORT_NUMBER, .note = "port number in the container"),
	FIELD(struct port, protocol, CODEC_ENUM, .flags = CODEC_OMIT, .names = protocol_names),
	FIELD_END,
};
const struct codec_schema port_schema = SCHEMA(port, .keyed = true);

static const struct codec_field publish_fields[] = {
	FIELD(struct publish, port, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of one of the service's ports"),
	FIELD(struct publish, host_port, CODEC_INT, PORT_NUMBER,
	      .note = "port number on the machine"),
	FIELD(struct publish, address, CODEC_STRING,
	      .note = "IP address to bind on the machine; absent: agentd's default address"),
	FIELD_END,
};
const struct codec_schema publish_schema = SCHEMA(publish, UNKNOWN_OF(publish));

static const struct codec_field http_route_fields[] = {
	FIELD(struct http_route, port, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of one of the service's ports"),
	FIELD(struct http_route, hosts, CODEC_STRV, .flags = CODEC_KEEP_EMPTY | CODEC_NOT_NULL,
	      .note = "* is the default route"),
	FIELD(struct http_route, path, CODEC_STRING, .text = "/",
	      .note = "path prefix; /api matches /api and /api/..."),
	FIELD(struct http_route, strip, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "remove the matched prefix from requests"),
	ROUTE_OPTION_FIELDS(struct http_route, options.),
	FIELD_END,
};
static const struct codec_schema http_route_schema = SCHEMA(http_route);

static const struct codec_field tcp_route_fields[] = {
	FIELD(struct tcp_route, port, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of one of the service's ports"),
	FIELD(struct tcp_route, listen, CODEC_INT, PORT_NUMBER,
	      .note = "port number on the gateway"),
	FIELD(struct tcp_route, proxy_protocol, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
static const struct codec_schema tcp_route_schema = SCHEMA(tcp_route);

static const struct codec_field route_spec_fields[] = {
	FIELD(struct route_spec, http, CODEC_POINTER, .schema = &http_route_schema),
	FIELD(struct route_spec, tcp, CODEC_POINTER, .schema = &tcp_route_schema),
	FIELD_END,
};
const struct codec_schema route_spec_schema = SCHEMA(route_spec, UNKNOWN_OF(route_spec));

static const struct codec_field ready_http_fields[] = {
	FIELD(struct ready_http, port, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of one of the service's ports"),
	FIELD(struct ready_http, path, CODEC_STRING, .text = "/"),
	FIELD(struct ready_http, host, CODEC_STRING, .note = "the Host header"),
	FIELD(struct ready_http, status, CODEC_CUSTOM, .custom = &status_custom,
	      .note = "default 200-399"),
	FIELD_END,
};
static const struct codec_schema ready_http_schema = SCHEMA(ready_http);

static const struct codec_field ready_tcp_fields[] = {
	FIELD(struct ready_tcp, port, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of one of the service's ports"),
	FIELD_END,
};
static const struct codec_schema ready_tcp_schema = SCHEMA(ready_tcp);

static const struct codec_field ready_fields[] = {
	FIELD(struct ready, http, CODEC_POINTER, .schema = &ready_http_schema),
	FIELD(struct ready, tcp, CODEC_POINTER, .schema = &ready_tcp_schema),
	FIELD(struct ready, exec, CODEC_STRV, .note = "a command that must exit with status 0"),
	FIELD(struct ready, running, CODEC_DURATION, .flags = CODEC_OMIT, .min = 0, .max = HOUR,
	      .note = "minimum uptime of the process"),
	FIELD(struct ready, interval, CODEC_DURATION, .min = 100 * MSEC, .max = HOUR,
	      .initial = SECOND),
	FIELD(struct ready, timeout, CODEC_DURATION, .min = 10 * MSEC, .max = HOUR,
	      .initial = 5 * SECOND),
	FIELD(struct ready, retries, CODEC_INT, .min = 1, .max = 10000, .initial = 30),
	FIELD(struct ready, start_period, CODEC_DURATION, .min = 0, .max = READY_PERIOD_MAX_USEC),
	FIELD(struct ready, image, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct ready, restart, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct ready, fail_fast, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct ready, check_interval, CODEC_DURATION, .flags = CODEC_OMIT, .min = 100 * MSEC,
	      .max = HOUR),
	FIELD(struct ready, check_retries, CODEC_INT, .flags = CODEC_OMIT, .min = 1, .max = 10000),
	FIELD(struct ready, check_from_image, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct ready, restart_after, CODEC_DURATION, .flags = CODEC_OMIT, .min = 0,
	      .max = READY_PERIOD_MAX_USEC),
	FIELD(struct ready, restart_hung, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct ready, strict, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct ready, any_port, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the default probe accepts any of the service's TCP ports"),
	FIELD_END,
};
static const struct codec_schema ready_schema = SCHEMA(ready);

static const struct codec_field mount_fields[] = {
	FIELD(struct mount, volume, CODEC_NAME, .note = "name of one of the manifest's volumes"),
	FIELD(struct mount, tmpfs, CODEC_STRING, .note = "size of the tmpfs"),
	FIELD(struct mount, bind, CODEC_STRING, .note = "path on the machine"),
	FIELD(struct mount, target, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct mount, readonly, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct mount, owner, CODEC_STRING, .note = "uid:gid; tmpfs only"),
	FIELD(struct mount, perm, CODEC_STRING, .note = "permissions in octal; tmpfs only"),
	FIELD(struct mount, exec, CODEC_BOOL, .flags = CODEC_OMIT, .note = "tmpfs only"),
	FIELD_END,
};
const struct codec_schema mount_schema = SCHEMA(mount, UNKNOWN_OF(mount));

static const struct codec_field resources_fields[] = {
	FIELD(struct resources, cpus, CODEC_REAL, .flags = CODEC_OMIT, .min = 0, .max = 4096),
	FIELD(struct resources, memory, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct resources, pids, CODEC_INT, .flags = CODEC_OMIT, .min = 1, .max = 32768,
	      .initial = RESOURCES_PIDS, .note = "limit on processes and threads"),
	FIELD(struct resources, open_files, CODEC_INT, .flags = CODEC_OMIT,
	      .min = ULIMIT_NOFILE_MIN, .max = ULIMIT_NOFILE_MAX, .initial = RESOURCES_OPEN_FILES,
	      .note = "maximum number of open files per process"),
	FIELD(struct resources, log, CODEC_SIZE, .flags = CODEC_OMIT, .min = 65536,
	      .max = 64ll * 1024 * 1024 * 1024, .initial = RESOURCES_LOG,
	      .note = "amount of log output to keep"),
	FIELD(struct resources, shm_size, CODEC_SIZE, .flags = CODEC_OMIT,
	      .note = "size of /dev/shm"),
	FIELD(struct resources, ulimits, CODEC_CUSTOM, .custom = &ulimits_custom,
	      .schema = &ulimit_schema),
	FIELD(struct resources, cpu_limit, CODEC_REAL, .flags = CODEC_OMIT, .min = 0, .max = 4096),
	FIELD(struct resources, memory_limit, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD_END,
};
static const struct codec_schema resources_schema = SCHEMA(resources);

static const struct codec_field placement_fields[] = {
	FIELD(struct placement, machines, CODEC_STRV),
	FIELD(struct placement, regions, CODEC_STRV),
	FIELD(struct placement, zones, CODEC_STRV),
	FIELD(struct placement, labels, CODEC_PAIRS),
	FIELD(struct placement, spread, CODEC_ENUM, .flags = CODEC_OMIT, .names = spread_names),
	FIELD_END,
};
const struct codec_schema placement_schema = SCHEMA(placement);

static const struct codec_field pre_deploy_fields[] = {
	FIELD(struct pre_deploy, command, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD(struct pre_deploy, timeout, CODEC_DURATION, .min = SECOND, .max = DAY,
	      .initial = 5 * MINUTE),
	FIELD(struct pre_deploy, with_entrypoint, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema pre_deploy_schema = SCHEMA(pre_deploy);

static const struct codec_field rehearsal_test_fields[] = {
	FIELD(struct rehearsal_test, command, CODEC_STRV, .flags = CODEC_REQUIRED,
	      .note = "it runs in a replica, and passes if it exits with 0"),
	FIELD(struct rehearsal_test, timeout, CODEC_DURATION, .min = SECOND, .max = DAY,
	      .initial = 5 * MINUTE, .note = "time limit of one run"),
	FIELD_END,
};
const struct codec_schema rehearsal_test_schema = SCHEMA(rehearsal_test);

static int check_times(const void *object, struct failure *failure)
{
	return times_schema.check(&((const struct job_schedule *)object)->times, failure);
}

static const struct codec_field job_schedule_fields[] = {
	FIELD_KEY(struct job_schedule, times.cron, "cron", CODEC_STRING,
		  .note = "cron expression; excludes `every`"),
	FIELD_KEY(struct job_schedule, times.every, "every", CODEC_DURATION, .flags = CODEC_OMIT),
	FIELD_KEY(struct job_schedule, times.zone, "zone", CODEC_STRING, .note = "absent: UTC"),
	FIELD(struct job_schedule, timeout, CODEC_DURATION, .flags = CODEC_OMIT, .min = SECOND,
	      .max = 7 * DAY, .initial = HOUR, .note = "of one run; absent: 1 h"),
	FIELD_END,
};
const struct codec_schema job_schedule_schema = SCHEMA(job_schedule, .check = check_times);

static const struct codec_field service_fields[] = {
	FIELD(struct service, image, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "image reference, by tag or digest"),
	FIELD(struct service, replicas, CODEC_CUSTOM, .custom = &replicas_custom),
	FIELD(struct service, command, CODEC_STRV, .flags = CODEC_KEEP_EMPTY,
	      .note = "overrides the image's default; an empty list clears the default"),
	FIELD(struct service, entrypoint, CODEC_STRV, .flags = CODEC_KEEP_EMPTY,
	      .note = "overrides the image's default; an empty list clears the default"),
	FIELD(struct service, env, CODEC_CUSTOM, .custom = &env_custom,
	      .schema = &env_value_schema),
	FIELD(struct service, files, CODEC_CUSTOM, .custom = &files_custom,
	      .schema = &file_value_schema,
	      .note = "file contents, keyed by path in the container; mounted read-only"),
	FIELD_LIST(struct service, ports, n_ports, CODEC_MAP, &port_schema),
	FIELD_LIST(struct service, publish, n_publish, CODEC_LIST, &publish_schema),
	FIELD_LIST(struct service, routes, n_routes, CODEC_LIST, &route_spec_schema),
	FIELD(struct service, ready, CODEC_POINTER, .schema = &ready_schema),
	FIELD(struct service, update, CODEC_ENUM, .flags = CODEC_OMIT, .names = update_order_names),
	FIELD(struct service, stop_grace, CODEC_DURATION, .min = 0, .max = DAY,
	      .initial = 10 * SECOND),
	FIELD(struct service, restart, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = restart_policy_names),
	FIELD(struct service, pull, CODEC_ENUM, .flags = CODEC_OMIT, .names = pull_policy_names),
	FIELD_LIST(struct service, mounts, n_mounts, CODEC_LIST, &mount_schema),
	FIELD(struct service, resources, CODEC_STRUCT, .flags = CODEC_OMIT,
	      .schema = &resources_schema),
	FIELD(struct service, user, CODEC_STRING),
	FIELD(struct service, cap_add, CODEC_STRV),
	FIELD(struct service, cap_drop, CODEC_STRV),
	FIELD(struct service, sysctls, CODEC_PAIRS),
	FIELD(struct service, hostname, CODEC_STRING),
	FIELD(struct service, stop_signal, CODEC_STRING),
	FIELD(struct service, labels, CODEC_PAIRS),
	FIELD(struct service, privileged, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, host_network, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, placement, CODEC_STRUCT, .flags = CODEC_OMIT,
	      .schema = &placement_schema, .alias = "place"),
	FIELD(struct service, depends_on, CODEC_STRV),
	FIELD(struct service, reachable_from, CODEC_CUSTOM, .custom = &reach_custom,
	      .note = "other namespaces whose containers may connect"),
	FIELD(struct service, pre_deploy, CODEC_POINTER, .schema = &pre_deploy_schema),
	FIELD(struct service, once, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, may_finish, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, aliases, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, compose_project, CODEC_NAME,
	      .note = "PROJECT-SERVICE-1 and SERVICE.PROJECT_default resolve in the namespace"),
	FIELD(struct service, compose_networks, CODEC_STRV,
	      .note = "SERVICE.NETWORK resolves in the namespace"),
	FIELD(struct service, replace_with, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, working_dir, CODEC_STRING, .flags = CODEC_OMIT),
	FIELD(struct service, init, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, read_only, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, tty, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, extra_hosts, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, devices, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, group_add, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, expand, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, depends_on_start, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, create_paths, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, network, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = network_access_names),
	FIELD(struct service, new_privileges, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct service, schedule, CODEC_POINTER, .schema = &job_schedule_schema),
	FIELD(struct service, traffic, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = traffic_policy_names,
	      .note = "near: gateways and resolvers prefer the replicas of their own region"),
	FIELD(struct service, follow_addresses, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD_KEY(struct service, expose, "check_ports", CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct service, movable, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "heal and rebalance may move it, although it is bound to its machine"),
	FIELD(struct service, overlap, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = overlap_policy_names,
	      .note = "when an old instance runs until its successor is ready; absent: always"),
	FIELD(struct service, after_commit, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its process is started only when the namespace's routes answer"),
	FIELD(struct service, file_owners, CODEC_PAIRS,
	      .note = "UID:GID or UID:GID:MODE for a path of `files`"),
	FIELD(struct service, remembered, CODEC_PAIRS,
	      .note = "what the next translation of the Compose project compares; no effect"),
	FIELD(struct service, backup_exclude, CODEC_STRV, .flags = CODEC_OMIT | CODEC_NEW,
	      .note = "paths outside volumes without which an off-site backup is complete"),
	FIELD(struct service, rehearsal_test, CODEC_POINTER, .schema = &rehearsal_test_schema,
	      .flags = CODEC_OMIT | CODEC_NEW,
	      .note = "a command that tests the application in a rehearsal"),
	FIELD_END,
};
const struct codec_schema service_schema =
	SCHEMA(service, .keyed = true, .closed = true, UNKNOWN_OF(service));

static const char *const snapshot_policy_names[] = { "never", "before-deploy", NULL };
static const struct codec_field volume_fields[] = {
	FIELD(struct volume, mode, CODEC_ENUM, .flags = CODEC_OMIT, .names = volume_mode_names),
	FIELD(struct volume, driver, CODEC_ENUM, .flags = CODEC_OMIT, .names = volume_driver_names),
	FIELD(struct volume, quota, CODEC_SIZE, .flags = CODEC_OMIT),
	FIELD(struct volume, owner, CODEC_STRING, .note = "uid:gid"),
	FIELD(struct volume, perm, CODEC_STRING, .note = "octal"),
	FIELD(struct volume, snapshot, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = snapshot_policy_names),
	FIELD(struct volume, keep_snapshots, CODEC_INT, .flags = CODEC_OMIT, .min = 1, .max = 100,
	      .note = "absent: 3"),
	FIELD(struct volume, standby, CODEC_BOOL, .flags = CODEC_OMIT, .initial = true),
	FIELD(struct volume, backup, CODEC_BOOL, .flags = CODEC_OMIT, .initial = true),
	FIELD(struct volume, max_pause, CODEC_DURATION, .flags = CODEC_OMIT, .min = SECOND,
	      .max = MAX_PAUSE_LIMIT_USEC,
	      .note = "the longest freeze for a standby, snapshot, branch or backup; absent: 30s"),
	FIELD(struct volume, pause_budget, CODEC_DURATION, .flags = CODEC_OMIT, .min = 10 * MSEC,
	      .max = 15 * MINUTE,
	      .note = "the pause that `ployzctl protect` may cause in 15 minutes; absent: 3s"),
	FIELD_END,
};
const struct codec_schema volume_schema =
	SCHEMA(volume, .keyed = true, .closed = true, UNKNOWN_OF(volume));

static int add_grant(const struct codec_value *value, void *at)
{
	struct grants *grants = at;
	struct grant *grant;

	if (!json_array_size(value->json))
		return codec_refuse(value, NULL, "must be a list of namespaces");
	grant = array_add(grants->items, grants->count);
	grant->host = xstrdup(value->key);
	return namespaces_decode(value, &grant->namespaces);
}

/* Accepts an object that maps each host to a list of namespaces. */
static int grants_decode(const struct codec_value *value, void *at)
{
	if (!json_is_object(value->json))
		return codec_refuse(value, NULL, "must be a map from hosts to lists of namespaces");
	return codec_each(value, add_grant, at);
}

static json_t *grants_encode(const void *at)
{
	const struct grants *grants = at;
	json_t *object;

	if (!grants->count)
		return NULL;
	object = json_object();
	for (size_t i = 0; i < grants->count; i++) {
		json_t *list = json_array();

		for (char **ns = grants->items[i].namespaces; ns && *ns; ns++)
			json_array_append_new(list, json_string(*ns));
		json_object_set_new(object, grants->items[i].host, list);
	}
	return object;
}

static void grants_copy(void *to, const void *from)
{
	const struct grants *grants = from;
	struct grants *copy = to;

	for (size_t i = 0; i < grants->count; i++)
		codec_copy_into(&grant_schema, array_add(copy->items, copy->count),
				&grants->items[i]);
}

static void grants_free(void *at)
{
	struct grants *grants = at;

	for (size_t i = 0; i < grants->count; i++)
		codec_clear(&grant_schema, &grants->items[i]);
	free(grants->items);
	*grants = (struct grants){ NULL, 0 };
}

static const struct codec_custom grants_custom = {
	.type = "map of host to list of namespaces",
	.json_schema = "{\"type\":\"object\",\"additionalProperties\":{\"type\":\"array\","
		       "\"minItems\":1,\"maxItems\":256,"
		       "\"items\":{\"$ref\":\"#/definitions/name\"}}}",
	.decode = grants_decode,
	.encode = grants_encode,
	.copy = grants_copy,
	.free = grants_free,
};

static const struct codec_field grant_fields[] = {
	FIELD(struct grant, host, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct grant, namespaces, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema grant_schema = SCHEMA(grant);

static const struct codec_field manifest_fields[] = {
	FIELD_KEY(struct manifest, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct manifest, services, n_services, CODEC_MAP, &service_schema,
		   .flags = CODEC_REQUIRED),
	FIELD_LIST(struct manifest, volumes, n_volumes, CODEC_MAP, &volume_schema),
	FIELD(struct manifest, grants, CODEC_CUSTOM, .custom = &grants_custom,
	      .note = "namespaces that may claim paths on a host, or hosts covered by a wildcard"),
	FIELD(struct manifest, reachable_from, CODEC_CUSTOM, .custom = &reach_custom,
	      .note = "default `reachable_from` for all services"),
	FIELD(struct manifest, variables, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct manifest, branch_env, CODEC_PAIRS),
	FIELD_END,
};
static const struct codec_field manifest_local_fields[] = {
	FIELD(struct manifest, ignores_own_values, CODEC_BOOL),
	FIELD_END,
};
const struct codec_schema manifest_schema = SCHEMA(manifest, .closed = true, UNKNOWN_OF(manifest),
						   .local_fields = manifest_local_fields);

const struct service *manifest_service(const struct manifest *manifest, const char *name)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (streq(manifest->services[i].name, name))
			return &manifest->services[i];
	return NULL;
}

const struct volume *manifest_volume(const struct manifest *manifest, const char *name)
{
	for (size_t i = 0; i < manifest->n_volumes; i++)
		if (streq(manifest->volumes[i].name, name))
			return &manifest->volumes[i];
	return NULL;
}

bool service_mounts(const struct service *service, const char *volume)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (streq(service->mounts[i].volume, volume))
			return true;
	return false;
}

bool service_has_volume(const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].volume)
			return true;
	return false;
}

bool service_is_sole_writer(const struct manifest *manifest, const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];
		const struct volume *volume =
			mount->volume ? manifest_volume(manifest, mount->volume) : NULL;

		if (volume && volume->mode == VOLUME_EXCLUSIVE && !mount->readonly)
			return true;
	}
	return false;
}

bool service_binds(const struct service *service, const char *path)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (streq(service->mounts[i].bind, path))
			return true;
	return false;
}

bool service_has_address(const struct service *service)
{
	return !service->host_network && service->network != NETWORK_NONE;
}

const struct port *service_port(const struct service *service, const char *name)
{
	for (size_t i = 0; i < service->n_ports; i++)
		if (streq(service->ports[i].name, name))
			return &service->ports[i];
	return NULL;
}

bool publish_is_twin(const struct service *service, const struct publish *publish)
{
	bool has_ipv4 = false;

	for (size_t i = 0; streq(publish->address, "::") && i < service->n_publish; i++) {
		const struct publish *other = &service->publish[i];

		if (other->host_port != publish->host_port || !streq(other->port, publish->port))
			continue;
		if (other < publish && streq(other->address, "::"))
			return false;
		has_ipv4 |= streq(other->address, "0.0.0.0");
	}
	return has_ipv4;
}

int owner_parse(const char *owner, int64_t *ret_uid, int64_t *ret_gid)
{
	size_t length = strcspn(owner, ":");
	_cleanup_free_ char *uid = xstrndup(owner, length);

	return owner[length] && int_parse(uid, 0, UINT32_MAX - 1, ret_uid) == 0 &&
			       int_parse(owner + length + 1, 0, UINT32_MAX - 1, ret_gid) == 0
		       ? 0
		       : -EINVAL;
}

const struct reach *manifest_reach(const struct manifest *manifest, const struct service *service)
{
	return service->reachable_from.set ? &service->reachable_from : &manifest->reachable_from;
}

struct setting *service_secret(const struct service *service, const struct setting *last)
{
	const struct settings *both[] = { &service->env, &service->files };
	bool found = !last;

	for (size_t i = 0; i < ARRAY_SIZE(both); i++) {
		size_t n = 0;

		if (!found && both[i]->count && last >= both[i]->items &&
		    last < both[i]->items + both[i]->count) {
			n = (size_t)(last - both[i]->items) + 1;
			found = true;
		}
		for (; found && n < both[i]->count; n++)
			if (both[i]->items[n].secret)
				return &both[i]->items[n];
	}
	return NULL;
}

void service_ready(const struct service *service, struct ready *ret)
{
	*ret = service->ready
		       ? *service->ready
		       : (struct ready){ .interval = SECOND, .timeout = 5 * SECOND, .retries = 30 };
	if (ret->http || ret->tcp || ret->exec || ret->running)
		return;
	/* A TCP probe cannot test a UDP port. */
	for (size_t i = 0; i < service->n_ports; i++)
		if (service->ports[i].protocol == PROTOCOL_TCP) {
			/* Both structs begin with the port's name, the only field of ready_tcp. */
			_Static_assert(offsetof(struct port, name) ==
					       offsetof(struct ready_tcp, port),
				       "name");
			ret->tcp = (struct ready_tcp *)(void *)&service->ports[i];
			return;
		}
	ret->running = READY_RUNNING_USEC;
}

uint64_t ready_deadline_usec(const struct ready *ready)
{
	return ready->start_period + (uint64_t)ready->retries * ready->interval;
}

/* A Compose file gets `update: stop-first` for these reasons, without specifying it. */
static const char *why_stop_first(const struct service *service)
{
	if (service->host_network)
		return "ports on the host network can be held by only one instance";
	for (size_t i = 0; i < service->n_mounts; i++)
		if (!service->mounts[i].readonly && !service->mounts[i].tmpfs)
			return "two versions must not write to the same data";
	return "the manifest specifies stop-first";
}

enum update_order service_update(const struct manifest *manifest, const struct service *service,
				 const char **ret_why)
{
	const char *why = NULL;

	if (service->n_publish)
		why = "a published host port can be held by only one instance";
	else if (service->host_network && service->n_ports)
		why = why_stop_first(service);
	for (size_t i = 0; !why && i < service->n_mounts; i++) {
		const struct volume *volume = manifest_volume(manifest, service->mounts[i].volume);

		if (service->mounts[i].volume && volume && volume->mode == VOLUME_EXCLUSIVE)
			why = "an exclusive volume can be held by only one instance";
	}
	if (!why && service->update == UPDATE_STOP_FIRST)
		why = why_stop_first(service);
	if (ret_why)
		*ret_why = why ? why
			   : service->update == UPDATE_START_FIRST
				   ? "the manifest specifies start-first"
				   : "nothing requires stop-first";
	return why ? UPDATE_STOP_FIRST : UPDATE_START_FIRST;
}

static char *hash_json(const json_t *json)
{
	_cleanup_free_ char *text = json_sorted(json);

	return hash_hex(text, strlen(text));
}

static char *const not_the_container[] = {
	"replicas",	   "routes",	       "update",	   "pull",
	"placement",	   "depends_on",       "pre_deploy",	   "reachable_from",
	"aliases",	   "replace_with",     "depends_on_start", "create_paths",
	"traffic",	   "follow_addresses", "check_ports",	   "movable",
	"compose_project", "compose_networks", "overlap",	   "after_commit",
	"remembered",	   "backup_exclude",   "rehearsal_test",   NULL,
};

bool service_key_is_outside(const char *key)
{
	return strv_contains(not_the_container, key);
}

char *service_hash(const struct service *service, const char *digest)
{
	static const char *const schedule[] = {
		"interval",	    "timeout",	     "retries",	       "start_period",
		"restart",	    "fail_fast",     "check_interval", "check_retries",
		"check_from_image", "restart_after", "restart_hung",   "strict",
		"any_port",
	};
	_cleanup_json_ json_t *json = codec_encode(&service_schema, service);
	struct ready ready;
	json_t *probe;

	for (size_t i = 0; not_the_container[i]; i++)
		json_object_del(json, not_the_container[i]);
	/* The stored hashes omit this key; plan_changes_owners() replaces the instances. */
	json_object_del(json, "file_owners");
	if (service->schedule)
		json_object_set_new_nocheck(json, "schedule", json_true());
	if (digest)
		json_object_set_new_nocheck(json, "image", json_string_nocheck(digest));
	/* The default probe depends on the order of the ports, which is lost when the keys are
	 * sorted. The hash therefore includes the resolved probe. */
	service_ready(service, &ready);
	probe = codec_encode(&ready_schema, &ready);
	for (size_t i = 0; i < ARRAY_SIZE(schedule); i++)
		json_object_del(probe, schedule[i]);
	json_object_set_new_nocheck(json, "ready", probe);
	return hash_json(json);
}

char *manifest_hash(const struct manifest *manifest)
{
	_cleanup_json_ json_t *json = codec_encode(&manifest_schema, manifest);

	return hash_json(json);
}

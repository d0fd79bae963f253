/* The descriptions of a manifest's keys for an editor, and those rules of
 * lib/model/manifest/manifest-check.c that concern one value (pure). */
#include "ployzctl/meta/schema/schema.h"

#define PATTERN(text) "{'pattern':'" text "'}"
#define ITEMS(text) "{'items':" PATTERN(text) "}"
#define KEYS(text) "{'propertyNames':" PATTERN(text) "}"
#define LABEL "[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?"
#define HOST LABEL "([.]" LABEL ")*"
#define WORD "[A-Za-z0-9._-]{1,253}"
#define STRING(text) "{'type':'string','pattern':'" text "'}"
#define FILE_PATH "^/[^,:\\\"]*$"
#define OPEN_FILES "'minimum':16,'maximum':1048576"
#define OWNER STRING("^[0-9]+:[0-9]+$")
/* A reader of YAML does not show whether a number had a leading zero. */
#define MODE(digits) "{'type':['string','integer'],'minimum':0,'pattern':'^(0o)?" digits "$'}"
#define SECRET_FIELD "the member to use of a secret that is a JSON object"
#define PROXY_PROTOCOL "begin each connection with the client's address (PROXY protocol 2)"

static const struct input_key keys[] = {
	{ "manifest", "namespace", "name of the namespace that this file describes", NULL },
	{ "manifest", "services", "the services by name; a deploy removes all others",
	  "{'maxProperties':1000}" },
	{ "manifest", "volumes", "the volumes by name", "{'maxProperties':256}" },
	{ "manifest", "grants", NULL, KEYS("^([*][.])?" HOST "[.]?$") },
	{ "manifest", "branch_env", "variables that a branch keeps in every deploy", NULL },
	{ "manifest", "variables", "variables that were set when a Compose project was translated",
	  NULL },

	{ "service", "image", NULL, PATTERN("^[A-Za-z0-9][A-Za-z0-9._/:@+-]*$") },
	{ "service", "replicas", "number of instances, or `global` for one on each machine", NULL },
	{ "service", "env", "environment variables; a value is text or {secret: NAME}",
	  KEYS("^[^=]+$") },
	{ "service", "files", NULL, KEYS(FILE_PATH) },
	{ "service", "ports", "the container's ports by name",
	  "{'maxProperties':256,'allOf':[{'propertyNames':{'maxLength':62}}]}" },
	{ "service", "publish", "ports to open on the machine itself", "{'maxItems':256}" },
	{ "service", "routes", "HTTP and TCP routes of the gateway", "{'maxItems':256}" },
	{ "service", "ready", "the probe that an instance must pass to get traffic", NULL },
	{ "service", "update", "whether a new instance starts before the old one stops", NULL },
	{ "service", "stop_grace", "time for open connections, and again before SIGKILL", NULL },
	{ "service", "restart", "whether the process is restarted after it exits", NULL },
	{ "service", "pull", "when the image is fetched", NULL },
	{ "service", "mounts", "volumes, paths of the machine, and tmpfs", "{'maxItems':256}" },
	{ "service", "resources", "reservations and limits of each instance", NULL },
	{ "service", "user", "user of the process; absent: that of the image", NULL },
	{ "service", "cap_add", "capabilities to add", NULL },
	{ "service", "cap_drop", "capabilities to remove", NULL },
	{ "service", "sysctls", "kernel parameters of the container", NULL },
	{ "service", "hostname", "host name of the container", PATTERN("^" HOST "[.]?$") },
	{ "service", "stop_signal", "the signal that stops the process", NULL },
	{ "service", "labels", "labels of the container", KEYS("^(?!ployz[.])") },
	{ "service", "privileged", "run a privileged container; needs a policy", NULL },
	{ "service", "host_network", "use the machine's network; needs a policy", NULL },
	{ "service", "placement", "the machines on which the service may run", NULL },
	{ "service", "depends_on", "services that must be ready before this one starts", NULL },
	{ "service", "pre_deploy", "a command that runs in the new image before the new instances",
	  NULL },
	{ "service", "once", "run to the end during a deploy, like a migration", NULL },
	{ "service", "may_finish", "an exit with status 0 finishes the instance", NULL },
	{ "service", "aliases", "other names of the service in its namespace",
	  "{'maxItems':32,'items':" PATTERN("^" WORD "$") "}" },
	{ "service", "replace_with", "services of `depends_on` whose changes replace this one",
	  NULL },
	{ "service", "follow_addresses",
	  "services of `depends_on` whose new addresses replace this one", NULL },
	{ "service", "check_ports",
	  "TCP ports on which a new instance must answer if the old one does", ITEMS("^[0-9]+$") },
	{ "service", "working_dir", "directory in which the process starts", STRING("^/") },
	{ "service", "init", "run the engine's init as process 1", NULL },
	{ "service", "read_only", "make the root file system read-only", NULL },
	{ "service", "tty", "give the process a terminal", NULL },
	{ "service", "extra_hosts", "further entries of /etc/hosts, as NAME:ADDRESS",
	  ITEMS("^" WORD ":(host-gateway|[0-9A-Fa-f:.]+)$") },
	{ "service", "devices",
	  "devices of the machine, as HOST[:CONTAINER[:PERMISSIONS]] or a CDI name",
	  ITEMS("^(/[^:]+(:/[^:]+(:[rwm]{1,3})?)?|" WORD "/" WORD
		"=[A-Za-z0-9._:-]*[A-Za-z0-9])$") },
	{ "service", "group_add", "supplementary groups of the process", ITEMS("^" WORD "$") },
	{ "service", "expand", "keys of `env` whose values replace $(KEY) in commands", NULL },
	{ "service", "depends_on_start", "services of `depends_on` to wait for at most 30 s",
	  NULL },
	{ "service", "create_paths", "binds that are created as directories if absent", NULL },
	{ "service", "network", "what the containers may connect to", NULL },
	{ "service", "new_privileges", "give setuid programs their effect; needs a policy", NULL },
	{ "service", "schedule", "makes the service a job; a cron expression or a map", NULL },

	{ "env_value", "field", SECRET_FIELD, NULL },
	{ "file_value", "text", "content of the file", NULL },
	{ "file_value", "mode", "in octal, with quotes or a leading zero; absent: 0444",
	  MODE("0?[0-7]{3}") },
	{ "file_value", "field", SECRET_FIELD, NULL },
	{ "file_value", "base64", "binary content of the file",
	  PATTERN("^[A-Za-z0-9+/= \\r\\n]*$") },
	{ "file_value", "directory", "a read-only directory for the files and mounts below it",
	  NULL },

	{ "port", "protocol", "transport protocol", NULL },
	{ "publish", "address", NULL, STRING("^[0-9a-f:.]+$") },
	{ "route_spec", "http", "a route by host and path", NULL },
	{ "route_spec", "tcp", "a route by the gateway's port", NULL },
	{ "http_route", "hosts", "host names; absent or *: the default route",
	  "{'minItems':1,'items':" PATTERN("^([*]|([*][.])?" HOST ")[.]?$") "}" },
	{ "http_route", "path", NULL, STRING("^/[^ #<>?{};|*]*$") },
	{ "http_route", "tls", "source of the certificate, or `passthrough`; absent: off", NULL },
	{ "http_route", "hsts", "duration for the header Strict-Transport-Security", NULL },
	{ "http_route", "redirect", "URL to which the gateway redirects",
	  STRING("^https?://[!-~]+$") },
	{ "http_route", "auth", "a secret with lines USER:PASSWORD, for basic authentication",
	  NULL },
	{ "http_route", "allow", "addresses or networks of the clients that are served",
	  "{'minItems':1,'maxItems':64,'items':" PATTERN("^[0-9A-Fa-f:.]+(/[0-9]+)?$") "}" },
	{ "http_route", "open",
	  "the route is meant for everyone, although one above it is protected", NULL },
	{ "http_route", "timeout", "how long the service may be silent; absent: 5m", NULL },
	{ "http_route", "sticky", "keep each visitor on one instance, with a cookie", NULL },
	{ "http_route", "compress", "compress text responses with gzip", NULL },
	{ "http_route", "max_errors",
	  "share of failed requests above which the route has a problem; absent: 10%", NULL },
	{ "http_route", "protocol", "protocol of the service; gRPC needs h2c", NULL },
	{ "http_route", "proxy_protocol", PROXY_PROTOCOL, NULL },
	{ "tcp_route", "proxy_protocol", PROXY_PROTOCOL, NULL },

	{ "ready", "http", "a GET request that must return the expected status", NULL },
	{ "ready", "tcp", "a port that must accept a connection", NULL },
	{ "ready", "interval", "time between two probes", NULL },
	{ "ready", "timeout", "time limit of one probe", NULL },
	{ "ready", "retries", "number of intervals in which an instance must become ready", NULL },
	{ "ready", "start_period", "further time for the start", NULL },
	{ "ready", "image", "use the image's HEALTHCHECK, or else a port", NULL },
	{ "ready", "restart", "start a process again that fails before it was ever ready", NULL },
	{ "ready", "fail_fast", "end a stop-first update early if the process keeps exiting",
	  NULL },
	{ "ready", "check_interval", "time between probes once ready; absent: 5 intervals", NULL },
	{ "ready", "check_retries", "failed probes in a row that end readiness; absent: 2", NULL },
	{ "ready", "check_from_image", "use the interval and retries of the HEALTHCHECK", NULL },
	{ "ready", "restart_hung", "restart an instance that fails its probes and answers nothing",
	  NULL },
	{ "ready", "restart_after", "restart an instance that fails its probes this long", NULL },
	{ "ready", "strict", "send an unready instance no requests, even if none is ready", NULL },
	{ "ready_http", "path", "path of the request; it may include a query",
	  STRING("^/[^ #<>]*$") },
	{ "ready_http", "host", NULL, PATTERN("^" HOST "(:[0-9]+)?[.]?$") },
	{ "ready_http", "status", "expected status, or a range", NULL },

	{ "mount", "tmpfs", NULL, INPUT_SIZE },
	{ "mount", "bind", NULL, STRING(FILE_PATH) },
	{ "mount", "target", "path in the container", STRING(FILE_PATH) },
	{ "mount", "readonly", "mount it read-only", NULL },
	{ "mount", "owner", NULL, OWNER },
	{ "mount", "perm", NULL, MODE("[0-7]{3,4}") },
	{ "mount", "exec", "allow the execution of programs; tmpfs only", NULL },

	{ "resources", "cpus", "CPUs to reserve, which is also the limit", NULL },
	{ "resources", "memory", "memory to reserve, which is also the limit", NULL },
	{ "resources", "ulimits", "limits of each process; see setrlimit(2)",
	  "{'allOf':[{'properties':{'nofile':{" OPEN_FILES ",'additionalProperties':{" OPEN_FILES
	  "}}}}]}" },
	{ "resources", "cpu_limit", "limit in place of `cpus`; it reserves nothing", NULL },
	{ "resources", "memory_limit", "limit in place of `memory`; it reserves nothing", NULL },

	{ "placement", "machines", "run only on these machines", NULL },
	{ "placement", "regions", "run only in these regions", NULL },
	{ "placement", "zones", "run only in these zones", NULL },
	{ "placement", "labels", "run only on machines with these labels", NULL },
	{ "placement", "spread", "what the replicas are spread over", NULL },

	{ "pre_deploy", "command", "the deploy fails if this command does", NULL },
	{ "pre_deploy", "with_entrypoint", "pass the command to the entry point", NULL },
	{ "pre_deploy", "timeout", "time limit of the command", NULL },
	{ "job_schedule", "every", "interval of at least 10s; excludes `cron`", NULL },
	{ "job_schedule", "zone", "time zone of `cron`, such as Europe/Berlin; absent: UTC", NULL },
	{ "job_schedule", "timeout", "time limit of one run", NULL },

	{ "volume", "mode",
	  "exclusive: one writer; colocated: writers on one machine; shared: separate data on each "
	  "machine",
	  NULL },
	{ "volume", "driver", "how the machine stores the volume", NULL },
	{ "volume", "quota", "the most data that it may hold; needs btrfs", NULL },
	{ "volume", "owner", "numeric owner of the top directory, as uid:gid", OWNER },
	{ "volume", "perm", "mode of the top directory, in octal", MODE("[0-7]{3,4}") },
	{ "volume", "snapshot", "whether each deploy first takes a snapshot", NULL },
	{ "volume", "keep_snapshots", "for how many revisions they stay; absent: 3", NULL },
	{ "volume", "standby", "let `ployzctl protect` keep a standby of the volume", NULL },
	{ "volume", "backup", "include the volume in off-site backups", NULL },
};

const struct input_key *input_key_find(const char *object, const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (streq(keys[i].object, object) && streq(keys[i].key, key))
			return &keys[i];
	return NULL;
}

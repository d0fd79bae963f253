/* The descriptions of a manifest's keys for an editor, `ployzctl help KEY` and ployz-manifest(5),
 * and those rules of lib/model/manifest/manifest-check.c that concern one value (pure). */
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

static const struct input_key keys[] = {
	{ "manifest", "namespace", "name of the namespace that this file describes", NULL },
	{ "manifest", "services",
	  "the services by name; a deploy removes all others\n"
	  "An empty map removes every service.",
	  "{'maxProperties':1000}" },
	{ "manifest", "volumes",
	  "the volumes by name\n"
	  "A name without a value, such as `data:`, is a volume with all defaults. A volume that "
	  "is removed from the manifest keeps its data until ployzctl `volume rm`.",
	  "{'maxProperties':256}" },
	{ "manifest", "grants",
	  "other namespaces that may have routes to paths below a host, or to hosts below a "
	  "wildcard\n"
	  "Without a grant, only the namespace that has claimed a host can have routes to it, and "
	  "a later wildcard gets none of its paths.",
	  KEYS("^([*][.])?" HOST "[.]?$") },
	{ "manifest", "variables",
	  "the variables that had a value when a Compose project was translated\n"
	  "The next deploy of that project is refused if one of them is not set.",
	  NULL },
	{ "manifest", "branch_env",
	  "the variables that ployzctl `branch --env` has set\n"
	  "ployzctl writes this key, and copies it to each later revision of the branch.",
	  NULL },

	{ "service", "image",
	  "the image, by tag, digest or id\n"
	  "A tag is resolved once per deploy, to the newest build that any machine has under it; "
	  "see placerd(8). For a private image, run ployzctl `registry login`. Credentials "
	  "protect only the pull: every namespace can run an image that is already on a machine "
	  "of the cluster.",
	  PATTERN("^[A-Za-z0-9][A-Za-z0-9._/:@+-]*$") },
	{ "service", "replicas",
	  "number of instances, from 0 to 1000, or `global` for one on each eligible machine\n"
	  "With 0, the service keeps its volumes. ployzctl `scale` then starts the image that the "
	  "service last ran, unless `image` has changed.",
	  NULL },
	{ "service", "command", "replaces the image's command; an empty list clears it", NULL },
	{ "service", "entrypoint",
	  "replaces the image's entrypoint; an empty list clears it\n"
	  "A list that is not empty also discards the image's command.",
	  NULL },
	{ "service", "env",
	  "environment variables; a value is text or `{secret: NAME}`\n"
	  "Every user with access to the container engine can read them, so prefer `files` for "
	  "secrets.",
	  KEYS("^[^=]+$") },
	{ "service", "files",
	  "read-only files, by their absolute path in the container\n"
	  "A value is the text, or has exactly one of `text`, `base64`, `secret`, `directory` and "
	  "`from`. A file with a secret exists only in memory.",
	  KEYS(FILE_PATH) },
	{ "service", "ports",
	  "the container's ports by name\n"
	  "A name has at most 62 characters.",
	  "{'maxProperties':256,'allOf':[{'propertyNames':{'maxLength':62}}]}" },
	{ "service", "publish",
	  "ports to open on the machine itself\n"
	  "A host port can be published twice for one protocol only with different addresses. An "
	  "entry without an address, or with `0.0.0.0` or `::`, conflicts with all others.",
	  "{'maxItems':256}" },
	{ "service", "routes",
	  "routes of the gateway, each with either `http` or `tcp`\n"
	  "A manifest can have each pair of host and path, and each `listen`, only once.",
	  "{'maxItems':256}" },
	{ "service", "ready",
	  "the probe that an instance must pass to get traffic\n"
	  "It has at most one of `http`, `tcp`, `exec`, `running` and `image`. Without one, the "
	  "probe is `tcp` on the first TCP port, or else `running` for 2 seconds.\n"
	  "A change of `interval`, `timeout`, `strict`, `restart_after`, `restart_hung` or a key "
	  "that begins with `check_` replaces no container.",
	  NULL },
	{ "service", "update",
	  "whether a new instance starts before the old one stops\n"
	  "`default` means `stop-first` if a published port or an exclusive volume requires it, "
	  "or if the instance has written to a VOLUME of its image that has no mount. The new "
	  "instance then inherits that data. An explicit `start-first` deletes it, which needs "
	  "`--accept-hidden-data`. In other cases, `overlap` decides.\n"
	  "With `stop-first`, the gateways hold requests until the new instance is ready, for at "
	  "most 30 seconds.",
	  NULL },
	{ "service", "stop_grace",
	  "time for open connections through the gateway, and then again between SIGTERM and "
	  "SIGKILL\n"
	  "With `stop-first`, connections get at most 20 seconds, or 10 seconds if the service "
	  "has a tcp route or passes TLS through. If only WebSockets, event streams and gRPC "
	  "streams of http routes remain, they get 2 seconds on a gateway with up to 5000 "
	  "requests in progress. When a volume is restored, both times are at most 10 seconds.",
	  NULL },
	{ "service", "restart", "whether the process is restarted after it exits", NULL },
	{ "service", "pull",
	  "when the image is fetched from its registry, or copied from another machine\n"
	  "With `never`, no instance is placed on a machine that lacks the image. A second "
	  "machine gets a spare copy of such an image after the commit; use `placement` to keep "
	  "the service off that machine.",
	  NULL },
	{ "service", "mounts",
	  "volumes, paths of the machine, and tmpfs\n"
	  "Each entry has exactly one of `volume`, `bind` and `tmpfs`.",
	  "{'maxItems':256}" },
	{ "service", "resources",
	  "reservations and limits of each container, including that of `pre_deploy`", NULL },
	{ "service", "user", "user of the process; absent: that of the image", NULL },
	{ "service", "cap_add",
	  "capabilities to add, with or without `CAP_`\n"
	  "These need no policy: AUDIT_WRITE, CHOWN, DAC_OVERRIDE, FOWNER, FSETID, KILL, MKNOD, "
	  "NET_BIND_SERVICE, SETFCAP, SETGID, SETPCAP, SETUID and SYS_CHROOT.",
	  NULL },
	{ "service", "cap_drop", "capabilities to remove", NULL },
	{ "service", "sysctls",
	  "kernel parameters of the container\n"
	  "These need no policy: `kernel.shm_rmid_forced`, `net.core.somaxconn`, and below "
	  "`net.ipv4`: `ip_local_port_range`, `ip_local_reserved_ports`, "
	  "`ip_unprivileged_port_start`, `ping_group_range`, `tcp_fin_timeout`, "
	  "`tcp_keepalive_intvl`, `tcp_keepalive_probes`, `tcp_keepalive_time` and "
	  "`tcp_syncookies`.",
	  NULL },
	{ "service", "hostname",
	  "host name of the container; absent: 12 hex digits, which resolve in the namespace\n"
	  "If the service has a volume, a writable host path or a VOLUME in its image, each slot "
	  "keeps its name when its container is replaced.",
	  PATTERN("^" HOST "[.]?$") },
	{ "service", "stop_signal", "the signal that stops the process", NULL },
	{ "service", "labels",
	  "labels of the container\n"
	  "A name that begins with `ployz.` is refused, and such labels of the image are "
	  "overridden.",
	  KEYS("^(?!ployz[.])") },
	{ "service", "privileged", "run a privileged container; needs a policy", NULL },
	{ "service", "host_network",
	  "use the machine's network; needs a policy\n"
	  "The instance has no address of its own, so routes and other services cannot reach it "
	  "by its name. Outside the namespace `system`, it resolves the names of its namespace.",
	  NULL },
	{ "service", "placement", "the machines on which the service may run", NULL },
	{ "service", "depends_on",
	  "services that must be ready before this one starts\n"
	  "A cycle is refused. While one of them may still be running to its end, the readiness "
	  "deadline of this service waits, for at most 10 minutes. That is a service with `once`, "
	  "or one with `may_finish` that has no `exec` probe and no running old instance.\n"
	  "If a deploy gives up an instance of one of them on a machine that does not answer, "
	  "this service is restarted after the commit, because a dead machine closes no "
	  "connection.",
	  NULL },
	{ "service", "reachable_from",
	  "the other namespaces whose containers may connect to the service's containers and "
	  "published ports\n"
	  "Without this key, the manifest's `reachable_from` applies, and then the option "
	  "`isolation` of agentd(8), which by default admits no other namespace. An empty list "
	  "admits none.\n"
	  "The key does not limit the service's own namespace, requests through the gateway, or "
	  "connections to a published port from outside the machines. A change takes effect at "
	  "the commit, and replaces no container.",
	  NULL },
	{ "service", "pre_deploy",
	  "a command that runs once in the new image, before the new instances start\n"
	  "The services of `depends_on` are ready by then. Other services with the same image "
	  "also start after the command, unless this service depends on them. Its displayed "
	  "output is limited to 500 lines and 256 KiB per second.\n"
	  "The command has the service's mounts while the old instances still run, also with "
	  "`stop-first`. It is thus the one exception to the single writer of an exclusive "
	  "volume. That is harmless for a client of a database. A command that changes the files "
	  "itself can damage them; run it at the start of the service's `command` instead.",
	  NULL },
	{ "service", "once",
	  "run to the end during a deploy, like a migration\n"
	  "The instance is not probed, and is ready when its process has exited with 0. Another "
	  "status counts like a failure of `pre_deploy`. The process may run for 10 minutes "
	  "longer than the readiness deadline. A finished instance keeps its container, its "
	  "output and its reserved resources, and gets no traffic and no address record.\n"
	  "The service runs again whenever it gets a new instance: when a deploy or rollback "
	  "changes its container, on ployzctl `restart`, when it moves, in a branch, and in the "
	  "next deploy after its container was removed. A failover runs it again only if the data "
	  "lacks its last run.",
	  NULL },
	{ "service", "may_finish",
	  "probe the service as usual, but let an exit with 0 finish the instance, as with "
	  "`once`\n"
	  "If the process exits with 0 because it was stopped, or while agentd(8) is not running, "
	  "it is started again regardless of `restart`.",
	  NULL },
	{ "service", "aliases",
	  "other names of the service in its namespace, such as `my_db` or `xmpp.meet.jitsi`\n"
	  "Case is ignored. An alias of several services has the addresses of all of them, and "
	  "the name of a service takes precedence. A change replaces no instance.",
	  "{'maxItems':32,'items':" PATTERN("^" WORD "$") "}" },
	{ "service", "compose_project",
	  "the project in Compose's names, such as `shop-db-1`; see dnsd(8)\n"
	  "It applies to the whole namespace, and a change replaces no instance. A Compose file "
	  "sets it only if its `name` is not the namespace.",
	  NULL },
	{ "service", "compose_networks",
	  "like `compose_project`, for the networks in names such as `db.backend`\n"
	  "A Compose file sets it only for a network that is external or has its own `name`.",
	  NULL },
	{ "service", "replace_with",
	  "services of `depends_on` whose addresses this service resolves only once, as nginx "
	  "does\n"
	  "Whenever one of them gains, loses or replaces an instance, the instances of this "
	  "service are replaced too. A finished instance is kept, unless the service has `once`.\n"
	  "If the deploy gives a volume a new copy, as a move, a failover or a restore does, the "
	  "instances are restarted in a second deploy instead, so that they cannot write to that "
	  "copy before the commit. The same holds for an unready instance in any relocation. "
	  "ployzctl exits with 1 if the second deploy fails.",
	  NULL },
	{ "service", "working_dir",
	  "absolute path of the directory in which the process starts; absent: that of the image",
	  STRING("^/") },
	{ "service", "init",
	  "run the engine's init as process 1, which forwards signals and reaps orphans\n"
	  "Podman needs the package catatonit for it.",
	  NULL },
	{ "service", "read_only", "make the root file system read-only, but not the mounts", NULL },
	{ "service", "tty",
	  "give the process a terminal\n"
	  "Its standard error then appears in the logs as standard output.",
	  NULL },
	{ "service", "extra_hosts",
	  "further entries of /etc/hosts, as NAME:ADDRESS\n"
	  "An IPv6 address has no brackets. The address `host-gateway` means the container's "
	  "machine. To reach a program there, add its port to `--machine-port` of agentd(8).",
	  ITEMS("^" WORD ":(host-gateway|[0-9A-Fa-f:.]+)$") },
	{ "service", "devices",
	  "devices of the machine, as HOST[:CONTAINER[:PERMISSIONS]] or a CDI name; needs a "
	  "policy\n"
	  "By default, the path in the container is the same, and the permissions are `rwm`. "
	  "Devices are not reserved, so containers may share one.\n"
	  "With a name of the Container Device Interface, such as `nvidia.com/gpu=all`, an "
	  "instance is placed only on a machine that describes the device in a file in /etc/cdi "
	  "or /run/cdi that all users can read. The machine needs Docker 28.2, an earlier Docker "
	  "with its feature `cdi`, or Podman 5.4. No test has used a real GPU.",
	  ITEMS("^(/[^:]+(:/[^:]+(:[rwm]{1,3})?)?|" WORD "/" WORD
		"=[A-Za-z0-9._:-]*[A-Za-z0-9])$") },
	{ "service", "group_add",
	  "supplementary groups of the process, as numbers or as names in the image",
	  ITEMS("^" WORD "$") },
	{ "service", "expand",
	  "keys of `env` whose values replace `$(KEY)` in `command`, `entrypoint`, `ready.exec` "
	  "and `pre_deploy`\n"
	  "A value is neither quoted nor expanded again. The machine inserts it, so a secret "
	  "appears in no plan or revision, but it is visible in the machine's process list. The "
	  "output of an expanded probe is discarded.",
	  NULL },
	{ "service", "depends_on_start",
	  "services of `depends_on` that may need this service to become ready\n"
	  "This service starts when they are ready, or have run for 30 seconds. If it has an "
	  "`exec` probe, or `ready.restart` and the same image, it waits only until they have "
	  "listened on a port for 2 seconds, unless it has `once` or `pre_deploy`.",
	  NULL },
	{ "service", "create_paths",
	  "binds that are created as directories if they are absent\n"
	  "A path is created only if no service of the committed revision mounts it, and for a "
	  "global service on each new machine. A rollback, a branch and a move create none, so "
	  "that no service starts without its data.",
	  NULL },
	{ "service", "network",
	  "what the containers may connect to\n"
	  "With `internal`, they cannot connect to anything outside the cluster's network, which "
	  "needs the packet filter of agentd(8). They still resolve outside names, and answer "
	  "through routes and published ports. With `none`, they have only a loopback interface, "
	  "and the service cannot have ports.",
	  NULL },
	{ "service", "new_privileges",
	  "give setuid bits and file capabilities their effect; needs a policy", NULL },
	{ "service", "schedule",
	  "makes the service a job, which timerd(8) runs at the given times\n"
	  "The value is a cron expression in UTC, such as `\"0 3 * * *\"`, or a map. A job has "
	  "one replica and no address record, and no service can depend on it. It cannot have "
	  "`routes`, `publish`, `ready`, `once`, `may_finish`, `pre_deploy` or `replace_with`, "
	  "nor a `restart` of `always` or `on-failure`.\n"
	  "A deploy creates the container, which is `idle` between runs and keeps its reserved "
	  "resources. Its files stay until a deploy or a restart replaces it. A change of the "
	  "schedule replaces nothing.\n"
	  "A run never overlaps the previous one, and does not begin while a deploy of the "
	  "namespace uses the job's machine. A snapshot freezes a run. A deploy lets the run "
	  "finish, unless the job is removed, moved or restarted, its volume gets a new copy or "
	  "another writer, or it has written to a VOLUME of its image. A run that is stopped has "
	  "failed.",
	  NULL },
	{ "service", "traffic",
	  "whether gateways and resolvers prefer the replicas of their own region\n"
	  "With `near`, a gateway uses other regions only while no replica in its own works, and "
	  "the resolver lists them last. A change replaces no container.",
	  NULL },
	{ "service", "follow_addresses",
	  "like `replace_with`, but a replacement that keeps its address does not count\n"
	  "It takes precedence over `replace_with`.",
	  NULL },
	{ "service", "check_ports",
	  "TCP ports on which a new instance must accept connections if an old one does\n"
	  "The ports of `routes` and `publish` are checked too. A change replaces no container.\n"
	  "At a deploy, promotion or rollback of a service without a probe of its own, the new "
	  "instance must also answer `GET /` with a status below 500 if the old one does. A "
	  "restore makes no such test. The request is sent for an http route, and if the port or "
	  "that of its tcp route is a web port: 80-89, 1337, 1880, 2368, 3000-3099, 4000-4099, "
	  "4200, 4567, 5000-5009, 5173, 5678, 8000-8099, 8501, 8888 or 9292.\n"
	  "Even with a probe, the first such deploy requests that page and records its status for "
	  "a later failover or rehearsal. So does each further one while the status is 500.",
	  ITEMS("^[0-9]+$") },
	{ "service", "movable",
	  "let `ployzctl heal` and `ployzctl rebalance` move the service, although it is bound to "
	  "its machine\n"
	  "A service is bound if it has `publish`, the host's network, a device or a host path. "
	  "Set the key if every eligible machine has these devices and files, and no client "
	  "depends on the address of one machine. It has no effect on a service that can write to "
	  "a host path.",
	  NULL },
	{ "service", "overlap",
	  "chooses the order of replacement from the old instance's sockets, where `update` "
	  "leaves it open\n"
	  "With `always`, and in a heal or a failover, the order is `start-first`. Otherwise the "
	  "first of the following rules applies.\n"
	  "The order is `start-first` if the instance answers HTTP, or listens on a web port (see "
	  "`check_ports`) or on 3031, 8009, 9000 or 50051. To find out, a plan sends `GET /` once "
	  "to each process. The order is `stop-first` if the image has a VOLUME without a mount. "
	  "It is `signal-first` if the instance listens on no port outside loopback. It is "
	  "`stop-first` if the instance is connected to another host on a port on which it "
	  "listens too. In all other cases, `stateless` means `start-first`, and `http` means "
	  "`stop-first`.\n"
	  "With `signal-first`, the old instance gets its stop signal after every `pre_deploy`. "
	  "The new one starts when the old one has exited, or after 10 seconds, or after 1 second "
	  "while requests are held. If the deploy fails, the old one is started again when it has "
	  "exited.\n"
	  "A Compose service without a route gets `stateless` if a service with a route depends "
	  "on it or names it, also indirectly, and otherwise `http`.",
	  NULL },
	{ "service", "after_commit",
	  "the process calls a route of another service of the namespace when it starts\n"
	  "If such a route is new, or its service pauses, the route answers only after the "
	  "commit. This service and its dependents then start in a second deploy, whose failure "
	  "does not undo the first.",
	  NULL },
	{ "service", "file_owners",
	  "UID:GID or UID:GID:MODE for a path of `files`\n"
	  "A change replaces the instances.",
	  NULL },
	{ "service", "remembered",
	  "what ployzctl compares when it next translates the Compose project, such as a volume's "
	  "`name`\n"
	  "It has no other effect.",
	  NULL },
	{ "service", "backup_exclude",
	  "paths in the container without whose data an off-site backup is complete\n"
	  "Each is the `target` of a writable host path or of a shared volume, or a VOLUME of the "
	  "image. A change restarts nothing.",
	  NULL },
	{ "service", "rehearsal_test",
	  "a command that tests the application in a rehearsal; see ployzctl-deploy(1)\n"
	  "A service with `once` or `schedule` cannot have it. A change restarts nothing.",
	  NULL },

	{ "env_value", "secret", "the NAME that `ployzctl secret set NS/NAME` has stored", NULL },
	{ "env_value", "version",
	  "version of the secret; absent: the latest at the time of the deploy\n"
	  "The revision records the version. A deploy with a newer one replaces the instances, "
	  "and a rollback returns to the earlier one.",
	  NULL },
	{ "env_value", "field",
	  "the member to use of a secret that is a JSON object\n"
	  "The member must be a string. Only the machine that starts the container can check "
	  "this, so a plan does not.",
	  NULL },

	{ "file_value", "text", "content of the file", NULL },
	{ "file_value", "secret", "the secret that is the content of the file", NULL },
	{ "file_value", "version", "like `version` of a secret in `env`", NULL },
	{ "file_value", "mode",
	  "in octal, with quotes or a leading zero; absent: 0444, or 0755 for a directory\n"
	  "The file does not belong to the container's user, so with 0400 only root can read it; "
	  "see `file_owners`.",
	  MODE("0?[0-7]{3}") },
	{ "file_value", "field", "like `field` of a secret in `env`", NULL },
	{ "file_value", "base64", "binary content of the file",
	  PATTERN("^[A-Za-z0-9+/= \\r\\n]*$") },
	{ "file_value", "directory",
	  "a read-only directory for the files and mounts below it\n"
	  "It hides what the image has at that path. A mount in it can be writable.",
	  NULL },

	{ "port", "protocol", "transport protocol", NULL },

	{ "publish", "address",
	  "an IP address of the machine; `0.0.0.0` opens the port to other computers\n"
	  "Without it, the port is open only on loopback, unlike in Compose. The setting "
	  "`publish-address` of agentd(8) changes that.",
	  STRING("^[0-9a-f:.]+$") },

	{ "route_spec", "http", "a route by host and path", NULL },
	{ "route_spec", "tcp", "a route by the gateway's port", NULL },

	{ "http_route", "hosts",
	  "host names; absent or `*`: the default route\n"
	  "The default route gets the requests for hosts that have no route. One namespace of the "
	  "cluster can have it.",
	  "{'minItems':1,'items':" PATTERN("^([*]|([*][.])?" HOST ")[.]?$") "}" },
	{ "http_route", "path",
	  "path prefix; `/api` matches `/api` and `/api/x`, but not `/apix`\n"
	  "It must have no `*`, and no segment that is `.`, `..` or empty. Host and path together "
	  "have at most 1024 bytes; each byte other than a letter, a digit, `-` or `_` counts as "
	  "three.",
	  STRING("^/[^ #<>?{};|*]*$") },
	{ "http_route", "strip", "remove the matched prefix, of at most 8 segments, from requests",
	  NULL },
	{ "http_route", "tls",
	  "source of the certificate, or `passthrough`; absent: `off`\n"
	  "`auto` uses the CA of ployzctl `acme set`. `local` uses the cluster's own CA, as "
	  "`auto` does for `.localhost` and `.internal`. `{secret: NAME}` is a secret with a "
	  "certificate, its chain and its key in PEM format. This key, `plain` and `hsts` apply "
	  "to all routes of their hosts.\n"
	  "With `passthrough`, the service ends TLS itself. The host then has one route, whose "
	  "only other option is `proxy_protocol`. Without `hosts`, the route takes every TLS "
	  "connection that has no server name, or a name for which no other route has `tls`; a "
	  "host of another namespace must be in that namespace's `grants`. One namespace can have "
	  "this route, which is shown as `*:tls/`. Plain HTTP needs a default route of its own.",
	  NULL },
	{ "http_route", "plain", "what a request without TLS gets; a redirect has status 308",
	  NULL },
	{ "http_route", "hsts",
	  "duration for the header Strict-Transport-Security, such as `365d`\n"
	  "To withdraw it from browsers, serve `1s` before you remove the key.",
	  NULL },
	{ "http_route", "redirect",
	  "URL to which the gateway redirects, with status 308\n"
	  "If it has no path, or only a slash, the request's path and query are appended.",
	  STRING("^https?://[!-~]+$") },
	{ "http_route", "auth",
	  "a secret with up to 200 lines USER:PASSWORD, for basic authentication\n"
	  "Each deploy, promotion and rollback uses its newest version, even if the manifest "
	  "names another. The service also receives the header Authorization, except in a branch "
	  "with `--auth`.",
	  NULL },
	{ "http_route", "allow",
	  "up to 64 addresses or networks; other clients get status 403\n"
	  "Like `auth`, it holds for every spelling of the path; see routed(8).",
	  "{'minItems':1,'maxItems':64,'items':" PATTERN("^[0-9A-Fa-f:.]+(/[0-9]+)?$") "}" },
	{ "http_route", "open",
	  "the route is meant for everyone, although one with a shorter path has `auth` or "
	  "`allow`\n"
	  "A deploy is refused if it newly leaves such a route without any of the three keys.",
	  NULL },
	{ "http_route", "timeout",
	  "how long the service may be silent before the response is 504; absent: 5m", NULL },
	{ "http_route", "protocol", "protocol of the service; gRPC needs h2c", NULL },
	{ "http_route", "proxy_protocol",
	  "with `tls: passthrough`, begin each connection with the client's address (PROXY "
	  "protocol 2)",
	  NULL },
	{ "http_route", "sticky",
	  "a cookie keeps each visitor on one instance while that is ready, through any gateway",
	  NULL },
	{ "http_route", "compress", "compress text responses with gzip, except event streams",
	  NULL },
	{ "http_route", "max_errors",
	  "share of failed requests above which `ployzctl status` reports a problem; absent: 10%\n"
	  "It is a whole percentage from 1% to 99%. The routes to one port of a service share "
	  "their counts.",
	  NULL },

	{ "tcp_route", "proxy_protocol",
	  "begin each connection with the client's address (PROXY protocol 2)", NULL },

	{ "ready", "http", "a GET request that must return the expected status", NULL },
	{ "ready", "tcp", "a port that must accept a connection", NULL },
	{ "ready", "exec", "a command that must exit with status 0 in the container", NULL },
	{ "ready", "interval",
	  "the longest time between two probes of a starting instance\n"
	  "The first probe is made at once. The delay then grows from 5 ms to 400 ms, and after "
	  "30 seconds to at most 2 seconds.",
	  NULL },
	{ "ready", "timeout", "time limit of one probe", NULL },
	{ "ready", "retries",
	  "number of intervals in which an instance must become ready\n"
	  "The readiness deadline is `start_period` plus `retries` times `interval`.",
	  NULL },
	{ "ready", "start_period", "time at the start in which failed probes do not count", NULL },
	{ "ready", "image",
	  "use the image's HEALTHCHECK, or else a port\n"
	  "The HEALTHCHECK has its own timeout, and its start period is added to `start_period`; "
	  "each is limited to 30 minutes. Without one, the probe is the service's first TCP port. "
	  "Without that, it is any TCP port that the image exposes, unless the service sets "
	  "`command` or `entrypoint`. Otherwise the process must run for 2 seconds.\n"
	  "An exposed port is a guess: a process that opens none is ready after 60 seconds. The "
	  "same holds for the HEALTHCHECK after 20 seconds, if the service has no ports and sets "
	  "`command` or `entrypoint`. The time is 5 seconds if the guess was wrong for another "
	  "instance of the service on that machine. A wrong guess is tried again, and is the "
	  "probe from its first success on.",
	  NULL },
	{ "ready", "restart",
	  "start a process again that fails before it was ever ready\n"
	  "The delay grows from 0.5 to 5 seconds. The first failure after the readiness deadline "
	  "fails the deploy. A service without `start_period` is given up sooner if it replaces a "
	  "running instance, and if it keeps exiting after it was ready; see leased(8).",
	  NULL },
	{ "ready", "fail_fast",
	  "give up early on a process that keeps exiting, in spite of a `start_period`\n"
	  "A Compose service gets this key unless its file sets that period.",
	  NULL },
	{ "ready", "check_interval",
	  "time between probes once the instance has been ready; absent: 5 times `interval`\n"
	  "Without this key, the next probe follows a failure within 1 second. An unready "
	  "instance is probed at least once per `interval`.",
	  NULL },
	{ "ready", "check_retries",
	  "failed probes in a row that make a ready instance unready; absent: 2\n"
	  "One success makes it ready again.",
	  NULL },
	{ "ready", "check_from_image",
	  "take the defaults of `check_interval` and `check_retries` from the image's "
	  "HEALTHCHECK, if that is the probe\n"
	  "Where the image has no such values, they are 30 seconds and 3.",
	  NULL },
	{ "ready", "restart_after",
	  "restart a process that has been ready and has then failed its probes for this long; "
	  "absent: never\n"
	  "The process gets `stop_grace` to exit. The new process is restarted only if it has "
	  "been ready too, so a dependency that is down causes no loop. Time does not count while "
	  "the container is frozen or paused, or the engine does not answer. The key is refused "
	  "with `once`, `restart: no` and the probe `running`.",
	  NULL },
	{ "ready", "restart_hung",
	  "restart an instance that has been ready, fails its `http` or `exec` probe, and sends "
	  "nothing from its TCP `ports`\n"
	  "The silence must last from the first failed probe for the remaining `check_retries` "
	  "times `check_interval`, and at least for `timeout` and 10 seconds. Unless a signal has "
	  "stopped one of its processes, the container may be working on a long request. It then "
	  "gets a minute, or five while it uses a quarter of a core. The process has one second "
	  "to exit.\n"
	  "An instance on the host's network or with a VOLUME of its image is not restarted. The "
	  "key is refused where `restart_after` is. A Compose service gets it if it has a route, "
	  "no writable mount and no `restart_after`.",
	  NULL },
	{ "ready", "strict",
	  "send an unready instance no requests, even if no instance is ready\n"
	  "Without this key, the gateways then use the instances that still run and have been "
	  "ready.",
	  NULL },
	{ "ready", "any_port",
	  "the default probe also accepts the other TCP ports if the first has not opened within "
	  "5 seconds\n"
	  "A Compose service with several ports gets this key.",
	  NULL },

	{ "ready_http", "path", "path of the request; it may include a query",
	  STRING("^/[^ #<>]*$") },
	{ "ready_http", "host", "the Host header; absent: the container's address",
	  PATTERN("^" HOST "(:[0-9]+)?[.]?$") },
	{ "ready_http", "status", "expected status, or a range", NULL },

	{ "mount", "tmpfs", "size of a file system in memory", INPUT_SIZE },
	{ "mount", "bind",
	  "a path on the machine; needs a policy\n"
	  "Create the path first, or list it in `create_paths`. If it is missing, the deploy "
	  "fails on Docker, while Podman may create an empty directory.\n"
	  "Its data is never copied, so a replacement stays on its machine if it can. To leave a "
	  "writable path behind, a deploy needs `--accept-hidden-data`, and ployzctl `migrate` "
	  "needs `--leave-paths`.",
	  STRING(FILE_PATH) },
	{ "mount", "target", "absolute path in the container", STRING(FILE_PATH) },
	{ "mount", "readonly", "mount it read-only", NULL },
	{ "mount", "owner",
	  "owner of a tmpfs, as uid:gid\n"
	  "With Podman, it must equal the service's `user`.",
	  OWNER },
	{ "mount", "perm",
	  "mode of a tmpfs, in octal\n"
	  "Before version 1.1.8, runc ignores it if the image has a directory at the target.",
	  MODE("[0-7]{3,4}") },
	{ "mount", "exec", "allow the execution of programs; tmpfs only", NULL },

	{ "resources", "cpus",
	  "CPUs to reserve, which is also the limit; absent: no reservation and no limit", NULL },
	{ "resources", "memory",
	  "memory to reserve, which is also the limit\n"
	  "Without it, nothing is reserved, and the limit is half of the machine's memory.",
	  NULL },
	{ "resources", "log", "how much output the engine keeps, from 64K to 64G", NULL },
	{ "resources", "shm_size", "size of /dev/shm; absent: the engine's default", NULL },
	{ "resources", "ulimits",
	  "limits of each process; see setrlimit(2)\n"
	  "The names are `core`, `cpu`, `data`, `fsize`, `locks`, `memlock`, `msgqueue`, `nice`, "
	  "`nofile`, `nproc`, `rss`, `rtprio`, `rttime`, `sigpending` and `stack`. The value -1 "
	  "means unlimited. `nofile` overrides `open_files`, and has the same range. Only the "
	  "namespace `system` may set `nice` and `rtprio`.",
	  "{'allOf':[{'properties':{'nofile':{" OPEN_FILES ",'additionalProperties':{" OPEN_FILES
	  "}}}}]}" },
	{ "resources", "cpu_limit",
	  "limit in place of `cpus`; it reserves nothing\n"
	  "It is at least 0.01 and at least `cpus`, and may exceed the machine's number of CPUs.",
	  NULL },
	{ "resources", "memory_limit",
	  "limit in place of `memory`, and not below it; it reserves nothing", NULL },

	{ "ulimit", "soft", "the limit that applies; -1: unlimited", NULL },
	{ "ulimit", "hard", "the most to which a process may raise the limit; -1: unlimited",
	  NULL },

	{ "placement", "machines", "run only on these machines", NULL },
	{ "placement", "regions", "run only in these regions", NULL },
	{ "placement", "zones", "run only in these zones", NULL },
	{ "placement", "labels", "run only on machines with these labels", NULL },
	{ "placement", "spread", "what the replicas are spread over", NULL },

	{ "pre_deploy", "command",
	  "the deploy fails if this command does\n"
	  "A rollback only warns, unless a volume has got new or imported data since its "
	  "revision, or data from before it.",
	  NULL },
	{ "pre_deploy", "timeout", "time limit of the command", NULL },
	{ "pre_deploy", "with_entrypoint",
	  "pass the command to the entrypoint as its arguments; otherwise it replaces the "
	  "entrypoint",
	  NULL },

	{ "job_schedule", "cron", "five fields, or a name such as `@hourly`; excludes `every`",
	  NULL },
	{ "job_schedule", "every", "interval of at least 10s; excludes `cron`", NULL },
	{ "job_schedule", "zone", "time zone of `cron`, such as Europe/Berlin; absent: UTC", NULL },
	{ "job_schedule", "timeout",
	  "time limit of one run, from 1s to 168h\n"
	  "The process then has `stop_grace`, but at most 20 seconds, to exit.",
	  NULL },

	{ "rehearsal_test", "command",
	  "runs in the first replica of the copy, as with ployzctl `exec`, and never in "
	  "production\n"
	  "It passes if it exits with 0, and must pass again on the same data.",
	  NULL },

	{ "volume", "mode",
	  "exclusive: one writer; colocated: writers on one machine; shared: separate data on "
	  "each machine\n"
	  "An `exclusive` volume is on one machine, and one instance may write to it. Other "
	  "services may mount it read-only, and then run on that machine. If a deploy gives it "
	  "another writer, or a volume becomes exclusive, the old writers stop first, whatever "
	  "their `update`. A `colocated` volume is on one machine too, but any number of "
	  "instances may write to it, and old and new ones may overlap.\n"
	  "Either kind is created on the machine of the first service that mounts it. If the "
	  "others can run only on some machines, give all of them the same `placement`. A deploy "
	  "never moves a volume; ployzctl `migrate` does.",
	  NULL },
	{ "volume", "driver",
	  "how the machine stores the volume\n"
	  "`auto` keeps the driver of an existing volume, and means `dir` for a new one. `zfs` is "
	  "refused. A deploy that changes the driver copies the volume as a move does, and stops "
	  "its services for the final pass.\n"
	  "`dir` is a plain directory of the container engine. Its snapshots and branches freeze "
	  "the writers for the last changes, and on XFS or btrfs they share the blocks of up to "
	  "10,000 files. `btrfs` is a subvolume in the `btrfs-pool` of agentd(8): a snapshot is "
	  "atomic, and a move sends only the changed blocks. Its services run only on machines "
	  "that have a pool.",
	  NULL },
	{ "volume", "quota",
	  "the most data that the volume may hold\n"
	  "It needs the driver `btrfs`, and `btrfs quota enable` on the pool.",
	  NULL },
	{ "volume", "owner",
	  "numeric owner of the top directory, as uid:gid\n"
	  "`owner` and `perm` are applied before the first start of each container that can write "
	  "to the volume. They do not affect its files, and a change replaces no instance.\n"
	  "A new volume gets the content, owner and mode of the image's directory at the target. "
	  "If it then belongs to root and the container's user cannot write to it, that user is "
	  "the default owner. The user is looked up in the image's /etc/passwd and /etc/group, of "
	  "at most 256 KiB. Podman does not report owners. There, the container's user is the "
	  "default owner of a volume with `perm`, and a user other than root owns every new "
	  "volume.",
	  OWNER },
	{ "volume", "perm", "mode of the top directory, in octal, such as `\"0750\"`",
	  MODE("[0-7]{3,4}") },
	{ "volume", "snapshot",
	  "whether each deploy, promotion or rollback that changes the namespace first takes a "
	  "snapshot\n"
	  "The snapshots of all such volumes show one instant before any `pre_deploy`, and "
	  "ployzctl `rollback --with-data` returns to them. The manifest that is being deployed "
	  "decides, and a deploy that cannot take the snapshot fails. A scale, a restart, a heal "
	  "and a drain take none and remove none. A shared volume cannot have it.",
	  NULL },
	{ "volume", "keep_snapshots",
	  "for how many revisions these snapshots stay; absent: 3\n"
	  "Each attempt to replace a revision takes its own. Older ones are removed only after a "
	  "commit.",
	  NULL },
	{ "volume", "standby",
	  "let `ployzctl protect` keep a standby of the volume\n"
	  "`false` also holds for the volumes that share a service with it.",
	  NULL },
	{ "volume", "backup",
	  "include the volume in off-site backups\n"
	  "With `false`, a restore keeps the volume's present data, or creates a new volume. A "
	  "shared volume is never saved. It makes the backup incomplete unless it has `false`, or "
	  "its writers name it in `backup_exclude`.",
	  NULL },
	{ "volume", "max_pause",
	  "how long a standby, snapshot, branch or backup may freeze the writers, from 1s to 24h; "
	  "absent: 30s\n"
	  "The longest value holds for all volumes that are copied together.",
	  NULL },
	{ "volume", "pause_budget",
	  "how long `ployzctl protect` may freeze the writers in 15 minutes, from 10ms to 15m; "
	  "absent: 3s\n"
	  "A volume that needs more is refreshed less often; see ployzctl-volume(1). The largest "
	  "value holds for all volumes of the namespace.",
	  NULL },
};

const struct input_key *input_key_find(const char *object, const char *key)
{
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (streq(keys[i].object, object) && streq(keys[i].key, key))
			return &keys[i];
	return NULL;
}

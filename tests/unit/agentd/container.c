/* Tests the conversion of a service to the engine's description of a container, and the parsing of
 * the engine's replies. */
#include <unistd.h>

#include "agentd/agentd.h"
#include "tests/tap.h"

static const struct container_context context = {
	.machine = "m1",
	.network = "ployz",
	.bridge_address = "10.101.7.1",
	.publish_address = "127.0.0.1",
	.files = "/state/files/x",
	.resolver = "/state/files/x/resolv.conf",
	.limits_memory = true,
	.limits_pids = true,
	.memory = 8ull << 30,
	.nofile = 1048576,
	.address = "10.101.7.9",
};

static struct agent_start *order_of(const char *ns, const char *service, const char *volumes)
{
	_cleanup_free_ char *text = xasprintf("{\"namespace\":\"%s\",\"epoch\":4,\"deploy\":\"d1\","
					      "\"generation\":1,\"opened\":7,"
					      "\"instance\":\"shop.web.1.d1\",\"slot\":1,"
					      "\"digest\":\"sha256:abc\",\"service\":{\"name\":"
					      "\"web\",\"image\":\"web:1\",%s},\"volumes\":{%s}}",
					      ns, service, volumes);
	struct agent_start *order = NULL;
	struct failure failure = FAILURE_INIT;

	if (codec_parse(&agent_start_schema, text, strlen(text), CODEC_LENIENT, (void **)&order,
			&failure) < 0) {
		printf("Bail out! %s: %s\n", failure.path ? failure.path : "", failure.message);
		exit(1);
	}
	return order;
}

static void has(const char *text, const char *part)
{
	if (!ok(strstr(text, part), "%s", part))
		tap_show("in", text);
}

static void config(void)
{
	static const char *const parts[] = {
		"\"Image\":\"sha256:abc\"",
		"\"Env\":[\"COLOR=red\"]",
		"\"Cmd\":[\"serve\"]",
		"\"ployz.instance\":\"shop.web.1.d1\"",
		"\"ployz.epoch\":\"4\"",
		"\"ployz.slot\":\"1\"",
		"\"ployz.machine\":\"m1\"",
		"\"ployz.run\":\"\"",
		"\"ployz.address\":\"10.101.7.9\"",
		"\"my.label\":\"mine\"",
		"\"NanoCpus\":500000000",
		"\"Memory\":67108864",
		"\"Dns\":[\"10.101.7.1\"]",
		"\"DnsSearch\":[\"shop.ployz.internal\"]",
		"\"Healthcheck\":{\"Test\":[\"NONE\"]}",
		"\"RestartPolicy\":{\"Name\":\"no\"}",
		"\"LogConfig\":{\"Type\":\"json-file\",",
		"\"max-size\":\"16777216\",\"max-file\":\"2\"",
		"\"Source\":\"ployz.shop.data\"",
		"\"Source\":\"/state/files/x/0\"",
		"\"Source\":\"/state/files/x/resolv.conf\",\"Target\":\"/etc/resolv.conf\"",
		"\"HostIp\":\"127.0.0.1\",\"HostPort\":\"8080\"",
		"\"Tmpfs\":{\"/tmp\":\"rw,size=1048576,noexec\"}",
		"\"NetworkMode\":\"ployz\"",
		"\"CapDrop\":[\"NET_RAW\"]",
		"\"SecurityOpt\":[\"no-new-privileges\"]",
		"\"PidsLimit\":4096",
		"\"Ulimits\":[{\"Name\":\"nofile\",\"Soft\":65536,\"Hard\":65536}]",
		"\"OomScoreAdj\":500",
		"\"MacAddress\":\"02:42:0a:65:07:09\",",
		("{\"ployz\":{\"IPAMConfig\":{\"IPv4Address\":\"10.101.7.9\"},"
		 "\"MacAddress\":\"02:42:0a:65:07:09\"}}"),
	};
	struct agent_start *order = order_of(
		"shop",
		"\"command\":[\"serve\"],\"labels\":{\"my.label\":\"mine\"},\"env\":{\"COLOR\":"
		"\"red\"},"
		"\"files\":{\"/etc/"
		"a\":\"x\"},\"ports\":{\"http\":{\"port\":80}},"
		"\"publish\":[{\"port\":\"http\",\"host_port\":8080}],\"restart\":\"on-failure\","
		"\"mounts\":[{\"volume\":\"data\",\"target\":\"/"
		"data\"},{\"tmpfs\":\"1M\",\"target\":\"/tmp\"}],"
		"\"resources\":{\"cpus\":0.5,\"memory\":\"64M\"}",
		"\"data\":{}");
	_cleanup_json_ json_t *body = NULL, *inspected = NULL;
	_cleanup_free_ char *text = NULL;
	struct failure failure = FAILURE_INIT;
	struct container_seen seen;

	is_int(container_config(order, &context, &body, &failure), 0,
	       "a service becomes a container");
	text = json_text(body);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		has(text, parts[i]);
	inspected = json_pack("{s:s, s:O, s:{s:s, s:s}, s:i, s:s, s:{s:{s:{s:s}}}}", "Id", "c1",
			      "Config", body, "State", "Status", "running", "StartedAt", "t",
			      "RestartCount", 2, "Image", "sha256:abc", "NetworkSettings",
			      "Networks", "ployz", "IPAddress", "10.101.7.9");
	container_read(inspected, "ployz", &seen);
	ok(seen.instance && seen.running && !seen.run, "it is known again by its labels");
	is(seen.instance ? seen.instance->id : NULL, "shop.web.1.d1", "its id");
	is(seen.instance ? seen.instance->address : NULL, "10.101.7.9", "its address");
	ok(seen.service && seen.service->restart == RESTART_ON_FAILURE &&
		   seen.service->n_ports == 1,
	   "and what matters of its service");
	ok(seen.service && seen.service->n_mounts == 2 &&
		   streq(seen.service->mounts[0].volume, "data"),
	   "with its volumes");
	is(seen.machine, "m1", "its machine");
	ok(seen.instance && streq(seen.instance->ns, "shop") &&
		   streq(seen.instance->service, "web") && seen.instance->slot == 1 &&
		   streq(seen.instance->deploy, "d1") && seen.instance->epoch == 4 &&
		   streq(seen.instance->digest, "sha256:abc") && seen.instance->restarts == 2 &&
		   streq(seen.instance->container, "c1") && streq(seen.instance->image, "web:1") &&
		   seen.instance->hash && seen.instance->n_ports == 1 &&
		   seen.instance->state == INSTANCE_STARTING,
	   "and all that its labels say");
	ok(seen.service && seen.service->env.count == 0 && seen.service->files.count == 0,
	   "and nothing that may be secret");
	container_clear(&seen);
	agent_start_free(order);
	failure_clear(&failure);
}

static void refusals(void)
{
	static const struct {
		const char *ns, *service, *volumes, *words;
	} rows[] = {
		{ "shop", "\"labels\":{\"ployz.run\":\"x\"}", "", "labels that begin with ployz." },
		{ "shop", "\"files\":{\"/etc/../x\":\"\"}", "", "not an absolute path" },
		{ "shop", "\"files\":{\"/x,source=/\":\"\"}", "", "must not contain a comma" },
		{ "system", "\"mounts\":[{\"bind\":\"/a,b\",\"target\":\"/e\"}]", "",
		  "must not contain a comma" },
		{ "shop", "\"mounts\":[{\"volume\":\"data\",\"target\":\"/d\"}]", "",
		  "there is no volume 'data'" },
		{ "shop", "\"command\":[\"x\"]", "\"data\":{\"driver\":\"zfs\"}",
		  "only the drivers dir and btrfs" },
		{ "shop", "\"command\":[\"x\"]", "\"data\":{\"quota\":\"1G\"}",
		  "do not support quotas" },
		{ "shop", "\"cap_add\":[\"CHOWN\"]", "", NULL },
		{ "system", "\"privileged\":true", "", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct agent_start *order = order_of(rows[i].ns, rows[i].service, rows[i].volumes);
		struct failure failure = FAILURE_INIT;
		_cleanup_json_ json_t *body = NULL;
		int r = container_config(order, &context, &body, &failure);

		ok(rows[i].words ? r < 0 && strstr(failure.message, rows[i].words) : r == 0,
		   "%s: %s", rows[i].service, failure.message ? failure.message : "allowed");
		failure_clear(&failure);
		agent_start_free(order);
	}
}

/* CapAdd, CapDrop and SecurityOpt of services that name capabilities. */
static void capabilities(void)
{
	static const struct {
		const char *ns, *service, *words;
	} rows[] = {
		{ "shop", "\"cap_drop\":[\"ALL\"],\"cap_add\":[\"CAP_CHOWN\"]",
		  "\"CapDrop\":[\"ALL\",\"NET_RAW\"],\"CapAdd\":[\"CAP_CHOWN\"]" },
		{ "system", "\"cap_add\":[\"SYS_TIME\"]",
		  "\"CapDrop\":[\"NET_RAW\"],\"CapAdd\":[\"SYS_TIME\"]" },
		{ "system", "\"cap_add\":[\"cap_net_raw\"]",
		  "\"CapDrop\":[],\"CapAdd\":[\"cap_net_raw\"]" },
		{ "system", "\"privileged\":true", "\"CapDrop\":[],\"SecurityOpt\"" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct agent_start *order = order_of(rows[i].ns, rows[i].service, "");
		_cleanup_json_ json_t *body = NULL;
		_cleanup_free_ char *text = NULL;

		container_config(order, &context, &body, NULL);
		text = json_text(body);
		has(text, rows[i].words);
		has(text, "\"SecurityOpt\":[\"no-new-privileges\"]");
		agent_start_free(order);
	}
}

/* Returns the body, or the error message, with ' for ". `service` and `volumes` also use '. */
static char *body_of(const char *service, const char *volumes, bool podman, const char *created)
{
	_cleanup_json_ json_t *image =
		json_pack("{s:{s:[s], s:n}}", "Config", "Cmd", "serve", "Entrypoint");
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *a = xstrdup(service), *b = xstrdup(volumes);
	_cleanup_(agent_start_freep) struct agent_start *order = NULL;
	_cleanup_json_ json_t *body = NULL;
	struct container_context own = context;
	char *text;

	for (char *p; (p = strchr(a, '\'')) || (p = strchr(b, '\''));)
		*p = '"';
	order = order_of("shop", a, b);
	if (created)
		strv_push(&order->new_volumes, xstrdup(created));
	own.podman = podman;
	own.nproc = 500;
	own.nofile = 100000;
	own.image = container_needs_image(order->service) ? image : NULL;
	if (container_config(order, &own, &body, &failure) < 0)
		return xstrdup(failure.message);
	text = json_text(body);
	for (char *p = text; (p = strchr(p, '"'));)
		*p = '\'';
	return text;
}

#define TMPFS "'mounts':[{'tmpfs':'1K','target':'/t','owner':'1:2','perm':'700','exec':true}]"

static void settings(void)
{
	static const struct {
		const char *service;
		bool podman;
		const char *part;
	} rows[] = {
		{ "'entrypoint':[]", false, "'Entrypoint':['serve'],'Cmd':[]" },
		{ "'entrypoint':[],'command':['a','b']", false, "'Entrypoint':['a','b'],'Cmd':[]" },
		{ "'entrypoint':['a'],'command':[]", false, "'Entrypoint':['a'],'Cmd':[]" },
		{ "'entrypoint':['a'],'command':['b']", false, "'Cmd':['b'],'Entrypoint':['a']" },
		{ "'command':[]", false, "its command is empty, and the image has no entrypoint" },
		{ "'resources':{'shm_size':'1K'}", false, "'ShmSize':1024" },
		{ "'resources':{'ulimits':{'memlock':-1}}", true,
		  "[{'Name':'memlock','Soft':-1,'Hard':-1},{'Name':'nofile','Soft':65536,'Hard':"
		  "65536},{'Name':'nproc','Soft':500,'Hard':500}]" },
		{ "'resources':{'ulimits':{'nproc':9,'nofile':{'soft':99,'hard':200000}}}", true,
		  "[{'Name':'nproc','Soft':9,'Hard':9},{'Name':'nofile','Soft':99,'Hard':100000}"
		  "]" },
		{ TMPFS, false, "'/t':'rw,size=1024,exec,mode=700,uid=1,gid=2'" },
		{ TMPFS ",'user':'1:2'", true, "'/t':'rw,size=1024,exec,mode=700,U'" },
		{ TMPFS, true, "Podman supports only an `owner` that equals" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text = body_of(rows[i].service, "", rows[i].podman, NULL);

		has(text, rows[i].part);
	}
}

#define MOUNT(more) "'mounts':[{'volume':'data','target':'/d'" more "}]"

static void volume_copies(void)
{
	static const struct {
		const char *name, *service, *volumes, *created;
		bool copies, exclusive;
	} rows[] = {
		{ "a new volume", MOUNT(""), "'data':{'owner':'1:2'}", "data", true, true },
		{ "an existing volume", MOUNT(""), "'data':{'mode':'colocated'}", NULL, false,
		  false },
		{ "a new read-only volume", MOUNT(",'readonly':true"), "'data':{'mode':'shared'}",
		  "data", true, false },
		{ "a new read-only volume with a mode", MOUNT(",'readonly':true"),
		  "'data':{'perm':'700'}", "data", false, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *text =
			body_of(rows[i].service, rows[i].volumes, false, rows[i].created);

		ok(!strstr(text, "'NoCopy':true") == rows[i].copies, "%s gets %s from the image",
		   rows[i].name, rows[i].copies ? "its content" : "nothing");
		ok(!strstr(text, "\\'volume\\':") != rows[i].exclusive,
		   "  the container's label %s it as exclusive",
		   rows[i].exclusive ? "lists" : "does not list");
	}
}

/* The engine's replies are untrusted input. */
static void strange(void)
{
	static const char *const texts[] = {
		"{}",
		"[]",
		"null",
		"{\"Labels\":7}",
		"{\"Id\":1,\"Labels\":{\"ployz.namespace\":\"a\",\"ployz.service\":\"b\",\"ployz."
		"instance\":\"c\",\"ployz.spec\":\"{\"}}",
		"{\"Id\":\"x\",\"Labels\":{\"ployz.namespace\":\"a\",\"ployz.service\":\"b\","
		"\"ployz.instance\":\"c\",\"ployz.slot\":\"-9\",\"ployz.epoch\":\"x\"},\"State\":[]"
		",\"Ports\":[1,{\"PublicPort\":99999999}]}",
	};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		_cleanup_json_ json_t *json = json_loads(texts[i], JSON_DECODE_ANY, NULL);
		struct container_seen seen;

		container_read(json, "ployz", &seen);
		ok(seen.n_host_ports == 0 && !seen.running, "%.40s", texts[i]);
		container_clear(&seen);
	}
}

/* An image may contain its own labels. A container with invalid labels is not an instance. */
static void labels(void)
{
	static const struct {
		const char *ns, *service, *instance;
		bool ours;
	} rows[] = {
		{ "shop", "web", "shop.web.0.d1", true }, { "Bad Name", "web", "a", false },
		{ "shop", "../web", "a", false },	  { "shop", "web", "../../etc", false },
		{ "shop", "web", "-a", false },		  { "shop", "web", "", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *json =
			json_pack("{s:s, s:{s:s, s:s, s:s}, s:{s:{s:{s:s}}}}", "Id", "c", "Labels",
				  "ployz.namespace", rows[i].ns, "ployz.service", rows[i].service,
				  "ployz.instance", rows[i].instance, "NetworkSettings", "Networks",
				  "ployz", "IPAddress", "10.0.0.1\nserver x");
		struct container_seen seen;

		container_read(json, "ployz", &seen);
		ok((seen.instance != NULL) == rows[i].ours, "%s/%s %s", rows[i].ns, rows[i].service,
		   rows[i].instance);
		ok(!seen.instance || !seen.instance->address, "  and what is no address is none");
		container_clear(&seen);
	}
}

static void pre_deploy(void)
{
	static const char text[] = "{\"namespace\":\"shop\",\"epoch\":4,\"deploy\":\"d1\","
				   "\"generation\":1,\"opened\":7,"
				   "\"service\":{\"name\":\"web\",\"image\":\"web:1\",\"command\":["
				   "\"serve\"],\"pre_deploy\":"
				   "{\"command\":[\"migrate\",\"--all\"]},\"restart\":\"always\"}}";
	static const char *const parts[] = {
		"\"Image\":\"web:1\"",
		"\"Entrypoint\":[\"migrate\",\"--all\"]",
		"\"Cmd\":[]",
		"\"RestartPolicy\":{\"Name\":\"no\"}",
		"\"ployz.run\":\"shop.web.-1.d1\"",
		"\"LogConfig\":{",
		"\"ployz.instance\":\"\"",
		"\"Dns\":[\"10.101.7.1\"]",
	};
	struct agent_run *order = NULL;
	_cleanup_json_ json_t *body = NULL, *listed = NULL;
	_cleanup_free_ char *config_text = NULL, *name = NULL;
	struct container_seen seen;

	codec_parse(&agent_run_schema, text, strlen(text), CODEC_LENIENT, (void **)&order, NULL);
	is_int(container_run_config(order, &context, &body, NULL), 0,
	       "a pre_deploy command becomes a container");
	config_text = json_text(body);
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		has(config_text, parts[i]);
	name = container_run_name(order);
	is(name, "shop.web.-1.d1", "its name is that of an instance of slot -1");
	listed = json_pack("{s:s, s:[s], s:O, s:s}", "Id", "c1", "Names", "/shop.web.-1.d1",
			   "Labels", json_object_get(body, "Labels"), "State", "running");
	container_read(listed, "ployz", &seen);
	is(seen.run, "shop.web.-1.d1", "it is known again");
	ok(!seen.instance, "and is no instance");
	container_clear(&seen);
	agent_run_free(order);
}

/* Docker's states and Podman's. */
static void states(void)
{
	static const struct {
		const char *status;
		bool running, created;
		int64_t exit_code;
	} rows[] = {
		{ "created", false, true, -1 },	    { "configured", false, true, -1 },
		{ "initialized", false, true, -1 }, { "running", true, false, -1 },
		{ "paused", true, false, -1 },	    { "stopping", true, false, -1 },
		{ "exited", false, false, 3 },	    { "stopped", false, false, 3 },
		{ "dead", false, false, 3 },	    { "restarting", false, false, 3 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const char *started = rows[i].created ? "0001-01-01T00:00:00Z" : "t";
		_cleanup_json_ json_t *json = json_pack(
			"{s:s, s:s, s:{s:s, s:i, s:s}}", "Id", "c", "Name", "/x", "State", "Status",
			rows[i].status, "ExitCode", 256 + 3, "StartedAt", started);
		_cleanup_json_ json_t *listed =
			json_pack("{s:s, s:s}", "Id", "c", "State", rows[i].status);
		struct container_seen seen, item;

		container_read(json, "ployz", &seen);
		container_read(listed, "ployz", &item);
		ok(seen.running == rows[i].running && seen.created == rows[i].created &&
			   seen.exit_code == rows[i].exit_code && streq(seen.started_at, started),
		   "%s: %s", rows[i].status,
		   rows[i].running   ? "it runs"
		   : rows[i].created ? "it was never started"
				     : "it has ended");
		ok(item.running == rows[i].running && item.created == rows[i].created &&
			   item.exit_code == -1,
		   "  also in a list, without an exit code");
		container_clear(&seen);
		container_clear(&item);
	}
}

static void interrupted(void)
{
	_cleanup_json_ json_t *json =
		json_pack("{s:s, s:{s:s, s:i, s:s}}", "Id", "c", "State", "Status", "created",
			  "ExitCode", 0, "StartedAt", "2026-01-01T00:00:00Z");
	struct container_seen seen;

	container_read(json, "ployz", &seen);
	ok(!seen.created && !seen.running && seen.exit_code == 255,
	   "created, with a start time: a reboot has ended it");
	container_clear(&seen);
}

static void policies(void)
{
	static const struct {
		const char *name;
		bool restarts;
	} rows[] = { { "no", false }, { "", false }, { "always", true }, { "on-failure", true } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_json_ json_t *json = json_pack("{s:{s:{s:s}}}", "HostConfig",
							"RestartPolicy", "Name", rows[i].name);
		struct container_seen seen;

		container_read(json, "ployz", &seen);
		ok(seen.engine_restarts == rows[i].restarts, "restart policy '%s'", rows[i].name);
		container_clear(&seen);
	}
}

static void ports(void)
{
	static const struct {
		int64_t port;
		int protocol;
		const char *address;
	} wanted[] = {
		{ 80, PROTOCOL_TCP, NULL },	  { 80, PROTOCOL_UDP, NULL },
		{ 65535, PROTOCOL_TCP, NULL },	  { 81, PROTOCOL_TCP, "127.0.0.1" },
		{ 81, PROTOCOL_TCP, "10.0.0.1" }, { 82, PROTOCOL_TCP, NULL },
	};
	_cleanup_json_ json_t *json = json_loads(
		"{\"Ports\":[{\"PublicPort\":80,\"Type\":\"tcp\"},{\"PublicPort\":80,\"Type\":"
		"\"tcp\"},"
		"{\"PublicPort\":80,\"Type\":\"udp\"},{\"PublicPort\":0},{\"PublicPort\":65536},"
		"{\"PublicPort\":65535},{\"PrivatePort\":5},"
		"{\"PublicPort\":81,\"Type\":\"tcp\",\"IP\":\"127.0.0.1\"},"
		"{\"PublicPort\":81,\"Type\":\"tcp\",\"IP\":\"10.0.0.1\"},"
		"{\"PublicPort\":81,\"Type\":\"tcp\",\"IP\":\"10.0.0.1\"},"
		"{\"PublicPort\":82,\"Type\":\"tcp\",\"IP\":\"0.0.0.0\"},"
		"{\"PublicPort\":82,\"Type\":\"tcp\",\"IP\":\"::\"}]}",
		0, NULL);
	struct container_seen seen;

	container_read(json, "ployz", &seen);
	is_int((long long)seen.n_host_ports, (long long)ARRAY_SIZE(wanted),
	       "host ports, each once");
	for (size_t i = 0; i < ARRAY_SIZE(wanted) && i < seen.n_host_ports; i++)
		ok(seen.host_ports[i].port == wanted[i].port &&
			   seen.host_ports[i].protocol == wanted[i].protocol &&
			   streq(seen.host_ports[i].address, wanted[i].address),
		   "%lld on %s", (long long)wanted[i].port,
		   wanted[i].address ? wanted[i].address : "all addresses");
	container_clear(&seen);
}

static void on_saved(_unused_ int error, _unused_ void *userdata)
{
}

/* The records of the containers that agentd has created. */
static void owners(void)
{
	static const struct {
		const char *name, *machine, *instance, *container, *id;
		bool ours;
	} rows[] = {
		{ "recorded with its id", "m1", "i-made", "i-made", "c-made", true },
		{ "renamed, with that id", "m1", "i-made", "other", "c-made", true },
		{ "another id under that name", "m1", "i-made", "i-made", "c-other", false },
		{ "of another machine", "m2", "i-made", "i-made", "c-made", false },
		{ "perhaps made, by label and name", "m1", "i-doubt", "i-doubt", "c-x", true },
		{ "perhaps made, with another name", "m1", "i-doubt", "copy", "c-x", false },
		{ "about to be made: it cannot exist yet", "m1", "i-new", "i-new", "c-x", false },
		{ "never recorded", "m1", "i-none", "i-none", "c-x", false },
	};
	char directory[] = "/tmp/plt-records.XXXXXX";
	_cleanup_free_ char *path = NULL;
	struct records *records = NULL;

	if (!mkdtemp(directory) || records_new(NULL, directory, on_saved, NULL, &records) < 0) {
		ok(false, "a file of records is made");
		return;
	}
	path = xasprintf("%s/containers.json", directory);
	records_expect(records, "i-made");
	records_created(records, "i-made", "c-made");
	records_expect(records, "i-doubt");
	records_set_uncertain(records, "i-doubt");
	ok(!records_expect(records, "i-new"), "what is about to be made is recorded first");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *name = xasprintf("/%s", rows[i].container);
		_cleanup_json_ json_t *json = json_pack(
			"{s:s, s:s, s:{s:s, s:s, s:s, s:s}}", "Id", rows[i].id, "Name", name,
			"Labels", "ployz.machine", rows[i].machine, "ployz.namespace", "shop",
			"ployz.service", "web", "ployz.instance", rows[i].instance);
		struct container_seen seen;

		container_read(json, "ployz", &seen);
		ok(records_owner(records, &seen, "m1") == rows[i].ours, "%s: %s", rows[i].name,
		   rows[i].ours ? "ours" : "not ours");
		container_clear(&seen);
	}
	records_remove(records, "i-made");
	is(records_id(records, "i-made"), NULL, "a record is removed");
	records_remove(records, "i-doubt");
	ok(records_awaits(records, "i-doubt") && !records_awaits(records, "i-new"),
	   "one that the engine may still make stays recorded");
	records_expect(records, "shop.web.0.d1");
	records_set_uncertain(records, "shop.web.0.d1");
	records_forget(records, "shop");
	ok(records_awaits(records, "shop.web.0.d1"), "also for another deploy while it is used");
	records_remove(records, "shop.web.0.d1");
	records_forget(records, "sho");
	ok(records_awaits(records, "shop.web.0.d1"), "  or for another namespace's");
	records_forget(records, "shop");
	ok(!records_awaits(records, "shop.web.0.d1"), "  then it is forgotten");
	records_write_facts(records);
	ok(!records_previous(records), "no process was before this one");
	ok(records_expect(records, "i-new"), "and all of it is on the disk");
	records_free(records);
	if (records_new(NULL, directory, on_saved, NULL, &records) < 0) {
		ok(false, "a file of records is read");
		return;
	}
	ok(records_previous(records) &&
		   !streq(records_previous(records), records_incarnation(records)),
	   "the next process knows the one that wrote facts before it");
	records_free(records);
	if (file_write_atomic(path, "{}", 2, 0600) < 0 ||
	    records_new(NULL, directory, on_saved, NULL, &records) != -EINVAL)
		ok(false, "a damaged file is refused");
	unlink(path);
	rmdir(directory);
}

#define TWO_PORTS ",'ports':{'a':{'port':80},'b':{'port':53,'protocol':'udp'}}"
#define HOST_NETWORK TWO_PORTS ",'host_network':true"

static char *replace(char *text, char from, char to)
{
	for (char *p = text; p && *p; p++)
		if (*p == from)
			*p = to;
	return text;
}

/* Compares one field of the body, or of its HostConfig, with JSON; NULL: the field is absent. */
static void fields(void)
{
	static const struct {
		const char *service, *key, *expected;
		bool podman, no_limits;
	} rows[] = {
		{ "", "User", .expected = NULL },
		{ ",'user':'7'", "User", .expected = "'7'" },
		{ "", "Hostname", .expected = NULL },
		{ ",'hostname':'h'", "Hostname", .expected = "'h\\u0000'" },
		{ ",'hostname':'h'", "Env", .expected = "['HOSTNAME=h']" },
		{ "", "StopSignal", .expected = NULL },
		{ ",'stop_signal':'SIGINT'", "StopSignal", .expected = "'SIGINT'" },
		{ ",'stop_grace':'2s'", "StopTimeout", .expected = "2" },
		{ ",'stop_grace':'2001ms'", "StopTimeout", .expected = "3" },
		{ "", "Cmd", .expected = NULL },
		{ "", "Entrypoint", .expected = NULL },
		{ "", "Sysctls", .expected = NULL },
		{ ",'sysctls':{'net.a':'1','net.b':'2'}", "Sysctls",
		  .expected = "{'net.a':'1','net.b':'2'}" },
		{ "", "Privileged", .expected = NULL },
		{ ",'privileged':true", "Privileged", .expected = "true" },
		{ "", "CapAdd", .expected = NULL },
		{ "", "NanoCpus", .expected = NULL },
		{ "", "ShmSize", .expected = NULL },
		{ "", "Memory", .expected = "4294967296" },
		{ "", "Memory", NULL, .no_limits = true },
		{ "", "PidsLimit", NULL, .no_limits = true },
		{ ",'resources':{'pids':99}", "PidsLimit", "99", .no_limits = true },
		{ "", "Ulimits", "[{'Name':'nofile','Soft':65536,'Hard':65536}]",
		  .no_limits = true },
		{ "", "LogConfig", "{'Type':'k8s-file','Config':{'max-size':'33554432'}}",
		  .podman = true },
		{ ",'env':{'A':'1','B':{'secret':'s','version':1}}", "Env", .expected = "['A=1']" },
		{ HOST_NETWORK, "NetworkMode", .expected = "'host'" },
		{ HOST_NETWORK, "Dns", .expected = NULL },
		{ HOST_NETWORK, "ExposedPorts", .expected = NULL },
		{ TWO_PORTS, "ExposedPorts", .expected = "{'80/tcp':{},'53/udp':{}}" },
		{ TWO_PORTS
		  ",'publish':[{'port':'a','host_port':1},{'port':'b','host_port':2},{'port':"
		  "'a','host_port':3,'address':'0.0.0.0'}]",
		  "PortBindings",
		  .expected =
			  "{'80/tcp':[{'HostIp':'127.0.0.1','HostPort':'1'},{'HostIp':'0.0.0.0',"
			  "'HostPort':'3'}],'53/udp':[{'HostIp':'127.0.0.1','HostPort':'2'}]}" },
		{ ",'mounts':[{'tmpfs':'1K','target':'/t','readonly':true}]", "Tmpfs",
		  "{'/t':'ro,size=1024,noexec'}", .podman = true },
		{ ",'mounts':[{'bind':'/a','target':'/etc/resolv.conf'}]", "Mounts",
		  .expected = "[{'Type':'bind','Source':'/a','Target':'/etc/"
			      "resolv.conf','ReadOnly':false}]" },
		{ ",'files':{'/etc/resolv.conf':'x'}", "Mounts",
		  .expected =
			  "[{'Type':'bind','Source':'/state/files/x/0','Target':'/etc/resolv.conf',"
			  "'ReadOnly':true}]" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *service = xasprintf("'replicas':1%s", rows[i].service),
				    *got = NULL;
		_cleanup_(agent_start_freep) struct agent_start *order =
			order_of("system", replace(service, '\'', '"'), "");
		struct container_context own = context;
		_cleanup_json_ json_t *body = NULL;
		const json_t *value;

		own.podman = rows[i].podman;
		if (rows[i].no_limits) {
			own.limits_memory = own.limits_pids = false;
			own.nofile = 0;
		}
		ok(container_config(order, &own, &body, NULL) == 0, "%s of {%s}", rows[i].key,
		   service);
		value = json_object_get(json_object_get(body, "HostConfig"), rows[i].key);
		got = json_dumps(value ? value : json_object_get(body, rows[i].key),
				 JSON_COMPACT | JSON_ENCODE_ANY);
		is(replace(got, '"', '\''), rows[i].expected, "  its value");
	}
}

static void refused_commands(void)
{
	static const struct {
		const char *service, *volumes;
		bool accepted;
	} rows[] = {
		{ "", "", true },
		{ "", "'data':{'driver':'zfs'}", false },
		{ "," TMPFS, "", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *service =
			xasprintf("'pre_deploy':{'command':['x']}%s", rows[i].service);
		_cleanup_free_ char *volumes = xstrdup(rows[i].volumes);
		_cleanup_(agent_start_freep) struct agent_start *start =
			order_of("shop", replace(service, '\'', '"'), replace(volumes, '\'', '"'));
		const struct agent_run run = { .command = start->command,
					       .service = start->service,
					       .volumes = start->volumes,
					       .n_volumes = start->n_volumes };
		struct container_context own = context;
		_cleanup_json_ json_t *body = NULL;

		own.podman = true;
		is_int(container_run_config(&run, &own, &body, NULL) == 0 && body, rows[i].accepted,
		       "a pre_deploy command is checked like an instance");
	}
}

static void missing_labels(void)
{
	_cleanup_json_ json_t *json = json_pack(
		"{s:s, s:{s:s, s:s, s:s, s:s, s:s}, s:[{s:i, s:s}]}", "Name", "plain", "Labels",
		"ployz.namespace", "a", "ployz.service", "b", "ployz.instance", "c", "ployz.slot",
		"-1", "ployz.address", "10.101.7.9", "Ports", "PublicPort", 1, "IP", "nonsense");
	struct container_seen seen;

	container_read(json, "ployz", &seen);
	ok(seen.instance && !seen.instance->slot && !seen.instance->epoch &&
		   !seen.instance->restarts,
	   "missing and invalid numbers are 0");
	is(seen.name, "plain", "a name needs no slash");
	is(seen.address, "10.101.7.9", "a stopped container has the address of its label");
	ok(seen.n_host_ports == 1 && !seen.host_ports[0].address, "an invalid address means all");
	container_clear(&seen);
}

static void options(void)
{
	static const char *const rows[][2] = {
		{ "\"resources\":{\"cpus\":1,\"cpu_limit\":1.5}", "\"NanoCpus\":1500000000" },
		{ "\"resources\":{\"cpu_limit\":8}", "\"NanoCpus\":2000000000" },
		{ "\"resources\":{\"memory\":\"8M\",\"memory_limit\":\"64M\"}",
		  "\"Memory\":67108864" },
		{ "\"env\":{\"A\":\"$(B)\",\"B\":\"\",\"C\":\"c\"},\"expand\":[\"A\",\"B\"],"
		  "\"command\":[\"$(B)\",\"$($(A))$(C)$(A\"]",
		  "\"Cmd\":[\"\",\"$($(B))$(C)$(A\"]" },
		{ "\"env\":{\"A\":{\"secret\":\"s\"}},\"expand\":[\"A\"],\"entrypoint\":[\"$(A)\"]",
		  "cannot expand $(A) for service web" },
	};
	struct container_context machine = context;

	machine.cpus = 2;
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(agent_start_freep) struct agent_start *order =
			order_of("shop", rows[i][0], "");
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_json_ json_t *body = NULL;
		_cleanup_free_ char *text = NULL;

		if (container_config(order, &machine, &body, &failure) == 0)
			text = json_text(body);
		has(text ?: failure.message, rows[i][1]);
	}
}

int main(void)
{
	options();
	config();
	refusals();
	capabilities();
	settings();
	volume_copies();
	strange();
	labels();
	pre_deploy();
	states();
	interrupted();
	policies();
	ports();
	owners();
	fields();
	refused_commands();
	missing_labels();
	return tap_done();
}

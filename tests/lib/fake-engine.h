/* A fake container engine in the test's process, which implements the part of Docker's API that
 * agentd uses. Part of surroundings.h. */
#ifndef PLOYZ_TESTS_FAKE_ENGINE_H
#define PLOYZ_TESTS_FAKE_ENGINE_H

#include "agentd/agentd.h"
#include "tests/unit/fuzz/fake/http.h"

static struct agentd *agentd;

struct container {
	char *id, *name, *image, *policy, *address, *started_at;
	const char *state;
	json_t *labels, *body;
	int64_t exit_code, restarts;
	bool oom; /* OOMKilled of its inspection */
	struct container *next;
};
static struct {
	struct container *containers; /* in the order of creation */
	char **volumes;
	struct strbuf asked;  /* every request except listings, one per line */
	const char *hold;     /* requests that contain this are not answered … */
	const char *refuse;   /* … are refused with a reason … */
	const char *refusal;  /* … which is this one */
	bool away;	      /* every request is aborted */
	bool closed;	      /* so is every request on a new connection */
	pid_t pid;	      /* of every container's process; 0: none */
	bool no_live_restore; /* reported by /info */
	bool podman;
	bool no_update;	     /* this request is not implemented */
	bool endless_follow; /* a followed log never ends */
	bool quiet;	     /* no events */
	bool sick;	     /* HTTP probes are answered with 503 */
	int exec_code;	     /* of a command in a container */
	bool exec_hangs;     /* commands in containers keep running */
	bool no_image;	     /* until it is pulled … */
	const char *pull;    /* … with this output */
	const char *network; /* its inspection, with ' for "; NULL: as agentd wants it */
	bool no_network;
	const char *image_volume; /* path of a VOLUME of every image, or NULL */
	json_t *image_config;	  /* borrowed; may be NULL */
	unsigned number;	  /* of the last container or start */
	char *output;		  /* of containers, in frames; NULL: none */
	/* Replaces `output` for the requests that do not follow. */
	void (*log_of)(const char *name, const char *url, struct strbuf *out);
} engine;

static struct container *engine_find(const char *word)
{
	for (struct container *c = engine.containers; c; c = c->next)
		if (streq(c->id, word) || streq(c->name, word))
			return c;
	return NULL;
}

static const char *engine_state(const char *name)
{
	const struct container *c = engine_find(name);

	return c ? c->state : "none";
}

static void engine_event(const struct container *c, const char *action)
{
	_cleanup_json_ json_t *attributes = json_copy(c->labels), *event = NULL;
	_cleanup_free_ char *text = NULL, *line = NULL, *code = NULL;

	if (streq(action, "die")) {
		code = xasprintf("%lld", (long long)c->exit_code);
		json_object_set_new(attributes, "exitCode", json_string(code));
	}
	event = json_pack("{s:s, s:{s:s, s:O}}", "Action", action, "Actor", "ID", c->id,
			  "Attributes", attributes);
	text = json_text(event);
	line = xasprintf("%s\n", text);
	for (struct http_request *r = agentd ? agentd->http->requests : NULL; r && !engine.quiet;
	     r = r->next)
		if (strstr(r->url, "/events?since")) {
			fake_piece(r, 200, line, strlen(line));
			return;
		}
}

static void container_start(struct container *c)
{
	const char *asked = NULL;

	json_unpack(c->body, "{s:{s:{s:{s:{s:s}}}}}", "NetworkingConfig", "EndpointsConfig",
		    "ployz", "IPAMConfig", "IPv4Address", &asked);
	free(c->address);
	free(c->started_at);
	engine.number++;
	c->address = asked ? xstrdup(asked) : xasprintf("10.101.1.%u", 2 + engine.number % 200);
	c->started_at =
		xasprintf("2026-01-01T00:00:%02u.%06uZ", engine.number / 60 % 60, engine.number);
	c->state = "running";
	c->oom = false;
	engine_event(c, "start");
}

static void container_end(struct container *c, int64_t code, const char *state)
{
	if (!c || !streq(c->state, "running"))
		return;
	c->state = state;
	c->exit_code = code;
	free(steal(c->address));
	engine_event(c, "die");
}

/* Simulates the exit of the container's process. */
static void engine_die(const char *name, int64_t code)
{
	struct container *c = engine_find(name);
	bool again = c && !streq(c->policy, "no") && (code || !streq(c->policy, "on-failure"));

	container_end(c, code, again ? "restarting" : "exited");
}

/* Simulates a restart by the engine's restart policy. */
static void engine_restart(const char *name)
{
	struct container *c = engine_find(name);

	if (!c || streq(c->policy, "no"))
		return;
	c->restarts++;
	container_start(c);
}

static void container_free(struct container *c)
{
	free(c->id);
	free(c->name);
	free(c->image);
	free(c->policy);
	free(c->address);
	free(c->started_at);
	json_decref(c->labels);
	json_decref(c->body);
	free(c);
}

static void engine_remove(const char *name)
{
	for (struct container **at = &engine.containers; *at; at = &(*at)->next) {
		struct container *c = *at;

		if (!streq(c->name, name) && !streq(c->id, name))
			continue;
		*at = c->next;
		engine_event(c, "destroy");
		container_free(c);
		return;
	}
}

/* Adds a container that agentd did not create. The result is borrowed. */
static struct container *engine_make(const char *name, const json_t *labels)
{
	struct container *c = xcalloc(1, sizeof(*c)), **at = &engine.containers;

	while (*at)
		at = &(*at)->next;
	c->name = xstrdup(name);
	c->id = xasprintf("c%u-%s", ++engine.number, name);
	c->image = xstrdup("sha256:1");
	c->policy = xstrdup("no");
	c->state = "created";
	c->labels = labels ? json_copy((json_t *)labels) : json_object();
	*at = c;
	return c;
}

static void respond(struct http_request *request, int status, json_t *json)
{
	_cleanup_free_ char *text = json ? json_text(json) : xstrdup("");

	json_decref(json);
	fake_piece(request, status, text, strlen(text));
	fake_end(request, 0, status);
}

static void respond_message(struct http_request *request, int status, const char *message)
{
	respond(request, status, json_pack("{s:s}", "message", message));
}

static json_t *networks_of(const struct container *c)
{
	return json_pack("{s:{s:{s:s}}}", "Networks", "ployz", "IPAddress",
			 c->address ? c->address : "");
}

/* The volumes, as given in the creation request. */
static json_t *mounts_of(const struct container *c)
{
	const json_t *asked = json_object_get(json_object_get(c->body, "HostConfig"), "Mounts"),
		     *mount;
	json_t *mounts = json_array();
	size_t i;

	json_array_foreach (asked, i, mount)
		json_array_append_new(mounts, json_pack("{s:O, s:O}", "Type",
							json_object_get(mount, "Type"), "Name",
							json_object_get(mount, "Source")));
	json_array_foreach (engine.image_volume ? asked : NULL, i, mount)
		json_object_update_new(json_array_get(mounts, i),
				       json_pack("{s:O, s:s}", "Destination",
						 json_object_get(mount, "Target"), "Source",
						 "/volumes/anonymous"));
	json_array_foreach (json_object_get(json_object_get(c->body, "HostConfig"), "Binds"), i,
			    mount)
		json_array_append_new(mounts, json_pack("{s:s, s:s%}", "Type", "volume", "Name",
							json_string_value(mount),
							strcspn(json_string_value(mount), ":")));
	return mounts;
}

static json_t *inspect(const struct container *c)
{
	_cleanup_free_ char *name = xasprintf("/%s", c->name);

	return json_pack(
		"{s:s, s:s, s:s, s:{s:s, s:i, s:b, s:I, s:s}, s:I, s:{s:{s:s}}, s:{s:O}, s:o, s:o}",
		"Id", c->id, "Name", name, "Image", c->image, "State", "Status", c->state, "Pid",
		(int)engine.pid, "OOMKilled", c->oom, "ExitCode", (json_int_t)c->exit_code,
		"StartedAt", c->started_at ? c->started_at : "0001-01-01T00:00:00Z", "RestartCount",
		(json_int_t)c->restarts, "HostConfig", "RestartPolicy", "Name", c->policy, "Config",
		"Labels", c->labels, "NetworkSettings", networks_of(c), "Mounts", mounts_of(c));
}

/* The published ports, as given in the creation request. */
static json_t *ports_of(const struct container *c)
{
	const json_t *bindings = json_object_get(json_object_get(c->body, "HostConfig"),
						 "PortBindings"),
		     *binding;
	json_t *ports = json_array();
	const char *key;
	json_t *list;
	size_t i;

	json_object_foreach ((json_t *)bindings, key, list)
		json_array_foreach (list, i, binding)
			json_array_append_new(
				ports, json_pack("{s:i, s:s, s:O}", "PublicPort",
						 atoi(json_string_value(
							 json_object_get(binding, "HostPort"))),
						 "Type", strchr(key, '/') + 1, "IP",
						 json_object_get(binding, "HostIp")));
	return ports;
}

static json_t *list_containers(void)
{
	json_t *all = json_array();

	for (const struct container *c = engine.containers; c; c = c->next) {
		_cleanup_free_ char *name = xasprintf("/%s", c->name);

		json_array_append_new(
			all, json_pack("{s:s, s:[s], s:s, s:O, s:s, s:o, s:o, s:o}", "Id", c->id,
				       "Names", name, "ImageID", c->image, "Labels", c->labels,
				       "State", c->state, "Ports", ports_of(c), "NetworkSettings",
				       networks_of(c), "Mounts", mounts_of(c)));
	}
	return all;
}

/* Whether another running container has published one of this container's ports. */
static bool port_taken(const struct container *c)
{
	_cleanup_json_ json_t *ports = ports_of(c);
	const json_t *port;
	size_t i;

	for (const struct container *other = engine.containers; other; other = other->next) {
		_cleanup_json_ json_t *taken = ports_of(other);
		const json_t *one;
		size_t j;

		if (other == c || !streq(other->state, "running"))
			continue;
		json_array_foreach (ports, i, port)
			json_array_foreach (taken, j, one)
				if (json_equal((json_t *)port, (json_t *)one))
					return true;
	}
	return false;
}

static void add_anonymous(json_t *body)
{
	json_t *mounts = json_object_get(json_object_get(body, "HostConfig"), "Mounts"), *mount;
	char *name = NULL;
	size_t i;

	json_array_foreach (mounts, i, mount)
		if (streq(json_string_value(json_object_get(mount, "Target")), engine.image_volume))
			return;
	name = xasprintf("a%zu", strv_count(engine.volumes) + 1);
	json_array_append_new(mounts, json_pack("{s:s, s:s, s:s}", "Type", "volume", "Source", name,
						"Target", engine.image_volume));
	strv_push(&engine.volumes, name);
}

static struct container *make_ordered(const char *query, json_t *body)
{
	const char *name = strstr(query, "name=") ? strstr(query, "name=") + 5 : "";
	struct container *c;

	if (engine_find(name))
		return NULL;
	c = engine_make(name, json_object_get(body, "Labels"));
	c->body = json_incref(body);
	if (engine.image_volume)
		add_anonymous(body);
	free(c->policy);
	c->policy = xstrdup(json_string_value(json_object_get(
		json_object_get(json_object_get(body, "HostConfig"), "RestartPolicy"), "Name")));
	engine_event(c, "create");
	return c;
}

static void create(struct http_request *request, const char *query)
{
	_cleanup_json_ json_t *body = json_loads(request->body ? request->body : "{}", 0, NULL);
	const struct container *c = make_ordered(query, body);

	if (c)
		respond(request, 201, json_pack("{s:s}", "Id", c->id));
	else
		respond_message(request, 409, "the name is already in use");
}

/* A held request to create a container. `engine_late` executes it even if its connection has been
 * closed, as dockerd does. */
struct late {
	char *url;
	json_t *body;
};

static struct late engine_held_creation(void)
{
	for (const struct http_request *r = agentd->http->requests; r; r = r->next)
		if (strstr(r->url, "/containers/create"))
			return (struct late){ xstrdup(r->url), json_loads(r->body, 0, NULL) };
	return (struct late){ NULL, NULL };
}

static void engine_late(struct late *late)
{
	if (late->url)
		make_ordered(late->url, late->body);
	free(late->url);
	json_decref(late->body);
}

static void update(struct http_request *request, struct container *c)
{
	_cleanup_json_ json_t *body = json_loads(request->body ? request->body : "{}", 0, NULL);

	if (engine.no_update) {
		fake_end(request, 0, 404);
		return;
	}
	free(c->policy);
	c->policy = xstrdup(
		json_string_value(json_object_get(json_object_get(body, "RestartPolicy"), "Name")));
	respond(request, 200, json_object());
}

static void stop(struct http_request *request, struct container *c)
{
	if (streq(c->state, "running"))
		container_end(c, 143, "exited");
	fake_end(request, 0, 204);
}

/* `rest`: WORD or WORD/VERB. */
static bool container_request(struct http_request *request, const char *rest)
{
	size_t length = strcspn(rest, "/?");
	_cleanup_free_ char *word = xstrndup(rest, length);
	_cleanup_free_ char *verb =
		xstrndup(rest + length + (rest[length] == '/'),
			 rest[length] == '/' ? strcspn(rest + length + 1, "?") : 0);
	struct container *c = engine_find(word);

	if (!c) {
		respond_message(request, 404, "no such container");
	} else if (streq(request->method, "DELETE")) {
		engine_remove(c->id);
		fake_end(request, 0, 204);
	} else if (streq(verb, "json")) {
		respond(request, 200, inspect(c));
	} else if (streq(verb, "start")) {
		bool runs = streq(c->state, "running");

		if (!runs && port_taken(c)) {
			respond_message(request, 500, "port is already allocated");
			return true;
		}
		if (!runs) {
			/* dockerd counts only its own restarts since the last start. */
			c->restarts = 0;
			container_start(c);
		}
		fake_end(request, 0, runs ? 304 : 204);
	} else if (streq(verb, "stop")) {
		stop(request, c);
	} else if (streq(verb, "exec")) {
		respond(request, 201, json_pack("{s:s}", "Id", "e1"));
	} else if (streq(verb, "update")) {
		update(request, c);
	} else if (streq(verb, "logs") && engine.log_of && !strstr(request->url, "follow=1")) {
		_cleanup_(strbuf_clear) struct strbuf log = STRBUF_INIT;

		engine.log_of(c->name, request->url, &log);
		if (fake_piece(request, 200, log.text, log.size))
			fake_end(request, 0, 200);
	} else if (streq(verb, "wait") || (streq(verb, "logs") && request->on_body)) {
		/* Both requests end when the process exits, but not always in Podman. */
		if ((streq(c->state, "running") && !strstr(request->url, "follow=0")) ||
		    (engine.endless_follow && strstr(request->url, "follow=1")))
			return false;
		if (streq(verb, "logs") && engine.output)
			fake_piece(request, 200, engine.output, strlen(engine.output));
		fake_end(request, 0, 200);
	} else if (streq(verb, "logs")) {
		if (engine.output)
			fake_piece(request, 200, engine.output, strlen(engine.output));
		fake_end(request, 0, 200);
	} else {
		respond_message(request, 501, "not here");
	}
	return true;
}

/* False: it is not answered now. */
static bool exec_request(struct http_request *request, const char *rest)
{
	if (strstr(rest, "/start")) {
		if (engine.exec_hangs)
			return false;
		fake_piece(request, 200, "it says why", strlen("it says why"));
		fake_end(request, 0, 200);
	} else if (engine.exec_hangs) {
		respond(request, 200,
			json_pack("{s:b, s:i, s:n}", "Running", 1, "Pid", 7, "ExitCode"));
	} else {
		respond(request, 200,
			json_pack("{s:b, s:i}", "Running", 0, "ExitCode", engine.exec_code));
	}
	return true;
}

static void image_request(struct http_request *request, const char *rest)
{
	if (str_starts(rest, "create")) {
		engine.no_image = false;
		if (engine.pull)
			fake_piece(request, 200, engine.pull, strlen(engine.pull));
		fake_end(request, 0, 200);
	} else if (engine.no_image) {
		respond_message(request, 404, "no such image");
	} else {
		respond(request, 200,
			json_pack("{s:s, s:O*}", "Id", "sha256:1", "Config", engine.image_config));
	}
}

/* A volume with `nfs` in its name has another driver, and one with `bind` mounts a directory. */
static json_t *volume_json(const char *name)
{
	return json_pack("{s:s, s:s, s:s+, s:{s:s*}}", "Name", name, "Driver",
			 strstr(name, "nfs") ? "nfs" : "local", "Mountpoint", "/volumes/", name,
			 "Options", "device", strstr(name, "bind") ? "/srv" : NULL);
}

static void list_volumes(struct http_request *request)
{
	json_t *all = json_array();

	for (char **name = engine.volumes; name && *name; name++)
		json_array_append_new(all, volume_json(*name));
	respond(request, 200, json_pack("{s:o}", "Volumes", all));
}

static void engine_remove_volume(const char *name)
{
	_cleanup_(strv_freep) char **old = steal(engine.volumes);

	for (char **other = old; other && *other; other++)
		if (!streq(*other, name))
			strv_push(&engine.volumes, xstrdup(*other));
}

static void volume_request(struct http_request *request, const char *name)
{
	if (streq(name, "create")) {
		_cleanup_json_ json_t *body = json_loads(request->body, 0, NULL);
		const char *created = json_string_value(json_object_get(body, "Name"));

		strv_push_unique(&engine.volumes, xstrdup(created));
		respond(request, 201, volume_json(created));
	} else if (!strv_contains(engine.volumes, name)) {
		respond_message(request, 404, "no such volume");
	} else if (streq(request->method, "DELETE")) {
		engine_remove_volume(name);
		fake_end(request, 0, 204);
	} else {
		respond(request, 200, volume_json(name));
	}
}

static void network_request(struct http_request *request)
{
	_cleanup_free_ char *text = xstrdup(
		engine.network ? engine.network
			       : "{'IPAM':{'Config':[{'Subnet':'10.101.1.0/24'}]},'Options':{"
				 "'com.docker.network.bridge.name':'ployz0'}}");
	bool missing = engine.no_network;

	for (char *p = text; *p; p++)
		if (*p == '\'')
			*p = '"';
	engine.no_network |= streq(request->method, "DELETE");
	if (missing)
		respond_message(request, 404, "no such network");
	else
		respond(request, 200, json_loads(text, 0, NULL));
}

/* Returns false if the request is not answered now. */
static bool engine_respond(struct http_request *request, const char *path)
{
	if (str_starts(path, "/events"))
		return false;
	if (str_starts(path, "/version"))
		respond(request, 200,
			json_pack("{s:s, s:[{s:s}]}", "Version", "1.0", "Components", "Name",
				  engine.podman ? "Podman Engine" : "Engine"));
	else if (str_starts(path, "/_ping"))
		fake_end(request, 0, 200);
	else if (str_starts(path, "/info"))
		respond(request, 200,
			json_pack("{s:s, s:s, s:I, s:I, s:o*}", "Architecture", "x86_64",
				  "DockerRootDir", "/engine", "MemTotal", (json_int_t)1 << 30,
				  "NCPU", (json_int_t)4, "LiveRestoreEnabled",
				  engine.no_live_restore ? json_false() : NULL));
	else if (str_starts(path, "/networks/create")) {
		engine.no_network = false;
		engine.network = NULL;
		respond(request, 201, json_object());
	} else if (str_starts(path, "/networks/"))
		network_request(request);
	else if (str_starts(path, "/containers/json"))
		respond(request, 200, list_containers());
	else if (str_starts(path, "/containers/create"))
		create(request, path);
	else if (str_starts(path, "/containers/"))
		return container_request(request, path + strlen("/containers/"));
	else if (str_starts(path, "/libpod/containers/") && strstr(path, "/logs?"))
		return container_request(request, path + strlen("/libpod/containers/"));
	else if (streq(path, "/volumes"))
		list_volumes(request);
	else if (str_starts(path, "/volumes/"))
		volume_request(request, path + strlen("/volumes/"));
	else if (str_starts(path, "/exec/"))
		return exec_request(request, path + strlen("/exec/"));
	else if (str_starts(path, "/images/"))
		image_request(request, path + strlen("/images/"));
	else
		respond_message(request, 501, "not here");
	return true;
}

#endif

/* Rewrites the short forms of the Compose specification to the long ones. A value of the wrong
 * shape stays as it is, for keys.c to report. */
#include "ployzctl/client/compose/compose.h"

static struct node *replace(struct node *parent, const struct node *old, struct node *value)
{
	value->tag = old->tag;
	return node_set(parent, old->key, value);
}

static struct node *wrapped(const struct node *value, const char *key)
{
	struct node *map = node_new(value, NODE_MAP);

	node_set(map, key, node_copy(value))->tag = NODE_UNTAGGED;
	return map;
}

/* Makes a list of a scalar, and with `inner`, a map of each scalar in it. Returns the list or NULL.
 */
static struct node *as_list(struct node *parent, const char *key, const char *inner)
{
	struct node *value = node_get(parent, key), *list = value;

	if (node_text(value)) {
		list = replace(parent, value, node_new(value, NODE_LIST));
		node_add(list, value);
	}
	if (!list || list->type != NODE_LIST)
		return NULL;
	for (size_t i = 0; inner && i < list->count; i++)
		if (node_text(list->items[i]))
			list->items[i] = wrapped(list->items[i], inner);
	return list;
}

/* Makes a map of a list of KEY=VALUE or KEY. */
static void as_map(struct compose *c, struct node *parent, const char *key)
{
	const struct node *list = node_get(parent, key);
	struct node *map = NULL;

	if (!list || list->type != NODE_LIST)
		return;
	map = replace(parent, list, node_new(list, NODE_MAP));
	NODE_EACH (item, list) {
		const char *text = item->text, *equals = strchrnul(text, '=');

		if (!node_text(item)) {
			compose_error(
				c, item,
				"an item of `%s` must be text; write `- NAME=value`, in quotes if "
				"it has a colon and a space",
				key);
			continue;
		}
		item->plain = !*equals;
		item->text = equals + !item->plain;
		if (*text)
			node_set(map, compose_print(c, "%.*s", (int)(equals - text), text), item);
	}
}

static void make_absolute(const struct compose *c, struct node *path, const char *directory)
{
	if (node_text(path))
		path->text = compose_path(c, directory, path->text);
}

/* --- ports */

static bool range_parse(const char *text, int64_t min, int64_t range[2])
{
	const char *dash = strchrnul(text, '-');
	_cleanup_free_ char *first = xstrndup(text, (size_t)(dash - text));

	return int_parse(first, min, UINT16_MAX, &range[0]) == 0 &&
	       int_parse(*dash ? dash + 1 : first, range[0], UINT16_MAX, &range[1]) == 0;
}

/* Cuts off the text after the last separator, and returns it. */
static const char *take_last(char **text, char separator)
{
	char *last = *text ? strrchr(*text, separator) : NULL;

	if (!last)
		return steal(*text) ?: "";
	*last = '\0';
	return last + 1;
}

void forms_ports(struct compose *c, const struct node *at, const char *text, struct node *list)
{
	char *address = compose_print(c, "%s", text);
	const char *protocol = strchr(text, '/') ? take_last(&address, '/') : "tcp";
	const char *target = take_last(&address, ':'), *published = take_last(&address, ':');
	int64_t inner[2] = { 0 }, outer[2] = { 0 };

	if (!range_parse(target, 1, inner) || (*published && !range_parse(published, 0, outer)) ||
	    (*published && inner[1] > inner[0] && inner[1] - inner[0] != outer[1] - outer[0])) {
		compose_error(c, at,
			      "'%s' is not a port; write 8080:80, 127.0.0.1:8080:80 or "
			      "5000-5009:5000-5009/udp",
			      text);
		return;
	}
	if (inner[1] - inner[0] >= MANIFEST_MAX_LIST) {
		compose_error(c, at,
			      "'%s' has more than the %d ports that a service may have; write "
			      "`network_mode: host` instead",
			      text, MANIFEST_MAX_LIST);
		return;
	}
	if (address && *address == '[')
		*strchrnul(++address, ']') = '\0';
	for (long long i = 0; inner[0] + i <= inner[1] && !compose_is_full(c, at); i++) {
		struct node *port = node_add(list, node_new(at, NODE_MAP));

		compose_put(port, "target", at, compose_print(c, "%lld", inner[0] + i));
		if (*published)
			compose_put(port, "published", at,
				    inner[0] == inner[1] ? published
							 : compose_print(c, "%lld", outer[0] + i));
		compose_put(port, "host_ip", at, address && *address ? address : NULL);
		compose_put(port, "protocol", at, protocol);
	}
}

static void long_ports(struct compose *c, struct node *service)
{
	const struct node *ports = as_list(service, "ports", NULL);
	struct node *list = ports ? replace(service, ports, node_new(ports, NODE_LIST)) : NULL;

	NODE_EACH (port, ports)
		if (node_text(port))
			forms_ports(c, port, port->text, list);
		else
			node_add(list, port);
}

/* --- mounts */

static void take_option(struct compose *c, struct node *mount, const struct node *option)
{
	static char *const idle[] = { "",	    "z",       "Z",	   "cached", "delegated",
				      "consistent", "private", "rprivate", NULL };
	static char *const propagations[] = { "shared", "rshared", "slave", "rslave", NULL };

	if (streq(option->text, "ro"))
		compose_put(mount, "read_only", option, "true");
	else if (streq(option->text, "rw"))
		compose_put(mount, "read_only", option, "false");
	else if (streq(option->text, "nocopy"))
		compose_put(mount, "volume/nocopy", option, "true");
	else if (strv_contains(propagations, option->text))
		compose_copy(mount, "bind/propagation", option);
	else if (!strv_contains(idle, option->text))
		compose_warn(c, option,
			     "'%s' is not an option of a mount, and is ignored as in Compose; for "
			     "a read-only mount, write `ro` or `ro,z`",
			     option->text);
}

static struct node *long_mount(struct compose *c, const struct node *item)
{
	const struct node *parts = compose_split(item, item->text, ':');
	const struct node *options = compose_split(item, node_text(node_item(parts, 2)), ',');
	struct node *mount = node_new(item, NODE_MAP), *source = parts->items[0];

	if (parts->count > 3 || !*source->text || streq(node_text(node_item(parts, 1)), "ro")) {
		compose_error(c, item,
			      "'%s' is not a mount; write SOURCE:TARGET or SOURCE:TARGET:ro",
			      item->text);
		mount->tag = NODE_RESET;
		return mount;
	}
	compose_put(mount, "type", item,
		    parts->count > 1 && strchr("./~", *source->text) ? "bind" : "volume");
	if (streq(compose_text(mount, "type"), "bind"))
		compose_put(mount, "bind/create_host_path", item, "true");
	source->written = item->written;
	if (parts->count > 1)
		node_set(mount, "source", source);
	node_set(mount, "target", parts->items[parts->count > 1]);
	NODE_EACH (option, options)
		take_option(c, mount, option);
	return mount;
}

/* A path of the project is on the operator's host; any other is on the cluster's machines. */
static bool is_of_project(const struct node *source)
{
	const char *written = source->written ?: "";

	return !strchr("/~", *source->text) || str_starts(written, "$PWD") ||
	       str_starts(written, "${PWD");
}

static void long_mounts(struct compose *c, const struct node *mounts, const char *directory)
{
	for (size_t i = 0; mounts && i < mounts->count && !compose_is_full(c, mounts); i++) {
		struct node *mount = mounts->items[i], *source = NULL;

		if (node_text(mount))
			mount = mounts->items[i] = long_mount(c, mount);
		make_absolute(c, node_get(mount, "target"), "/");
		source = node_get(mount, "source");
		if (!node_text(source) || !*source->text ||
		    !streq(compose_text(mount, "type"), "bind"))
			continue;
		if (c->options->confine && *source->text == '~')
			compose_error(c, source,
				      "`~` is not expanded, because it depends on this host; write "
				      "the whole path");
		if (is_of_project(source))
			compose_put(mount, "x-of-project", mount, "true");
		make_absolute(c, source, directory);
	}
}

/* --- the others */

/* The long form is the manifest's: a list of NAME:ADDRESS. */
static void long_hosts(const struct compose *c, struct node *parent)
{
	struct node *hosts = node_get(parent, "extra_hosts"), *list = hosts;

	if (hosts && hosts->type == NODE_MAP) {
		list = replace(parent, hosts, node_new(hosts, NODE_LIST));
		NODE_EACH (host, hosts) {
			const struct node *addresses = as_list(hosts, host->key, NULL);

			NODE_EACH (address, addresses)
				node_add(list,
					 node_string(host, compose_print(c, "%.255s:%s", host->key,
									 address->text)));
		}
	}
	NODE_EACH (host, list) {
		const int length = (int)strcspn(host->text, "=:");
		const char *address = host->text + length + (host->text[length] != '\0');

		address += *address == '[';
		host->text = compose_print(c, "%.*s:%.*s", length, host->text,
					   (int)strcspn(address, "]"), address);
	}
}

static void local_context(const struct compose *c, struct node *context, const char *directory)
{
	if (node_text(context) && !strstr(context->text, "://") &&
	    !str_starts(context->text, "git@") && !str_starts(context->text, "github.com/") &&
	    !str_starts(context->text, "service:"))
		make_absolute(c, context, directory);
}

/* The value lists keys or sockets of an agent, separated by commas. */
static void local_keys(const struct compose *c, struct node *ssh, const char *directory)
{
	const struct node *paths = compose_split(ssh, *ssh->text ? node_text(ssh) : NULL, ',');
	const char *all = NULL;

	NODE_EACH (path, paths) {
		make_absolute(c, path, directory);
		all = all ? compose_print(c, "%s,%s", all, path->text) : path->text;
		if (document_is_full(c->document))
			return;
	}
	if (all)
		ssh->text = all;
}

static void long_build(struct compose *c, struct node *service, const char *directory)
{
	static const char *const maps[] = { "args", "labels", "additional_contexts", "ssh" };
	struct node *build = node_get(service, "build");

	if (node_text(build))
		build = replace(service, build, wrapped(build, "context"));
	for (size_t i = 0; i < ARRAY_SIZE(maps); i++)
		as_map(c, build, maps[i]);
	as_list(build, "secrets", "source");
	long_hosts(c, build);
	local_context(c, node_get(build, "context"), directory);
	NODE_EACH (context, node_get(build, "additional_contexts"))
		local_context(c, context, directory);
	NODE_EACH (ssh, node_get(build, "ssh"))
		local_keys(c, ssh, directory);
}

static void long_commands(struct compose *c, struct node *service)
{
	static const char *const commands[] = { "command", "entrypoint" };
	struct node *check = node_get(service, "healthcheck"), *test = node_get(check, "test");

	for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
		const struct node *command = node_get(service, commands[i]);

		if (node_text(command))
			replace(service, command, words_split(c, command));
	}
	if (node_text(test)) {
		struct node *list = replace(check, test, node_new(test, NODE_LIST));

		node_add(list, node_string(test, "CMD-SHELL"));
		node_add(list, test);
	}
}

static void long_service(struct compose *c, struct node *service, const char *directory)
{
	static const char *const maps[] = { "environment", "labels", "sysctls", "depends_on",
					    "networks" };
	const struct node *files[] = { as_list(service, "env_file", "path"),
				       as_list(service, "label_file", "path") };

	for (size_t i = 0; i < ARRAY_SIZE(maps); i++)
		as_map(c, service, maps[i]);
	as_map(c, node_get(service, "deploy"), "labels");
	scalars_resolve(c, node_get(service, "environment"));
	scalars_resolve(c, compose_at(service, "build/args"));
	NODE_EACH (name, node_get(service, "depends_on"))
		if (node_is_null(name) && !name->tag)
			replace(node_get(service, "depends_on"), name,
				wrapped(node_string(name, "service_started"), "condition"));
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		NODE_EACH (file, files[i])
			make_absolute(c, node_get(file, "path"), directory);
	as_list(service, "secrets", "source");
	as_list(service, "configs", "source");
	as_list(service, "tmpfs", NULL);
	as_list(service, "gpus", "count");
	long_ports(c, service);
	long_mounts(c, as_list(service, "volumes", NULL), directory);
	long_hosts(c, service);
	long_build(c, service, directory);
	long_commands(c, service);
	NODE_EACH (file, compose_at(service, COMPOSE_OWN "/files"))
		make_absolute(c, node_get(file, "from"), directory);
}

void forms_project(struct compose *c, struct node *project, const char *directory)
{
	const struct node *includes = as_list(project, "include", "path");

	NODE_EACH (include, includes) {
		const struct node *lists[] = { as_list(include, "path", NULL),
					       as_list(include, "env_file", NULL) };

		for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
			NODE_EACH (path, lists[i])
				make_absolute(c, path, directory);
		make_absolute(c, node_get(include, "project_directory"), directory);
	}
	NODE_EACH (service, node_get(project, "services"))
		if (!compose_is_full(c, service))
			long_service(c, service, directory);
	NODE_EACH (secret, node_get(project, "secrets"))
		make_absolute(c, node_get(secret, "file"), directory);
	NODE_EACH (config, node_get(project, "configs"))
		make_absolute(c, node_get(config, "file"), directory);
}

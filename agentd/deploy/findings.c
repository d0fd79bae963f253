/* Findings (pure decision): what a takeover would change for the containers of a Compose project,
 * and which other containers may depend on them. */
#include "agentd/deploy/takeover.h"

#include "lib/model/rules/address-rules.h"

static const char *text_at(const json_t *object, const char *key)
{
	return json_string_value(json_object_get(object, key));
}

/* --- variables and commands */

static const json_t *config_at(const json_t *inspected, const char *key)
{
	return json_object_get(json_object_get(inspected, "Config"), key);
}

/* Returns an object with the value of each variable; the caller owns it. A name without a value
 * unsets the variable. */
static json_t *variables_of(const json_t *inspected)
{
	json_t *variables = json_object();
	const json_t *item = NULL;
	size_t i = 0;

	json_array_foreach (config_at(inspected, "Env"), i, item) {
		const char *text = json_string_value(item) ?: "", *end = strchrnul(text, '=');
		_cleanup_free_ char *name = xstrndup(text, (size_t)(end - text));

		if (*end)
			json_object_set_new(variables, name, json_string(end + 1));
		else
			json_object_del(variables, name);
	}
	return variables;
}

static bool has_hash(const char *id, char *const *words, const char *hash)
{
	_cleanup_free_ char *actual = takeover_hash(id, words);

	return streq(actual, hash);
}

/* Podman records these in the container, and Docker only sets them. */
static bool is_of_engine(const char *name)
{
	return strv_contains((char *[]){ "container", "HOME", "HOSTNAME", "PATH", "TERM", NULL },
			     name);
}

/* The successor gets the image's value for a variable that it does not set. */
static void compare_variables(struct original_findings *found, const struct successor *successor,
			      const json_t *container, const json_t *image)
{
	_cleanup_json_ json_t *running = variables_of(container), *defaults = variables_of(image);
	const char *name = NULL;
	const json_t *value = NULL;

	for (size_t i = 0; i < successor->variables.count; i++) {
		const struct pair *wanted = &successor->variables.items[i];
		char *const words[] = { (char *)text_at(running, wanted->key), NULL };

		if (*wanted->value && !has_hash(successor->id, words, wanted->value))
			strv_push(&found->variables, xstrdup(wanted->key));
	}
	if (!image)
		return;
	json_object_foreach (running, name, value) {
		const char *next = text_at(defaults, name);

		if (!pairs_get(&successor->variables, name) && (next || !is_of_engine(name)) &&
		    !streq(next, json_string_value(value)))
			strv_push(&found->variables, xstrdup(name));
	}
	strv_sort(found->variables);
}

/* `key` is Entrypoint or Cmd. A successor without words gets those of the image. */
static bool command_differs(const char *id, const char *hash, const char *key,
			    const json_t *container, const json_t *image)
{
	const json_t *running = config_at(container, key), *word = NULL;
	_cleanup_(strv_freep) char **words = NULL;
	size_t i = 0;

	json_array_foreach (running, i, word)
		strv_push(&words, xstrdup(json_string_value(word) ?: ""));
	if (!hash || has_hash(id, words, hash))
		return false;
	return !has_hash(id, NULL, hash) || !json_equal(running, config_at(image, key));
}

void findings_compare(struct takeover_findings *findings, const struct successor *successor,
		      const json_t *container, const json_t *image)
{
	struct original_findings *found = array_add(findings->originals, findings->n_originals);
	const char *id = successor->id;

	*found = (struct original_findings){
		.id = xstrdup(id),
		.command = command_differs(id, successor->entrypoint, "Entrypoint", container,
					   image) ||
			   command_differs(id, successor->command, "Cmd", container, image),
		.image_gone = !image,
	};
	compare_variables(found, successor, container, image);
}

/* --- rules for visitors' addresses */

static void add_configurations(char ***paths, const char *text)
{
	static char *const endings[] = { ".conf", ".cfg", ".yaml", ".yml", ".toml", NULL };
	_cleanup_(strv_freep) char **words = strv_split(text ?: "", " \t\n=;\"'");

	for (char **word = words; word && *word; word++)
		if (**word == '/' && !str_starts(*word, "/etc/") &&
		    (strv_contains(endings, strrchr(*word, '.') ?: "") ||
		     streq(basename(*word), "Caddyfile") || streq(basename(*word), ".htaccess")))
			strv_push_unique(paths, xstrdup(*word));
}

char **findings_configurations(const json_t *container)
{
	char **paths = strv_split("/etc /usr/local/etc /usr/local/apache2/conf /data/nginx "
				  "/config/nginx /var/www/html/.htaccess",
				  " ");
	const json_t *item = NULL;
	size_t i = 0;

	json_array_foreach (json_object_get(container, "Args"), i, item)
		add_configurations(&paths, json_string_value(item));
	json_array_foreach (json_object_get(container, "Mounts"), i, item)
		add_configurations(&paths, text_at(item, "Destination"));
	return paths;
}

/* The names in the archive begin with the last part of the path. */
void findings_read_configuration(struct original_findings *found, const char *path,
				 const struct engine_answer *answer)
{
	_cleanup_(tar_scan_clear) struct tar_scan scan = { 0 };
	struct directives *list = &found->directives;
	int r = 0;

	while (engine_ok(answer) && (r = tar_scan_feed(&scan, 0, answer->body, answer->size)) > 0) {
		_cleanup_free_ char *file =
			xasprintf("%s%s", path, strchrnul(scan.member.name, '/'));

		address_rules_read(list, file, answer->body + scan.member.end,
				   MIN2(scan.size, answer->size - scan.member.end));
	}
	if (r == -EINVAL || (!engine_ok(answer) && answer->status != 404))
		*array_add(list->items, list->count) = (struct directive){
			.file = xstrdup(path),
			.name = xstrdup(DIRECTIVE_UNREAD),
			.value = xstrdup(r ? "the engine's archive is invalid" : answer->message),
		};
}

/* --- other containers */

static json_t *networks_of(const json_t *listed)
{
	return json_object_get(json_object_get(listed, "NetworkSettings"), "Networks");
}

static bool is_running(const json_t *listed)
{
	return streq(text_at(listed, "State"), "running");
}

/* Returns a network in which `other` reaches `member`, or NULL. The engine's own networks resolve
 * no names. */
static const char *shared_network(const json_t *member, const json_t *other)
{
	static char *const own[] = { "bridge", "host", "none", "podman", NULL };
	const char *mode = text_at(json_object_get(other, "HostConfig"), "NetworkMode");
	_cleanup_free_ char *joined = xasprintf("container:%s", text_at(member, "Id"));
	const char *name = NULL;
	const json_t *settings = NULL;

	if (streq(mode, joined))
		return mode;
	json_object_foreach (networks_of(other), name, settings)
		if (json_object_get(networks_of(member), name) && !strv_contains(own, name))
			return name;
	return NULL;
}

static void add_neighbour(struct takeover_findings *findings, const json_t *listed,
			  const char *network)
{
	_cleanup_(container_clear) struct container_seen seen = { 0 };
	struct neighbour *neighbour = NULL;
	const char *name = NULL;
	const json_t *settings = NULL;

	container_read(listed, "", &seen);
	if (!network && !seen.n_host_ports)
		return;
	neighbour = array_add(findings->neighbours, findings->n_neighbours);
	*neighbour = (struct neighbour){
		.name = xstrdup(seen.name ?: ""),
		.image = xstrdup(text_at(listed, "Image") ?: ""),
		.directory = xstrdup(text_at(json_object_get(listed, "Labels"),
					     "com.docker.compose.project.working_dir")),
		.network = xstrdup(network),
	};
	json_object_foreach (networks_of(listed), name, settings)
		if (*(text_at(settings, "Gateway") ?: ""))
			strv_push(&neighbour->gateways, xstrdup(text_at(settings, "Gateway")));
	for (size_t i = 0; i < seen.n_host_ports; i++)
		codec_copy_into(&host_port_schema, array_add(neighbour->ports, neighbour->n_ports),
				&seen.host_ports[i]);
}

void findings_add_neighbours(struct takeover_findings *findings, const json_t *all, const char *ns)
{
	const json_t *other = NULL, *member = NULL;
	size_t i = 0, j = 0;

	json_array_foreach (all, i, other) {
		const char *network = NULL;

		if (!is_running(other) || labels_role(other, ns) != PROJECT_UNRELATED ||
		    text_at(json_object_get(other, "Labels"), "ployz.namespace"))
			continue;
		json_array_foreach (all, j, member)
			if (!network && is_running(member) &&
			    labels_role(member, ns) == PROJECT_MEMBER)
				network = shared_network(member, other);
		add_neighbour(findings, other, network);
	}
}

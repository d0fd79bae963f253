/* Takes the variables that a project lacks from those that its namespace has stored. */
#include "ployzctl/client/compose/keeping.h"

#include <fnmatch.h>

void keeping_note(struct compose *c, const char *kept)
{
	const char *text = compose_print(c, "%s", kept);

	node_set(c->usage.notes, text, node_string(c->origin, text));
}

static bool may_keep(const struct compose *c, const struct variable *stored, bool lacks_file)
{
	return !stored->is_dropped &&
	       (c->options->keeps_variables || lacks_file || stored->by_hand);
}

/* Defines a stored variable in `map`, and records it as `key`. */
static const struct node *define(struct compose *c, const struct variables *scope, struct node *map,
				 const struct variable *stored, const struct variable *key)
{
	const char *name = compose_print(c, "%s", stored->name);
	struct node *value = node_string(
		c->origin,
		stored->value ? compose_print(c, "%s", stored->value)
			      : compose_print(c, VARIABLE_UNKNOWN "%s" VARIABLE_UNKNOWN_END, name));

	value->written = "";
	if (stored->written) {
		/* A text that names its own variable finds this value. */
		if (map == c->usage.kept)
			node_set(map, name, value);
		value = node_copy(value);
		value->text = compose_print(c, "%s", stored->written);
		variables_apply(c, scope, value);
	}
	node_set(map, name, value);
	given_add(c, key, value, stored->written)->is_kept = true;
	return value;
}

/* --- variables */

/* The project's `.env` may also be the env file of a service, and `secret set` names no kind. */
static const struct variable *find_stored(const struct compose *c, const char *name)
{
	const struct variable *found = nullptr;

	for (size_t i = 0; i < c->stored->variables.count; i++) {
		const struct variable *stored = &c->stored->variables.items[i];

		if (!streq(stored->name, name) || stored->is_dropped)
			continue;
		if (stored->kind == VARIABLE_SUBSTITUTED && !stored->file)
			return stored;
		if (streq(stored->file, VARIABLE_MAIN_FILE) || (!found && stored->by_hand))
			found = stored;
	}
	return found;
}

const struct node *keeping_variable(const struct variables *scope, const char *name)
{
	struct compose *c = scope->compose;
	const struct variable *stored = c->stored && name ? find_stored(c, name) : nullptr;

	if (!stored || !may_keep(c, stored, !c->has_env_file) || c->get_own(c->userdata, name))
		return nullptr;
	return node_get(c->usage.kept, name)
		       ?: define(c, scope, c->usage.kept, stored,
				 &(struct variable){ .name = stored->name });
}

/* --- env files */

static bool is_absent(const struct compose *c, const char *path)
{
	struct stat st;

	return compose_stat(c, path, 0, &st) == -ENOENT;
}

/* A new variable of `secret set` is a new line of `.env`. */
static bool is_line_of(const struct compose *c, const struct variable *stored,
		       const struct variable *key)
{
	if (stored->by_hand && !stored->file && !stored->service && key->kind == VARIABLE_PASSED)
		return streq(key->file, VARIABLE_MAIN_FILE) &&
		       !variable_find(&c->stored->variables, key);
	return stored->kind == key->kind && streq(stored->file, key->file);
}

/* A line with variables comes after the file's own lines, which it may need; the others before. */
static void add_lines(struct compose *c, const struct variables *scope, bool lacks_file,
		      bool with_variables)
{
	for (size_t i = 0; i < c->stored->variables.count; i++) {
		const struct variable *stored = &c->stored->variables.items[i];
		const struct variable key = {
			.name = stored->name,
			.kind = scope->is_passed ? VARIABLE_PASSED : VARIABLE_SUBSTITUTED,
			.file = (char *)scope->file,
		};

		if (is_line_of(c, stored, &key) && may_keep(c, stored, lacks_file) &&
		    (bool)stored->written == with_variables &&
		    (lacks_file || !node_get(scope->values, stored->name)))
			define(c, scope, scope->values, stored, &key);
	}
}

bool keeping_read(struct compose *c, const struct node *at, const char *path, bool is_required,
		  const struct variables *scope)
{
	const bool is_stored = c->stored && scope->file, lacks_file = is_absent(c, path);
	const bool is_known = is_stored && strv_contains(c->stored->env_files, scope->file);
	bool found = lacks_file && is_known;

	if (is_stored)
		add_lines(c, scope, lacks_file, false);
	if (!found && is_required && lacks_file && is_stored && c->stored->version)
		compose_error(c, at,
			      "cannot read %s: it is absent, and the namespace does not have its "
			      "lines; check the path, or deploy once with that file",
			      compose_relative(c, c->cwd, path));
	else if (!found && (is_required || compose_is_file(c, path)))
		found = dotenv_read(c, at, path, streq(compose_text(at, "format"), "raw"), scope);
	if (is_stored)
		add_lines(c, scope, lacks_file, true);
	if (is_stored && (scope->is_passed || is_required) && (!lacks_file || is_known))
		strv_push_unique(&c->env_files, xstrdup(scope->file));
	if (is_stored && lacks_file && is_known)
		keeping_note(c, scope->file);
	return found || (is_stored && c->options->keeps_variables && is_known);
}

/* --- the lines that were recovered from a revision, which does not name their files */

static bool has_equal_files(const struct node *a, const struct node *b)
{
	const struct node *ours = node_get(a, "env_file"), *theirs = node_get(b, "env_file");

	NODE_EACH (file, ours)
		if (!streq(compose_text(file, "path"),
			   compose_text(node_item(theirs, file_index), "path")))
			return false;
	return ours && theirs && ours->count == theirs->count;
}

static bool is_line_of_service(const struct compose *c, const struct variable *stored,
			       const struct node *service)
{
	return streq(stored->service, compose_name(c, service->key)) && !stored->is_dropped &&
	       !node_get(node_get(service, "environment"), stored->name) &&
	       !node_get(compose_at(service, COMPOSE_OWN "/env"), stored->name);
}

static bool has_lines(const struct compose *c, const struct node *service)
{
	for (size_t i = 0; i < c->stored->variables.count; i++)
		if (is_line_of_service(c, &c->stored->variables.items[i], service))
			return true;
	return false;
}

/* An optional file that is absent beside present ones may never have existed. */
static bool needs_lines(const struct compose *c, const struct node *files)
{
	bool lacks_all = true, lacks_unknown = false, lacks_required = false;

	NODE_EACH (file, files) {
		const char *path = compose_text(file, "path");
		const bool lacks_file = path && is_absent(c, path);
		const bool is_unknown =
			lacks_file && !strv_contains(c->stored->env_files,
						     compose_relative(c, c->directory, path));

		lacks_all &= lacks_file;
		lacks_unknown |= is_unknown;
		lacks_required |= is_unknown && node_boolean(node_get(file, "required")) != 0;
	}
	return c->options->keeps_variables || lacks_required || (lacks_all && lacks_unknown);
}

const struct node *keeping_find_source(const struct compose *c, const struct node *services,
				       const char *name)
{
	const struct node *service = node_get(services, name);

	if (!c->stored || !needs_lines(c, node_get(service, "env_file")))
		return nullptr;
	if (has_lines(c, service))
		return service;
	NODE_EACH (other, services)
		if (has_equal_files(service, other) && has_lines(c, other))
			return other;
	return nullptr;
}

/* The absent file may have replaced the line, or the present one may have changed since. */
static void check_line(struct compose *c, const struct variable *stored, const struct node *line)
{
	if (stored->value && !stored->written && !streq(stored->value, line->text))
		compose_error(
			c, line,
			"cannot choose the value of %s: the service has another one, which may "
			"be from an absent env file; " KEEPING_NEXT_ONCE,
			stored->name);
}

void keeping_service_lines(struct compose *c, const struct node *source, const char *service,
			   const struct variables *scope, bool replaces)
{
	for (size_t i = 0; i < 2 * c->stored->variables.count; i++) {
		const size_t count = c->stored->variables.count;
		const struct variable *stored = &c->stored->variables.items[i % count];
		const struct variable key = { .name = stored->name,
					      .kind = VARIABLE_PASSED,
					      .service = (char *)compose_name(c, service) };
		const bool is_new = stored->by_hand && !stored->file && !stored->service &&
				    streq(scope->file, VARIABLE_MAIN_FILE);
		const struct node *line = node_get(scope->values, stored->name);

		if ((!is_new && !is_line_of_service(c, stored, source)) ||
		    (bool)stored->written != (i >= count))
			continue;
		if (line && replaces && !is_new)
			check_line(c, stored, line);
		if (line)
			continue;
		define(c, scope, scope->values, stored, &key);
		strv_push_unique(&given_find(c, &key)->services, xstrdup(key.service));
		keeping_note(c, stored->name);
	}
}

/* --- readable keys */

/* Whether a value at this path of the project is sealed, or has no effect. */
static bool is_sealed_at(const char *path)
{
	static const char *const patterns[] = {
		"/name",
		"/x-*",
		"/configs/*/content",
		"/secrets/*/content",
		"/services/*/command",
		"/services/*/entrypoint",
		"/services/*/env",
		"/services/*/environment",
		"/services/*/files",
		"/services/*/healthcheck/test",
		"/services/*/pre_deploy/command",
		"/services/*/ready/exec",
		"/services/*/x-*",
	};

	for (size_t i = 0; i < ARRAY_SIZE(patterns); i++)
		if (fnmatch(patterns[i], path, FNM_PATHNAME | FNM_LEADING_DIR) == 0)
			return true;
	return false;
}

static bool may_show(const struct compose *c, const struct variable *stored)
{
	return stored->is_readable || c->options->accepts_variables ||
	       (!stored->services && !c->options->confine);
}

/* Returns the stored variable from which the project or an included one has kept this name. */
static const struct variable *find_kept(const struct compose *c, const char *name)
{
	const struct variable *given = given_find(c, &(struct variable){ .name = (char *)name });

	if (given && given->is_kept)
		return find_stored(c, name);
	for (size_t i = 0; i < c->stored->variables.count; i++) {
		const struct variable *stored = &c->stored->variables.items[i];

		given = stored->kind == VARIABLE_SUBSTITUTED && streq(stored->name, name)
				? given_find(c, stored)
				: nullptr;
		if (given && given->is_kept)
			return stored;
	}
	return nullptr;
}

static void check_use(struct compose *c, struct node *node, const char *name, const char *path)
{
	const struct variable *kept = find_kept(c, name);
	const bool is_unknown = kept && !kept->value && !kept->written;
	struct node *keys = node_make(c->usage.readable, name, NODE_MAP);

	if (fnmatch("/services/*/image", path, FNM_PATHNAME) == 0)
		compose_put(keys, "image", node, "");
	if (!kept || (!is_unknown && may_show(c, kept)))
		return;
	if (is_unknown && c->stored->is_unread)
		compose_error(
			c, node,
			"cannot keep variable %s: this key may not read it; set it in .env or "
			"in the environment",
			name);
	else if (is_unknown)
		compose_error(c, node,
			      "cannot keep variable %s: " KEEPING_UNKNOWN "; " KEEPING_NEXT_ONCE,
			      name);
	else
		compose_error(c, node,
			      "cannot keep variable %s: its value is secret so far, and would not "
			      "be secret here; if it is no secret, add --accept-variables",
			      name);
	node->text = "";
}

/* Checks the variables that begin in the first `length` bytes, or directly after them. */
static void check_uses(struct compose *c, struct node *node, size_t length, const char *path)
{
	for (size_t i = 0; node->uses && node_text(node) && i < node->uses->count; i++)
		if (node->uses->items[i].begin <= length)
			check_use(c, node, node->uses->items[i].name, path);
}

/* Of a variable or a file, only the value is sealed, and neither its name nor that of a secret. */
static void check_settings(struct compose *c, const struct node *settings, const char *path)
{
	NODE_EACH (item, settings) {
		if (settings->type == NODE_LIST)
			check_uses(c, item, strcspn(item->text, "="), path);
		NODE_EACH (member, item)
			if (!streq(member->key, "text"))
				check_uses(c, member, SIZE_MAX, path);
	}
}

static void check_node(struct compose *c, struct node *node, const char *path)
{
	static char *const settings[] = { "env", "environment", "files", nullptr };

	if (is_sealed_at(path)) {
		if (strv_contains(settings, node->key ?: ""))
			check_settings(c, node, path);
		return;
	}
	check_uses(c, node, SIZE_MAX, path);
	/* The keys of `x-ployz` count as those of its parent. */
	NODE_EACH (item, node) {
		_cleanup_free_ char *below = xasprintf("%s/%s", path, item->key ?: "item");

		check_node(c, item, streq(item->key, COMPOSE_OWN) ? path : below);
	}
}

void keeping_check(struct compose *c, struct node *project)
{
	if (c->stored && c->n_used)
		check_node(c, project, "");
}

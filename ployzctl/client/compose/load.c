/* Finds the files of a project and combines them, with `include`, `extends`, env files and
 * profiles. */
#include "ployzctl/client/compose/keeping.h"
#include "ployzctl/client/compose/remark.h"

#include <ctype.h>
#include <sys/stat.h>

/* The main project, or one that another includes. */
struct part {
	struct compose *compose;
	const struct part *parent;
	const char *directory;
	const char *file; /* the one that is being loaded */
	struct variables scope;
	struct node *bases; /* path → the services of a file that `extends` names */
	bool broken;	    /* a file cannot be parsed */
};

/* The services that are being extended, innermost first. */
struct chain {
	const struct chain *parent;
	const struct node *service;
	int length;
};

static struct node *section(const struct node *root, const char *key)
{
	struct node *map = node_get(root, key);

	return map && map->type == NODE_MAP ? map : NULL;
}

/* --- one file */

void load_provide(struct compose *c, const char *file, struct node *root)
{
	map_put(&c->sources, compose_path(c, c->cwd, file), root);
}

static const struct node *source_of(struct compose *c, const struct node *at, const char *path)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct node *root = map_get(&c->sources, path);
	size_t size = 0;
	_cleanup_free_ char *bytes = root ? NULL : compose_read(c, at, path, &size);

	if (bytes && document_read(c->document, compose_relative(c, c->cwd, path), bytes, size,
				   &root, &failure) < 0) {
		map_put(&c->errors, failure.message, c);
		return NULL;
	}
	if (root && root->type != NODE_MAP) {
		compose_error(c, root, "a Compose file must be a map; begin it with `services:`");
		return NULL;
	}
	if (root)
		map_put(&c->sources, path, root);
	return root;
}

/* Returns a copy of the file with its variables and long forms, or NULL. */
static struct node *prepare(struct part *part, const struct node *at, const char *path,
			    const char *directory)
{
	struct compose *c = part->compose;
	const struct node *source = compose_is_full(c, at) ? NULL : source_of(c, at, path);
	struct node *root = source ? node_copy(source) : NULL;

	part->broken |= !root;
	if (root) {
		variables_apply(c, &part->scope, root);
		keeping_check(c, root);
		forms_project(c, root, directory);
	}
	return root;
}

/* --- extends */

static void clear_tags(struct node *node)
{
	node->tag = NODE_UNTAGGED;
	NODE_EACH (item, node)
		clear_tags(item);
}

static struct node *services_of(struct part *part, const struct node *at, const char *path)
{
	struct node *root = node_get(part->bases, path);

	if (!root) {
		root = prepare(part, at, path, compose_path(part->compose, path, ".."));
		node_set(part->bases, path, root ?: node_new(at, NODE_MAP));
	}
	return section(root, "services");
}

static bool is_cycle(const struct chain *chain, const struct node *service)
{
	return chain && (chain->length > COMPOSE_NESTING_MAX || chain->service == service ||
			 is_cycle(chain->parent, service));
}

/* Replaces the service in `services` with its merged form, and returns that. */
static struct node *extend(struct part *part, struct node *services, struct node *service,
			   const char *directory, const struct chain *parent)
{
	struct compose *c = part->compose;
	const struct chain chain = { parent, service, parent ? parent->length + 1 : 1 };
	struct node *extends = compose_at(service, "extends"), *others = services, *base = NULL;
	const char *name = node_text(extends) ?: compose_text(extends, "service");
	const char *file = compose_text(extends, "file");

	if (!extends || extends->tag == NODE_RESET || compose_is_full(c, extends))
		return service;
	node_add(c->selectors, node_copy(extends));
	extends->tag = NODE_RESET;
	if (file) {
		const char *path = compose_path(c, directory, file);

		others = services_of(part, extends, path);
		directory = compose_path(c, path, "..");
	}
	base = node_get(others, name);
	if (!base || is_cycle(&chain, base)) {
		if (base)
			compose_error(
				c, extends,
				"extending %s makes a cycle, or more than %d levels; remove one "
				"`extends`",
				name, COMPOSE_NESTING_MAX);
		else if (others || !part->broken)
			compose_error(
				c, extends,
				"there is no service '%s' in %s; write `extends: {file: FILE, "
				"service: NAME}`",
				name ?: "", file ?: "this file");
		return service;
	}
	base = node_copy(extend(part, others, base, directory, &chain));
	node_prune(base);
	clear_tags(base);
	base->file = service->file;
	base->line = service->line;
	return node_set(services, service->key, merge_nodes(base, service));
}

/* --- values from the environment */

static void inherit(const struct part *part, struct node *map)
{
	NODE_EACH (item, map)
		if (node_is_null(item))
			node_set(map, item->key,
				 variables_node(part->compose, &part->scope, item, item->key)
					 ?: item);
}

/* Returns whether the file has a line. `source` is as from keeping_find_source(). */
static bool read_file(struct compose *c, const struct node *file, const struct node *source,
		      const struct variables *read)
{
	const char *path = compose_text(file, "path");
	const bool found = keeping_read(
		c, file, path, node_boolean(node_get(file, "required")) != 0 && !source, read);

	/* Unlike variables, labels are not kept in a secret. */
	if (!read->file)
		compose_warn_outside(c, file, path);
	return found || source;
}

/* The service's own values win over those of its files. */
static void read_files(const struct part *part, struct node *service, const char *list,
		       const char *key, const struct node *source)
{
	struct compose *c = part->compose;
	struct node *files = compose_at(service, list), *own = section(service, key);
	const bool is_env = streq(key, "environment");
	const struct node *last_absent = NULL;
	const struct variables given = { .outer = &part->scope, .values = own };
	struct variables read = { &given, files ? node_new(files, NODE_MAP) : NULL,
				  .is_passed = true };

	if (!files || files->type != NODE_LIST || (!own && compose_at(service, key)))
		return;
	NODE_EACH (file, source ? files : NULL)
		if (!compose_is_file(c, compose_text(file, "path") ?: "/"))
			last_absent = file;
	NODE_EACH (file, files) {
		const char *path = compose_text(file, "path");

		read.file = path && is_env ? compose_relative(c, c->directory, path) : NULL;
		if (!path)
			compose_error(c, file, "`%s` needs a path; write `%s: app.env`", list,
				      list);
		else if (!read_file(c, file, source, &read) && is_env)
			node_set(c->usage.files, service->key, node_string(file, path));
		if (file == last_absent)
			keeping_service_lines(c, source, service->key, &read, true);
	}
	if (source && !last_absent)
		keeping_service_lines(c, source, service->key, &read, false);
	NODE_EACH (value, own)
		node_set(read.values, value->key, value);
	NODE_EACH (file, is_env ? files : NULL) {
		read.file = compose_relative(c, c->directory, compose_text(file, "path") ?: "/");
		given_to_service(c, &read, service->key);
	}
	node_set(service, key, read.values);
}

/* Applies what depends on the variables and the directory of this part. */
static void complete(const struct part *part, const struct node *root)
{
	static const char *const contents[] = { "secrets", "configs" };

	NODE_EACH (service, section(root, "services")) {
		struct node *build = section(service, "build");

		if (build && !compose_at(build, "context"))
			compose_put(build, "context", build, part->directory);
		inherit(part, section(build, "args"));
		inherit(part, section(service, "environment"));
	}
	for (size_t i = 0; i < ARRAY_SIZE(contents); i++)
		NODE_EACH (item, section(root, contents[i]))
			compose_copy(item, "content",
				     variables_node(part->compose, &part->scope, item,
						    compose_text(item, "environment")));
}

/* --- include */

static struct node *load_part(struct part *part, const struct node *files);

/* Reads the named env files, or else the directory's `.env`. */
static void read_included(struct part *part, const struct node *files)
{
	struct compose *c = part->compose;
	const struct node *first = node_item(files, 0);
	const char *path =
		first ? first->text : compose_path(c, part->directory, VARIABLE_MAIN_FILE);

	/* The files replace each other's lines, so they are stored as one. */
	part->scope.file = compose_relative(c, c->directory, path);
	keeping_read(c, first ?: c->origin, path, first, &part->scope);
	NODE_EACH (file, files)
		if (file != first &&
		    (compose_is_file(c, file->text) || compose_is_file(c, path) || !c->stored))
			dotenv_read(c, file, file->text, false, &part->scope);
}

static bool is_included(const struct part *part, const char *path, int depth)
{
	return part && (depth >= COMPOSE_NESTING_MAX || streq(part->file, path) ||
			is_included(part->parent, path, depth + 1));
}

static struct node *include(struct part *parent, const struct node *item, struct node *merged)
{
	struct compose *c = parent->compose;
	const struct node *files = node_get(item, "path");
	const char *first = node_text(node_item(files, 0));
	struct part part = { c, parent, .scope = { &parent->scope, node_new(item, NODE_MAP) } };
	struct node *root = NULL, *taken = node_new(item, NODE_MAP);

	if (!first) {
		compose_error(c, item, "`include` needs a path; write `include: [other.yaml]`");
		return merged;
	}
	node_add(c->selectors, node_copy(item));
	part.directory = compose_text(item, "project_directory") ?: compose_path(c, first, "..");
	read_included(&part, node_get(item, "env_file"));
	root = load_part(&part, files);
	parent->broken |= part.broken;
	NODE_EACH (member, root)
		if (!streq(member->key, "name"))
			node_set(taken, member->key, member);
	return merge_nodes(merged, taken);
}

static struct node *load_part(struct part *part, const struct node *files)
{
	struct compose *c = part->compose;
	struct node *merged = NULL;

	part->bases = node_new(files, NODE_MAP);
	NODE_EACH (file, files) {
		struct node *root = NULL, *services = NULL;

		part->file = file->text;
		if (is_included(part->parent, file->text, 0)) {
			compose_error(
				c, file,
				"including %s makes a cycle, or more than %d levels; remove one "
				"`include`",
				compose_relative(c, c->cwd, file->text), COMPOSE_NESTING_MAX);
			part->broken = true;
			continue;
		}
		root = prepare(part, file, file->text, part->directory);
		services = section(root, "services");
		NODE_EACH (item, node_get(root, "include"))
			if (!part->broken)
				merged = include(part, item, merged);
		NODE_EACH (service, services)
			extend(part, services, service, part->directory, NULL);
		if (root)
			merged = merge_nodes(merged, root);
	}
	if (merged && !part->broken) {
		node_prune(merged);
		clear_tags(merged);
		complete(part, merged);
	}
	return part->broken ? NULL : merged;
}

/* --- the main project */

static struct node *paths_of(const struct compose *c, char *const *names)
{
	struct node *list = node_new(c->origin, NODE_LIST);

	for (; names && *names; names++)
		node_add(list, node_string(list, compose_path(c, c->cwd, *names)));
	return list;
}

/* The values of a file without one readable line are unknown, so the project is not read. */
static void read_main(struct part *part, const struct node *at, const char *path)
{
	struct compose *c = part->compose;
	const size_t errors = c->errors.count;

	c->has_env_file = true;
	part->broken |= !dotenv_read(c, at, path, false, &part->scope) && c->errors.count > errors;
}

/* Reads the named env files, or else the directory's `.env`. */
static void read_variables(struct part *part, const struct node *files)
{
	struct compose *c = part->compose;
	const char *path = compose_path(c, part->directory, VARIABLE_MAIN_FILE);

	NODE_EACH (file, files)
		read_main(part, file, file->text);
	if (!node_item(files, 0) && compose_is_file(c, path))
		read_main(part, c->origin, path);
}

/* `kind` is "" or ".override". */
static const char *find_in(const struct compose *c, const char *directory, const char *kind)
{
	static const char *const names[][2] = { { "compose", "yaml" },
						{ "compose", "yml" },
						{ "docker-compose", "yml" },
						{ "docker-compose", "yaml" } };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		const char *path = compose_path(
			c, directory, compose_print(c, "%s%s.%s", names[i][0], kind, names[i][1]));

		if (compose_is_file(c, path))
			return path;
	}
	return NULL;
}

/* `scope` is that of `.env`, whose outer one is that of the shell. */
static enum selection_source source_of_choice(const struct variables *scope, char *const *option,
					      const char *variable)
{
	const struct variables *shell = scope;

	while (shell->outer)
		shell = shell->outer;
	if (option || variables_get(shell, variable))
		return SELECTION_NAMED;
	return variables_get(scope, variable) ? SELECTION_ENV_FILE : SELECTION_DEFAULT;
}

static struct node *find_files(struct compose *c, const struct variables *scope)
{
	_cleanup_(strv_freep) char **named =
		strv_split(variables_get(scope, "COMPOSE_FILE") ?: "",
			   variables_get(scope, "COMPOSE_PATH_SEPARATOR") ?: ":");
	struct node *files = paths_of(c, c->options->files ?: named);
	const char *directory =
		files->count ? compose_path(c, files->items[0]->text, "..") : c->cwd;
	enum selection_source source = source_of_choice(scope, c->options->files, "COMPOSE_FILE");
	const char *other = NULL;

	while (!files->count && !c->options->confine && !find_in(c, directory, "") &&
	       !streq(directory, "/"))
		directory = compose_path(c, directory, "..");
	other = find_in(c, directory, ".override");
	if (!files->count) {
		files = paths_of(
			c, (char *[]){ (char *)find_in(c, directory, ""), (char *)other, NULL });
		source = SELECTION_DEFAULT;
	}
	files = selection_files(c, files, source);
	if (files->count == 1 && other && !c->selection.is_searched)
		remark_add(c, c->origin, REMARK_NOTE,
			   "%s is not read, because another file was named",
			   compose_relative(c, c->cwd, other));
	NODE_EACH (file, c->selection.is_searched ? files : NULL)
		compose_note(c, c->origin, "reading %s", compose_relative(c, c->cwd, file->text));
	return files;
}

/* Returns whether the name can be a namespace. */
static bool choose_name(const struct part *part, const struct node *files, struct node *variables)
{
	struct compose *c = part->compose;
	const char *given = c->options->ns ?: variables_get(&part->scope, "COMPOSE_PROJECT_NAME");
	struct node *written = NULL;
	char *name = NULL, *end = NULL;

	NODE_EACH (file, files) {
		struct node *own = compose_at(source_of(c, file, file->text), "name");

		if (own)
			written = own;
	}
	if (written && (!given || !*given)) {
		written = node_copy(written);
		variables_apply(c, &part->scope, written);
		given = written->text;
	}
	end = name = compose_print(c, "%s", given && *given ? given : basename(c->directory));
	for (const char *p = name; *p; p++)
		if (isalnum((unsigned char)*p) || (end > name && strchr("_-", *p)))
			*end++ = (char)tolower((unsigned char)*p);
	*end = '\0';
	c->name = name;
	c->ns = compose_name(c, name);
	compose_put(variables, "COMPOSE_PROJECT_NAME", c->origin, name);
	if (*name && (!streq(c->ns, "system") || c->options->ns))
		return name_valid(c->ns);
	compose_error(c, written ?: c->origin,
		      "the project's name '%s' cannot be a namespace; write `name: shop` at the "
		      "top of the file, or use --namespace",
		      given ?: basename(c->directory));
	return false;
}

static bool is_active(const struct node *service, char *const *active)
{
	const struct node *profiles = node_get(service, "profiles");

	NODE_EACH (profile, profiles)
		if (strv_contains(active, profile->text))
			return true;
	return !node_item(profiles, 0) || strv_contains(active, "*");
}

static void select_services(const struct part *part, struct node *root)
{
	struct compose *c = part->compose;
	const struct variables scope = { .outer = part->scope.outer, .values = part->scope.values };
	const enum selection_source source =
		source_of_choice(&scope, c->options->profiles, "COMPOSE_PROFILES");
	_cleanup_(strv_freep) char **set =
		strv_split(variables_get(&scope, "COMPOSE_PROFILES") ?: "", ", ");
	char *const *profiles = selection_profiles(c, c->options->profiles ?: set, source);
	struct node *services = section(root, "services");
	const struct node *before = c->stored && services ? node_copy(services) : NULL;

	NODE_EACH (service, services)
		if (is_active(service, profiles)) {
			read_files(part, service, "env_file", "environment",
				   keeping_find_source(c, before, service->key));
			read_files(part, service, "label_file", "labels", NULL);
		} else {
			remark_add(c, service, REMARK_NOTE,
				   "service %s is left out without `--profile %s`", service->key,
				   node_get(service, "profiles")->items[0]->text);
			service->tag = NODE_RESET;
		}
	selection_check(c, services,
			source_of_choice(&scope, c->options->files, "COMPOSE_FILE") ==
				SELECTION_NAMED,
			source == SELECTION_NAMED);
	node_prune(root);
}

/* Reads the variables into `part`, whose scope then has `first` as its outer one. Returns the
 * project's files. */
static const struct node *begin(struct part *part, struct variables *first)
{
	struct compose *c = part->compose;
	_cleanup_(strv_freep) char **set =
		strv_split(variables_get(first->outer, "COMPOSE_ENV_FILES") ?: "", ",");
	const struct node *env_files = paths_of(c, c->options->env_files ?: set), *files = NULL;

	first->values = node_new(c->origin, NODE_MAP);
	*part = (struct part){ .compose = c, .directory = c->cwd, .scope = *first };
	part->scope.keep = keeping_variable;
	part->scope.compose = c;
	/* The variables of the current directory may name files in another. */
	if (!c->options->files || env_files->count)
		read_variables(part, env_files);
	files = find_files(c, first);
	if (!files->count)
		return files;
	part->directory = c->directory = compose_path(c, files->items[0]->text, "..");
	part->scope = (struct variables){ first, node_new(c->origin, NODE_MAP),
					  .keep = keeping_variable, .compose = c };
	if (!env_files->count && (c->options->files || !streq(c->directory, c->cwd)))
		read_variables(part, NULL);
	return files;
}

/* The namespace is known only from the files, but its stored values and files precede them. So the
 * beginning is read twice. */
void load_project(struct compose *c, char *const *environment)
{
	const struct variables process = { .values = variables_of_process(c, environment) };
	struct variables first = { .outer = &process };
	const struct node *files = NULL;
	struct node *root = NULL;
	struct part part = { .compose = c };
	bool is_named = false;

	c->ns = c->options->ns; /* the env files may need the values of a branch */
	files = begin(&part, &first);
	if (!files->count) {
		c->ns = NULL;
		return;
	}
	is_named = choose_name(&part, files, process.values);
	if (is_named && !part.broken && c->get_stored &&
	    map_get(&c->sources, files->items[0]->text))
		c->stored = c->get_stored(c->userdata);
	if (c->stored) {
		compose_forget(c);
		files = begin(&part, &first);
	}
	root = part.broken ? NULL : load_part(&part, files);
	if (root) {
		select_services(&part, root);
		keeping_check(c, root);
		given_finish(c, root);
	}
	variables_report(c);
	if (root && !compose_is_full(c, root))
		c->project = root;
}

/* Decides what each mount becomes: a volume, copied files, a path of the machine, or a tmpfs. */
#include "ployzctl/compose/compose.h"

#include <sys/stat.h>

#define TMPFS_SIZE "1G"

struct mounting {
	struct compose *compose;
	struct node
		*paths; /* a path of the project → a mount of it, a writable one if there is any */
	struct node *kinds;   /* such a path → AS_…, or the name of its volume */
	struct node *origins; /* a volume → what it was made from */
	struct node *names;   /* the `name` of a volume → its key */
};
#define AS_FILES "/files"
#define AS_EMPTY "/empty"
#define AS_NOTHING "/refused"

static bool exists(const struct compose *c, const char *volume)
{
	return c->has_volume && c->has_volume(c->userdata, volume);
}

/* Two origins must never share their data because their names are alike. */
static const char *declare(const struct mounting *m, const struct node *at, const char *label,
			   const char *origin)
{
	struct compose *c = m->compose;
	const char *name = compose_name(c, label), *other = node_text(node_get(m->origins, name));

	if (other && !streq(other, origin))
		compose_error(c, at, "%s and %s would both be volume %s; rename one of them", other,
			      origin, name);
	if (!other) {
		node_set(m->origins, name, node_string(at, origin));
		node_set(node_make(c->manifest, "volumes", NODE_MAP), name, node_new(at, NODE_MAP));
	}
	return name;
}

static struct node *add_mount(const struct compose_service *s, const struct node *mount,
			      const char *kind, const char *source)
{
	struct node *made =
		node_add(node_make(s->to, "mounts", NODE_LIST), node_new(mount, NODE_MAP));

	compose_put(made, kind, mount, source);
	compose_copy(made, "target", compose_at(mount, "target"));
	compose_copy(made, "readonly", compose_at(mount, "read_only"));
	return made;
}

/* --- paths of the project */

static bool looks_like_file(const char *path)
{
	const char *dot = strrchr(basename(path), '.');

	return (dot && dot > basename(path) && strlen(dot) > 2 && strlen(dot) <= strlen(".hjson") &&
		!strpbrk(dot, "0123456789")) ||
	       streq(basename(path), ".env") || streq(basename(path), "Caddyfile");
}

static const char *label_of(const struct compose *c, const char *path)
{
	const char *relative = compose_relative(c, c->directory, path), *label = "dir";

	for (; str_starts(relative, "../"); relative += strlen("../"))
		label = compose_print(c, "%s-up", label);
	return compose_print(c, "%s-%s", label, relative);
}

static const char *import_command(const struct compose *c, const char *path)
{
	const char *shown = compose_relative(c, c->cwd, path);
	const char *quote = strpbrk(shown, " ;&|<>()$*?\"") ? "'" : "";

	return compose_print(c, "`ployzctl volume import %s/%s -f %s%s%s`", c->ns,
			     compose_name(c, label_of(c, path)), quote, shown, quote);
}

/* In a volume, source code would hide that of every later build. */
static bool is_source(const struct compose *c, const char *path)
{
	NODE_EACH (build, c->builds)
		if (streq(compose_text(build, "context"), path))
			return true;
	return false;
}

static bool looks_like_database(const char *path)
{
	static char *const endings[] = { ".db", ".sqlite", ".sqlite3", NULL };

	return strv_contains(endings, strrchr(basename(path), '.') ?: "") ||
	       streq(basename(path), "acme.json");
}

static const char *refuse_content(struct compose *c, const struct node *mount, const char *path,
				  bool directory, const struct files_survey *survey)
{
	const char *shown = compose_relative(c, c->cwd, path);
	const char *why = survey->problem
				  ?: compose_print(c, "it looks like data (%s) and is writable",
						   survey->size);
	const char *other =
		survey->problem ? "put it into the image, and remove the mount" : "add :ro";

	if (is_source(c, path))
		compose_error(
			c, mount,
			"cannot copy %s, the context of a build (%s); let the Dockerfile copy it, "
			"move "
			"the mount to compose.override.yaml, and deploy with `-f compose.yaml`",
			shown, survey->size);
	else if (directory)
		compose_error(c, mount,
			      "cannot copy %s: %s; if it is data, stop its container and run %s; "
			      "otherwise %s",
			      shown, why, import_command(c, path), other);
	else
		compose_error(c, mount,
			      "cannot copy %s: %s; if it is data, move it into a directory and "
			      "mount that; "
			      "otherwise %s",
			      shown, why, other);
	return AS_NOTHING;
}

static void explain_volume(struct compose *c, const struct node *mount, const char *path,
			   const struct files_survey *survey)
{
	const char *shown = compose_relative(c, c->cwd, path),
		   *name = compose_name(c, label_of(c, path));

	if (survey->count)
		compose_warn(
			c, mount,
			"%s is volume %s of the cluster, so the %s here are not used; to replace "
			"the volume's data with them, remove the volume and run %s",
			shown, name, survey->size, import_command(c, path));
	else if (survey->nested && c->has_volume && !exists(c, name))
		compose_error(
			c, mount,
			"%s has only empty directories, which a new volume would lack; run %s",
			shown, import_command(c, path));
	else
		compose_note(c, mount,
			     "%s has no files, and becomes volume %s; files that you put there "
			     "later do not reach it",
			     shown, name);
}

/* A volume that the cluster has wins over what the path holds now. */
static const char *classify(const struct mounting *m, const char *path, const struct node *mount)
{
	struct compose *c = m->compose;
	const char *label = label_of(c, path), *shown = compose_relative(c, c->cwd, path);
	const bool writable = !compose_is(mount, "read_only");
	struct stat st = { .st_mode = S_IFDIR };
	const bool absent = lstat(path, &st) < 0 && errno == ENOENT;
	const bool directory = absent || (stat(path, &st) == 0 && S_ISDIR(st.st_mode));
	const bool kept = directory && exists(c, compose_name(c, label));
	struct files_survey survey = { 0 };

	if (!absent)
		survey = files_survey(c, path);
	if (absent && !kept &&
	    ((looks_like_file(path) && looks_like_file(compose_text(mount, "target"))) ||
	     node_boolean(compose_at(mount, "bind/create_host_path")) == 0)) {
		compose_error(c, mount,
			      "cannot mount %s: it does not exist; create that file or directory",
			      shown);
		return AS_NOTHING;
	}
	if (!kept && (survey.problem ||
		      (writable && (survey.binary || (!directory && looks_like_database(path))))))
		return refuse_content(c, mount, path, directory, &survey);
	if (survey.count && !kept)
		return AS_FILES;
	if (!writable && !kept) {
		compose_warn(c, mount, "%s has no files, so an empty directory is mounted", shown);
		return AS_EMPTY;
	}
	explain_volume(c, mount, path, &survey);
	return declare(m, mount, label, compose_print(c, "./%s", shown));
}

/* Under Compose, the mount of a directory also shows what is written to a mount below it. */
static void check_nesting(const struct mounting *m, const struct node *inner)
{
	struct compose *c = m->compose;
	_cleanup_free_ char *path = xstrdup(inner->key);

	for (char *slash = NULL; !streq(inner->text, AS_NOTHING) && (slash = strrchr(path, '/'));) {
		const struct node *outer = NULL;

		*slash = '\0';
		outer = node_get(m->kinds, path);
		if (!outer || streq(outer->text, AS_NOTHING) ||
		    (*inner->text == '/' && *outer->text == '/'))
			continue;
		if (*inner->text == '/')
			(streq(inner->text, AS_EMPTY) ? compose_error : compose_warn)(
				c, inner,
				"this mount would not show what is written to volume %s; mount %s "
				"instead",
				outer->text, compose_relative(c, c->cwd, path));
		else if (streq(outer->text, AS_FILES))
			compose_warn(c, outer,
				     "this mount does not show what is written to volume %s",
				     inner->text);
		else
			compose_error(
				c, outer,
				"%s would lack the data of %s, which is a separate volume; mount "
				"directories that do not contain each other",
				compose_relative(c, c->cwd, path),
				compose_relative(c, c->cwd, inner->key));
	}
}

static void take_files(const struct compose_service *s, const struct node *mount, const char *path)
{
	struct compose *c = s->compose;
	const char *shown = compose_relative(c, c->cwd, path);
	struct stat st;

	if (files_add(c, mount, path, compose_text(mount, "target"), s->to))
		compose_warn_outside(c, mount, path);
	if (compose_is(mount, "read_only"))
		compose_note(c, mount, "%s is copied into the manifest", shown);
	else if (stat(path, &st) == 0 && S_ISDIR(st.st_mode) && !is_source(c, path))
		compose_warn(c, mount,
			     "%s is copied into the manifest, and is read-only; add :ro, or if the "
			     "service writes there, run %s first",
			     shown, import_command(c, path));
	else
		compose_warn(c, mount,
			     "%s is copied into the manifest, and is read-only; add :ro, or if the "
			     "service writes it, use a volume",
			     shown);
}

static void take_bind(const struct mounting *m, const struct compose_service *s,
		      const struct node *mount, const char *path)
{
	const char *kind =
		compose_is(mount, "x-of-project") ? node_text(node_get(m->kinds, path)) : NULL;

	if (streq(path, "/etc/localtime") || streq(path, "/etc/timezone"))
		compose_note(s->compose, mount, "%s is not mounted; set TZ under `environment`",
			     path);
	else if (!kind)
		add_mount(s, mount, "bind", path);
	else if (streq(kind, AS_FILES))
		take_files(s, mount, path);
	else if (streq(kind, AS_EMPTY))
		compose_put(node_make(node_make(s->to, "files", NODE_MAP),
				      compose_text(mount, "target"), NODE_MAP),
			    "directory", mount, "true");
	else if (!streq(kind, AS_NOTHING))
		add_mount(s, mount, "volume", kind);
}

/* --- volumes */

static void check_external(const struct mounting *m, const struct node *volume, const char *name)
{
	struct compose *c = m->compose;
	const struct node *external = compose_at(volume, "external");
	const char *given = compose_text(volume, "name") ?: compose_text(external, "name");
	const struct node *twin = node_get(m->names, given);

	if (twin && !streq(twin->text, volume->key))
		compose_error(c, volume,
			      "volumes %s and %s have the same `name`; use only one of them",
			      twin->text, volume->key);
	else if (given)
		node_set(m->names, given, node_string(volume, volume->key));
	if (!external || node_boolean(external) == 0 || exists(c, name)) {
		if (given || !streq(name, volume->key))
			compose_note(c, volume, "volume %s is called %s/%s", given ?: volume->key,
				     c->ns, name);
	} else {
		(c->has_volume ? compose_error
			       : compose_warn)(c, external,
					       "volume %s is external, so the cluster must have it "
					       "already; run `ployzctl volume "
					       "adopt %s/%s --on MACHINE --from %s`, or remove "
					       "`external` to begin with an empty one",
					       volume->key, c->ns, name, given ?: volume->key);
	}
}

static void take_volume(const struct mounting *m, const struct compose_service *s,
			const struct node *mount, const char *source)
{
	struct compose *c = m->compose;
	const struct node *volume = node_get(node_get(c->project, "volumes"), source);
	const struct node *options = compose_at(volume, "driver_opts");
	const char *driver = compose_text(volume, "driver") ?: "local";
	const char *device = compose_text(options, "device") ?: "", *name = NULL;
	const bool chosen = compose_at(volume, COMPOSE_OWN "/driver");

	if (!volume) {
		compose_error(c, mount,
			      "volume %s is not defined; add it to the top-level `volumes`, or "
			      "write ./%s "
			      "for a directory",
			      source, source);
	} else if (!chosen && streq(driver, "local") && streq(compose_text(options, "o"), "bind") &&
		   *device == '/') {
		add_mount(s, mount, "bind", compose_path(c, "/", device));
	} else if (!chosen && (!streq(driver, "local") || node_item(options, 0))) {
		compose_error(c, volume,
			      "cannot use the driver or the options of volume %s: a volume is on "
			      "the disk "
			      "of one machine; mount the storage on the machines and bind its "
			      "path, or write "
			      "`" COMPOSE_OWN ": {driver: auto}` for a local volume",
			      source);
	} else {
		name = declare(m, volume, source, source);
		check_external(m, volume, name);
		add_mount(s, mount, "volume", name);
	}
}

static void take_anonymous(const struct mounting *m, const struct compose_service *s,
			   const struct node *mount, const char *owner)
{
	struct compose *c = m->compose;
	const char *label = compose_print(c, "%s:%s", owner, compose_text(mount, "target"));
	const char *name = declare(m, mount, label, label);
	const char *replicas =
		compose_text(s->from, COMPOSE_OWN "/replicas") ?: compose_text(s->to, "replicas");

	if (replicas && strtol(replicas, NULL, 10) > 1)
		compose_error(c, mount,
			      "replicas cannot each have their own volume; use a tmpfs, or a named "
			      "volume that they share");
	compose_note(c, mount,
		     "the anonymous volume becomes volume %s, which keeps its files when the image "
		     "changes",
		     name);
	add_mount(s, mount, "volume", name);
}

/* --- tmpfs */

static void take_tmpfs(const struct compose_service *s, const struct node *item)
{
	static char *const usual[] = { "",	"rw",	   "noexec",   "nosuid",
				       "nodev", "noatime", "relatime", NULL };
	const struct node *parts = compose_split(item, item->text, ':');
	const struct node *options = compose_split(item, node_text(node_item(parts, 1)), ',');
	struct node *made = add_mount(s, item, "tmpfs", TMPFS_SIZE);
	const char *ids[2] = { NULL, NULL };

	compose_copy(made, "target", parts->items[0]);
	NODE_EACH (option, options) {
		const char *text = option->text, *value = strchrnul(text, '=') + 1;

		if (str_starts(text, "size=") || str_starts(text, "mode="))
			compose_put(made, *text == 's' ? "tmpfs" : "perm", item, value);
		else if (str_starts(text, "uid=") || str_starts(text, "gid="))
			ids[*text == 'g'] = value;
		else if (streq(text, "exec") || streq(text, "ro"))
			compose_put(made, *text == 'e' ? "exec" : "readonly", item, "true");
		else if (!strv_contains(usual, text))
			compose_error(s->compose, item,
				      "cannot use the tmpfs option '%s'; use size, mode, uid, gid, "
				      "exec or ro",
				      text);
	}
	if (ids[0] || ids[1])
		compose_put(made, "owner", item,
			    compose_print(s->compose, "%s:%s", ids[0] ?: "0", ids[1] ?: "0"));
	if (!strstr(item->text, "size="))
		compose_note(s->compose, item, "the tmpfs may grow to " TMPFS_SIZE);
}

/* --- the mounts of a service */

static bool is_replaced(const struct node *service, const char *target)
{
	NODE_EACH (own, compose_at(service, COMPOSE_OWN "/mounts"))
		if (streq(compose_text(own, "target"), target))
			return true;
	return node_get(compose_at(service, COMPOSE_OWN "/files"), target);
}

/* Adds the mounts of a service to a map by their targets, after those of its `volumes_from`. Each
 * gets the name of that service as its text. */
static void gather(struct compose *c, const struct node *service, bool readonly, int depth,
		   struct node *mounts)
{
	NODE_EACH (item, node_get(service, "volumes_from")) {
		const struct node *parts = compose_split(item, item->text, ':');
		const struct node *other =
			node_get(node_get(c->project, "services"), parts->items[0]->text);

		if (!other || depth == COMPOSE_NESTING_MAX || compose_is_full(c, item)) {
			compose_error(c, item,
				      "cannot take the volumes of '%s'; list them under `volumes`",
				      item->text);
			return;
		}
		compose_warn(c, item,
			     "only the mounts that service %s lists are shared, not the VOLUMEs of "
			     "its image",
			     other->key);
		gather(c, other, readonly || streq(node_text(node_item(parts, 1)), "ro"), depth + 1,
		       mounts);
	}
	NODE_EACH (mount, node_get(service, "volumes")) {
		const char *target = compose_text(mount, "target");
		struct node *copy = NULL;

		if (!target || compose_is_full(c, mount)) {
			compose_error(
				c, mount,
				"a mount needs `target`; write SOURCE:TARGET, without a space");
		} else if (depth || !is_replaced(service, target)) {
			copy = node_set(mounts, target, node_copy(mount));
			copy->text = service->key;
			compose_put(copy, "read_only", mount, readonly ? "true" : NULL);
		}
	}
}

/* A later mount hides the files that an earlier one has at its target. */
static void hide_files(const struct compose_service *s, const char *target)
{
	NODE_EACH (file, node_get(s->to, "files"))
		if (str_starts(file->key, target) && strchr("/", file->key[strlen(target)]))
			file->tag = NODE_RESET;
}

static void take_mount(const struct mounting *m, const struct compose_service *s,
		       const struct node *mount)
{
	const char *type = compose_text(mount, "type"),
		   *source = compose_text(mount, "source") ?: "";

	hide_files(s, mount->key);
	if (streq(type, "volume") && *source)
		take_volume(m, s, mount, source);
	else if (streq(type, "volume"))
		take_anonymous(m, s, mount, mount->text);
	else if (streq(type, "bind") && *source)
		take_bind(m, s, mount, source);
	else if (streq(type, "tmpfs"))
		compose_put(add_mount(s, mount, "tmpfs",
				      compose_text(mount, "tmpfs/size") ?: TMPFS_SIZE),
			    "perm", mount, files_mode(s->compose, compose_at(mount, "tmpfs/mode")));
	else
		compose_error(s->compose, mount,
			      "`type` must be volume, tmpfs, or bind with a `source`");
}

static int by_target(const void *a, const void *b)
{
	return strcmp((*(struct node *const *)a)->key, (*(struct node *const *)b)->key);
}

/* Returns a list in which a directory comes before what is below it. */
static struct node *mounts_of(const struct mounting *m, const struct node *service)
{
	struct node *mounts = node_new(service, NODE_MAP);

	gather(m->compose, service, false, 0, mounts);
	mounts->type = NODE_LIST;
	if (mounts->count > MANIFEST_MAX_LIST) {
		compose_error(m->compose, service,
			      "a service may have at most %d mounts; mount their directory",
			      MANIFEST_MAX_LIST);
		mounts->count = 0;
	}
	if (mounts->count)
		qsort(mounts->items, mounts->count, sizeof(struct node *), by_target);
	NODE_EACH (mount, mounts) {
		const char *path = compose_text(mount, "source");

		if (path && *path == '/' && compose_is(mount, "x-of-project") &&
		    (!node_get(m->paths, path) || !compose_is(mount, "read_only")))
			node_set(m->paths, path, node_copy(mount));
	}
	return mounts;
}

void mounts_translate(struct compose *c)
{
	const struct node *services = node_get(c->project, "services");
	const struct mounting m = { c, node_new(c->project, NODE_MAP),
				    node_new(c->project, NODE_MAP), node_new(c->project, NODE_MAP),
				    node_new(c->project, NODE_MAP) };
	struct node *all = node_new(c->project, NODE_MAP);

	NODE_EACH (secret, node_get(c->project, "secrets"))
		map_put(&c->confidential, compose_text(secret, "file") ?: "", c);
	NODE_EACH (service, services)
		if (compose_service(c, service).to)
			node_set(all, service->key, mounts_of(&m, service));
	NODE_EACH (mount, m.paths)
		if (!compose_is_full(c, mount))
			node_set(m.kinds, mount->key,
				 node_string(mount, classify(&m, mount->key, mount)));
	NODE_EACH (kind, m.kinds)
		check_nesting(&m, kind);
	NODE_EACH (mounts, all) {
		const struct compose_service s =
			compose_service(c, node_get(services, mounts->key));

		NODE_EACH (mount, mounts)
			if (!compose_is_full(c, mount))
				take_mount(&m, &s, mount);
		NODE_EACH (item, node_get(s.from, "tmpfs"))
			if (!compose_is_full(c, item))
				take_tmpfs(&s, item);
		NODE_EACH (own, compose_at(s.from, COMPOSE_OWN "/mounts"))
			if (node_get(node_get(c->project, "volumes"), compose_text(own, "volume")))
				node_get(own, "volume")->text =
					declare(&m, own, compose_text(own, "volume"),
						compose_text(own, "volume"));
		files_translate(&s);
	}
}

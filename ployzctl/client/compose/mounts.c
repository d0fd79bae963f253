/* Decides what each mount becomes: a volume or a tmpfs, or what binds.c makes of a path. */
#include "ployzctl/client/compose/mounts.h"
#include "ployzctl/client/compose/remark.h"

#define TMPFS_SIZE "1G"

/* --- tmpfs */

/* `item` is TARGET[:OPTIONS]. */
static void take_tmpfs(const struct compose_service *s, const struct node *item)
{
	static char *const usual[] = { "",	"rw",	   "noexec",   "nosuid",
				       "nodev", "noatime", "relatime", NULL };
	const struct node *parts = compose_split(item, item->text, ':');
	const struct node *options = compose_split(item, node_text(node_item(parts, 1)), ',');
	struct node *made = binds_add(s, item, "tmpfs", TMPFS_SIZE);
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

/* Unlike the key `tmpfs`, such a volume by default allows programs, and lets every user write. An
 * old runc ignores the mode if the mount point exists: in the image, or from an earlier start. */
static void take_tmpfs_volume(const struct mounting *m, const struct compose_service *s,
			      const struct node *mount, const struct node *volume)
{
	struct compose *c = m->compose;
	const char *options = compose_text(volume, "driver_opts/o") ?: "";
	const char *replicas = compose_text(s->to, "replicas") ?: "1";

	if (node_get(m->in_memory, volume->key) || strtol(replicas, NULL, 10) > 1) {
		compose_error(
			c, mount,
			"cannot share volume %s, which is a tmpfs: each container has its own; "
			"remove its `driver_opts` to keep the files on the disk",
			volume->key);
		return;
	}
	node_set(m->in_memory, volume->key, node_new(mount, NODE_MAP));
	take_tmpfs(s,
		   node_string(mount, compose_print(c, "%s:mode=1777,%s%s%s",
						    compose_text(mount, "target"), options,
						    strstr(options, "noexec") ? "" : ",exec",
						    compose_is(mount, "read_only") ? ",ro" : "")));
	remark_add(c, volume, REMARK_NOTE,
		   "volume %s becomes a tmpfs with nosuid, which begins empty at every start; "
		   "with runc "
		   "before 1.1.8, it can get the mode of its mount point, so add `uid=` to `o` "
		   "for a user other than root",
		   volume->key);
}

/* --- volumes */

static void check_external(const struct mounting *m, const struct node *mount,
			   const struct node *volume, const char *name)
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
	if (!external || node_boolean(external) == 0 || binds_has_volume(c, name) ||
	    binds_has_original(c, mount)) {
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
			      "write ./%s for a directory",
			      source, source);
	} else if (!chosen && streq(driver, "local") && streq(compose_text(options, "o"), "bind") &&
		   *device == '/') {
		binds_add(s, mount, "bind", compose_path(c, "/", device));
	} else if (!chosen && streq(driver, "local") &&
		   streq(compose_text(options, "type"), "tmpfs")) {
		take_tmpfs_volume(m, s, mount, volume);
	} else if (!chosen && (!streq(driver, "local") || node_item(options, 0))) {
		compose_error(c, volume,
			      "cannot use the driver or the options of volume %s: a volume is on "
			      "the disk of one machine; mount the storage on the machines and bind "
			      "its path, or write `" COMPOSE_OWN
			      ": {driver: auto}` for a local volume",
			      source);
	} else {
		name = binds_declare(m, volume, source, source);
		check_external(m, mount, volume, name);
		volume_names_check(s, volume, name);
		binds_add(s, mount, "volume", name);
	}
}

static void take_anonymous(const struct mounting *m, const struct compose_service *s,
			   const struct node *mount, const char *owner)
{
	struct compose *c = m->compose;
	const char *label = compose_print(c, "%s:%s", owner, compose_text(mount, "target"));
	const char *name = binds_declare(m, mount, label, label);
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
	binds_add(s, mount, "volume", name);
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
		binds_take(m, s, mount, source);
	else if (streq(type, "tmpfs"))
		compose_put(binds_add(s, mount, "tmpfs",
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
	const struct mounting m = {
		.compose = c,
		.paths = node_new(c->project, NODE_MAP),
		.kinds = node_new(c->project, NODE_MAP),
		.origins = node_new(c->project, NODE_MAP),
		.names = node_new(c->project, NODE_MAP),
		.writable = node_new(c->project, NODE_MAP),
		.folders = node_new(c->project, NODE_MAP),
		.in_memory = node_new(c->project, NODE_MAP),
	};
	struct node *all = node_new(c->project, NODE_MAP);

	NODE_EACH (secret, node_get(c->project, "secrets"))
		map_put(&c->confidential, compose_text(secret, "file") ?: "", c);
	NODE_EACH (service, services)
		if (compose_service(c, service).to)
			node_set(all, service->key, mounts_of(&m, service));
	NODE_EACH (mount, m.paths)
		if (!compose_is_full(c, mount))
			node_set(m.kinds, mount->key,
				 node_string(mount, binds_classify(&m, mount->key, mount)));
	NODE_EACH (kind, m.kinds)
		binds_check_nesting(&m, kind);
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
					binds_declare(&m, own, compose_text(own, "volume"),
						      compose_text(own, "volume"));
		files_translate(&s);
		if (!c->errors.count)
			originals_keep_anonymous(&m, &s);
	}
	binds_report(&m);
}

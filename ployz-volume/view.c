/* Finds the mounts of a container that show other files than their sources (pure decision). A
 * container keeps the file systems that it had at its start, whatever the host mounts later. */
#include "ployz-volume/view.h"

#include "lib/daemon/disk.h"
#include "lib/model/rules/mounts.h"

/* Columns of a mountinfo. */
enum { ID, PARENT, DEVICE, ROOT, POINT };

struct table {
	char ***rows;
	size_t count;
};

static void table_clear(struct table *table)
{
	for (size_t i = 0; i < table->count; i++)
		strv_free(table->rows[i]);
	free(table->rows);
}

static struct table table_of(const char *text)
{
	_cleanup_(strv_freep) char **lines = strv_split(text, "\n");
	struct table table = {};

	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **columns = disk_mount_columns(*line);

		if (strv_count(columns) > POINT)
			*array_add(table.rows, table.count) = steal(columns);
	}
	return table;
}

/* Returns what `path` has after `top`, which is empty or begins with a slash; or nullptr. */
static const char *rest_of(const char *path, const char *top)
{
	const char *rest = nullptr;

	if (streq(top, "/"))
		return streq(path, "/") ? "" : path;
	rest = str_starts(path, top) ? path + strlen(top) : nullptr;
	return rest && (!*rest || *rest == '/') ? rest : nullptr;
}

/* Without a parent, whether the table has none for the row. */
static bool is_child(const struct table *table, char *const *row, char *const *parent)
{
	if (parent)
		return row != parent && streq(row[PARENT], parent[ID]);
	for (size_t i = 0; i < table->count; i++)
		if (table->rows[i] != row && streq(table->rows[i][ID], row[PARENT]))
			return false;
	return true;
}

/* Returns the device and the path on it, which the caller frees. A mount hides those of the same
 * parent that are below it. */
static char *location_of(const struct table *table, const char *path)
{
	char **found = nullptr;

	for (size_t depth = 0; depth < table->count; depth++) {
		char **next = nullptr;

		for (char ***row = table->rows; row < table->rows + table->count; row++)
			if (rest_of(path, (*row)[POINT]) && is_child(table, *row, found) &&
			    (!next || rest_of(next[POINT], (*row)[POINT])))
				next = *row;
		if (!next)
			break;
		found = next;
	}
	if (!found)
		return xstrdup("");
	return xasprintf("%s %s%s", found[DEVICE], streq(found[ROOT], "/") ? "" : found[ROOT],
			 rest_of(path, found[POINT]));
}

struct view {
	const struct table *container, *host;
	const struct pairs *mounts;
	const struct pair *mount;
	const char *point; /* its target without symbolic links */
};

/* Whether the container gets the path from the engine, or from a deeper mount. */
static bool is_covered(const struct view *view, const char *rest)
{
	static const char *const ENGINE_PATHS[] = { "/etc/hosts",	  "/etc/hostname",
						    "/etc/resolv.conf",	  "/run/secrets",
						    "/run/.containerenv", "/run/podman-init" };
	_cleanup_free_ char *path = xasprintf("%s%s", view->mount->key, rest);
	_cleanup_free_ char *real = xasprintf("%s%s", view->point, rest);

	for (size_t i = 0; *rest && i < ARRAY_SIZE(ENGINE_PATHS); i++)
		if (rest_of(real, ENGINE_PATHS[i]))
			return true;
	for (size_t i = 0; i < view->mounts->count; i++) {
		const char *target = view->mounts->items[i].key;

		if (!mount_path_is_within(view->mount->key, target) &&
		    mount_path_is_within(path, target))
			return true;
	}
	return false;
}

/* `rest` is relative to the mount, and may be nullptr. */
static bool differs(const struct view *view, const char *rest)
{
	_cleanup_free_ char *inner = nullptr, *outer = nullptr, *seen = nullptr, *copied = nullptr;

	if (!rest || is_covered(view, rest))
		return false;
	inner = xasprintf("%s%s", view->point, rest);
	outer = xasprintf("%s%s", view->mount->value, rest);
	seen = location_of(view->container, inner);
	copied = location_of(view->host, outer);
	return !*seen || !streq(seen, copied);
}

/* A target that is no mount point has a symbolic link, so any mount of the source is taken. */
static bool find_point(struct view *view)
{
	for (size_t i = 0; i < view->container->count; i++) {
		view->point = view->container->rows[i][POINT];
		if (mount_path_is_within(view->point, view->mount->key) &&
		    mount_path_is_within(view->mount->key, view->point))
			return true;
	}
	for (size_t i = 0; i < view->container->count; i++) {
		view->point = view->container->rows[i][POINT];
		if (!differs(view, ""))
			return true;
	}
	return false;
}

static bool has_changed(struct view *view)
{
	if (!find_point(view))
		return true;
	for (size_t i = 0; i < view->container->count; i++)
		if (differs(view, rest_of(view->container->rows[i][POINT], view->point)))
			return true;
	for (size_t i = 0; i < view->host->count; i++)
		if (differs(view, rest_of(view->host->rows[i][POINT], view->mount->value)))
			return true;
	return false;
}

char **view_changed(const char *container, const char *host, const struct pairs *mounts)
{
	_cleanup_(table_clear) struct table inner = table_of(container), outer = table_of(host);
	char **changed = nullptr;

	for (size_t i = 0; i < mounts->count; i++) {
		struct view view = { &inner, &outer, mounts, &mounts->items[i], nullptr };

		if (*view.mount->value == '/' && has_changed(&view))
			strv_push(&changed, xstrdup(view.mount->key));
	}
	return changed;
}

/* Names the host paths to which a container of a Compose project would write beside its successor,
 * and what keeps Compose from starting that container again (pure). */
#include "ployzctl/app/project/project.h"

#include "lib/model/rules/mounts.h"

#define RENAMED "taken-over."

static bool is_mounted(const struct manifest *manifest, const char *path)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_mounts; j++) {
			const char *bind = manifest->services[i].mounts[j].bind;

			if (host_path_holds_data(bind) &&
			    (mount_path_is_within(path, bind) || mount_path_is_within(bind, path)))
				return true;
		}
	return false;
}

/* Mounts of the host's time zone and of its kernel are often not marked as read-only. */
static bool may_hold_data(const char *path)
{
	static const char *const others[] = { "/etc/localtime", "/etc/timezone", "/dev", "/proc",
					      "/sys" };

	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		if (mount_path_is_within(path, others[i]) &&
		    !mount_path_is_within(path, "/dev/shm"))
			return false;
	return *path == '/' && host_path_holds_data(path);
}

static char **paths_of(const struct original *original, const struct manifest *manifest)
{
	char **paths = NULL;

	for (size_t i = 0; i < original->mounts.count; i++) {
		const struct pair *mount = &original->mounts.items[i];

		if (may_hold_data(mount->value) &&
		    !strv_contains(original->read_only, mount->key) &&
		    is_mounted(manifest, mount->value))
			strv_push_unique(&paths, xstrdup(mount->value));
	}
	return paths;
}

/* The file is only renamed, because the next deploy and the way back may need it. */
static char *rename_command(const char *file)
{
	const char *name = basename(file);
	_cleanup_free_ char *renamed =
		xasprintf("%.*s" RENAMED "%s", (int)(name - file), file, name);
	_cleanup_free_ char *from = str_quote(file), *to = str_quote(renamed);

	return xasprintf("mv %s %s", from, to);
}

/* Compose joins absolute paths with commas, which a path may contain too. So a comma ends a path
 * only after the name of a YAML file. Returns false if a file of the container is not known. */
static bool add_renames(char ***commands, const struct original *original)
{
	const char *start = original->config_files ?: "";

	for (const char *end = start; *start == '/'; end++) {
		_cleanup_free_ char *file = xstrndup(start, (size_t)(end - start));
		const char *suffix = strrchr(file, '.');

		if (*end && (*end != ',' || !(streq(suffix, ".yaml") || streq(suffix, ".yml"))))
			continue;
		if (strstr(file, ",/"))
			return false;
		strv_push_unique(commands, rename_command(file));
		if (!*end)
			return true;
		start = end + 1;
	}
	return false;
}

char **shared_paths_lines(const struct takeover *found, const struct manifest *manifest)
{
	_cleanup_(strv_freep) char **names = NULL, **renames = NULL;
	_cleanup_free_ char *containers = NULL;
	bool files_are_known = true;
	char **lines = NULL;

	for (size_t i = 0; found && i < found->n_containers; i++) {
		const struct original *original = &found->containers[i];
		_cleanup_(strv_freep) char **paths = paths_of(original, manifest);
		_cleanup_free_ char *list = strv_join(paths, ", ");

		if (!paths)
			continue;
		strv_push(&lines,
			  xasprintf("warning: container %s and its successor share %s, whose "
				    "data is damaged if Compose starts it again",
				    original->name, list));
		strv_push(&names, xstrdup(original->name));
		files_are_known &= add_renames(&renames, original);
	}
	if (!lines)
		return NULL;
	containers = strv_join(names, " ");
	strv_push(&lines,
		  xasprintf("After the takeover, %srun on machine %s, so that no `docker "
			    "compose up` can start %s:",
			    files_are_known ? "" : "remove the project's Compose files and ",
			    found->machine, names[1] ? "them" : "it"));
	strv_push(&lines, xasprintf("  docker rm %s", containers));
	for (char **command = renames; command && *command; command++)
		strv_push(&lines, xasprintf("  %s", *command));
	return lines;
}

/* Resolves the user of a container to numeric ids, as the engine does (pure). */
#include "agentd/engine/engine.h"

#define ID_MAX (UINT32_MAX - 1)

/* Finds the first line of /etc/passwd or /etc/group in which field `column` equals `key`. Returns
 * that line's fields, or NULL. The caller frees the list. */
static char **find_entry(const char *file, size_t column, const char *key)
{
	_cleanup_free_ char *copy = xstrdup(file);
	char *rest = copy;

	for (char *line; (line = strsep(&rest, "\n"));) {
		_cleanup_(strv_freep) char **fields = NULL;
		size_t count = 0;

		for (char *field; count < 4 && (field = strsep(&line, ":")); count++)
			strv_push(&fields, xstrdup(field));
		if (count >= 3 && streq(fields[column], key))
			return steal(fields);
	}
	return NULL;
}

static int resolve_group(const char *name, const char *group, int64_t *ret)
{
	_cleanup_(strv_freep) char **entry = NULL;

	if (int_parse(name, 0, ID_MAX, ret) == 0)
		return 0;
	entry = find_entry(group, 0, name);
	return entry ? int_parse(entry[2], 0, ID_MAX, ret) : -ENOENT;
}

int user_resolve(const char *user, const char *passwd, const char *group, struct file_access *ret)
{
	size_t length = strcspn(user, ":");
	_cleanup_free_ char *name = length ? xstrndup(user, length) : xstrdup("0");
	bool numeric = int_parse(name, 0, ID_MAX, &ret->uid) == 0;
	_cleanup_(strv_freep) char **entry = find_entry(passwd, numeric ? 2 : 0, name);

	ret->gid = 0;
	if (!numeric && (!entry || int_parse(entry[2], 0, ID_MAX, &ret->uid) < 0))
		return -ENOENT;
	if (user[length] && user[length + 1])
		return resolve_group(user + length + 1, group, &ret->gid) < 0 ? -ENOENT : 0;
	return entry && int_parse(entry[3], 0, ID_MAX, &ret->gid) < 0 ? -ENOENT : 0;
}

static bool may_write(const struct file_access *user, const struct file_access *directory)
{
	return user->uid == 0 || (directory->mode & 0002) ||
	       (user->gid == directory->gid && (directory->mode & 0020));
}

struct file_access user_volume(const struct volume *volume, const struct file_access *user,
			       struct file_access current)
{
	if (volume->perm)
		current.mode = strtol(volume->perm, NULL, 8);
	if (volume->owner) {
		owner_parse(volume->owner, &current.uid, &current.gid);
	} else if (user && current.uid == 0 && !may_write(user, &current)) {
		current.uid = user->uid;
		current.gid = user->gid;
	}
	return current;
}

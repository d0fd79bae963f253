/* Marks: the copies whose containers agentd restarts itself, because the engine would do so at the
 * wrong time, those that have succeeded another copy, and those that were captured. A mark is a
 * file, so that it holds from the first moment of a boot. */
#include "agentd/agentd.h"
#include "agentd/volume/volume.h"

#define EPOCH_TEXT_MAX 32
#define CAPTURED_MAX_BYTES 65536

static char *path_of(const struct agentd *agentd, enum mark mark, const char *name)
{
	static const char *const names[] = {
		[MARK_GUARDED] = "guarded",	  [MARK_POOL] = "pool",
		[MARK_RECEIVED] = "received",	  [MARK_CAPTURED] = "captured",
		[MARK_TAKEN_OVER] = "taken-over",
	};

	return xasprintf("%s/%s.%s", agentd->config->daemon.state, names[mark], name);
}

bool marks_has(const struct agentd *agentd, enum mark mark, const char *name)
{
	_cleanup_free_ char *path = path_of(agentd, mark, name);

	return access(path, F_OK) == 0;
}

bool marks_any(const struct agentd *agentd, enum mark mark, char *const *names)
{
	for (; names && *names; names++)
		if (marks_has(agentd, mark, *names))
			return true;
	return false;
}

char **marks_list(const struct agentd *agentd, enum mark mark)
{
	_cleanup_free_ char *path = path_of(agentd, mark, "");
	_cleanup_(closedirp) DIR *dir = opendir(agentd->config->daemon.state);
	const char *prefix = strrchr(path, '/') + 1;
	char **names = NULL;

	for (const struct dirent *entry = NULL; dir && (entry = readdir(dir));)
		if (str_starts(entry->d_name, prefix))
			strv_push(&names, xstrdup(entry->d_name + strlen(prefix)));
	return names;
}

int marks_set(const struct agentd *agentd, enum mark mark, const char *name)
{
	_cleanup_free_ char *path = path_of(agentd, mark, name);

	return marks_has(agentd, mark, name) ? 0 : file_write_atomic(path, "", 0, 0600);
}

int marks_remove(const struct agentd *agentd, enum mark mark, const char *name)
{
	_cleanup_free_ char *path = path_of(agentd, mark, name);

	return unlink(path) < 0 && errno != ENOENT ? -errno : 0;
}

int marks_set_promoted(const struct agentd *agentd, const char *name, int64_t epoch)
{
	_cleanup_free_ char *path = path_of(agentd, MARK_RECEIVED, name);
	_cleanup_free_ char *text = xasprintf("%lld", (long long)epoch);

	return file_write_atomic(path, text, strlen(text), 0600);
}

int marks_set_captured(const struct agentd *agentd, const char *name,
		       const struct capture_marks *marks)
{
	_cleanup_free_ char *path = path_of(agentd, MARK_CAPTURED, name), *text = NULL;

	if (!marks)
		return marks_remove(agentd, MARK_CAPTURED, name);
	text = codec_print(&capture_marks_schema, marks);
	return file_write_atomic(path, text, strlen(text), 0600);
}

/* Returns NULL for a damaged file too, so that the copy overwrites nothing. */
static struct capture_marks *read_captured(const struct agentd *agentd, const char *name)
{
	_cleanup_free_ char *path = path_of(agentd, MARK_CAPTURED, name), *text = NULL;
	struct capture_marks *marks = NULL;
	size_t size = 0;
	int r = file_read(path, CAPTURED_MAX_BYTES, &text, &size);

	if (r >= 0)
		r = codec_parse(&capture_marks_schema, text, size, CODEC_LENIENT, (void **)&marks,
				NULL);
	if (r < 0 && r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", path);
	return marks;
}

void marks_describe(const struct agentd *agentd, const char *name, struct volume_copy *copy)
{
	_cleanup_free_ char *path = path_of(agentd, MARK_RECEIVED, name), *text = NULL;
	size_t size = 0;

	if (copy->capture)
		return;
	copy->marks = read_captured(agentd, name);
	copy->guarded = marks_has(agentd, MARK_GUARDED, name);
	copy->received = marks_has(agentd, MARK_RECEIVED, name);
	if (!copy->received || file_read(path, EPOCH_TEXT_MAX, &text, &size) < 0 || !size ||
	    int_parse(text, 1, EPOCH_MAX, &copy->promoted) < 0)
		copy->promoted = 0;
}

/* Seen files: saves the names of the engine's images and firewall chains, one per line, so that an
 * image or chain is reported as missing only if it once existed. */
#include "agentd/watch/watch.h"
#include "agentd/agentd.h"

#define SEEN_MAX_BYTES (1u << 20)

void seen_file_load(struct seen_file *file, const struct agentd *agentd, const char *name)
{
	_cleanup_free_ char *text = NULL;
	int r;

	if (file->path)
		return;
	file->path = xasprintf("%s/%s", agentd->config->daemon.state, name);
	r = file_read(file->path, SEEN_MAX_BYTES, &text, NULL);
	if (r >= 0)
		file->names = strv_split(text, "\n");
	else if (r != -ENOENT)
		log_errno(LOG_WARNING, r, "cannot read %s", file->path);
}

void seen_file_set(struct seen_file *file, char **names)
{
	_cleanup_free_ char *before = strv_join(file->names, "\n"), *text = strv_join(names, "\n");
	int r = streq(before, text) ? 0 : file_write_atomic(file->path, text, strlen(text), 0600);

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot write %s", file->path);
	strv_free(file->names);
	file->names = names;
}

void seen_file_clear(struct seen_file *file)
{
	free(steal(file->path));
	strv_free(steal(file->names));
}

/* Prints the notes about a project's files, on a terminal only the new ones.
 *
 * A manifest does not show which notes its files had: many are about keys without an effect. So
 * the hashes of the notes of the last committed deploy are kept in the operator's cache. Without
 * that file, every note is printed. */
#include "ployzctl/deploy/brief.h"
#include "ployzctl/project/project.h"

#define CACHE_MAX_BYTES ((size_t)1 << 20)

/* Returns NULL if there is no cache. */
static char *cache_directory(const struct project *project)
{
	const char *cache = getenv("XDG_CACHE_HOME"), *home = getenv("HOME");

	if (!project->compose.project || project->compose.options->confine)
		return NULL;
	if (cache && *cache == '/')
		return xasprintf("%s/ployz/notes", cache);
	return home && *home == '/' ? xasprintf("%s/.cache/ployz/notes", home) : NULL;
}

/* Returns NULL for a warning. A note stays the same when its position changes. */
static char *note_hash(const struct compose *c, const char *line)
{
	const char *text = strstr(line, "note: ");

	return text && !map_get(&c->warnings, line) ? hash_hex(text, strlen(text)) : NULL;
}

/* Returns the hashes of the notes to leave out, or NULL. */
static char *read_known(const struct project *project)
{
	_cleanup_free_ char *directory = cache_directory(project), *path = NULL;
	char *known = NULL;

	if (!directory || !arguments_has(project->ctl->verb, "verbose") ||
	    !brief_is_wanted(project->ctl) || !project->head || !project->head->n_services)
		return NULL;
	path = xasprintf("%s/%s", directory, project->manifest->ns);
	return file_read(path, CACHE_MAX_BYTES, &known, NULL) < 0 ? NULL : known;
}

void notes_print(const struct project *project)
{
	_cleanup_(strv_freep) char **lines = compose_lines(&project->compose.remarks);
	_cleanup_free_ char *known = read_known(project);

	for (char **line = lines; *line; line++) {
		_cleanup_free_ char *hash = note_hash(&project->compose, *line);

		if (!known || !hash || !strstr(known, hash))
			terminal_line(stderr, "%s", *line);
	}
}

void notes_remember(const struct project *project)
{
	_cleanup_(strv_freep) char **lines = compose_lines(&project->compose.remarks);
	_cleanup_free_ char *directory = cache_directory(project), *path = NULL;
	_cleanup_(strbuf_clear) struct strbuf hashes = STRBUF_INIT;
	int r = 0;

	if (!directory)
		return;
	for (char **line = lines; *line; line++) {
		_cleanup_free_ char *hash = note_hash(&project->compose, *line);

		if (hash)
			strbuf_printf(&hashes, "%s\n", hash);
	}
	path = xasprintf("%s/%s", directory, project->manifest->ns);
	r = directory_make(directory, 0700)
		    ?: file_write_atomic(path, hashes.text ?: "", hashes.size, 0600);
	if (r < 0 && brief_is_wanted(project->ctl))
		terminal_line(stderr,
			      "warning: cannot write %s: %s; the next deploy repeats the notes",
			      path, strerror(-r));
}

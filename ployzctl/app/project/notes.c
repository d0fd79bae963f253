/* Prints the notes about a project's files, on a terminal only the new ones.
 *
 * A manifest does not show which notes its files had: many are about keys without an effect. So
 * the head has their hashes. An older leased drops them, and every note is then printed. */
#include "ployzctl/app/project/project.h"
#include "ployzctl/client/deploy/brief.h"

#define NOTE_HASH_DIGITS 6

/* Returns NULL for a warning. A note stays the same when its position changes. */
static char *note_hash(const struct compose *c, const char *line)
{
	const char *text = map_get(&c->notes, line);
	_cleanup_free_ char *hash = NULL;

	if (!text)
		return NULL;
	hash = hash_hex(text, strlen(text));
	return xstrndup(hash, NOTE_HASH_DIGITS);
}

void notes_print(const struct project *project)
{
	_cleanup_(strv_freep) char **lines = compose_lines(&project->compose.remarks);
	const char *known = NULL;

	if (project->head && arguments_has(project->ctl->verb, "verbose") &&
	    brief_is_wanted(project->ctl))
		known = project->head->note_hashes;
	for (char **line = lines; *line; line++) {
		_cleanup_free_ char *hash = note_hash(&project->compose, *line);

		if (!known || !hash || !strstr(known, hash))
			terminal_line(stderr, "%s", *line);
	}
}

char *notes_hash(const struct project *project)
{
	_cleanup_(strv_freep) char **lines = compose_lines(&project->compose.remarks);
	struct strbuf hashes = STRBUF_INIT;

	if (!project->compose.project)
		return NULL;
	for (char **line = lines; *line && hashes.size + NOTE_HASH_DIGITS < NOTE_HASHES_MAX;
	     line++) {
		_cleanup_free_ char *hash = note_hash(&project->compose, *line);

		if (hash && !strstr(hashes.text ?: "", hash))
			strbuf_printf(&hashes, "%s%s", hashes.size ? "-" : "", hash);
	}
	return strbuf_steal(&hashes);
}

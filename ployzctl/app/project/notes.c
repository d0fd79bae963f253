/* Prints the notes and warnings about a project's files. A terminal gets those that are new and can
 * affect the project, and one line that counts the others.
 *
 * A manifest does not show which remarks its files had: many are about keys without an effect. So
 * the head has their hashes. An older leased drops them, and every remark is then new. */
#include <sys/stat.h>

#include "ployzctl/app/project/project.h"
#include "ployzctl/client/compose/remark.h"
#include "ployzctl/core/screen.h"

#define HASH_DIGITS 6
#define ROWS_MAX 7 /* for the remarks; only warnings may exceed it */
#define PLACES_MAX ((size_t)20)
#define SOURCE_MAX ((size_t)1 << 20)

/* Adds the place's line, and the less indented ones above it, which name its service. Any file but
 * a Compose file may have secret values, which a hash must not give away. */
static void add_source(const struct compose *c, const struct remark_place *at, struct strbuf *out)
{
	const char *suffix = strrchr(at->file, '.');
	_cleanup_free_ char *text = NULL;
	_cleanup_(strv_freep) char **lines = NULL;
	size_t count = 0, indent = SIZE_MAX;
	struct stat st;

	if (c->options->confine || !(streq(suffix, ".yaml") || streq(suffix, ".yml")) ||
	    stat(at->file, &st) < 0 || !S_ISREG(st.st_mode) ||
	    file_read(at->file, SOURCE_MAX, &text, NULL) < 0)
		return;
	for (char *rest = text; rest && count < (size_t)at->line;)
		strv_add(&lines, &count, xstrdup(strsep(&rest, "\n")));
	while (count-- > 0) {
		const size_t blanks = strspn(lines[count], " ");
		const char *line = lines[count] + blanks;

		if (blanks < indent && !strchr("#\r", *line)) {
			indent = blanks;
			strbuf_add(out, line, strcspn(line, "\r"));
		}
	}
}

/* A remark stays the same when its position changes. A warning is new when one of its lines does.
 */
static char *hash_of(const struct compose *c, const struct remark *remark)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	_cleanup_free_ char *hash = NULL;

	strbuf_puts(&text, remark->key + remark->position_bytes);
	for (size_t i = 0; remark_warns(remark->level) && i < MIN2(remark->n_places, PLACES_MAX);
	     i++)
		add_source(c, &remark->places[i], &text);
	hash = hash_hex(text.text, text.size);
	return xstrndup(hash, HASH_DIGITS);
}

char *notes_hash(const struct project *project)
{
	const struct compose *c = &project->compose;
	_cleanup_(strv_freep) char **lines = compose_lines(&c->remarks);
	struct strbuf hashes = STRBUF_INIT;

	if (!c->project)
		return NULL;
	for (char **line = lines; *line && hashes.size + HASH_DIGITS < NOTE_HASHES_MAX; line++) {
		_cleanup_free_ char *hash = hash_of(c, map_get(&c->remarks, *line));

		if (!strstr(hashes.text ?: "", hash))
			strbuf_printf(&hashes, "%s%s", hashes.size ? "-" : "", hash);
	}
	return strbuf_steal(&hashes);
}

/* --- the short form */

struct note_choice {
	struct shown {
		char *text;
		bool warns;
	} *items;
	size_t count;
	size_t repeated; /* warnings that a deploy has shown */
	size_t omitted;	 /* new remarks that are left out */
	bool lacks_advice;
};

static void selection_clear(struct note_choice *selection)
{
	for (size_t i = 0; i < selection->count; i++)
		free(selection->items[i].text);
	free(selection->items);
}

static size_t rows_of(const struct note_choice *selection)
{
	size_t rows = 0;

	for (size_t i = 0; i < selection->count; i++) {
		const char *text = selection->items[i].text;
		_cleanup_free_ char *wrapped = text ? fit_wrap(text, fit_columns(stderr)) : NULL;

		for (const char *at = wrapped; at; at = strchr(at + 1, '\n'))
			rows++;
	}
	return rows;
}

/* Returns the last clause if it quotes something to write or run, or else NULL. */
static char *advice_of(char *text)
{
	char *last = NULL;

	for (char *at = text; (at = strstr(at, "; ")); at++)
		last = at;
	return last && strpbrk(last, "`\"") && !strstr(last, " (and in ") ? last : NULL;
}

/* Leaves out first the advice, and then the notes, each from the last one on. */
static void shorten(struct note_choice *selection)
{
	for (size_t i = selection->count; i-- > 0 && rows_of(selection) > ROWS_MAX;) {
		char *advice = advice_of(selection->items[i].text);

		if (advice) {
			*advice = '\0';
			selection->lacks_advice = true;
		}
	}
	for (size_t i = selection->count; i-- > 0 && rows_of(selection) > ROWS_MAX;)
		if (!selection->items[i].warns) {
			free(steal(selection->items[i].text));
			selection->omitted++;
		}
}

static void select_new(const struct project *project, char *const *lines, struct note_choice *ret)
{
	const char *known = project->head ? project->head->note_hashes : NULL;

	for (; *lines; lines++) {
		const struct remark *remark = map_get(&project->compose.remarks, *lines);
		_cleanup_free_ char *hash = hash_of(&project->compose, remark);

		if (known && strstr(known, hash))
			ret->repeated += remark->level == REMARK_WARNING;
		else if (remark->level < REMARK_NOTE)
			ret->omitted++;
		else
			*array_add(ret->items, ret->count) =
				(struct shown){ xstrdup(*lines), remark->level == REMARK_WARNING };
	}
}

static void print_count(const struct note_choice *selection, bool is_first)
{
	const size_t repeated = selection->repeated, omitted = selection->omitted;
	_cleanup_(strv_freep) char **parts = NULL;
	_cleanup_free_ char *list = NULL;

	if (repeated)
		strv_push(&parts,
			  xasprintf("%zu earlier warning%s", repeated, repeated == 1 ? "" : "s"));
	if (omitted)
		strv_push(&parts, xasprintf("%zu %s%s", omitted, is_first ? "note" : "new note",
					    omitted == 1 ? "" : "s"));
	if (selection->lacks_advice)
		strv_push(&parts, xstrdup("advice"));
	list = strv_join(parts, " and ");
	if (parts)
		terminal_line(stderr, "note: -v adds %s%s", list,
			      is_first ? ", also on the lower limits and privileges of containers"
				       : "");
}

void notes_print(const struct project *project)
{
	const struct compose *c = &project->compose;
	_cleanup_(strv_freep) char **lines = compose_lines(&c->remarks);
	_cleanup_(selection_clear) struct note_choice selection = { .items = NULL };

	if (!screen_omits(project->ctl)) {
		for (char **line = lines; *line; line++)
			terminal_line(stderr, "%s", *line);
		return;
	}
	select_new(project, lines, &selection);
	shorten(&selection);
	for (size_t i = 0; i < selection.count; i++)
		if (selection.items[i].text)
			terminal_line(stderr, "%s", selection.items[i].text);
	print_count(&selection, c->project && !(project->head && project->head->note_hashes));
}

void notes_print_warnings(const struct project *project)
{
	_cleanup_(strv_freep) char **lines = remark_warnings(&project->compose);

	for (char **line = lines; line && *line && !screen_omits(project->ctl); line++)
		terminal_line(stderr, "%s", *line);
}

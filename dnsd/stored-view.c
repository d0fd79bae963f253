/* Stored view (pure): holds the raw text of each subject's last decodable entry, and serializes the
 * entries to a file that survives a restart. The file has this format:
 *
 *   ployz-dnsd-view 1 GENERATION INTENT FACTS COUNT
 *   SEEN
 *   SUBJECT SIZE
 *   DATA                      (SUBJECT SIZE and DATA repeat for each entry)
 *   end */
#include "dnsd/zone.h"

#include <stdio.h>

#define MAGIC "ployz-dnsd-view 1"
#define END "end\n"
#define LINE_MAX_BYTES 1024 /* longer than SEEN and any subject that dnsd follows */

struct stored_view *stored_view_new(void)
{
	return xcalloc(1, sizeof(struct stored_view));
}

void stored_view_free(struct stored_view *view)
{
	if (!view)
		return;
	map_clear(&view->entries, free);
	free(view->seen);
	free(view);
}

void stored_view_put(struct stored_view *view, const char *subject, const char *data, size_t size)
{
	struct stored_entry *entry;

	if (!data) {
		free(map_remove(&view->entries, subject));
		return;
	}
	entry = xmalloc(sizeof(*entry) + size + 1);
	entry->size = size;
	memcpy(entry->data, data, size);
	entry->data[size] = '\0';
	free(map_put(&view->entries, subject, entry));
}

const struct stored_entry *stored_view_get(const struct stored_view *view, const char *subject)
{
	return map_get(&view->entries, subject);
}

char *stored_view_encode(const struct stored_view *view, size_t *ret_size)
{
	const struct watermark *applied = &view->applied;
	struct strbuf text = STRBUF_INIT;

	strbuf_printf(&text, MAGIC " %lld %lld %lld %zu\n%s\n", (long long)applied->generation,
		      (long long)applied->intent, (long long)applied->facts, view->entries.count,
		      view->seen ? view->seen : "");
	for (struct map_item *item = NULL; (item = map_next(&view->entries, item));) {
		const struct stored_entry *entry = item->value;

		strbuf_printf(&text, "%s %zu\n", item->key, entry->size);
		strbuf_add(&text, entry->data, entry->size);
		strbuf_puts(&text, "\n");
	}
	strbuf_puts(&text, END);
	*ret_size = text.size;
	return strbuf_steal(&text);
}

struct reader {
	const char *at, *end;
};

/* Reads a line and consumes its newline. Returns false if there is no newline within `max`
 * bytes. */
static bool read_line(struct reader *reader, size_t max, const char **ret, size_t *ret_size)
{
	size_t left = (size_t)(reader->end - reader->at);
	const char *newline = memchr(reader->at, '\n', MIN2(left, max + 1));

	if (!newline)
		return false;
	*ret = reader->at;
	*ret_size = (size_t)(newline - reader->at);
	reader->at = newline + 1;
	return true;
}

static bool read_header(struct reader *reader, struct stored_view *view, int64_t *ret_count)
{
	struct watermark *applied = &view->applied;
	int64_t *const numbers[] = { &applied->generation, &applied->intent, &applied->facts,
				     ret_count };
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_free_ char *text = NULL;
	const char *line;
	size_t size;

	if (!read_line(reader, LINE_MAX_BYTES, &line, &size))
		return false;
	text = xstrndup(line, size);
	if (!str_starts(text, MAGIC " "))
		return false;
	words = strv_split(text + strlen(MAGIC), " ");
	if (strv_count(words) != ARRAY_SIZE(numbers))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
		if (int_parse(words[i], 0, INT64_MAX, numbers[i]) < 0)
			return false;
	if (!read_line(reader, LINE_MAX_BYTES, &line, &size))
		return false;
	/* Reject NUL bytes, which would truncate the string. */
	if (memchr(line, 0, size))
		return false;
	view->seen = size ? xstrndup(line, size) : NULL;
	return true;
}

static bool read_entry(struct reader *reader, struct stored_view *view)
{
	_cleanup_free_ char *text = NULL;
	const char *line;
	char *space;
	int64_t length;
	size_t size;

	if (!read_line(reader, LINE_MAX_BYTES, &line, &size))
		return false;
	text = xstrndup(line, size);
	space = strchr(text, ' ');
	if (!space || int_parse(space + 1, 0, reader->end - reader->at, &length) < 0)
		return false;
	*space = '\0';
	/* A newline follows the data. */
	if (length == reader->end - reader->at || reader->at[length] != '\n')
		return false;
	stored_view_put(view, text, reader->at, (size_t)length);
	reader->at += length + 1;
	return true;
}

int stored_view_decode(const char *text, size_t size, struct stored_view **ret)
{
	_cleanup_(stored_view_freep) struct stored_view *view = stored_view_new();
	struct reader reader = { text, text + size };
	int64_t count;

	if (!read_header(&reader, view, &count))
		return -EBADMSG;
	for (int64_t i = 0; i < count; i++)
		if (!read_entry(&reader, view))
			return -EBADMSG;
	if ((size_t)(reader.end - reader.at) != strlen(END) ||
	    memcmp(reader.at, END, strlen(END)) != 0)
		return -EBADMSG;
	*ret = steal(view);
	return 0;
}

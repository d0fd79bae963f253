/* Reads a file into nodes, with libyaml unless it is JSON. */
#include "lib/codec/document.h"

#include <yaml.h>

#include "lib/base/map.h"
#include "lib/base/str.h"
#include "lib/codec/text.h"

#define CORE_TAGS "tag:yaml.org,2002:"
#define NEXT_INVISIBLE "replace it with an ordinary space, or remove it"

struct reader {
	yaml_parser_t yaml;
	const char *text;
	struct node at;	    /* the position of the last event */
	struct map anchors; /* name → node; a node is entered when it is complete */
	struct failure *failure;
};

static int _printf_(2, 3) refuse(const struct reader *r, const char *format, ...)
{
	_cleanup_free_ char *what = NULL;
	va_list args;

	va_start(args, format);
	what = xvasprintf(format, args);
	va_end(args);
	failure_set(r->failure, FAILURE_INVALID, NULL, "%s:%d:%d: %s", r->at.file, r->at.line,
		    r->at.column, what);
	return -EINVAL;
}

static void move_to(struct reader *r, yaml_mark_t mark)
{
	r->at.line = (int)mark.line + 1;
	r->at.column = (int)mark.column + 1;
}

/* libyaml gives only an offset for a character that it does not accept. */
static int refuse_character(struct reader *r)
{
	move_to(r, (yaml_mark_t){ 0 });
	for (const char *p = r->text; *p && p < r->text + r->yaml.problem_offset; p++) {
		r->at.line += *p == '\n';
		r->at.column = *p == '\n' ? 1 : r->at.column + ((*p & 0xc0) != 0x80);
	}
	return refuse(r, "the control character U+%04X is not allowed; remove it",
		      (unsigned)r->yaml.problem_value);
}

/* The parser often notices an invisible character only in the next line. */
static int refuse_syntax(struct reader *r)
{
	const char *line = r->text, *problem = r->yaml.problem ?: "not valid YAML";

	move_to(r, r->yaml.problem_mark);
	if (r->yaml.error == YAML_SCANNER_ERROR && *r->yaml.buffer.pointer == '\t')
		return refuse(r, "tabs are not allowed for indentation; use spaces");
	for (int number = 1; number <= r->at.line && *line; number++) {
		const size_t length = strcspn(line, "\n");
		const char *odd = number + 1 >= r->at.line ? text_invisible(line, length) : NULL;

		if (odd)
			return refuse(r, "%s, and line %d has %s; " NEXT_INVISIBLE, problem, number,
				      odd);
		line += length + (line[length] != '\0');
	}
	return refuse(r, "%s; %s", problem,
		      r->yaml.flow_level
			      ? "close each bracket, and put a value with punctuation in quotes"
			      : "check the indentation, and put a value with a colon in quotes");
}

/* The caller deletes the event, even after an error. */
static int next_event(struct reader *r, yaml_event_t *event)
{
	if (document_is_full(r->at.document))
		return refuse(r,
			      "the values take more than %d MiB, with their aliases expanded; use "
			      "fewer aliases",
			      DOCUMENT_MAX_MIB);
	if (yaml_parser_parse(&r->yaml, event)) {
		move_to(r, event->start_mark);
		return 0;
	}
	if (r->yaml.error == YAML_MEMORY_ERROR)
		mem_exhausted();
	return r->yaml.error == YAML_READER_ERROR ? refuse_character(r) : refuse_syntax(r);
}

static int height_of(const struct node *node)
{
	int most = 0;

	NODE_EACH (item, node) {
		const int height = height_of(item) + 1;

		most = MAX2(most, height);
	}
	return most;
}

static int read_alias(struct reader *r, const char *name, int depth, struct node **ret)
{
	const struct node *node = map_get(&r->anchors, name);

	if (!node)
		return refuse(r, "the alias *%s has no anchor before it; define &%s above", name,
			      name);
	*ret = node_copy(node);
	return depth + height_of(node) > DOCUMENT_MAX_DEPTH
		       ? refuse(r, "the document is nested too deeply")
		       : 0;
}

static int apply_tag(const struct reader *r, const char *tag, struct node *node)
{
	static char *const types[] = {
		"int", "float", "bool", "null", "map", "seq", "merge", NULL
	};

	if (streq(tag, "!reset"))
		node->tag = NODE_RESET;
	else if (streq(tag, "!override"))
		node->tag = NODE_OVERRIDE;
	else if (streq(tag, CORE_TAGS "str") || streq(tag, "!"))
		node->plain = false;
	else if (str_starts(tag, CORE_TAGS) && strv_contains(types, tag + strlen(CORE_TAGS)))
		node->plain = true;
	else
		return refuse(
			r, "the tag %.40s is not supported; put the value in quotes if it is text",
			tag);
	return 0;
}

static int read_node(struct reader *r, int depth, struct node **ret);

static int read_list(struct reader *r, int depth, struct node *list)
{
	for (;;) {
		struct node *item = NULL;
		const int e = read_node(r, depth, &item);

		if (e < 0 || !item)
			return e;
		node_add(list, item);
	}
}

/* The map's own keys win, and then those of the first map that is merged. */
static int merge(struct reader *r, struct node *map, const struct node *from)
{
	if (from->type == NODE_SCALAR) {
		r->at = *from;
		return refuse(r, "`<<` needs a map or a list of maps; write `<<: *name`");
	}
	NODE_EACH (item, from)
		if (from->type == NODE_LIST && merge(r, map, item) < 0)
			return -EINVAL;
		else if (from->type == NODE_MAP && !node_get(map, item->key))
			node_add(map, item);
	return 0;
}

static int read_map(struct reader *r, int depth, struct node *map)
{
	struct node *merged = NULL;

	for (;;) {
		struct node *key = NULL, *value = NULL;

		if (read_node(r, depth, &key) < 0)
			return -EINVAL;
		if (!key)
			return merged ? merge(r, map, merged) : 0;
		if (key->type != NODE_SCALAR)
			return refuse(r, "a key must be a string");
		if (key->plain && text_invisible(key->text, 1))
			return refuse(r, "the indentation has %s; " NEXT_INVISIBLE,
				      text_invisible(key->text, 1));
		if (node_get(map, key->text))
			return refuse(r, "the key '%s' occurs twice", key->text);
		if (read_node(r, depth, &value) < 0 || !value)
			return -EINVAL;
		value->line = key->line;
		value->column = key->column;
		if (key->plain && streq(key->text, "<<")) {
			merged = merged ?: node_new(key, NODE_LIST);
			node_add(merged, value);
		} else {
			node_set(map, key->text, value);
		}
	}
}

/* Leaves *ret NULL after an event that begins no value. */
static int read_node(struct reader *r, int depth, struct node **ret)
{
	_cleanup_(yaml_event_delete) yaml_event_t event = { .type = YAML_NO_EVENT };
	struct node *node = NULL;

	if (next_event(r, &event) < 0)
		return -EINVAL;
	if (event.type == YAML_ALIAS_EVENT)
		return read_alias(r, (char *)event.data.alias.anchor, depth, ret);
	if (event.type == YAML_SCALAR_EVENT) {
		node = node_string(&r->at, document_keep(r->at.document,
							 xstrdup((char *)event.data.scalar.value)));
		node->plain = event.data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
		if (strlen(node->text) != event.data.scalar.length)
			return refuse(r, "the text contains a zero byte");
	} else if (event.type != YAML_SEQUENCE_START_EVENT &&
		   event.type != YAML_MAPPING_START_EVENT) {
		return 0;
	} else if (depth >= DOCUMENT_MAX_DEPTH) {
		return refuse(r, "the document is nested too deeply");
	} else {
		node = node_new(&r->at,
				event.type == YAML_MAPPING_START_EVENT ? NODE_MAP : NODE_LIST);
	}
	/* All three kinds of event begin with the anchor and the tag. */
	if ((event.data.scalar.tag && apply_tag(r, (char *)event.data.scalar.tag, node) < 0) ||
	    (node->type == NODE_LIST && read_list(r, depth + 1, node) < 0) ||
	    (node->type == NODE_MAP && read_map(r, depth + 1, node) < 0))
		return -EINVAL;
	if (event.data.scalar.anchor)
		map_put(&r->anchors, (char *)event.data.scalar.anchor, node);
	*ret = node;
	return 0;
}

/* Empty documents, as after a final `---`, do not count. */
static int read_stream(struct reader *r, struct node **ret)
{
	struct node *root = NULL;

	while (!r->yaml.stream_end_produced) {
		const struct node before = r->at;
		struct node *node = NULL;

		if (read_node(r, 0, &node) < 0)
			return -EINVAL;
		if (node_is_null(node))
			continue;
		r->at = before;
		if (root)
			return refuse(
				r,
				"a second document begins here, but a file may contain only one");
		root = node;
	}
	*ret = root;
	return root ? 0 : refuse(r, "the file has no content");
}

int document_read(struct document *document, const char *name, const char *bytes, size_t size,
		  struct node **ret, struct failure *failure)
{
	_cleanup_(failure_clear) struct failure as_json = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;
	struct reader reader = { .at = { .document = document,
					 .file = document_keep(document, xstrdup(name)),
					 .line = 1,
					 .column = 1 },
				 .failure = failure };
	const bool named = streq(strrchr(name, '.'), ".json");
	int r = text_decode(name, bytes, size, &text, failure);

	if (r < 0)
		return r;
	/* YAML is not quite a superset of JSON: it has no tabs, and no surrogate pairs. */
	if (named || text[strspn(text, " \t\n")] == '{') {
		*ret = node_new(&reader.at, NODE_SCALAR);
		r = node_from_json(*ret, text, named ? failure : &as_json);
		if (r == 0 || named)
			return r;
	}
	if (!yaml_parser_initialize(&reader.yaml))
		mem_exhausted();
	reader.text = text;
	yaml_parser_set_input_string(&reader.yaml, (const unsigned char *)text, strlen(text));
	r = read_stream(&reader, ret);
	yaml_parser_delete(&reader.yaml);
	map_clear(&reader.anchors, NULL);
	if (r < 0 && failure_is_set(&as_json) && text[strspn(text, "{ \t\n")] == '"')
		failure_move(failure, &as_json);
	return r;
}

/* Allocates, changes and searches the nodes of a document. */
#include "lib/codec/document.h"

#include <ctype.h>
#include <assert.h>

#include <strings.h>

#include "lib/base/map.h"
#include "lib/base/str.h"

#define INDEX_FROM 24 /* members */
/* What a node and a string take from the allocator, beyond their size. */
#define OVERHEAD_BYTES 40

struct document {
	struct node **nodes;
	size_t n_nodes;
	char **strings;
	size_t n_strings;
	size_t bytes;
};

struct document *document_new(void)
{
	return xcalloc(1, sizeof(struct document));
}

static void drop_index(struct node *map)
{
	if (map->index)
		map_clear(map->index, free);
	free(steal(map->index));
}

void document_free(struct document *document)
{
	if (!document)
		return;
	for (size_t i = 0; i < document->n_nodes; i++) {
		drop_index(document->nodes[i]);
		free(document->nodes[i]->items);
		free(document->nodes[i]);
	}
	for (size_t i = 0; i < document->n_strings; i++)
		free_wiped(document->strings[i]);
	free(document->nodes);
	free(document->strings);
	free(document);
}

char *document_keep(struct document *document, char *text)
{
	document->bytes += strlen(text) + OVERHEAD_BYTES;
	*array_add(document->strings, document->n_strings) = text;
	return text;
}

bool document_is_full(const struct document *document)
{
	return document->bytes > (size_t)DOCUMENT_MAX_MIB << 20;
}

struct node *node_new(const struct node *like, enum node_type type)
{
	struct document *document = like->document;
	struct node *node = xmalloc(sizeof(*node));

	*node = (struct node){ .document = document,
			       .file = like->file,
			       .line = like->line,
			       .column = like->column,
			       .uses = like->uses,
			       .type = type,
			       .text = "",
			       .plain = true };
	document->bytes += (sizeof(*node) + OVERHEAD_BYTES) * (type == NODE_SCALAR ? 1 : 2);
	*array_add(document->nodes, document->n_nodes) = node;
	return node;
}

struct node *node_string(const struct node *like, const char *text)
{
	struct node *node = node_new(like, NODE_SCALAR);

	node->text = text;
	node->plain = false;
	return node;
}

struct node *node_copy(const struct node *node)
{
	struct node *copy = node_new(node, node->type);

	*copy = *node;
	copy->items = NULL;
	copy->count = 0;
	copy->index = NULL;
	if (!document_is_full(node->document))
		node->document->bytes += strlen(node->text) + strlen(node->key ?: "");
	for (size_t i = 0; i < node->count && !document_is_full(node->document); i++)
		node_add(copy, node_copy(node->items[i]));
	return copy;
}

struct node *node_add(struct node *list, struct node *item)
{
	*array_add(list->items, list->count) = item;
	return item;
}

/* Returns map->count if there is no such member. */
static size_t position_of(struct node *map, const char *key)
{
	const size_t *found = NULL;
	size_t at = 0;

	if (map->count < INDEX_FROM) {
		while (at < map->count && !streq(map->items[at]->key, key))
			at++;
		return at;
	}
	if (!map->index)
		map->index = xcalloc(1, sizeof(*map->index));
	for (at = map->index->count; at < map->count; at++) {
		map->document->bytes += (size_t)3 * OVERHEAD_BYTES;
		free(map_put(map->index, map->items[at]->key, xmemdup(&at, sizeof(at))));
	}
	found = map_get(map->index, key);
	return found ? *found : map->count;
}

struct node *node_get(const struct node *map, const char *key)
{
	return map && key && map->type == NODE_MAP
		       ? node_item(map, position_of((struct node *)map, key))
		       : NULL;
}

struct node *node_set(struct node *map, const char *key, struct node *item)
{
	const size_t at = position_of(map, key);

	item->key = key;
	if (at == map->count)
		return node_add(map, item);
	map->items[at] = item;
	return item;
}

struct node *node_make(struct node *map, const char *key, enum node_type type)
{
	struct node *member = node_get(map, key);

	assert(map);
	return member && member->type == type ? member
					      : node_set(map, key, node_new(member ?: map, type));
}

void node_prune(struct node *node)
{
	size_t kept = 0;

	NODE_EACH (item, node)
		if (item->tag != NODE_RESET) {
			node_prune(item);
			node->items[kept++] = item;
		}
	if (kept < node->count)
		drop_index(node);
	node->count = kept;
}

bool node_is_null(const struct node *node)
{
	static char *const nulls[] = { "", "~", "null", "Null", "NULL", NULL };

	return !node ||
	       (node->type == NODE_SCALAR && node->plain && strv_contains(nulls, node->text));
}

const char *node_text(const struct node *node)
{
	return node_is_null(node) || node->type != NODE_SCALAR ? NULL : node->text;
}

/* In YAML, 0 and 1 are numbers: `mem_swappiness: 0` does not turn that key off. */
int node_boolean(const struct node *node)
{
	return !node || isdigit((unsigned char)*node->text) ? -EINVAL : boolean_parse(node->text);
}

/* Keys may contain dots, so the longest one that matches is chosen. */
static const struct node *first_member(const struct node *map, const char *path)
{
	const struct node *found = NULL;

	NODE_EACH (item, map)
		if (*item->key && str_starts(path, item->key) &&
		    strchr(".[", path[strlen(item->key)]) &&
		    (!found || strlen(item->key) > strlen(found->key)))
			found = item;
	return found;
}

const struct node *node_nearest(const struct node *root, const char *path)
{
	const struct node *item = NULL;
	char *end = NULL;

	if (!root || !path || !*path)
		return root;
	if (root->type == NODE_MAP) {
		path += *path == '.';
		item = first_member(root, path);
		return item ? node_nearest(item, path + strlen(item->key)) : root;
	}
	item = *path == '[' ? node_item(root, strtoul(path + 1, &end, 10)) : NULL;
	return item && *end == ']' ? node_nearest(item, end + 1) : root;
}

/* Trees of JSON or YAML in which each value has its file, line and column. A scalar stays text
 * until its reader knows which type it needs. */
#ifndef PLOYZ_DOCUMENT_H
#define PLOYZ_DOCUMENT_H

#include "lib/codec/codec.h"

#define DOCUMENT_MAX_DEPTH 64
/* Aliases let a short text expand without bound, so every copy of a value counts towards this. */
#define DOCUMENT_MAX_MIB 32

/* Owns the nodes of one or more files, and their strings. */
struct document;

enum node_type { NODE_SCALAR = 1 << 0, NODE_LIST = 1 << 1, NODE_MAP = 1 << 2 };
/* The tags with which one Compose file changes another. */
enum node_tag { NODE_UNTAGGED, NODE_RESET, NODE_OVERRIDE };

struct node {
	struct document *document;
	const char *file;
	int line, column; /* from 1; for a member of a map, those of its key */
	enum node_type type;
	enum node_tag tag;
	const char *key; /* in the parent, if that is a map */
	const char *text;
	bool plain; /* the scalar has no quotes, so it may be null, a boolean or a number */
	/* Set if `text` has the value of a variable, which may be a password: the text as it was
	 * written. */
	const char *written;
	const struct uses
		*uses; /* the variables at this position, for the reader of Compose files */
	struct node **items;
	size_t count;
	struct map *index; /* of a large map, made on demand */
};

/* --- document.c */

struct document *document_new(void);
void document_free(struct document *document);
DEFINE_CLEANUP(struct document, document_free);
/* Takes ownership of a string, and returns it. */
char *document_keep(struct document *document, char *text);
/* Once this is true, copies lack their items, and no tree of the document may be used. */
bool document_is_full(const struct document *document);

/* A new node has the document, the position and the `uses` of `like`. Keys and texts are borrowed.
 */
struct node *node_new(const struct node *like, enum node_type type);
struct node *node_string(const struct node *like, const char *text);
struct node *node_copy(const struct node *node);
/* Both return `item`, which must not have another parent. */
struct node *node_add(struct node *list, struct node *item);
struct node *node_set(struct node *map, const char *key, struct node *item);
/* Returns the member, after replacing it with an empty one unless it has this type. */
struct node *node_make(struct node *map, const char *key, enum node_type type);
/* Removes the items whose tag is NODE_RESET, at every depth. */
void node_prune(struct node *node);

/* The following functions accept NULL as a node. */
bool node_is_null(const struct node *node);
/* Returns NULL unless the node is a scalar other than null. */
const char *node_text(const struct node *node);
/* Returns 1 for `true`, `yes` or `on`, 0 for their opposites, and otherwise -EINVAL. */
int node_boolean(const struct node *node);
struct node *node_get(const struct node *map, const char *key);
/* Returns the node at a path such as `services.web.command[1]`, or at its longest prefix that
 * exists. A NULL path is the root. */
const struct node *node_nearest(const struct node *root, const char *path);

static inline struct node *node_item(const struct node *node, size_t index)
{
	return node && index < node->count ? node->items[index] : NULL;
}

/* Iterates over a list or map, which the loop may extend. `break` does not end it. */
#define NODE_EACH(item, parent)                                                        \
	for (size_t item##_index = 0; node_item(parent, item##_index); item##_index++) \
		for (struct node * (item) = node_item(parent, item##_index); (item); (item) = NULL)

/* --- document-read.c */

/* Reads JSON, or one document of YAML, in any encoding of text_decode(). Aliases and merge keys are
 * expanded, and repeated keys are refused. Returns 0, or -EINVAL with a message that begins with
 * `name:line:column: `. */
int document_read(struct document *document, const char *name, const char *bytes, size_t size,
		  struct node **ret, struct failure *failure);

/* --- document-json.c: both return like document_read() */

/* Fills the new node `root` from JSON text. */
int node_from_json(struct node *root, const char *text, struct failure *failure);
/* Sets *ret to a new reference. Plain scalars are resolved by the core schema of YAML 1.2. */
int node_to_json(const struct node *node, json_t **ret, struct failure *failure);

/* --- document-yaml.c */

/* Returns YAML text in printable ASCII that document_read() reads as the same value. The caller
 * frees it. */
char *document_yaml(json_t *json);

#endif

/* Parses JSON or YAML text into a JSON value and records the position of each nested value. */
#ifndef PLOYZ_DOCUMENT_H
#define PLOYZ_DOCUMENT_H

#include "lib/codec/codec.h"

#define DOCUMENT_MAX_DEPTH 64

struct document;

/* Parses the text as JSON if `name` ends in .json or the first non-blank byte is `{`, and as YAML
 * otherwise. YAML is limited to what JSON can express: one document, the core schema, and no
 * anchors, aliases, tags or merge keys. Duplicate keys are refused in both formats. Returns 0, or a
 * negative errno with a message in `failure` that begins with `name:line:column: `. */
int document_parse(const char *name, const char *text, size_t size, struct document **ret,
		   struct failure *failure);
void document_free(struct document *document);
DEFINE_CLEANUP(struct document, document_free);

/* Returns the borrowed root value, which must not be modified. */
const json_t *document_root(const struct document *document);
/* Replaces the numbers and booleans at a NULL-terminated path of keys with their source text, so
 * that `1.10` stays "1.10". The key `*` matches every member. */
void document_quote(struct document *document, const char *const *keys);
/* Gets the line and column, counted from 1, of a value that the codec is decoding from the root.
 * The position of a member is that of its key; for an absent member, the parent's position is
 * used. */
void document_locate(const struct document *document, const struct codec_value *value,
		     int *ret_line, int *ret_column);
/* Like document_locate(), for a path such as `services.web.command[1]`; NULL is the root. If the
 * path does not exist, its longest existing prefix is used. */
void document_where(const struct document *document, const char *path, int *ret_line,
		    int *ret_column);

/* Returns YAML text in printable ASCII that document_parse() reads as the same value. The caller
 * frees it. */
char *document_yaml(json_t *json);

#endif

/* The verb `schema`: it shows the tables of the codec, as text and as JSON Schemas (draft-07, which
 * most editors support). The files *.json are copies of its output, because a cross-build cannot
 * run ployzctl; `UPDATE=1 tests/program/ployzctl/schemas.t` rewrites them.
 *
 * It may use core/, compose/, diagnosis/, project/, redeploy/, offsite/, access/, machines/,
 * inspect/, overview/, protect/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_SCHEMA_H
#define PLOYZ_PLOYZCTL_SCHEMA_H

#include "ployzctl/core/core.h"

/* A function of this folder that returns a json_t returns a new reference. */

/* --- generator.c */

struct generator {
	json_t *definitions;
	/* Returns the JSON Schema of an object. It is called once for each. */
	json_t *(*describe)(struct generator *generator, const struct codec_schema *schema);
};

/* Returns every wire schema once, each followed by the schemas that it refers to. The caller owns
 * the list. */
const struct codec_schema **schema_list(size_t *ret_count);
/* Describes a field's type, such as "integer 1 to 65535" or "list of slot". The caller owns the
 * result. */
char *schema_type(const struct codec_field *field);
/* Parses constant JSON text, in which a single quote stands for a double one. */
json_t *generator_literal(const char *text);
/* Returns a reference to the object's definition, which it adds on the first call. */
json_t *generator_refer(struct generator *generator, const struct codec_schema *schema);
/* Returns the JSON Schema of a field's values as the encoder writes them, without limits. */
json_t *generator_value(struct generator *generator, const struct codec_field *field);
/* Returns a complete JSON Schema with the members of `root`. Takes `root` and the definitions. */
json_t *generator_finish(struct generator *generator, const char *title, json_t *root);

/* --- input-keys.c */

#define INPUT_DECIMAL "[0-9]+([.][0-9]+)?"
#define INPUT_SIZE                                                                \
	"{'type':['integer','string'],'pattern':'^([0-9]+([.]0+)?|" INPUT_DECIMAL \
	"[KMGTkmgt]i?)[Bb]?$'}"

/* What the row of a manifest's key does not state. */
struct input_key {
	const char *object, *key;
	/* A phrase, and after each line end a paragraph with details and limits. NULL: the row's
	 * note. */
	const char *description;
	const char *rule; /* further keywords for generator_literal(), or NULL */
};
/* Returns NULL if the key has no entry. */
const struct input_key *input_key_find(const char *object, const char *key);

/* --- input.c */

json_t *input_manifest(void);
/* The JSON Schema of a Compose file that checks only the sections `x-ployz`. */
json_t *input_compose(void);
/* Returns NULL if the field has no description. */
const char *input_description(const struct codec_schema *schema, const struct codec_field *field);
/* Returns NULL if the field has no default. */
json_t *input_default(const struct codec_field *field);

/* --- reference.c */

/* Returns a list with the `table`, `group`, `name`, `form`, `default` and `text` of each entry. */
json_t *reference_entries(void);
/* Prints the entries with this name. Returns false if there is none. */
bool reference_explain(const char *name);

/* --- output-verbs.c */

#define OUTPUT_LINES_MAX 5
/* Each line of a verb's JSON is one of these objects. A verb that prints no JSON has none. */
struct output {
	const char *verb;
	const struct codec_schema *lines[OUTPUT_LINES_MAX + 1];
};
/* Has a row for every verb, and ends with an all-zero row. */
extern const struct output outputs[];

/* --- output.c */

/* Rows that describe an object which a verb builds without the codec. A row replaces an earlier one
 * with the same key. */
#define HAS(key_, type_, ...) \
	{ .key = key_, .type = CODEC_##type_, .flags = CODEC_REQUIRED, __VA_ARGS__ }
#define MAY_HAVE(key_, type_, ...) \
	{ .key = key_, .type = CODEC_##type_, .flags = CODEC_OMIT, __VA_ARGS__ }
#define HAS_ALL(schema_) HAS("", STRUCT, .schema = &(schema_))
#define MAY_HAVE_ALL(schema_) MAY_HAVE("", STRUCT, .schema = &(schema_))
#define LACKS(key_) MAY_HAVE(key_, CUSTOM, .custom = NULL)

/* Returns NULL if there is no such verb. */
const struct output *output_find(const char *verb);
/* The JSON Schema of one line of a verb that prints JSON. */
json_t *output_schema(const struct output *output);
/* One JSON Schema with a definition for each verb, such as `ployzctl-ns-show`. */
json_t *output_all(void);

/* --- schema.c */

extern const struct verb_options options_schema;
int verb_schema(struct ployzctl *ctl, const struct command *command);

#endif

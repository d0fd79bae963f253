/* Appends control characters to the strings of wire objects, for tests/program/ployzctl/text.t.
 *
 *   poison SEED [KEPT]...
 *
 * Each input line is `SUBJECT JSON`: a request's subject and its answer, or the subject of an entry
 * or event and its content. SUBJECT has no `ployz.v1.`. Each output line is the JSON with the
 * characters in every string, and in every key of a map, where the codec still decodes the object.
 * Some absent text fields are added. A line end is always followed by `FORGED:SCHEMA.KEY:`. Fields
 * named KEPT, as KEY or SCHEMA.KEY, stay as they are.
 *
 * With the SUBJECT `manifest`, a manifest stays valid; with `invalid-manifest`, it only stays
 * decodable. With an unknown SUBJECT, every string and key is changed. */
#include <stdio.h>

#include "lib/model/manifest/manifest-check.h"
#include "lib/ployz.h"

#define ADDED_ONE_IN 4

struct poisoning {
	const struct codec_schema *schema;
	json_t *root;
	bool decodable; /* the object was valid at first, and must stay so */
	bool checked;	/* it is a manifest that must also pass its checks */
	char **kept;
	unsigned seed;
};

static void on_invalid(_unused_ const char *path, _unused_ const char *message, void *userdata)
{
	bool *valid = userdata;

	*valid = false;
}

static bool decodes(const struct poisoning *p)
{
	void *object = NULL;
	bool valid = true;

	if (codec_decode_new(p->schema, p->root, CODEC_LENIENT, &object, NULL) < 0)
		return false;
	if (p->checked)
		manifest_check(object, on_invalid, &valid);
	codec_destroy(p->schema, object);
	return valid;
}

static bool is_broken(const struct poisoning *p)
{
	return p->decodable && !decodes(p);
}

static char *poisoned(struct poisoning *p, const char *text, const char *field)
{
	static const char *const controls[] = { "\r", "\033[1A", "\xc2\x9b", "\u2028",
						"\xe2\x80\xae" };
	const size_t first = (size_t)rand_r(&p->seed);
	struct strbuf out = STRBUF_INIT;

	strbuf_printf(&out, "%s\nFORGED:%s:", text, field);
	for (size_t i = 0; i < ARRAY_SIZE(controls); i++)
		strbuf_puts(&out, controls[(first + i) % ARRAY_SIZE(controls)]);
	strbuf_puts(&out, "end");
	return strbuf_steal(&out);
}

static void poison_string(struct poisoning *p, json_t *string, const char *field)
{
	_cleanup_free_ char *before = xstrdup(json_string_value(string));
	_cleanup_free_ char *after = poisoned(p, before, field);

	json_string_set(string, after);
	if (is_broken(p))
		json_string_set(string, before);
}

static void rename_key(json_t *object, const char *from, const char *to)
{
	json_object_set(object, to, json_object_get(object, from));
	json_object_del(object, from);
}

static void poison_keys(struct poisoning *p, json_t *object, const char *field)
{
	_cleanup_(strv_freep) char **keys = NULL;
	const char *key;
	json_t *value;

	json_object_foreach (object, key, value)
		strv_push(&keys, xstrdup(key));
	for (char **before = keys; before && *before; before++) {
		_cleanup_free_ char *after = poisoned(p, *before, field);

		rename_key(object, *before, after);
		if (is_broken(p))
			rename_key(object, after, *before);
	}
}

static void poison_value(struct poisoning *p, json_t *json, const char *field)
{
	const char *key;
	json_t *value;

	if (json_is_string(json))
		poison_string(p, json, field);
	for (size_t i = 0; i < json_array_size(json); i++)
		poison_value(p, json_array_get(json, i), field);
	json_object_foreach (json, key, value)
		poison_value(p, value, field);
	poison_keys(p, json, field);
}

static void add_field(struct poisoning *p, json_t *object, const struct codec_field *row,
		      const char *field)
{
	_cleanup_free_ char *text = NULL;

	if ((row->type != CODEC_STRING && row->type != CODEC_STRV) ||
	    rand_r(&p->seed) % ADDED_ONE_IN)
		return;
	text = poisoned(p, "added", field);
	json_object_set_new(object, row->key,
			    json_pack(row->type == CODEC_STRV ? "[s]" : "s", text));
	if (is_broken(p))
		json_object_del(object, row->key);
}

static void poison_object(struct poisoning *p, const struct codec_schema *schema, json_t *object)
{
	if (!json_is_object(object))
		return;
	for (const struct codec_field *row = schema->fields; row->key; row++) {
		_cleanup_free_ char *field = xasprintf("%s.%s", schema->name, row->key);
		json_t *json = json_object_get(object, row->key), *item;
		const char *key;

		if (strv_contains(p->kept, row->key) || strv_contains(p->kept, field))
			continue;
		if (!json) {
			add_field(p, object, row, field);
		} else if (row->type == CODEC_LIST) {
			for (size_t i = 0; i < json_array_size(json); i++)
				poison_object(p, row->schema, json_array_get(json, i));
		} else if (row->type == CODEC_MAP) {
			json_object_foreach (json, key, item)
				poison_object(p, row->schema, item);
			poison_keys(p, json, field);
		} else if (row->type == CODEC_STRUCT || row->type == CODEC_POINTER) {
			poison_object(p, row->schema, json);
		} else {
			poison_value(p, json, field);
		}
	}
}

static bool matches(const char *pattern, const char *subject)
{
	_cleanup_(strv_freep) char **wanted = strv_split(pattern, ".");
	_cleanup_(strv_freep) char **tokens = strv_split(subject, ".");

	if (strv_count(wanted) != strv_count(tokens))
		return false;
	for (size_t i = 0; wanted[i]; i++)
		if (*wanted[i] != '<' && !streq(wanted[i], tokens[i]))
			return false;
	return true;
}

static const struct codec_schema *schema_of(const char *word)
{
	_cleanup_free_ char *subject = xasprintf("ployz.v1.%s", word);

	if (streq(word, "manifest") || streq(word, "invalid-manifest"))
		return &manifest_schema;
	for (size_t i = 0; i < SUBJECT_COUNT; i++)
		if (matches(subjects[i].pattern, subject))
			return subjects[i].kind == SUBJECT_REQUEST ? subjects[i].reply
								   : subjects[i].request;
	return NULL;
}

/* Text that is not JSON is printed unchanged. */
static void poison_line(struct poisoning *p, char *line)
{
	const char *subject = strsep(&line, " "), *text = line ? line : "";
	_cleanup_json_ json_t *root = json_loads(text, 0, NULL);
	_cleanup_free_ char *result = NULL;

	p->schema = schema_of(subject);
	p->root = root;
	p->checked = streq(subject, "manifest");
	p->decodable = root && p->schema && decodes(p);
	if (p->schema)
		poison_object(p, p->schema, root);
	else if (root)
		poison_value(p, root, "unknown");
	result = root ? json_text(root) : NULL;
	puts(result ? result : text);
	fflush(stdout);
}

int main(int argc, char **argv)
{
	struct poisoning poisoning = { .kept = argv + 2 };
	_cleanup_free_ char *line = NULL;
	size_t room = 0;
	int64_t seed;

	if (argc < 2 || int_parse(argv[1], 0, UINT32_MAX, &seed) < 0) {
		fputs("usage: poison SEED [KEPT]...\n", stderr);
		return EXIT_USAGE;
	}
	poisoning.seed = (unsigned)seed;
	while (getline(&line, &room, stdin) > 0) {
		line[strcspn(line, "\n")] = '\0';
		poison_line(&poisoning, line);
	}
	return EXIT_DONE;
}

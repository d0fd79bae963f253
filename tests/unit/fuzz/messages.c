/* Fuzzes the decoder with every schema of the bus. Bytes are decoded into an object or refused with
 * a message, and a decoded object is the same after encoding and decoding.
 *
 * The first 14 bits choose the schema. The next two select whether the rest is JSON or the input of
 * a generator that follows the schema's rows, so that every field of every schema is reached.
 *
 * covers: lib/codec/codec.c lib/codec/codec-encode.c lib/codec/codec-object.c lib/base/str.c
 *
 * options: -max_len=1024 */
#include "lib/ployz.h"
#include "tests/unit/fuzz/generate.h"

#define SCHEMAS_MAX 1024

static const struct codec_schema *schemas[SCHEMAS_MAX];
static size_t n_schemas;

static void add_schema(const struct codec_schema *schema)
{
	for (size_t i = 0; i < n_schemas; i++)
		if (schemas[i] == schema)
			return;
	HOLDS(n_schemas < SCHEMAS_MAX);
	schemas[n_schemas++] = schema;
	for (const struct codec_field *field = schema->fields; field->key; field++)
		if (field->schema)
			add_schema(field->schema);
}

/* Collects the schemas of every subject and bucket, and the schemas nested in them. */
static void find_schemas(void)
{
	for (int i = 0; i < SUBJECT_COUNT; i++) {
		add_schema(subjects[i].request);
		add_schema(subjects[i].reply);
	}
	add_schema(&lease_schema);
	add_schema(&error_schema);
}

static bool is_zero(const struct codec_schema *schema, const void *object)
{
	for (size_t i = 0; i < schema->size; i++)
		if (((const char *)object)[i])
			return false;
	return true;
}

static void holds_failure(const struct failure *failure)
{
	HOLDS(failure_is_set(failure) && failure->message && *failure->message);
	HOLDS(failure_exit((enum failure_code)failure->code) != EXIT_DONE);
}

static void holds_object(const struct codec_schema *schema, const void *object)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = codec_print(schema, object), *again = NULL, *of_copy = NULL;
	void *same = NULL, *copy = codec_copy(schema, object);

	HOLDS(codec_parse(schema, text, strlen(text), CODEC_LENIENT, &same, &failure) == 0);
	again = codec_print(schema, same);
	of_copy = codec_print(schema, copy);
	HOLDS(streq(text, again) && streq(text, of_copy));
	codec_destroy(schema, same);
	codec_destroy(schema, copy);
}

static void take(const struct codec_schema *schema, const json_t *json, enum codec_mode mode)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	void *object = xmalloc(schema->size);
	int r = codec_decode(schema, json, mode, object, &failure);

	HOLDS(r <= 0);
	if (r < 0) {
		holds_failure(&failure);
		HOLDS(is_zero(schema, object));
	} else {
		HOLDS(!failure_is_set(&failure));
		/* In strict mode, a name without a row is the key of the enclosing map. */
		if (mode == CODEC_LENIENT)
			holds_object(schema, object);
	}
	codec_destroy(schema, object);
}

static void holds_default_object(const struct codec_schema *schema)
{
	void *object = codec_new(schema);

	holds_object(schema, object);
	codec_destroy(schema, object);
}

/* An optional struct with a required field would be encoded, but not decoded again. */
static void take_empty_objects(void)
{
	_cleanup_json_ json_t *empty = json_object();

	for (size_t i = 0; i < n_schemas; i++) {
		take(schemas[i], empty, CODEC_LENIENT);
		for (const struct codec_field *field = schemas[i]->fields; field->key; field++)
			if (field->type == CODEC_STRUCT && !(field->flags & CODEC_REQUIRED))
				holds_default_object(field->schema);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct codec_schema *schema;
	void *object = NULL;
	uint8_t choice, way;

	if (!n_schemas) {
		find_schemas();
		take_empty_objects();
	}
	choice = cursor_byte(&c);
	way = cursor_byte(&c);
	schema = schemas[(choice + (size_t)way / 4 * 256) % n_schemas];
	way %= 4;
	if (way == 0) {
		if (codec_parse(schema, c.at, cursor_left(&c), CODEC_LENIENT, &object, &failure) <
		    0)
			holds_failure(&failure);
		else
			holds_object(schema, object);
		codec_destroy(schema, object);
	} else {
		_cleanup_json_ json_t *json = generate(&c, schema);

		take(schema, json, way == 1 ? CODEC_STRICT : CODEC_LENIENT);
	}
	return 0;
}

/* Decodes JSON into structs and validates it against the rows of their schemas. */
#include "lib/codec/codec.h"

#include <assert.h>
#include <errno.h>
#include <math.h>

#include "lib/base/str.h"
#include "lib/codec/codec-private.h"

#define NEXT_NEWER_KEY                                                                           \
	"a newer version of Ployz may know the key; run `ployzctl upgrade plan` to compare the " \
	"machines"

/* The innermost object that has a member for unknown keys. */
struct unknown_holder {
	const struct codec_value *value;
	json_t **keys;
};

struct codec_decoder {
	enum codec_mode mode;
	codec_error_fn on_error;
	void *userdata;
	size_t n_errors, errors_max;
	unsigned closed; /* number of `closed` objects that contain the current value */
	bool keeps_unknown;
	struct unknown_holder holder;
};

static int decode_object(const struct codec_schema *schema, const struct codec_value *value,
			 void *object);

static struct codec_value child_of(const struct codec_value *parent, const char *key, size_t index)
{
	return (struct codec_value){
		.json = key ? json_object_get(parent->json, key)
			    : json_array_get(parent->json, index),
		.parent = parent,
		.key = key,
		.index = index,
		.decoder = parent->decoder,
	};
}

/* Decoding stops at the error limit, to bound the time spent on a malicious document. */
static bool may_continue(const struct codec_value *value)
{
	return value->decoder->n_errors < value->decoder->errors_max;
}

/* Completes the path of `failure` and passes it to the callback. */
static int report(const struct codec_value *value, struct failure *failure)
{
	struct codec_decoder *decoder = value->decoder;

	if (!may_continue(value))
		return -EINVAL;
	for (const struct codec_value *v = value; v->parent; v = v->parent) {
		_cleanup_free_ char *index = v->key ? NULL : xasprintf("[%zu]", v->index);

		failure_prefix(failure, v->key ? v->key : index);
	}
	decoder->n_errors++;
	decoder->on_error(value, failure, decoder->userdata);
	return -EINVAL;
}

int codec_refuse(const struct codec_value *value, const char *hint, const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, FAILURE_INVALID, hint, format, args);
	va_end(args);
	return report(value, &failure);
}

int codec_each(const struct codec_value *value, codec_decode_fn decode, void *at)
{
	void *member = json_object_iter((json_t *)value->json);
	int r = 0;

	for (size_t i = 0; (member || i < json_array_size(value->json)) && may_continue(value);
	     i++) {
		const struct codec_value child = child_of(value, json_object_iter_key(member), i);

		if (decode(&child, at) < 0)
			r = -EINVAL;
		member = json_object_iter_next((json_t *)value->json, member);
	}
	return r;
}

static const char *json_kind(const json_t *json)
{
	if (!json)
		return "nothing";
	switch (json_typeof(json)) {
	case JSON_OBJECT:
		return "an object";
	case JSON_ARRAY:
		return "a list";
	case JSON_STRING:
		return "a string";
	case JSON_INTEGER:
	case JSON_REAL:
		return "a number";
	case JSON_TRUE:
	case JSON_FALSE:
		return "true or false";
	case JSON_NULL:
		return "null";
	}
	return "something else";
}

static int wrong_type(const struct codec_value *value, const char *wanted)
{
	return codec_refuse(value, NULL, "must be %s, not %s", wanted, json_kind(value->json));
}

static bool in_range(const struct codec_field *field, double value)
{
	if (field->min == 0 && field->max == 0)
		return value >= 0;
	return value >= (double)field->min && value <= (double)field->max;
}

/* The message omits a name that is too long, because the name may be nearly as long as the
 * request. */
static int invalid_name(const struct codec_value *value, const char *name)
{
	static const char hint[] = "use 1 to 63 lowercase letters, digits or hyphens, starting "
				   "with a letter and not ending with a hyphen";

	if (strlen(name) > NAME_LENGTH_MAX)
		return codec_refuse(value, hint,
				    "is %zu bytes long, but the limit for a name is %d",
				    strlen(name), NAME_LENGTH_MAX);
	return codec_refuse(value, hint, "'%s' is not a valid name", name);
}

static int decode_string(const struct codec_field *field, const struct codec_value *value,
			 char **at)
{
	const char *s = json_string_value(value->json);
	size_t length = json_string_length(value->json);

	if (json_is_number(value->json))
		return codec_refuse(value, NULL,
				    "must be a string, not a number (put it in quotes)");
	if (!s)
		return wrong_type(value, "a string");
	if (field->type == CODEC_STRING && field->max && length > (size_t)field->max)
		return codec_refuse(value, "shorten it", "is %zu bytes long, but the limit is %lld",
				    length, (long long)field->max);
	/* A zero byte would truncate the C string. */
	if (strlen(s) != length)
		return codec_refuse(value, NULL, "contains a zero byte");
	if (field->type == CODEC_NAME && !name_valid(s))
		return invalid_name(value, s);
	if ((field->flags & CODEC_REQUIRED) && !*s)
		return codec_refuse(value, NULL, "must not be empty");
	*at = xstrdup(s);
	return 0;
}

int codec_string(const struct codec_value *value, char **ret)
{
	static const struct codec_field any = { .type = CODEC_STRING };

	return decode_string(&any, value, ret);
}

static int decode_number(const struct codec_field *field, const struct codec_value *value, void *at)
{
	double number = json_number_value(value->json);

	if (!json_is_number(value->json))
		return wrong_type(value, field->type == CODEC_REAL ? "a number" : "a whole number");
	if (field->type == CODEC_INT && !json_is_integer(value->json))
		return codec_refuse(value, NULL, "must be a whole number without a decimal point");
	if (!isfinite(number) || !in_range(field, number))
		return field->min == 0 && field->max == 0
			       ? codec_refuse(value, NULL, "must not be negative")
			       : codec_refuse(value, NULL, "must be between %lld and %lld",
					      (long long)field->min, (long long)field->max);
	if (field->type == CODEC_REAL)
		*(double *)at = number;
	else
		*(int64_t *)at = json_integer_value(value->json);
	return 0;
}

static int decode_enum(const struct codec_field *field, const struct codec_value *value, int *at)
{
	_cleanup_free_ char *all = NULL;
	const char *s = json_string_value(value->json);

	for (int i = 0; s && field->names[i]; i++)
		if (streq(s, field->names[i])) {
			*at = i;
			return 0;
		}
	all = strv_join((char *const *)field->names, ", ");
	if (!s)
		return codec_refuse(value, NULL, "must be one of %s, not %s", all,
				    json_kind(value->json));
	return codec_refuse(value, NULL, "must be one of %s, not '%.64s'", all, s);
}

static int decode_unit(const struct codec_field *field, const struct codec_value *value,
		       uint64_t *at)
{
	const char *s = json_string_value(value->json);
	bool size = field->type == CODEC_SIZE;
	uint64_t number = 0;

	if (size && json_is_integer(value->json) && json_integer_value(value->json) >= 0)
		number = (uint64_t)json_integer_value(value->json);
	else if (!s)
		return wrong_type(value, size ? "a size such as 64M" : "a duration such as 10s");
	else if ((size ? size_parse : duration_parse)(s, &number) < 0)
		return codec_refuse(value, NULL, "must be %s, not '%.64s'",
				    size ? "a size such as 64M or 2G"
					 : "a duration such as 500ms, 10s, 5m or 1h",
				    s);
	if (!in_range(field, (double)number)) {
		_cleanup_free_ char *min =
			(size ? size_format : duration_format)((uint64_t)field->min);
		_cleanup_free_ char *max =
			(size ? size_format : duration_format)((uint64_t)field->max);

		return codec_refuse(value, NULL, "must be between %s and %s", min, max);
	}
	*at = number;
	return 0;
}

/* `at` points to the next free element of the vector. */
static int add_string(const struct codec_value *value, void *at)
{
	char ***next = at;
	int r = codec_string(value, *next);

	*next += r == 0;
	return r;
}

static int decode_strv(const struct codec_field *field, const struct codec_value *value, char ***at)
{
	size_t count = json_array_size(value->json);
	char **next;

	if (!json_is_array(value->json))
		return wrong_type(value, "a list of strings");
	if (count == 0 && !(field->flags & CODEC_KEEP_EMPTY))
		return field->flags & CODEC_REQUIRED
			       ? codec_refuse(value, NULL, "must not be empty")
			       : 0;
	*at = next = xcalloc(count + 1, sizeof(char *));
	return codec_each(value, add_string, &next);
}

static int add_pair(const struct codec_value *value, void *pairs)
{
	_cleanup_free_ char *text = NULL;
	int r = codec_string(value, &text);

	if (r == 0)
		pairs_add(pairs, value->key, text);
	return r;
}

/* The list or map that add_item() appends to. */
struct items {
	const struct codec_schema *schema;
	char *array;
	size_t *count;
};

static int add_item(const struct codec_value *value, void *at)
{
	const struct items *items = at;
	void *item = items->array + (*items->count)++ * items->schema->size;
	/* In YAML, a key without a value (`data:`) is null. It stands for an empty object. */
	_cleanup_json_ json_t *empty =
		value->key && json_is_null(value->json) ? json_object() : NULL;
	struct codec_value object = *value;
	int r;

	if (empty)
		object.json = empty;
	r = value->key && !name_valid(value->key) ? invalid_name(value, value->key)
						  : decode_object(items->schema, &object, item);
	if (r < 0) {
		codec_clear(items->schema, item);
		codec_init(items->schema, item);
	}
	if (value->key) {
		assert(items->schema->keyed);
		free(*(char **)item);
		*(char **)item = xstrdup(value->key);
	}
	return r;
}

static int decode_items(const struct codec_field *field, const struct codec_value *value,
			void *object)
{
	struct items items = { .schema = field->schema, .count = codec_count(field, object) };
	bool list = field->type == CODEC_LIST;
	size_t count = list ? json_array_size(value->json) : json_object_size(value->json);

	if (list ? !json_is_array(value->json) : !json_is_object(value->json))
		return wrong_type(value, list ? "a list" : "a map");
	if (count == 0)
		return list && (field->flags & CODEC_REQUIRED)
			       ? codec_refuse(value, NULL, "must not be empty")
			       : 0;
	items.array = array_new(count, field->schema->size);
	*(void **)codec_member(field, object) = items.array;
	return codec_each(value, add_item, &items);
}

static int decode_field(const struct codec_field *field, const struct codec_value *value,
			void *object)
{
	void *at = codec_member(field, object);

	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
		return decode_string(field, value, at);
	case CODEC_BOOL:
		*(bool *)at = json_is_true(value->json);
		return json_is_boolean(value->json) ? 0 : wrong_type(value, "true or false");
	case CODEC_INT:
	case CODEC_REAL:
		return decode_number(field, value, at);
	case CODEC_ENUM:
		return decode_enum(field, value, at);
	case CODEC_DURATION:
	case CODEC_SIZE:
		return decode_unit(field, value, at);
	case CODEC_STRV:
		return decode_strv(field, value, at);
	case CODEC_PAIRS:
		return json_is_object(value->json) ? codec_each(value, add_pair, at)
						   : wrong_type(value, "a map of strings");
	case CODEC_STRUCT:
		return decode_object(field->schema, value, at);
	case CODEC_POINTER:
		*(void **)at = xcalloc(1, field->schema->size);
		return decode_object(field->schema, value, *(void **)at);
	case CODEC_LIST:
	case CODEC_MAP:
		return decode_items(field, value, object);
	case CODEC_CUSTOM:
		return field->custom->decode(value, at);
	}
	return -EINVAL;
}

static int keep_unknown(const struct codec_value *value)
{
	const struct unknown_holder *holder = &value->decoder->holder;
	json_t *item = json_pack("[o]", json_deep_copy(value->json));

	for (; value != holder->value; value = value->parent) {
		assert(value->key);
		json_array_insert_new(item, 0, json_string_nocheck(value->key));
	}
	if (!*holder->keys)
		*holder->keys = json_array();
	json_array_append_new(*holder->keys, item);
	return 0;
}

static int check_key(const struct codec_value *value, void *userdata)
{
	const struct codec_schema *schema = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *names[64] = { NULL }, *nearest;
	size_t n = 0;

	for (const struct codec_field *field = schema->fields; field->key; field++) {
		if (streq(field->key, value->key) || streq(field->alias, value->key))
			return 0;
		assert(n < ARRAY_SIZE(names) - 1);
		names[n++] = field->key;
	}
	if (value->decoder->mode == CODEC_LENIENT) {
		if (schema->keyed && streq(value->key, CODEC_NAME_KEY))
			return 0;
		if (value->decoder->keeps_unknown)
			return keep_unknown(value);
		failure_set(&failure, FAILURE_INVALID, NEXT_NEWER_KEY, CODEC_UNKNOWN_KEY);
	} else {
		nearest = str_nearest(value->key, names);
		failure_set(&failure, FAILURE_INVALID, NULL,
			    nearest ? CODEC_UNKNOWN_KEY " (did you mean '%s'?)" : CODEC_UNKNOWN_KEY,
			    nearest);
	}
	failure.cause = CAUSE_UNKNOWN_KEY;
	return report(value, &failure);
}

bool codec_is_unknown_key(const struct failure *failure)
{
	return failure->cause == CAUSE_UNKNOWN_KEY;
}

static int decode_member(const struct codec_field *field, const struct codec_value *parent,
			 void *object)
{
	bool aliased = field->alias && json_object_get(parent->json, field->alias);
	const struct codec_value member = child_of(parent, aliased ? field->alias : field->key, 0);

	if (aliased && json_object_get(parent->json, field->key))
		return codec_refuse(&member, "keep only one of them",
				    "is another spelling of `%s`, which is also present",
				    field->key);
	if (member.json && !json_is_null(member.json))
		return decode_field(field, &member, object);
	if (field->flags & CODEC_REQUIRED)
		return codec_refuse(&member, NULL, "is missing");
	if (member.json && field->flags & CODEC_NOT_NULL)
		return codec_refuse(&member, "give it one, or remove the key", "has no value");
	codec_field_init(field, object);
	return 0;
}

static int decode_members(const struct codec_schema *schema, const struct codec_value *value,
			  bool strict, void *object)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct codec_decoder *decoder = value->decoder;
	const struct unknown_holder outer = decoder->holder;
	const bool keeps_unknown = decoder->keeps_unknown;
	int r = 0;

	if (!json_is_object(value->json))
		return wrong_type(value, "an object");
	if (schema->unknown)
		decoder->holder = (struct unknown_holder){ value, codec_unknown(schema, object) };
	decoder->closed += schema->closed;
	if (decoder->mode != CODEC_PARTIAL && (strict || decoder->closed))
		r = codec_each(value, check_key, (void *)schema);
	for (const struct codec_field *field = schema->fields; field->key && may_continue(value);
	     field++) {
		decoder->keeps_unknown = keeps_unknown || field->flags & CODEC_KEEP_UNKNOWN;
		if (decode_member(field, value, object) < 0)
			r = -EINVAL;
	}
	decoder->keeps_unknown = keeps_unknown;
	decoder->holder = outer;
	decoder->closed -= schema->closed;
	if (r < 0)
		return r;
	if (schema->keyed && !strict)
		*(char **)object =
			xstrdup(json_string_value(json_object_get(value->json, CODEC_NAME_KEY)));
	return schema->check && schema->check(object, &failure) < 0 ? report(value, &failure) : 0;
}

/* `object` must be zeroed on entry. It owns all decoded values, even after an error. */
static int decode_object(const struct codec_schema *schema, const struct codec_value *value,
			 void *object)
{
	_cleanup_json_ json_t *converted = NULL;
	struct codec_value input = *value;

	if (schema->before_decode)
		input.json = converted = schema->before_decode(value->json);
	return decode_members(schema, &input, value->decoder->mode == CODEC_STRICT, object);
}

int codec_struct(const struct codec_value *value, const struct codec_schema *schema, void *object)
{
	return decode_members(schema, value, true, object);
}

size_t codec_decode_all(const struct codec_schema *schema, const json_t *json, size_t errors_max,
			codec_error_fn on_error, void *userdata, void *object)
{
	struct codec_decoder decoder = { CODEC_STRICT, on_error, userdata,
					 .errors_max = errors_max };

	memset(object, 0, schema->size);
	decode_object(schema, &(struct codec_value){ .json = json, .decoder = &decoder }, object);
	return decoder.n_errors;
}

static void keep_error(_unused_ const struct codec_value *value, struct failure *error,
		       void *failure)
{
	failure_move(failure, error);
}

int codec_decode(const struct codec_schema *schema, const json_t *json, enum codec_mode mode,
		 void *object, struct failure *failure)
{
	struct codec_decoder decoder = { mode, keep_error, failure, .errors_max = 1 };
	int r;

	memset(object, 0, schema->size);
	r = decode_object(schema, &(struct codec_value){ .json = json, .decoder = &decoder },
			  object);
	if (r < 0)
		codec_clear(schema, object);
	return r;
}

int codec_decode_new(const struct codec_schema *schema, const json_t *json, enum codec_mode mode,
		     void **ret, struct failure *failure)
{
	_cleanup_free_ void *object = xmalloc(schema->size);
	int r = codec_decode(schema, json, mode, object, failure);

	if (r == 0)
		*ret = steal(object);
	return r;
}

int codec_parse(const struct codec_schema *schema, const void *data, size_t size,
		enum codec_mode mode, void **ret, struct failure *failure)
{
	_cleanup_json_ json_t *json = NULL;
	json_error_t error;

	json = json_bounded(data, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
	if (!json && !error.line)
		return failure_set(failure, FAILURE_TOO_LARGE, NULL, "has %s", error.text);
	if (!json)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "not valid JSON at line %d, column %d: %s", error.line,
				   error.column, error.text);
	return codec_decode_new(schema, json, mode, ret, failure);
}

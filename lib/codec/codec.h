/* Conversion between text and structs. It may use base/.
 *
 *   text        the encodings and line ends of text files
 *   tar         the headers of tar archives
 *   codec       one row per field: JSON to struct and back
 *   document    JSON and YAML text with the line and column of each value */

/* The codec decodes, encodes, copies and frees structs according to a schema that has one row per
 * field. */
#ifndef PLOYZ_CODEC_H
#define PLOYZ_CODEC_H

#include <jansson.h>

#include "lib/base/failure.h"

/* The type of a field, with the C type of its member. */
enum codec_type {
	CODEC_STRING,	/* char *, at most `max` bytes long unless `max` is 0 */
	CODEC_NAME,	/* char *, checked by name_valid() */
	CODEC_BOOL,	/* bool */
	CODEC_INT,	/* int64_t within [min, max] */
	CODEC_REAL,	/* double within [min, max] */
	CODEC_ENUM,	/* an enum of the size of an int, or an int: index into `names` */
	CODEC_DURATION, /* uint64_t microseconds within [min, max]; `10s` in JSON */
	CODEC_SIZE,	/* uint64_t bytes within [min, max]; `64M` or a number in JSON */
	CODEC_STRV,	/* char **, NULL-terminated */
	CODEC_PAIRS,	/* struct pairs: an object of strings, in document order */
	CODEC_STRUCT,	/* an embedded struct of `schema`; if absent, its fields get defaults */
	CODEC_POINTER,	/* a pointer to a struct of `schema`; NULL if absent or null */
	CODEC_LIST,	/* an array of structs of `schema`, with a size_t at `count_offset` */
	CODEC_MAP,	/* like CODEC_LIST, but encoded as a JSON object keyed by name */
	CODEC_CUSTOM,	/* handled by the functions in `custom` */
};

enum codec_flag {
	/* The decoder refuses an absent or null value, an empty string and an empty list. */
	CODEC_REQUIRED = 1 << 0,
	/* The encoder omits the field if it has its default. NULL pointers, and empty lists and
	   maps that are not required, are omitted even without this flag. */
	CODEC_OMIT = 1 << 1,
	/* CODEC_STRV: an empty list decodes to an empty vector instead of NULL, and is encoded. */
	CODEC_KEEP_EMPTY = 1 << 2,
	/* The decoder refuses null, which otherwise means the same as an absent key. */
	CODEC_NOT_NULL = 1 << 3,
	/* CODEC_LENIENT keeps the unknown keys of the `closed` objects in this field, instead of
	   refusing them. They are copied and encoded with their object. */
	CODEC_KEEP_UNKNOWN = 1 << 4,
	/* The last release lacks this key of a manifest. Each release removes these marks. */
	CODEC_NEW = 1 << 5,
};

struct pair {
	char *key;
	char *value;
};
struct pairs {
	struct pair *items;
	size_t count;
};
/* Returns the borrowed value of `key`, or NULL. */
const char *pairs_get(const struct pairs *pairs, const char *key);
void pairs_add(struct pairs *pairs, const char *key, const char *value);
void pairs_free(struct pairs *pairs);

/* A JSON value that is being decoded, and its location in the document. */
struct codec_value {
	const json_t *json;		  /* NULL if the member is absent */
	const struct codec_value *parent; /* NULL at the root */
	const char *key;		  /* key in the parent object; NULL for a list item */
	size_t index;			  /* index in the parent list */
	struct codec_decoder *decoder;
};
/* Decodes `value` into `at`. Returns 0, or the result of codec_refuse(). */
typedef int (*codec_decode_fn)(const struct codec_value *value, void *at);

/* A field type that has several JSON forms. `at` is the address of the member. */
struct codec_custom {
	const char *type;	 /* for the man page: `int or "global"` */
	const char *json_schema; /* the forms that `decode` accepts, as the text of a JSON Schema */
	size_t size; /* size of a member that owns no memory and needs no `copy` or `free` */
	codec_decode_fn decode;			  /* `free` is called after an error */
	json_t *(*encode)(const void *at);	  /* returns NULL to omit the field */
	void (*copy)(void *to, const void *from); /* `to` is zeroed */
	void (*free)(void *at);
	void (*set_default)(void *at); /* NULL if the default is zero */
};

struct codec_schema;
/* The rows contain pointers, so every process has its own copy of about 2,000. Keep them small. */
struct codec_field {
	const char *key;
	const char *alias; /* another spelling of `key`, which is decoded but never encoded */
	enum codec_type type : 8;
	unsigned flags : 8;
	uint16_t offset;
	uint16_t count_offset; /* CODEC_LIST, CODEC_MAP */
	const struct codec_schema *schema;
	union {
		const struct codec_custom *custom; /* CODEC_CUSTOM */
		const char *const *names;	   /* CODEC_ENUM: NULL-terminated, without gaps */
	};
	int64_t min, max; /* if both are 0, any non-negative value is allowed */
	union {
		int64_t initial;  /* default of a number, boolean or enum */
		const char *text; /* default of a string or name */
	};
	const char *note; /* for the man page */
};
struct codec_schema {
	const char *name;
	size_t size;
	const struct codec_field *fields; /* ends with an all-zero row */
	/* The first member is a `char *` name that has no row in `fields`. The name is encoded as
	 * the key in a CODEC_MAP and as the field `name` elsewhere. CODEC_MAP requires this
	 * flag. */
	bool keyed;
	/* CODEC_LENIENT refuses unknown keys in this object and in the objects inside it. */
	bool closed;
	/* The offset of a `json_t *` for the unknown keys that are kept; 0: the enclosing object
	 * has them. An item of a list needs its own, because its position can change. */
	uint16_t unknown;
	/* Optional rows of members that are copied and freed, but neither decoded nor encoded. */
	const struct codec_field *local_fields;
	/* Optional conversions for an object whose JSON is arranged differently from its rows. The
	 * first returns a new reference. */
	json_t *(*before_decode)(const json_t *json);
	void (*after_encode)(const void *object, json_t *json);
	/* Optional check of further constraints, called if all fields are valid. */
	int (*check)(const void *object, struct failure *failure);
};

/* Length limits, in bytes, for free-text request fields that are saved in the store. */
#define TEXT_MAX_OPERATOR 255
#define TEXT_MAX_WHY 1024

/* Upper limit for the epoch of a namespace and the generation of the store. Deploys and operators
 * increment them by one, and a lease holder by at most 2^32, so only a forged value exceeds the
 * limit. Without the limit, a forged value could leave no room for further increments. */
#define EPOCH_MAX (1ll << 56)

/* Refuses an enum of another size, because the codec reads and writes it as an int. */
#define FIELD_OFFSET(type_, member, codec)                                          \
	(offsetof(type_, member) +                                                  \
	 0 * sizeof(struct {                                                        \
		 static_assert((codec) != CODEC_ENUM ||                             \
				       sizeof(((type_ *)0)->member) == sizeof(int), \
			       "a CODEC_ENUM member must have the size of an int"); \
		 char unused;                                                       \
	 }))
/* Macros that define rows, such as FIELD(struct port, port, CODEC_INT, .min = 1, .max = 65535). The
 * JSON key is the name of the member, except with FIELD_KEY. */
#define FIELD(type_, member, codec, ...) \
	{ .key = #member, .type = codec, .offset = FIELD_OFFSET(type_, member, codec), __VA_ARGS__ }
#define FIELD_KEY(type_, member, key_, codec, ...) \
	{ .key = key_, .type = codec, .offset = FIELD_OFFSET(type_, member, codec), __VA_ARGS__ }
#define FIELD_LIST(type_, member, count_, codec, schema_, ...) \
	{ .key = #member,                                      \
	  .type = codec,                                       \
	  .offset = offsetof(type_, member),                   \
	  .count_offset = offsetof(type_, count_),             \
	  .schema = schema_,                                   \
	  __VA_ARGS__ }
#define FIELD_END { .key = NULL }

/* Defines the schema of struct NAME from the rows NAME_fields and any further initialisers. */
#define SCHEMA(name_, ...) \
	{ .name = #name_, .size = sizeof(struct name_), .fields = name_##_fields, __VA_ARGS__ }

/* The error message for an unknown key begins with this text. */
#define CODEC_UNKNOWN_KEY "unknown key"
/* Whether `failure`, which may be unset, reports an unknown key. */
bool codec_is_unknown_key(const struct failure *failure);

enum codec_mode {
	CODEC_LENIENT, /* ignores unknown keys, except in `closed` schemas; used on the bus */
	CODEC_STRICT,  /* refuses unknown keys and suggests a similar key; used for manifests */
	/* Ignores all unknown keys. The result may lack a part of a manifest, so it must not be
	 * deployed or stored. */
	CODEC_PARTIAL,
};

/* --- codec.c */

/* Decodes `json` into the uninitialised `object`, stopping at the first error. A NULL `json` is an
 * error. Returns 0, or -EINVAL with `object` zeroed and the path of the invalid field in
 * `failure`. */
int codec_decode(const struct codec_schema *schema, const json_t *json, enum codec_mode mode,
		 void *object, struct failure *failure);
/* Like codec_decode(), but allocates the object. The caller frees it with codec_destroy(). */
int codec_decode_new(const struct codec_schema *schema, const json_t *json, enum codec_mode mode,
		     void **ret, struct failure *failure);
/* Like codec_decode_new(), but parses JSON text first, within the limits of json_bounded(). */
int codec_parse(const struct codec_schema *schema, const void *data, size_t size,
		enum codec_mode mode, void **ret, struct failure *failure);

/* Receives an error and the value that caused it. The callback may modify `failure`. */
typedef void (*codec_error_fn)(const struct codec_value *value, struct failure *failure,
			       void *userdata);
/* Decodes strictly, reports up to `errors_max` errors and returns their number. The caller clears
 * `object` even on failure. After errors, `object` contains the fields that were valid; an invalid
 * item of a list or map has only its key and defaults. */
size_t codec_decode_all(const struct codec_schema *schema, const json_t *json, size_t errors_max,
			codec_error_fn on_error, void *userdata, void *object);

/* Reports an error in `value` and returns -EINVAL. This function and the next three are for the
 * decoders of custom fields. */
int codec_refuse(const struct codec_value *value, const char *hint, const char *format, ...)
	_printf_(3, 4);
/* Calls `decode` for each member of an object or item of a list. Fails if any call fails. */
int codec_each(const struct codec_value *value, codec_decode_fn decode, void *at);
/* Decodes a string, which the caller owns. */
int codec_string(const struct codec_value *value, char **ret);
/* Decodes strictly into the zeroed `object`, which the caller clears even after an error. */
int codec_struct(const struct codec_value *value, const struct codec_schema *schema, void *object);

/* --- codec-object.c */

/* Sets every field to its default. Required fields become NULL or 0. */
void codec_init(const struct codec_schema *schema, void *object);
void *codec_new(const struct codec_schema *schema);
/* Frees the memory that the fields own and zeroes the object. */
void codec_clear(const struct codec_schema *schema, void *object);
/* Clears and frees the object. Accepts NULL. */
void codec_destroy(const struct codec_schema *schema, void *object);
/* Returns a deep copy that the caller owns, or NULL for NULL. Members without a row are zero. */
void *codec_copy(const struct codec_schema *schema, const void *object);
/* Like codec_copy(), but writes to the uninitialised struct `to`. */
void codec_copy_into(const struct codec_schema *schema, void *to, const void *from);

/* --- json-bounds.c */

/* Limits for one message or entry. An empty object takes 3 bytes as text but about 200 bytes once
 * parsed, so a limit on the text size alone does not bound memory use well enough. */
#define JSON_DEPTH_MAX 32
#define JSON_VALUES_MAX 262144
/* json_loadb() for untrusted text. Returns NULL if the text is invalid or exceeds the limits above,
 * with the reason in the optional `error`. */
json_t *json_bounded(const void *data, size_t size, size_t flags, json_error_t *error);
/* Returns a static description of the limit that the text exceeds, or NULL. Does not allocate. */
const char *json_excess(const void *data, size_t size);
/* Returns the position of the comma or bracket after the element or member that begins at `at`, or
 * `end`. Does not check the syntax. */
const char *json_item_end(const char *at, const char *end);

/* --- codec-encode.c */

/* Returns a new reference, never NULL. */
json_t *codec_encode(const struct codec_schema *schema, const void *object);
/* Returns compact JSON text with the keys in row order. The caller frees it. */
char *codec_print(const struct codec_schema *schema, const void *object);
/* Both return compact JSON text that the caller frees. json_sorted() sorts the keys, so that equal
 * values produce equal text. */
char *json_text(const json_t *json);
char *json_sorted(const json_t *json);
/* Converts `s` to a JSON string, replacing invalid UTF-8 with U+FFFD; NULL becomes JSON null.
 * Returns a new reference, never NULL. */
json_t *json_utf8(const char *s);
/* Returns a new array of such strings. `v` may be NULL. */
json_t *json_strv(char *const *v);

/* --- codec-novelty.c */

/* Returns the path of the first encoded field with CODEC_NEW, or NULL. The caller frees it. */
char *codec_new_key(const struct codec_schema *schema, const void *object);

#define _cleanup_json_ _cleanup_(json_decrefp)

/* Defines NAME_free(struct NAME *) and NAME_freep for a struct with a schema NAME_schema. */
#define DEFINE_MODEL(name)                                  \
	extern const struct codec_schema name##_schema;     \
	static inline void name##_free(struct name *object) \
	{                                                   \
		codec_destroy(&name##_schema, object);      \
	}                                                   \
	DEFINE_CLEANUP(struct name, name##_free)

#endif

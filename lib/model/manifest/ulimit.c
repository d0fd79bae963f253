/* Decodes, validates and encodes the ulimits of a service. */
#include "lib/model/manifest/ulimit.h"

#include <errno.h>

#include "lib/base/str.h"

static const char *const names[] = { "core",   "cpu",	     "data",	 "fsize",
				     "locks",  "memlock",    "msgqueue", "nice",
				     "nofile", "nproc",	     "rss",	 "rtprio",
				     "rttime", "sigpending", "stack",	 NULL };

#define LIMIT \
	.flags = CODEC_REQUIRED, .min = ULIMIT_UNLIMITED, .max = INT64_MAX, .note = "-1: unlimited"

static const struct codec_field ulimit_fields[] = {
	FIELD(struct ulimit, soft, CODEC_INT, LIMIT),
	FIELD(struct ulimit, hard, CODEC_INT, LIMIT),
	FIELD_END,
};
const struct codec_schema ulimit_schema = SCHEMA(ulimit);

static int check_limit(const struct codec_value *value, const struct ulimit *limit)
{
	/* Compare as unsigned numbers, so that -1 (unlimited) is the largest value. */
	if ((uint64_t)limit->soft > (uint64_t)limit->hard)
		return codec_refuse(value, NULL, "the soft limit must not exceed the hard limit");
	if (streq(limit->name, "nofile") &&
	    (limit->soft < ULIMIT_NOFILE_MIN || (uint64_t)limit->hard > ULIMIT_NOFILE_MAX))
		return codec_refuse(value, NULL, "must be between %d and %d", ULIMIT_NOFILE_MIN,
				    ULIMIT_NOFILE_MAX);
	return 0;
}

static int add_limit(const struct codec_value *value, void *at)
{
	struct ulimits *limits = at;
	struct ulimit *limit;

	if (!strv_contains((char *const *)names, value->key)) {
		_cleanup_free_ char *all = strv_join((char *const *)names, ", ");

		return codec_refuse(value, NULL, "unknown limit; use one of %s", all);
	}
	limit = array_add(limits->items, limits->count);
	limit->name = xstrdup(value->key);
	if (json_is_object(value->json))
		return codec_struct(value, &ulimit_schema, limit) < 0 ? -EINVAL
								      : check_limit(value, limit);
	limit->soft = limit->hard = json_integer_value(value->json);
	if (!json_is_integer(value->json) || limit->soft < ULIMIT_UNLIMITED)
		return codec_refuse(value, NULL,
				    "must be a whole number, -1 for unlimited, or an object with "
				    "`soft` and `hard`");
	return check_limit(value, limit);
}

static int ulimits_decode(const struct codec_value *value, void *at)
{
	return json_is_object(value->json) ? codec_each(value, add_limit, at)
					   : codec_refuse(value, NULL, "must be a map");
}

static json_t *ulimits_encode(const void *at)
{
	const struct ulimits *limits = at;
	json_t *object = limits->count ? json_object() : NULL;

	for (size_t i = 0; i < limits->count; i++)
		json_object_set_new(object, limits->items[i].name,
				    codec_encode(&ulimit_schema, &limits->items[i]));
	return object;
}

static void ulimits_copy(void *to, const void *from)
{
	const struct ulimits *limits = from;
	struct ulimits *copies = to;

	for (size_t i = 0; i < limits->count; i++) {
		struct ulimit *copy = array_add(copies->items, copies->count);

		*copy = limits->items[i];
		copy->name = xstrdup(copy->name);
	}
}

static void ulimits_free(void *at)
{
	struct ulimits *limits = at;

	for (size_t i = 0; i < limits->count; i++)
		free(limits->items[i].name);
	free(limits->items);
	*limits = (struct ulimits){ NULL, 0 };
}

const struct codec_custom ulimits_custom = {
	.type = "map of int or ulimit",
	.json_schema = "{\"type\":\"object\",\"propertyNames\":{\"enum\":[\"core\",\"cpu\","
		       "\"data\",\"fsize\",\"locks\",\"memlock\",\"msgqueue\",\"nice\","
		       "\"nofile\",\"nproc\",\"rss\",\"rtprio\",\"rttime\",\"sigpending\","
		       "\"stack\"]},\"additionalProperties\":{\"anyOf\":["
		       "{\"type\":\"integer\",\"minimum\":-1},"
		       "{\"$ref\":\"#/definitions/ulimit\"}]}}",
	.decode = ulimits_decode,
	.encode = ulimits_encode,
	.copy = ulimits_copy,
	.free = ulimits_free,
};

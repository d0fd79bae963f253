/* Decodes and encodes the environment variables and files of a service. */
#include "lib/model/manifest/setting.h"

#include <errno.h>
#include <sodium.h>

#include "lib/base/str.h"

#define MODE_DIGITS_MAX 4 /* with a leading zero */

char *setting_content(const struct setting *setting, size_t *ret_size)
{
	_cleanup_free_ char *bytes = xstrdup(setting->base64 ?: setting->text ?: "");
	size_t length = strlen(bytes);

	*ret_size = length;
	if (setting->base64 &&
	    sodium_base642bin((unsigned char *)bytes, length, setting->base64, length, " \r\n",
			      ret_size, NULL, sodium_base64_VARIANT_ORIGINAL) != 0)
		return NULL;
	return steal(bytes);
}

static int check_file(const void *object, struct failure *failure)
{
	const struct setting *file = object;
	size_t size;
	_cleanup_free_ char *content = setting_content(file, &size);

	if (!!file->text + !!file->secret + !!file->base64 + file->directory != 1)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "must have exactly one of text, secret, base64 or directory");
	if (file->version && !file->secret)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "`version` is allowed only with `secret`");
	if (file->field && !file->secret)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "`field` is allowed only with `secret`");
	if (!content)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "`base64` must be standard base64 with padding");
	if (setting_mode(file) < 0)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "mode must be octal, such as \"0400\", not '%s'", file->mode);
	return 0;
}

#define SECRET_VERSION                                                                             \
	FIELD(struct setting, version, CODEC_INT, .flags = CODEC_OMIT, .min = 0, .max = INT64_MAX, \
	      .note = "version of the secret; absent: the latest version at deploy time")

static const struct codec_field env_value_fields[] = {
	FIELD(struct setting, secret, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "name of a secret in the namespace"),
	SECRET_VERSION,
	FIELD(struct setting, field, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema env_value_schema = {
	.name = "env_value",
	.size = sizeof(struct setting),
	.unknown = offsetof(struct setting, unknown),
	.fields = env_value_fields,
};

static const struct codec_field file_value_fields[] = {
	FIELD(struct setting, text, CODEC_STRING),
	FIELD(struct setting, secret, CODEC_NAME, .note = "name of a secret in the namespace"),
	SECRET_VERSION,
	FIELD(struct setting, mode, CODEC_STRING, .note = "octal; absent: 0444"),
	FIELD(struct setting, field, CODEC_STRING),
	FIELD(struct setting, base64, CODEC_STRING),
	FIELD(struct setting, directory, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema file_value_schema = {
	.name = "file_value",
	.size = sizeof(struct setting),
	.unknown = offsetof(struct setting, unknown),
	.fields = file_value_fields,
	.check = check_file,
};

static void settings_free(void *at)
{
	struct settings *settings = at;

	for (size_t i = 0; i < settings->count; i++) {
		free(settings->items[i].key);
		codec_clear(&file_value_schema, &settings->items[i]);
	}
	free(settings->items);
	*settings = (struct settings){ NULL, 0 };
}

static void settings_copy(void *to, const void *from)
{
	const struct settings *settings = from;
	struct settings *copies = to;

	for (size_t i = 0; i < settings->count; i++) {
		struct setting *copy = array_add(copies->items, copies->count);

		codec_copy_into(&file_value_schema, copy, &settings->items[i]);
		copy->key = xstrdup(settings->items[i].key);
	}
}

static int add_setting(const struct codec_value *value, const struct codec_schema *schema,
		       struct settings *settings)
{
	struct setting *setting = array_add(settings->items, settings->count);

	setting->key = xstrdup(value->key);
	return json_is_object(value->json) ? codec_struct(value, schema, setting)
					   : codec_string(value, &setting->text);
}

static int add_variable(const struct codec_value *value, void *at)
{
	return add_setting(value, &env_value_schema, at);
}

static int add_file(const struct codec_value *value, void *at)
{
	return add_setting(value, &file_value_schema, at);
}

static int env_decode(const struct codec_value *value, void *at)
{
	return json_is_object(value->json) ? codec_each(value, add_variable, at)
					   : codec_refuse(value, NULL, "must be a map");
}

static int files_decode(const struct codec_value *value, void *at)
{
	return json_is_object(value->json) ? codec_each(value, add_file, at)
					   : codec_refuse(value, NULL, "must be a map");
}

static json_t *settings_encode(const void *at)
{
	const struct settings *settings = at;
	json_t *object;

	if (!settings->count)
		return NULL;
	object = json_object();
	for (size_t i = 0; i < settings->count; i++) {
		const struct setting *setting = &settings->items[i];

		json_object_set_new_nocheck(object, setting->key,
					    setting->text && !setting->mode && !setting->unknown
						    ? json_utf8(setting->text)
						    : codec_encode(&file_value_schema, setting));
	}
	return object;
}

const struct codec_custom env_custom = {
	.type = "map of string or env_value",
	.json_schema = "{\"type\":\"object\",\"additionalProperties\":{\"anyOf\":["
		       "{\"type\":\"string\"},{\"$ref\":\"#/definitions/env_value\"}]}}",
	.decode = env_decode,
	.encode = settings_encode,
	.copy = settings_copy,
	.free = settings_free,
};
const struct codec_custom files_custom = {
	.type = "map of string or file_value",
	.json_schema = "{\"type\":\"object\",\"additionalProperties\":{\"anyOf\":["
		       "{\"type\":\"string\"},{\"$ref\":\"#/definitions/file_value\"}]}}",
	.decode = files_decode,
	.encode = settings_encode,
	.copy = settings_copy,
	.free = settings_free,
};

const struct setting *settings_get(const struct settings *settings, const char *key)
{
	for (size_t i = 0; i < settings->count; i++)
		if (streq(settings->items[i].key, key))
			return &settings->items[i];
	return NULL;
}

bool setting_equal(const struct setting *a, const struct setting *b)
{
	return streq(a->text, b->text) && streq(a->secret, b->secret) && a->version == b->version &&
	       streq(a->field, b->field) && streq(a->base64, b->base64) &&
	       a->directory == b->directory && setting_mode(a) == setting_mode(b);
}

int setting_mode(const struct setting *setting)
{
	const char *mode = setting->mode;

	if (!mode)
		return setting->directory ? SETTING_DIRECTORY_MODE : SETTING_MODE;
	if (strlen(mode) < 3 || strlen(mode) > MODE_DIGITS_MAX || mode[strspn(mode, "01234567")] ||
	    strtol(mode, NULL, 8) > 0777)
		return -EINVAL;
	return (int)strtol(mode, NULL, 8);
}

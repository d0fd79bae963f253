/* Changes each key of the manifest's tables, and expects the plan to name it. */
#include "placerd/planner/planner.h"

#include "tests/tap.h"

#define WORD "AAAA" /* also valid as base64 */

/* The two manifests are equal, except while one key is tried. */
struct trial {
	struct manifest *before, *after;
	size_t keys;
};

/* Only a new CODEC_CUSTOM key needs a row. */
static const struct {
	const char *key, *json;
} samples[] = {
	{ "replicas", "2" },
	{ "env", "{\"A\":{\"secret\":\"s\"}}" },
	{ "files", "{\"A\":{\"secret\":\"s\",\"mode\":\"0400\"}}" },
	{ "tls", "\"auto\"" },
	{ "status", "204" },
	{ "max_errors", "\"25%\"" },
	{ "ulimits", "{\"core\":1}" },
	{ "reachable_from", "\"all\"" },
	{ "grants", "{\"a.test\":[\"blog\"]}" },
};

static void change_custom(const struct codec_field *field, void *at)
{
	struct codec_field fields[] = { *field, FIELD_END };
	max_align_t value[16];
	const struct codec_schema schema = { .name = "sample",
					     .size = sizeof(value),
					     .fields = fields };

	fields[0].offset = 0;
	for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_json_ json_t *json = json_pack(
			"{s:o}", field->key, json_loads(samples[i].json, JSON_DECODE_ANY, NULL));

		if (!streq(samples[i].key, field->key) ||
		    codec_decode(&schema, json, CODEC_STRICT, value, &failure) < 0)
			continue;
		if (field->custom->copy)
			field->custom->copy(at, value);
		else
			memcpy(at, value, field->custom->size);
		codec_clear(&schema, value);
	}
}

/* A type or a custom key that this function does not know stays the same, and fails its test. */
static void change(const struct codec_field *field, void *at)
{
	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
		free(*(char **)at);
		*(char **)at = xstrdup(WORD);
		break;
	case CODEC_BOOL:
		*(bool *)at = !*(bool *)at;
		break;
	case CODEC_INT:
	case CODEC_DURATION:
	case CODEC_SIZE:
		*(int64_t *)at += 1000000;
		break;
	case CODEC_REAL:
		*(double *)at += 1;
		break;
	case CODEC_ENUM:
		*(int *)at = !*(int *)at;
		break;
	case CODEC_STRV:
		strv_push(at, xstrdup(WORD));
		break;
	case CODEC_PAIRS:
		pairs_add(at, "A", WORD);
		break;
	case CODEC_CUSTOM:
		change_custom(field, at);
		break;
	default:
		break;
	}
}

static void expect_named(struct trial *trial, const char *path)
{
	const struct head head = { .revision = 1, .n_services = 1 };
	const struct plan_input input = { .manifest = trial->after,
					  .before = trial->before,
					  .head = &head };
	_cleanup_(plan_freep) struct plan *plan = codec_new(&plan_schema);
	struct planning planning = { .input = &input, .plan = plan };
	const struct placing placing = { .planning = &planning, .service = trial->after->services };
	_cleanup_free_ char *named = NULL, *wanted = xasprintf("%s.", path);

	plan->revision = 1;
	diff_plan(&planning);
	if (plan->differences.count) {
		const struct difference *d = plan->differences.items;

		named = streq(d->part, "namespace") ? xasprintf("%s.", d->field)
						    : xasprintf("%s.%s.", d->part, d->field);
	}
	ok(named && str_starts(named, wanted), "the plan names %s", path);
	if (strstr(path, ".pre_deploy") && placing.service->pre_deploy)
		is(diff_why_kept(&placing),
		   WHY_SAME_CONTAINER "; pre_deploy runs only before new containers",
		   "and that the command does not run");
	else if (str_starts(path, "services."))
		is(diff_why_kept(&placing), WHY_SAME_CONTAINER, "and the service is not unchanged");
	trial->keys++;
}

/* Returns the object below a field, after creating it, or NULL if the field has a plain value. */
static void *make_child(const struct codec_field *field, void *object)
{
	void *at = (char *)object + field->offset, *child = NULL;

	if (field->type == CODEC_STRUCT)
		return at;
	if (field->type != CODEC_POINTER && field->type != CODEC_LIST && field->type != CODEC_MAP)
		return NULL;
	child = codec_new(field->schema);
	*(void **)at = child;
	if (field->type != CODEC_POINTER)
		*(size_t *)(void *)((char *)object + field->count_offset) = 1;
	if (field->schema->keyed)
		*(char **)child = xstrdup("x");
	return child;
}

static char *path_of(const struct codec_schema *schema, const struct codec_field *field,
		     const char *parent)
{
	const char *item = "";

	/* A variable, a file or a reference to a secret is named as a whole. */
	if (schema == &env_value_schema || schema == &file_value_schema)
		return xstrdup(parent);
	if (field->type == CODEC_LIST)
		item = "[0]";
	if (field->type == CODEC_MAP)
		item = ".x";
	return xasprintf("%s%s%s%s", parent, *parent ? "." : "", field->key, item);
}

static void try_keys(struct trial *trial, const struct codec_schema *schema, const char *parent,
		     void *before, void *after)
{
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		_cleanup_free_ char *path = path_of(schema, field, parent);
		void *was = (char *)before + field->offset, *is_now = (char *)after + field->offset;
		void *child = make_child(field, before);

		if (child) {
			try_keys(trial, field->schema, path, child, make_child(field, after));
		} else if (!streq(path, "namespace")) {
			change(field, is_now);
			expect_named(trial, path);
			change(field, was);
		}
		if (field->custom == &env_custom || field->custom == &files_custom)
			try_keys(trial, field->schema, path, ((struct settings *)was)->items,
				 ((struct settings *)is_now)->items);
	}
}

int main(void)
{
	_cleanup_(manifest_freep) struct manifest *before = codec_new(&manifest_schema);
	_cleanup_(manifest_freep) struct manifest *after = codec_new(&manifest_schema);
	struct trial trial = { .before = before, .after = after };

	try_keys(&trial, &manifest_schema, "", before, after);
	ok(trial.keys > 100, "%zu keys were tried", trial.keys);
	return tap_done();
}

/* Reads the values that a branch has in place of those of its source and of the project's files. */
#include "ployzctl/client/values/values.h"

#include "lib/model/namespace/branch-env.h"

#define SECRET_OF_SERVICE SECRET_OF_PROJECT "env-"

void own_clear(struct own_values *own)
{
	pairs_free(&own->readable);
	pairs_free(&own->sealed);
	pairs_free(&own->fields);
	strv_free(own->secrets);
}

static int report_unread(struct own_values *own, const char *name)
{
	if (!reader_only_plans(own->reader->ctl, &own->reader->failure))
		return reader_report(own->reader, name);
	if (!own->is_unread)
		terminal_line(stderr,
			      "note: this key may not read secrets, so the plan assumes that the "
			      "values of branch %s are unchanged",
			      own->reader->ns);
	own->is_unread = true;
	return 0;
}

static int read_env_file(struct own_values *own)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *name = xasprintf("secret %s/" SECRET_BRANCH_ENV, own->reader->ns);
	const struct plaintext *file = reader_open(own->reader, SECRET_BRANCH_ENV, 0);

	if (!file)
		return report_unread(own, SECRET_BRANCH_ENV);
	return dotenv_parse(name, file->text, file->size, &own->sealed, &failure) < 0
		       ? session_report(&failure)
		       : 0;
}

static int read_readable(struct own_values *own)
{
	const struct plaintext *secret = reader_open(own->reader, SECRET_BRANCH_READABLE, 0);
	const char *key = NULL;
	const json_t *value = NULL;

	if (!secret)
		return report_unread(own, SECRET_BRANCH_READABLE);
	json_object_foreach (secret->fields, key, value)
		pairs_add(&own->readable, key, json_string_value(value) ?: "");
	return 0;
}

static int read_secret(struct own_values *own, const char *name, int64_t version)
{
	const struct plaintext *secret = reader_open(own->reader, name, version);
	const char *key = NULL;
	const json_t *value = NULL;

	strv_push(&own->secrets, xstrdup(name));
	/* own_apply() can use a file without reading it. */
	if (!str_starts(name, SECRET_OF_SERVICE) &&
	    own->reader->failure.cause != CAUSE_UNAUTHORISED)
		return 0;
	if (!secret)
		return report_unread(own, name);
	json_object_foreach (secret->fields, key, value) {
		_cleanup_free_ char *specific =
			xasprintf("%s/%s", name + strlen(SECRET_OF_SERVICE), key);

		if (!json_is_string(value))
			break;
		pairs_add(&own->fields, specific, json_string_value(value));
	}
	if (json_is_string(value))
		return 0;
	return session_refuse(
		FAILURE_INVALID, "store lines of NAME=value in it, or remove it",
		"cannot use secret %s/%s: it is neither an env file nor a JSON object of strings",
		own->reader->ns, name);
}

int own_read(struct own_values *own)
{
	int code = reader_list(own->reader);

	for (size_t i = 0; !code && i < own->reader->stored.count; i++) {
		const struct secret *secret = own->reader->stored.items[i];
		const struct secret_version *version = own_version(own, secret);

		if (version)
			code = read_secret(own, secret->name, version->version);
		else if (secret->n_versions && streq(secret->name, SECRET_BRANCH_ENV))
			code = read_env_file(own);
		else if (secret->n_versions && own->is_unbranched &&
			 streq(secret->name, SECRET_BRANCH_READABLE))
			code = read_readable(own);
	}
	return code;
}

/* --- values without effect */

static void add_used(struct map *used, struct service *service, const char *name)
{
	_cleanup_free_ char *specific = xasprintf("%s/%s", service->name, name);

	map_put(used, name, service);
	map_put(used, specific, service);
}

static void warn_of_variables(const struct pairs *variables, const struct values *values,
			      const char *effect)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	_cleanup_(map_clear_borrowed) struct map used = MAP_INIT;

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];

		if (place->setting)
			add_used(&used, place->service, place->setting->key);
		for (size_t j = 0; j < json_array_size(place->uses); j++)
			add_used(
				&used, place->service,
				json_string_value(json_array_get(json_array_get(place->uses, j), 0))
					?: "");
	}
	for (size_t i = 0; i < variables->count; i++) {
		const char *key = variables->items[i].key;

		if (!map_get(&used, key) && !strv_contains(values->manifest->variables, key) &&
		    !json_object_get(json_object_get(values->uses, "fixed"), key) &&
		    !json_object_get(json_object_get(values->uses, "passed"), key))
			terminal_line(stderr,
				      "warning: nothing in the project uses variable %s of the "
				      "branch, %s; check its name",
				      key, effect);
	}
}

void own_warn_unused(const struct own_values *own, const struct values *values)
{
	struct manifest manifest = *values->manifest;

	manifest.ns = (char *)own->reader->ns;
	if (!own->branched_at)
		warn_of_variables(&own->readable, values,
				  "so it replaces no value, and is only added");
	warn_of_variables(&own->sealed, values, "so no service gets it");
	warn_of_variables(&own->fields, values, "so no service gets it");
	for (size_t i = 0; i < own->reader->stored.count; i++) {
		const struct secret *secret = own->reader->stored.items[i];

		if (secret_is_generated(secret->name)
			    ? strv_contains(own->secrets, secret->name)
			    : secret->n_versions && secret->origin == SECRET_OWN)
			secret_warn_unused(&manifest, secret->name);
	}
}

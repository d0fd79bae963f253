/* Refuses a value of a branch if a container would still get the value that it should replace. */
#include "ployzctl/client/values/values.h"

#include <string.h>

#include "lib/model/namespace/branch-env.h"

/* Returns the value that a service has from this variable, or NULL. A plain text is from the
 * variable only in a source that is a branch with the same `--env`. */
static const char *value_of(const struct values *values, const char *name, const char *own)
{
	for (size_t i = 0; i < values->manifest->n_services; i++) {
		const struct setting *setting =
			settings_get(&values->manifest->services[i].env, name);

		if (setting && (setting->field || streq(setting->text, own)))
			return values_text(values, setting);
	}
	return NULL;
}

/* Returns a place that has the old value, and that no own value is known to change; or NULL. */
static char *find_remaining(const struct own_values *own, const struct values *values,
			    const char *old)
{
	_cleanup_(places_clear) struct places places = places_list(values);

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];
		const char *text = place_text(values, place);

		if (text && !own_changes(own, place, text) && strstr(text, old))
			return xstrdup(place->name);
	}
	return NULL;
}

static int refuse_fixed(const struct own_values *own, const char *name, const char *place)
{
	const char *ns = own->reader->ns;
	_cleanup_free_ char *hint =
		own->branched_at
			? xasprintf(
				  "give it the wanted value with `ployzctl secret set "
				  "%s/" SECRET_BRANCH_ENV
				  "`, and deploy the files of that revision with `--namespace %s`",
				  ns, ns)
			: xasprintf("create the branch without it, add it to an env file for "
				    "`ployzctl secret set %s/" SECRET_BRANCH_ENV
				    "`, and run `ployzctl deploy --namespace %s`; `--env "
				    "SERVICE/%s=VALUE` changes only the variables of a service",
				    ns, ns, name);

	return session_refuse(FAILURE_INVALID, hint,
			      "cannot replace variable %s: the project also uses it in `%s`, which "
			      "only a deploy of its files can change",
			      name, place);
}

static int refuse_unrecorded(const struct own_values *own, const struct values *values,
			     const char *name)
{
	_cleanup_free_ char *hint =
		own->branched_at
			? xasprintf("deploy the files of that revision with `--namespace %s`",
				    own->reader->ns)
			: xasprintf("deploy %s once with this version on all machines, or give the "
				    "branch the whole values that contain the variable",
				    values->reader->ns);

	return session_refuse(FAILURE_INVALID, hint,
			      "cannot replace variable %s: it may be a part of other values, and "
			      "the revision has no record of them",
			      name);
}

static int check_variable(const struct own_values *own, const struct values *values,
			  const struct pair *variable)
{
	const char *name = branch_env_name(variable->key),
		   *old = value_of(values, name, variable->value);
	const char *fixed = own_fixed_place(own, values->uses, variable);
	_cleanup_free_ char *remaining =
		old && *old && !streq(old, variable->value) && name == variable->key
			? find_remaining(own, values, old)
			: NULL;

	if (fixed)
		return refuse_fixed(own, name, fixed);
	if (own_needs_record(values, name, old && !remaining))
		return refuse_unrecorded(own, values, name);
	if (remaining && strlen(old) >= VALUE_DISTINCT_BYTES)
		terminal_line(stderr,
			      "warning: the value that variable %s replaces is also written in "
			      "`%s`, where it stays; give the branch its own value there too",
			      name, remaining);
	return 0;
}

int own_check_stored(const struct own_values *own, struct values *values)
{
	const struct pairs *const both[] = { &own->readable, &own->sealed };
	const struct secret *record = NULL;
	int code = 0;

	record_read(values);
	if (!own->readable.count && !own->sealed.count && !own->secrets)
		return 0;
	record = reader_secret(values->reader, SECRET_USES);
	if (record && record->n_versions && failure_is_set(&values->reader->failure))
		return reader_report(values->reader, SECRET_USES);
	for (size_t i = 0; i < ARRAY_SIZE(both); i++)
		for (size_t j = 0; !code && j < both[i]->count; j++)
			code = check_variable(own, values, &both[i]->items[j]);
	return code;
}

static int check_file(const struct own_values *own, const struct values *values,
		      const struct place *place)
{
	const struct plaintext *file = values_secret(values, place->setting);
	_cleanup_free_ char *hint = xasprintf(
		"first give the branch its own file with `ployzctl secret set %s/%s -f FILE`",
		own->reader->ns, place->setting->secret);
	const char *name = file ? own_stale_field(own, place->service->name, file->fields) : NULL;

	if (!name)
		return 0;
	return session_refuse(FAILURE_INVALID, hint,
			      "cannot replace variable %s: service %s also gets it in the file %s",
			      name, place->service->name, place->setting->key);
}

int own_check_files(const struct own_values *own, const struct values *values)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	int code = 0;

	for (size_t i = 0; !code && i < places.count; i++) {
		const struct setting *setting = places.items[i].setting;

		if (setting && own_shares_file(own, setting))
			code = check_file(own, values, &places.items[i]);
	}
	return code;
}

int own_check_removed(struct secret_reader *reader, const struct lineage *former)
{
	const struct own_values own = { .reader = reader, .branched_at = former->at ?: "" };
	const int code = reader_list(reader);

	for (size_t i = 0; !code && i < reader->stored.count; i++) {
		const struct secret *secret = reader->stored.items[i];
		const bool is_env = strcmp(secret->name, SECRET_BRANCH_ENV) == 0;
		_cleanup_free_ char *hint =
			xasprintf("create the branch again with `ployzctl branch %s %s`, or give "
				  "up its value with `ployzctl secret rm %s/%s`",
				  former->source, reader->ns, reader->ns, secret->name);

		if (own_is_stored(&own, secret))
			return session_refuse(FAILURE_REFUSED, hint,
					      "cannot deploy namespace %s: it is a removed branch, "
					      "and would get the files' values in place of its own",
					      reader->ns);
		if (is_env)
			terminal_line(stderr,
				      "warning: namespace %s does not get the env file of the "
				      "removed branch with that name; if it needs one, create it "
				      "with `ployzctl branch %s %s --env-file FILE`",
				      reader->ns, former->source, reader->ns);
	}
	return code;
}

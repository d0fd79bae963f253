/* Combines, applies and checks the variables of a branch (pure decision). */
#include "lib/model/namespace/branch-env.h"

#include "lib/base/str.h"
#include "lib/model/cluster/secret.h"

const char *branch_env_name(const char *key)
{
	const char *slash = strchr(key, '/');

	return slash ? slash + 1 : key;
}

void branch_env_inherit(struct pairs *env, const struct pairs *earlier)
{
	const size_t count = env->count;

	for (size_t i = 0; i < earlier->count; i++) {
		const struct pairs own = { env->items, count };
		const char *key = earlier->items[i].key;

		if (!pairs_get(&own, key) && !pairs_get(&own, branch_env_name(key)))
			pairs_add(env, key, earlier->items[i].value);
	}
}

const char *branch_env_get(const struct pairs *env, const char *service, const char *name)
{
	_cleanup_free_ char *specific = xasprintf("%s/%s", service, name);

	return pairs_get(env, specific) ?: pairs_get(env, name);
}

bool branch_env_loses_secrets(const struct manifest *before, const struct manifest *after)
{
	for (size_t i = 0; after->n_services && i < before->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_secret(&before->services[i], at));)
			if (str_starts(at->secret, SECRET_OF_BRANCH) &&
			    !secret_pinned(after, at->secret))
				return true;
	return false;
}

static bool applies(const struct pairs *env, const char *key, const struct service *service)
{
	_cleanup_free_ char *specific = xasprintf("%s/%s", service->name, branch_env_name(key));

	return strchr(key, '/') ? streq(key, specific) : !pairs_get(env, specific);
}

static void set_variable(struct settings *env, const char *name, const char *value)
{
	struct setting *setting = (struct setting *)settings_get(env, name);

	if (setting) {
		free(setting->key);
		codec_clear(&file_value_schema, setting);
	} else {
		setting = array_add(env->items, env->count);
	}
	*setting = (struct setting){ .key = xstrdup(name), .text = xstrdup(value) };
}

void branch_env_apply(struct manifest *manifest)
{
	const struct pairs *env = &manifest->branch_env;

	for (size_t i = 0; i < env->count; i++)
		for (size_t j = 0; j < manifest->n_services; j++)
			if (applies(env, env->items[i].key, &manifest->services[j]))
				set_variable(&manifest->services[j].env,
					     branch_env_name(env->items[i].key),
					     env->items[i].value);
}

static bool has_variable(const struct service *service, const struct pair *variable)
{
	const struct setting *setting = settings_get(&service->env, branch_env_name(variable->key));

	return setting && streq(setting->text, variable->value);
}

const char *branch_env_missing(const struct pairs *env, const struct manifest *manifest)
{
	for (size_t i = 0; i < env->count; i++) {
		const struct pair *variable = &env->items[i];

		if (!streq(pairs_get(&manifest->branch_env, variable->key), variable->value))
			return variable->key;
		for (size_t j = 0; j < manifest->n_services; j++)
			if (applies(env, variable->key, &manifest->services[j]) &&
			    !has_variable(&manifest->services[j], variable))
				return variable->key;
	}
	return NULL;
}

/* Expand (pure): replaces $(KEY) in a command with the value of a container's variable. The values
 * may be secret, so they are held only in memory that is wiped. */
#include "agentd/engine/engine.h"

#define EXPANDED_MAX (1024 * 1024) /* bytes that the values may add to one command */

/* Returns an object with the value of each key, or null if `env` lacks the key. */
static json_t *values_of(char *const *keys, const json_t *env)
{
	json_t *values = json_object();

	for (; keys && *keys; keys++)
		json_object_set_new(values, *keys, json_null());
	for (size_t i = 0; i < json_array_size(env); i++) {
		const char *line = json_string_value(json_array_get(env, i)) ?: "";
		size_t length = strcspn(line, "=");

		if (line[length] && json_object_getn(values, line, length))
			json_object_setn_new(values, line, length, json_string(line + length + 1));
	}
	return values;
}

/* Returns the value of the reference at the start of `text`, or NULL if there is none. */
static const json_t *reference(const char *text, const json_t *values)
{
	size_t length;

	if (!str_starts(text, "$("))
		return NULL;
	length = strcspn(text + 2, "$)");
	return text[2 + length] == ')' ? json_object_getn(values, text + 2, length) : NULL;
}

bool expand_needed(char *const *words, const struct service *service)
{
	_cleanup_json_ json_t *values = values_of(service->expand, NULL);

	for (; words && *words; words++)
		for (const char *p = *words; *p; p++)
			if (reference(p, values))
				return true;
	return false;
}

int expand_into(json_t *body, const char *key, char *const *words, const struct service *service,
		const json_t *config, struct failure *failure)
{
	_cleanup_json_ json_t *values =
		values_of(config ? service->expand : NULL, json_object_get(config, "Env"));
	size_t added = 0;

	if (words)
		json_object_set_new(body, key, json_array());
	for (; words && *words; words++) {
		_cleanup_(strbuf_clear) struct strbuf word = { .secret = true };

		for (const char *p = *words; *p; p++) {
			const json_t *value = reference(p, values);

			if (!value) {
				strbuf_add(&word, p, 1);
				continue;
			}
			added += json_string_length(value);
			if (json_is_null(value) || added > EXPANDED_MAX)
				return failure_set(failure, FAILURE_INVALID,
						   "mount the value under `files` instead",
						   "cannot expand %.*s) for service %s: %s",
						   (int)strcspn(p, ")"), p, service->name,
						   json_is_null(value)
							   ? "its value is not UTF-8 text"
							   : "the command exceeds 1 MiB");
			strbuf_puts(&word, json_string_value(value));
			p = strchr(p, ')');
		}
		json_array_append_new(json_object_get(body, key), json_string(word.text ?: ""));
	}
	return 0;
}

/* runc and crun quote the first word of a command that they cannot execute. */
const char *expand_hide(const struct service *service, const char *message)
{
	if (service && service->expand &&
	    (strstr(message, "exec: ") || strstr(message, "executable")))
		return "the program of its command is missing or is not executable";
	return message;
}

/* Checks the output of the verbs in the fake cluster, and the values that containers get there. */
#ifndef PLOYZ_TESTS_VALUE_CHECKS_H
#define PLOYZ_TESTS_VALUE_CHECKS_H

#include "tests/lib/fake-cluster.h"

/* --- checks */

static inline bool should(const char *line)
{
	if (is_int(run_line(line), EXIT_DONE, line))
		return true;
	tap_show("output", cluster.output);
	return false;
}

static inline void check_part(const char *text, const char *part, bool wanted, const char *what)
{
	if (!ok((strstr(text, part) != NULL) == wanted, "  %s %s `%.*s`", what,
		wanted ? "has" : "lacks", (int)strcspn(part, "\n"), part))
		tap_show("text", text);
}

static inline void prints(const char *part)
{
	check_part(cluster.output, part, true, "the output");
}

static inline void omits(const char *part)
{
	check_part(cluster.output, part, false, "the output");
}

static inline void changes_nothing(const char *line, int code)
{
	const size_t before = cluster.n_logged;

	if (!is_int(run_line(line), code, line))
		tap_show("output", cluster.output);
	is_int((long long)(cluster.n_logged - before), 0, "  nothing is stored");
}

static inline void refuses(const char *line, int code, const char *reason)
{
	changes_nothing(line, code);
	prints(reason);
}

/* Returns what a container gets, or NULL if its start would fail. The caller frees it. */
static inline char *value_of(const char *ns, const struct setting *setting)
{
	_cleanup_(secret_freep) struct secret *secret =
		setting->secret ? stored_secret(ns, setting->secret) : NULL;
	_cleanup_free_ char *text =
		secret ? unseal(&(struct secret_about){ ns, secret->name, setting->version },
				secret_version(secret, setting->version))
		       : xstrdup(setting->text);
	_cleanup_json_ json_t *fields = text && setting->field ? json_loads(text, 0, NULL) : NULL;

	return setting->field ? xstrdup(json_string_value(json_object_get(fields, setting->field)))
			      : steal(text);
}

static inline void add_values(const char *ns, const struct service *service,
			      const struct settings *settings, char ***lines)
{
	for (size_t i = 0; i < settings->count; i++) {
		_cleanup_free_ char *value = value_of(ns, &settings->items[i]);

		if (!strv_contains(service->expand, settings->items[i].key))
			strv_push(lines, xasprintf("%s %s=%s", service->name,
						   settings->items[i].key, value ?: "MISSING"));
	}
}

static inline void add_command(const char *ns, const struct service *service, char ***lines)
{
	for (char **word = service->command; word && *word; word++) {
		_cleanup_free_ char *key =
			str_starts(*word, "$(") ? xstrndup(*word + 2, strlen(*word) - 3) : NULL;
		_cleanup_free_ char *value =
			strv_contains(service->expand, key ?: "")
				? value_of(ns, settings_get(&service->env, key))
				: xstrdup(*word);

		strv_push(lines, xasprintf("%s runs %s", service->name, value ?: "MISSING"));
	}
}

/* Returns the sorted variables, files and words of the committed revision. The caller frees it. */
static inline char *values_of(const char *ns)
{
	_cleanup_(release_freep) struct release *release = stored_release(ns);
	_cleanup_(strv_freep) char **lines = NULL;
	_cleanup_free_ char *text = NULL;

	for (size_t i = 0; release && i < release->manifest->n_services; i++) {
		const struct service *service = &release->manifest->services[i];

		add_values(ns, service, &service->env, &lines);
		add_values(ns, service, &service->files, &lines);
		add_command(ns, service, &lines);
	}
	strv_sort(lines);
	text = strv_join(lines, "\n");
	return xasprintf("%s\n", text);
}

static inline void runs_with(const char *ns, const char *expected)
{
	_cleanup_free_ char *values = values_of(ns), *name = xasprintf("  the values of %s", ns);

	is(values, expected, name);
}

static inline void gets_value(const char *ns, const char *part)
{
	_cleanup_free_ char *values = values_of(ns);

	check_part(values, part, true, ns);
}

static inline void add_versions(const struct secret *secret, struct strbuf *text)
{
	for (size_t i = 0; i < secret->n_versions; i++) {
		const struct secret_about about = { secret->ns, secret->name,
						    secret->versions[i].version };
		_cleanup_free_ char *value = unseal(&about, &secret->versions[i]);

		strbuf_printf(text, "%s: %s\n", secret->name, value);
	}
}

/* Checks the committed manifest and all versions of all secrets of the namespace. */
static inline void stores(const char *ns, const char *part, bool wanted)
{
	_cleanup_(release_freep) struct release *release = stored_release(ns);
	_cleanup_free_ char *manifest = release ? codec_print(&release_schema, release) : NULL;
	_cleanup_(secrets_clear) struct secrets all = { 0 };
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	secrets_read(NULL, ns, NULL, &all, NULL);
	strbuf_printf(&text, "%s\n", manifest ?: "");
	for (size_t i = 0; i < all.count; i++)
		add_versions(all.items[i], &text);
	check_part(text.text, part, wanted, "the store");
}

/* --- steps */

static inline void set_secret(const char *name, const char *value)
{
	_cleanup_free_ char *line = xasprintf("secret set %s -f value", name);

	write_file("value", value);
	should(line);
}

/* Does what `ns rm` does, which also removes the secrets if it has `--volumes`. */
static inline void remove_namespace(const char *ns, bool with_secrets)
{
	_cleanup_(head_freep) struct head *before = stored_head(ns);
	_cleanup_free_ char *now = store_time();

	store_head(&(struct head){ .ns = before->ns,
				   .at = now,
				   .revision = before->revision + 1,
				   .deploy = "removal",
				   .verb = "remove",
				   .lineage = before->lineage });
	if (with_secrets)
		secret_copies_remove(&(struct ployzctl){ .machine = "m1" }, ns);
}

#endif

/* Derives the JSON fields of format 1 from their successors (pure). */
#include "ployzctl/core/older.h"

#define DAEMON "observation.*.status"

/* A path is a list of keys, separated by dots; `*` is each item of a list. */
static const struct spelling {
	const char *object; /* path of the objects that get the field */
	const char *older;
	const char *current; /* path from the object */
} spellings[] = {
	{ "", "sequence", "applied.intent" },
	{ "lease", "life", "incarnation" },
	{ "leases.*.lease", "life", "incarnation" },
	{ "routes.*", "trouble", "error" },
	{ "intent", "sequence", "applied.intent" },
	{ "intent", "copy", "mirror" },
	{ "observation.*", "trouble", "error" },
	{ DAEMON, "deploys_walked", "executed" },
	{ DAEMON, "forwards_to", "upstreams" },
	{ DAEMON, "founding", "bootstrap" },
	{ DAEMON, "life", "incarnation" },
	{ DAEMON, "listens", "listening" },
	{ DAEMON, "under_way", "pending" },
	{ DAEMON, "walks", "rollouts" },
	{ DAEMON ".log", "sequence", "applied.intent" },
	{ DAEMON ".store.disks.*", "of", "server" },
};

/* Returns the value of the path's first key, and advances *path to the next key. */
static json_t *descend(const json_t *json, const char **path)
{
	size_t length = strcspn(*path, ".");
	_cleanup_free_ char *key = xstrndup(*path, length);

	*path += length + ((*path)[length] == '.');
	return json_object_get(json, key);
}

static void add_spelling(json_t *json, const char *path, const struct spelling *spelling)
{
	json_t *value;

	while (*path && *path != '*')
		json = descend(json, &path);
	if (*path) {
		descend(json, &path);
		for (size_t i = 0; i < json_array_size(json); i++)
			add_spelling(json_array_get(json, i), path, spelling);
		return;
	}
	value = json;
	for (path = spelling->current; *path;)
		value = descend(value, &path);
	if (value)
		json_object_set(json, spelling->older, value);
}

/* The fields of dnsd and routed that are not copies of another field. */
static void add_derived(const char *daemon, json_t *status)
{
	const json_t *problems = json_object_get(status, "problems");
	const char *serving = json_string_value(json_object_get(status, "serving"));
	json_t *messages;

	if (!status || (!streq(daemon, "dnsd") && !streq(daemon, "routed")))
		return;
	messages = json_array();
	for (size_t i = 0; i < json_array_size(problems); i++) {
		json_t *what = json_object_get(json_array_get(problems, i), "what");

		json_array_append_new(messages, streq(daemon, "dnsd")
							? json_pack("{s:O}", "why", what)
							: json_incref(what));
	}
	json_object_set_new(status, "troubles", messages);
	if (serving)
		json_object_set_new(status, "loaded", json_boolean(streq(serving, "projection")));
}

static void add_quorum(json_t *member)
{
	if (json_is_true(json_object_get(member, "seat")))
		json_object_set_new(member, "quorum", json_string("member"));
}

json_t *older_fields(json_t *json)
{
	const json_t *observed;
	size_t index;

	for (size_t i = 0; i < ARRAY_SIZE(spellings); i++)
		add_spelling(json, spellings[i].object, &spellings[i]);
	json_array_foreach (json_object_get(json, "observation"), index, observed)
		add_derived(json_string_value(json_object_get(observed, "daemon")),
			    json_object_get(observed, "status"));
	add_quorum(json_object_get(json, "entry"));
	return json;
}

json_t *older_machine(const struct member *member, const struct machine_facts *facts)
{
	static const char *const from_facts[] = { "endpoints", "arch", "generation", "version" };
	_cleanup_json_ json_t *reported = facts ? codec_encode(&machine_facts_schema, facts) : NULL;
	json_t *json = codec_encode(&member_schema, member);

	for (size_t i = 0; i < ARRAY_SIZE(from_facts); i++)
		json_object_set(json, from_facts[i], json_object_get(reported, from_facts[i]));
	add_quorum(json);
	return json;
}

/* A store that has lost manifests reuses their sequences, also for later revisions. */
static bool is_release_of(const json_t *head, const json_t *release)
{
	return json_equal(json_object_get(head, "namespace"),
			  json_object_get(release, "namespace")) &&
	       json_integer_value(json_object_get(release, "revision")) <=
		       json_integer_value(json_object_get(head, "revision"));
}

void older_manifest(json_t *head, const json_t *release)
{
	json_t *manifest = json_object_get(release, "manifest"), *service;
	const char *name;

	if (!is_release_of(head, release) || json_object_get(release, "is_outline"))
		return;
	/* With both spellings, the manifest could not be deployed. */
	json_object_foreach (json_object_get(manifest, "services"), name, service)
		if (json_object_set(service, "place", json_object_get(service, "placement")) == 0)
			json_object_del(service, "placement");
	json_object_set(head, "manifest", manifest);
}

/* `ployzctl ns policy`: shows and sets the resource limits and privileges of a namespace. */
#include <inttypes.h>

#include "lib/model/manifest/cdi.h"
#include "lib/model/manifest/policy.h"
#include "ployzctl/app/namespaces/namespaces.h"
#include "ployzctl/core/context.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define POLICY_USEC (25 * 1000000ull)

static const struct config_row policy_rows[] = {
	OPTION_WHY("stored with the policy"),
	CONFIG_END,
};
const struct verb_options options_ns_policy = { policy_rows, 0, NULL };

/* --- changes (pure) */

static const struct policy_key {
	const char *name;
	bool list, is_privilege;
} keys[POLICY_KEYS] = {
	{ "instances", false, false },	   { "memory", false, false },
	{ "cpus", false, false },	   { "log", false, false },
	{ "secrets", false, false },	   { "ports", true, false },
	{ "host_paths", true, true },	   { "capabilities", true, true },
	{ "devices", true, true },	   { "sysctls", true, true },
	{ "host_network", false, true },   { "privileged", false, true },
	{ "new_privileges", false, true }, { "registry", false, true },
};

/* Returns the key of a KEY=VALUE argument, or NULL. */
static const struct policy_key *key_of(const char *change)
{
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (str_starts(change, keys[i].name) && change[strlen(keys[i].name)] == '=')
			return &keys[i];
	return NULL;
}

static bool changes_privilege(char *const *changes)
{
	for (; changes && *changes; changes++) {
		const struct policy_key *key = key_of(*changes);

		if (key && key->is_privilege)
			return true;
	}
	return false;
}

static bool is_boolean(const struct policy_key *key)
{
	for (const struct codec_field *field = policy_schema.fields; field->key; field++)
		if (streq(field->key, key->name))
			return field->type == CODEC_BOOL;
	return false;
}

/* Converts an argument to JSON: a list, a number, a boolean, or a string such as "4G". */
static json_t *value_of(const struct policy_key *key, const char *text)
{
	_cleanup_(strv_freep) char **items = NULL;
	json_t *list;

	if (is_boolean(key) && boolean_parse(text) >= 0)
		return json_boolean(boolean_parse(text));
	if (!key->list) {
		_cleanup_json_ json_t *value = json_loads(text, JSON_DECODE_ANY, NULL);

		return json_is_number(value) || json_is_boolean(value) ? steal(value)
								       : json_utf8(text);
	}
	items = strv_split(text, ",");
	list = json_array();
	for (char **item = items; item && *item; item++)
		json_array_append_new(list, json_utf8(*item));
	return list;
}

int policy_apply(struct policy **policy, char *const *changes, struct failure *failure)
{
	_cleanup_json_ json_t *json = codec_encode(&policy_schema, *policy);
	void *changed = NULL;
	int r;

	for (; changes && *changes; changes++) {
		const char *equals = strchr(*changes, '=');
		const struct policy_key *key = key_of(*changes);

		if (!key)
			return failure_set(
				failure, FAILURE_INVALID,
				"set instances, memory, cpus, log, secrets, ports, host_paths, "
				"capabilities, devices, sysctls, host_network, privileged, "
				"new_privileges or registry, as in memory=2G; an empty value "
				"restores the default",
				"cannot set policy field '%s': no such field", *changes);
		json_object_del(json, key->name);
		if (streq(key->name, "devices"))
			json_object_del(json, "cdi_devices");
		if (equals[1])
			json_object_set_new(json, key->name, value_of(key, equals + 1));
	}
	r = codec_decode_new(&policy_schema, json, CODEC_STRICT, &changed, failure);
	if (r < 0)
		return r;
	policy_free(*policy);
	*policy = changed;
	return 0;
}

static void print_field(FILE *to, const char *what, char *value)
{
	_cleanup_free_ char *owned = value;

	terminal_line(to, "%-10s %s", what, value);
}

void policy_print(FILE *to, const struct policy *policy)
{
	_cleanup_free_ char *privileges = policy_privileges(policy);

	print_field(to, "namespace", xstrdup(policy->ns));
	print_field(to, "instances",
		    policy->instances ? xasprintf("%" PRId64, policy->instances)
				      : xstrdup("no limit"));
	print_field(to, "memory",
		    policy->memory ? size_human(policy->memory) : xstrdup("no limit"));
	print_field(to, "cpus",
		    policy->cpus > 0 ? xasprintf("%g", policy->cpus) : xstrdup("no limit"));
	print_field(to, "log", policy->log ? size_human(policy->log) : xstrdup("no limit"));
	print_field(to, "secrets", size_human(policy->secrets ? policy->secrets : POLICY_SECRETS));
	print_field(to, "ports", policy_ports(policy));
	if (*privileges)
		print_field(to, "privileges", xstrdup(privileges + 1));
	if (policy->at)
		print_field(to, "set",
			    xasprintf("by %s at %s%s%s",
				      policy->operator_ ? policy->operator_ : "an unnamed operator",
				      policy->at, policy->why ? ": " : "",
				      terminal_literal(policy->why) ?: ""));
}

/* --- the verb */

static int show(const struct ployzctl *ctl, const struct policy *policy)
{
	if (ctl->options.json)
		session_json(&policy_schema, policy);
	else
		policy_print(stdout, policy);
	return EXIT_DONE;
}

/* `sequence` is that of the stored policy, or 0. */
static int change(struct ployzctl *ctl, struct policy **policy, char *const *changes,
		  uint64_t sequence, struct failure *failure)
{
	struct policy_change request = { .sequence = (int64_t)sequence,
					 .privileges = changes_privilege(changes) };
	const int r = policy_apply(policy, changes, failure);

	if (r < 0)
		return r;
	request.policy = *policy;
	free(request.policy->operator_);
	request.policy->operator_ = context_user_name(); /* for an older leased */
	free(request.policy->why);
	request.policy->why = xstrdup(ctl->options.why);
	free(request.policy->at);
	request.policy->at = time_format(time_now_usec());
	return await_answer(ctl, SUBJECT_POLICY_SET, &request, POLICY_USEC, NULL, failure);
}

static int run(struct ployzctl *ctl, const char *ns, char *const *changes)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, ns, NULL);
	const struct entry_query query = { .stream = STREAM_INTENT, .subject = subject };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(policy_freep) struct policy *policy = NULL;
	_cleanup_free_ struct stream_entry *entry = NULL;
	int r = await_raw_entry(ctl, &query, &entry, &failure);

	/* A change replaces a policy that cannot be decoded. */
	if (entry)
		codec_parse(&policy_schema, entry->data, entry->size, CODEC_LENIENT,
			    (void **)&policy, *changes ? NULL : &failure);
	if (r < 0 || failure_is_set(&failure))
		return await_report(ctl, &failure);
	if (!policy) {
		policy = codec_new(&policy_schema);
		policy->ns = xstrdup(ns);
	}
	if (*changes)
		r = change(ctl, &policy, changes, entry ? entry->sequence : 0, &failure);
	else if (!entry)
		r = namespace_check(ctl, ns, &failure);
	return r < 0 ? await_report(ctl, &failure) : show(ctl, policy);
}

int verb_ns_policy(struct ployzctl *ctl, const struct command *command)
{
	char *const *changes = command->words + 1;
	int code = assignment_arguments(changes) ?: session_open(ctl);

	return code ? code : run(ctl, command->words[0], changes);
}

/* `ployzctl ns policy`: shows and sets the resource limits and privileges of a namespace. */
#include <inttypes.h>

#include "ployzctl/deploy/deploy.h"

/* Long enough for an election in the store, during which leased retries its write. */
#define POLICY_USEC (25 * 1000000ull)

struct policy_options {
	char *why;
};
static const struct config_row policy_rows[] = {
	{ "why", CONFIG_STRING, offsetof(struct policy_options, why), NULL, "TEXT",
	  "reason, stored with the policy", 0, 0 },
	CONFIG_END,
};

struct policy_task {
	struct ployzctl *ctl;
	struct policy_options options;
	const char *ns;
	char *const *changes;  /* KEY=VALUE arguments; NULL: only show the policy */
	struct policy *policy; /* the stored policy, to which the changes are applied */
};

/* --- changes (pure) */

static const struct policy_key {
	const char *name;
	bool list;
	enum feature privilege; /* the feature that a privilege needs; FEATURE_NONE: it is none */
} keys[] = {
	{ "instances", false, FEATURE_NONE },
	{ "memory", false, FEATURE_NONE },
	{ "cpus", false, FEATURE_NONE },
	{ "log", false, FEATURE_NONE },
	{ "secrets", false, FEATURE_NONE },
	{ "ports", true, FEATURE_NONE },
	{ "host_paths", true, FEATURE_COMPOSE },
	{ "capabilities", true, FEATURE_COMPOSE },
	{ "devices", true, FEATURE_COMPOSE },
	{ "sysctls", true, FEATURE_COMPOSE },
	{ "host_network", false, FEATURE_COMPOSE },
	{ "privileged", false, FEATURE_COMPOSE },
	{ "new_privileges", false, FEATURE_PROJECTS },
	{ "registry", false, FEATURE_REGISTRIES },
};

/* Returns the key of a KEY=VALUE argument, or NULL. */
static const struct policy_key *key_of(const char *change)
{
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (str_starts(change, keys[i].name) && change[strlen(keys[i].name)] == '=')
			return &keys[i];
	return NULL;
}

/* Returns the latest feature that the changed privileges need, if there are any. */
static enum feature privileges_feature(char *const *changes)
{
	enum feature latest = FEATURE_NONE;

	for (; changes && *changes; changes++) {
		const struct policy_key *key = key_of(*changes);

		if (key && key->privilege > latest)
			latest = key->privilege;
	}
	return latest;
}

/* Converts an argument to JSON: a list, a number, a boolean, or a string such as "4G". */
static json_t *value_of(const struct policy_key *key, const char *text)
{
	_cleanup_(strv_freep) char **items = NULL;
	json_t *list;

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

static void add(struct strbuf *text, const char *what, char *value)
{
	_cleanup_free_ char *owned = value, *safe = terminal_text(value);

	strbuf_printf(text, "%-10s %s\n", what, safe);
}

char *policy_text(const struct policy *policy)
{
	_cleanup_free_ char *privileges = policy_privileges(policy);
	struct strbuf text = STRBUF_INIT;

	add(&text, "namespace", xstrdup(policy->ns));
	add(&text, "instances",
	    policy->instances ? xasprintf("%" PRId64, policy->instances) : xstrdup("no limit"));
	add(&text, "memory", policy->memory ? size_human(policy->memory) : xstrdup("no limit"));
	add(&text, "cpus", policy->cpus > 0 ? xasprintf("%g", policy->cpus) : xstrdup("no limit"));
	add(&text, "log", policy->log ? size_human(policy->log) : xstrdup("no limit"));
	add(&text, "secrets", size_human(policy->secrets ? policy->secrets : POLICY_SECRETS));
	add(&text, "ports", policy_ports(policy));
	if (*privileges)
		add(&text, "privileges", xstrdup(privileges + 1));
	if (policy->at)
		add(&text, "set",
		    xasprintf("by %s at %s%s%s",
			      policy->operator_ ? policy->operator_ : "an unnamed operator",
			      policy->at, policy->why ? ": " : "", policy->why ? policy->why : ""));
	return strbuf_steal(&text);
}

/* --- the verb */

static void show(void *userdata)
{
	const struct policy_task *task = userdata;
	_cleanup_free_ char *text = NULL;

	if (task->ctl->options.json) {
		session_json(&policy_schema, task->policy);
	} else {
		text = policy_text(task->policy);
		fputs(text, stdout);
	}
	session_end(task->ctl, EXIT_DONE);
}

static void on_changed(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct policy_task *task = userdata;

	if (failure)
		session_fail(task->ctl, failure);
	else
		show(task);
}

static void change(struct policy_task *task, uint64_t sequence)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct policy_change request = { .sequence = (int64_t)sequence,
					 .privileges = privileges_feature(task->changes) !=
						       FEATURE_NONE };

	if (policy_apply(&task->policy, task->changes, &failure) < 0) {
		session_fail(task->ctl, &failure);
		return;
	}
	request.policy = task->policy;
	free(request.policy->operator_);
	request.policy->operator_ = session_operator();
	free(request.policy->why);
	request.policy->why = xstrdup(task->options.why);
	free(request.policy->at);
	request.policy->at = time_format(time_now_usec());
	bus_ask(task->ctl->bus, SUBJECT_POLICY_SET, task->ctl->machine, &request, POLICY_USEC,
		on_changed, task, NULL);
}

/* A policy that cannot be decoded is replaced entirely. */
static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct policy_task *task = userdata;
	_cleanup_(failure_clear) struct failure broken = FAILURE_INIT;
	void *policy = NULL;

	if (failure) {
		session_fail(task->ctl, failure);
		return;
	}
	if (entry &&
	    codec_parse(&policy_schema, entry->data, entry->size, CODEC_LENIENT, &policy, &broken) <
		    0 &&
	    !task->changes) {
		session_fail(task->ctl, &broken);
		return;
	}
	if (!policy) {
		policy = codec_new(&policy_schema);
		((struct policy *)policy)->ns = xstrdup(task->ns);
	}
	task->policy = policy;
	if (task->changes)
		change(task, entry ? entry->sequence : 0);
	else if (entry)
		show(task);
	else
		namespace_require(task->ctl, task->ns, show, task);
}

static int run(struct policy_task *task)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_POLICY, task->ns, NULL);
	int code = session_open(task->ctl);

	if (!code && privileges_feature(task->changes))
		code = features_require(task->ctl, privileges_feature(task->changes), "ns policy");
	if (code)
		return code;
	stream_last(task->ctl->bus, STORE_DOMAIN, STREAM_INTENT, subject, REQUEST_USEC, on_read,
		    task, NULL);
	return session_run(task->ctl);
}

static void policy_task_clear(struct policy_task *task)
{
	policy_free(task->policy);
}

int verb_ns_policy(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	_cleanup_(policy_task_clear) struct policy_task task = { .ctl = ctl };
	CLEANUP_OPTIONS(policy_rows, &task.options);
	int code = arguments_take(ctl, "ns policy", policy_rows, NULL, &task.options, argc, argv, 1,
				  1 + ARRAY_SIZE(keys), &words);

	if (!code)
		code = namespace_argument(words[0]);
	if (!code)
		code = assignment_arguments(words + 1);
	if (!code) {
		task.ns = words[0];
		task.changes = words[1] ? words + 1 : NULL;
		code = run(&task);
	}
	return MAX2(code, 0);
}

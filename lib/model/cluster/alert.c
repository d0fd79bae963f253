/* Schemas of alerts, and the ageing and merging of the memory of what was sent (pure). */
#include "lib/model/cluster/alert.h"

#include "lib/base/str.h"

#define HOST_MAX 270
#define FLAG(type, member, text) FIELD(type, member, CODEC_BOOL, .flags = CODEC_OMIT, .note = text)
#define NUMBER(type, member, text) FIELD(type, member, CODEC_INT, .flags = CODEC_OMIT, .note = text)
#define DELIVERIES(type) \
	FIELD_LIST(type, deliveries, n_deliveries, CODEC_LIST, &alert_delivery_schema)

const char *const alert_format_names[] = { "json", "slack", "ntfy", NULL };

static int alert_check(const void *object, struct failure *failure)
{
	const struct alert *alert = object;

	if (strlen(alert->name) > ALERT_NAME_MAX)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "the name has more than %d characters", ALERT_NAME_MAX);
	if (!alert->removed && (!alert->version || (!alert->webhook && !alert->heartbeat)))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "an alert needs a version, and a webhook or a heartbeat");
	return 0;
}

static const struct codec_field alert_fields[] = {
	FIELD(struct alert, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct alert, removed, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct alert, format, CODEC_ENUM, .names = alert_format_names),
	FIELD(struct alert, webhook, CODEC_STRING, .max = HOST_MAX, .note = "only the URL's host"),
	FIELD(struct alert, heartbeat, CODEC_STRING, .max = HOST_MAX,
	      .note = "only the URL's host"),
	NUMBER(struct alert, version, "of the secret system/" ALERT_SECRET "NAME, with the URLs"),
	FIELD_KEY(struct alert, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR),
	FIELD(struct alert, since, CODEC_STRING),
	FIELD(struct alert, nonce, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema alert_schema = SCHEMA(alert, .check = alert_check);

static const struct codec_field alert_urls_fields[] = {
	FIELD(struct alert_urls, webhook, CODEC_STRING),
	FIELD(struct alert_urls, heartbeat, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema alert_urls_schema = SCHEMA(alert_urls);

static const struct codec_field alert_delivery_fields[] = {
	FIELD(struct alert_delivery, name, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct alert_delivery, version, CODEC_INT),
	FIELD(struct alert_delivery, webhook_error, CODEC_STRING,
	      .note = "why the last request has failed"),
	FIELD(struct alert_delivery, heartbeat_error, CODEC_STRING,
	      .note = "why the last request has failed"),
	FIELD(struct alert_delivery, sent, CODEC_STRING,
	      .note = "when the last message was delivered"),
	NUMBER(struct alert_delivery, quiet_ms, "until a chat gets a message that is not urgent"),
	NUMBER(struct alert_delivery, failures, "of the webhook, in a row"),
	NUMBER(struct alert_delivery, retry_ms, "until the webhook may be called again"),
	FIELD(struct alert_delivery, failed_on, CODEC_NAME,
	      .note = "the machine of the last such failure"),
	FIELD_END,
};
const struct codec_schema alert_delivery_schema = SCHEMA(alert_delivery);

static const struct codec_field alert_problem_fields[] = {
	FIELD(struct alert_problem, problem, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &problem_schema),
	FLAG(struct alert_problem, present, "the last check that could see it has found it"),
	FLAG(struct alert_problem, open, "it was announced, and its end was not"),
	FLAG(struct alert_problem, repeated, "the last announcement was a reminder"),
	FLAG(struct alert_problem, cause_ended, "it is announced again if it outlasts its wait"),
	FLAG(struct alert_problem, redundant, "a chat has got the outage that causes these errors"),
	FLAG(struct alert_problem, unshared, "only in a machine's copy: the store lacks a change"),
	FIELD(struct alert_problem, owed, CODEC_STRV,
	      .note = "the alerts that lack the last announcement"),
	FIELD(struct alert_problem, unaware, CODEC_STRV,
	      .note = "the alerts that lack the first announcement"),
	NUMBER(struct alert_problem, severity, "the highest one that was announced"),
	NUMBER(struct alert_problem, wait_ms, "until it has lasted long enough"),
	NUMBER(struct alert_problem, hold_ms, "until it may be announced again"),
	NUMBER(struct alert_problem, repeat_ms, "until the reminder"),
	FIELD_END,
};
const struct codec_schema alert_problem_schema = SCHEMA(alert_problem);

static const struct codec_field alert_memory_fields[] = {
	FIELD(struct alert_memory, machine, CODEC_NAME, .note = "runs the checks"),
	NUMBER(struct alert_memory, checks, "the number of checks so far"),
	NUMBER(struct alert_memory, boot_ms, "the writer's boot-time clock"),
	NUMBER(struct alert_memory, check_ms, "until the next check"),
	NUMBER(struct alert_memory, heartbeat_ms, "until the next heartbeat"),
	NUMBER(struct alert_memory, firewalls_ms, "until the next test of the firewalls"),
	NUMBER(struct alert_memory, protection_ms, "until the protected volumes are planned again"),
	FIELD_LIST(struct alert_memory, problems, n_problems, CODEC_LIST, &alert_problem_schema),
	DELIVERIES(struct alert_memory),
	FIELD(struct alert_memory, nonce, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema alert_memory_schema = SCHEMA(alert_memory);

static const struct codec_field alert_target_fields[] = {
	FIELD(struct alert_target, alert, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &alert_schema),
	FIELD(struct alert_target, urls, CODEC_POINTER, .schema = &secret_version_schema),
	FIELD_END,
};
const struct codec_schema alert_target_schema = SCHEMA(alert_target);

static const struct codec_field alert_order_fields[] = {
	FIELD(struct alert_order, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct alert_order, targets, n_targets, CODEC_LIST, &alert_target_schema),
	FIELD(struct alert_order, memory, CODEC_STRUCT, .schema = &alert_memory_schema),
	FIELD(struct alert_order, error, CODEC_STRING),
	FIELD(struct alert_order, test, CODEC_BOOL),
	FIELD_END,
};
const struct codec_schema alert_order_schema = SCHEMA(alert_order);

static const struct codec_field alert_report_fields[] = {
	FIELD(struct alert_report, checks, CODEC_INT),
	FIELD(struct alert_report, idle_ms, CODEC_INT),
	DELIVERIES(struct alert_report),
	FIELD_END,
};
const struct codec_schema alert_report_schema = SCHEMA(alert_report);

char *alert_secret(const char *name)
{
	return xasprintf(ALERT_SECRET "%s", name);
}

struct alert_problem *alert_memory_problem(const struct alert_memory *memory,
					   const struct problem *problem)
{
	for (size_t i = 0; i < memory->n_problems; i++)
		if (streq(memory->problems[i].problem.kind, problem->kind) &&
		    streq(memory->problems[i].problem.object, problem->object))
			return &memory->problems[i];
	return NULL;
}

struct alert_delivery *alert_memory_delivery(const struct alert_memory *memory,
					     const struct alert *alert)
{
	for (size_t i = 0; i < memory->n_deliveries; i++)
		if (streq(memory->deliveries[i].name, alert->name) &&
		    memory->deliveries[i].version == alert->version)
			return &memory->deliveries[i];
	return NULL;
}

static void count_down(int64_t *left_ms, int64_t passed_ms)
{
	*left_ms = MAX2(*left_ms - passed_ms, 0);
}

void alert_memory_advance(struct alert_memory *memory, uint64_t boot_usec)
{
	const int64_t now_ms = (int64_t)(boot_usec / 1000);
	const int64_t passed_ms = MAX2(now_ms - memory->boot_ms, 0);

	memory->boot_ms = now_ms;
	count_down(&memory->check_ms, passed_ms);
	count_down(&memory->heartbeat_ms, passed_ms);
	count_down(&memory->firewalls_ms, passed_ms);
	count_down(&memory->protection_ms, passed_ms);
	for (size_t i = 0; i < memory->n_deliveries; i++) {
		count_down(&memory->deliveries[i].retry_ms, passed_ms);
		count_down(&memory->deliveries[i].quiet_ms, passed_ms);
	}
	for (size_t i = 0; i < memory->n_problems; i++) {
		count_down(&memory->problems[i].wait_ms, passed_ms);
		count_down(&memory->problems[i].hold_ms, passed_ms);
		count_down(&memory->problems[i].repeat_ms, passed_ms);
	}
}

void alert_memory_merge(struct alert_memory *stored, const struct alert_memory *own)
{
	for (size_t i = 0; i < own->n_problems; i++) {
		struct alert_problem *at = NULL;

		if (!own->problems[i].unshared)
			continue;
		at = alert_memory_problem(stored, &own->problems[i].problem);
		if (at)
			codec_clear(&alert_problem_schema, at);
		else
			at = array_add(stored->problems, stored->n_problems);
		codec_copy_into(&alert_problem_schema, at, &own->problems[i]);
	}
}

bool alert_memory_is_unshared(const struct alert_memory *memory)
{
	for (size_t i = 0; i < memory->n_problems; i++)
		if (memory->problems[i].unshared)
			return true;
	return false;
}

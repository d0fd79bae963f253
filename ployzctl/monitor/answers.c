/* Synchronous reads for the verbs of this folder: the machines, the operator's namespaces, and one
 * answer from each machine. */
#include "lib/model/privileges.h"
#include "ployzctl/monitor/monitor.h"

static void on_answer(const char *machine, const struct failure *failure, void *value,
		      void *userdata)
{
	struct answers *answers = userdata;

	answers->done = !machine;
	for (size_t i = 0; i < answers->count; i++) {
		if (!streq(answers->items[i].machine, machine))
			continue;
		if (failure)
			failure_copy(&answers->items[i].failure, failure);
		else
			answers->items[i].value =
				codec_copy(subjects[answers->subject].reply, value);
	}
}

int answers_gather(struct ployzctl *ctl, enum subject_id subject, char *const *machines,
		   const void *request, uint64_t usec, struct answers *ret)
{
	struct bus_scatter *scatter;
	int code;

	*ret = (struct answers){ .subject = subject };
	while (machines && machines[ret->count]) {
		char *machine = xstrdup(machines[ret->count]);

		array_add(ret->items, ret->count)->machine = machine;
	}
	if (!ret->count)
		return 0;
	bus_scatter(ctl->bus, subject, machines, request, usec, on_answer, ret, &scatter);
	code = await_flag(ctl, &ret->done);
	if (!ret->done)
		bus_scatter_cancel(scatter);
	return code;
}

int answers_report(const struct answers *answers)
{
	const char *last = NULL;
	int code = 0;

	fflush(stdout);
	for (size_t i = 0; i < answers->count; i++) {
		const struct machine_answer *answer = &answers->items[i];
		const struct machine_usage *usage =
			answers->subject == SUBJECT_AGENT_USAGE ? answer->value : NULL;

		if (usage && usage->error)
			code = session_refuse(FAILURE_NOT_READY, "run `ployzctl doctor`",
					      "machine %s: %s", answer->machine, usage->error);
		if (answer->value || streq(answer->failure.message, last))
			continue;
		code = session_report(&answer->failure);
		last = answer->failure.message;
	}
	return code;
}

void answers_clear(struct answers *answers)
{
	for (size_t i = 0; i < answers->count; i++) {
		free(answers->items[i].machine);
		codec_destroy(subjects[answers->subject].reply, answers->items[i].value);
		failure_clear(&answers->items[i].failure);
	}
	free(answers->items);
	*answers = (struct answers){ 0 };
}

struct waiting {
	const struct snapshot *snapshot;
	bool done;
};

static void on_snapshot(const struct snapshot *snapshot, void *userdata)
{
	*(struct waiting *)userdata = (struct waiting){ snapshot, true };
}

int answers_snapshot(struct ployzctl *ctl, const struct snapshot **ret)
{
	static struct waiting waiting; /* snapshot.c keeps the pointer */
	int code;

	waiting.done = false;
	snapshot_read(ctl, on_snapshot, &waiting);
	code = await_flag(ctl, &waiting.done);
	*ret = waiting.snapshot;
	return code;
}

int answers_scope(struct ployzctl *ctl, bool mirror, struct usage_request *ret)
{
	static const enum subject_id wanted[] = { SUBJECT_OPERATOR, SUBJECT_COUNT };
	const struct record_query query = { mirror ? ctl->local : STORE_DOMAIN, STREAM_INTENT,
					    wanted, 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(record_list_clear) struct record_list list = { 0 };

	if (await_records(ctl, &query, &list, &failure) < 0)
		return await_report(ctl, &failure);
	for (size_t i = 0; i < list.count; i++) {
		_cleanup_(operator_record_freep) struct operator_record *record = NULL;

		if (codec_decode_new(&operator_record_schema, list.items[i].value, CODEC_LENIENT,
				     (void **)&record, NULL) < 0 ||
		    !record->key || !streq(record->name, ctl->context.operator_))
			continue;
		for (char **ns = record->namespaces; ns && *ns; ns++)
			if (!streq(*ns, SYSTEM_NAMESPACE))
				strv_push(&ret->namespaces, xstrdup(*ns));
		if (record->system)
			strv_push(&ret->namespaces, xstrdup(SYSTEM_NAMESPACE));
		return 0;
	}
	return session_refuse(
		FAILURE_REFUSED, "use --context with the file from `ployzctl operator add NAME`",
		"cannot read the cluster's usage: the context names no current operator");
}

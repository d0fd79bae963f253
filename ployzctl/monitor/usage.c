/* Finds the namespaces whose usage an operator may see, and reports the machines that fail to
 * give it. */
#include "lib/model/backup.h"
#include "lib/model/privileges.h"
#include "ployzctl/monitor/monitor.h"

int usage_report(const struct answers *answers)
{
	const char *last = NULL;
	int code = 0;

	fflush(stdout);
	for (size_t i = 0; i < answers->count; i++) {
		const struct machine_answer *answer = &answers->items[i];
		const struct machine_usage *usage =
			answer->subject == SUBJECT_AGENT_USAGE ? answer->value : NULL;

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

int usage_scope(struct ployzctl *ctl, bool mirror, struct usage_request *ret)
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
		    !operator_key(record) || !streq(record->name, ctl->context.operator_))
			continue;
		for (char *const *ns = operator_namespaces(record); ns && *ns; ns++)
			if (!streq(*ns, SYSTEM_NAMESPACE))
				strv_push(&ret->namespaces, xstrdup(*ns));
		if (operator_has_system(record))
			strv_push(&ret->namespaces, xstrdup(SYSTEM_NAMESPACE));
		return 0;
	}
	return session_refuse(
		FAILURE_REFUSED, "use --context with the file from `ployzctl operator add NAME`",
		"cannot read the cluster's usage: the context names no current operator");
}

/* Asks the gateways for the history of their counters. */
#include "ployzctl/client/diagnosis/traffic.h"

#include "lib/model/cluster/backup.h"

int traffic_scope(struct ployzctl *ctl, bool mirror, char ***ret, struct failure *failure)
{
	static const enum subject_id wanted[] = { SUBJECT_OPERATOR, SUBJECT_COUNT };
	const struct record_query query = { .domain = mirror ? ctl->local : STORE_DOMAIN,
					    .stream = STREAM_INTENT,
					    .subjects = wanted };
	_cleanup_(record_list_clear) struct record_list list = { 0 };
	const int r = await_records(ctl, &query, &list, failure);

	if (r < 0)
		return r;
	for (size_t i = 0; i < list.count; i++) {
		_cleanup_(operator_record_freep) struct operator_record *record = NULL;

		if (codec_decode_new(&operator_record_schema, list.items[i].value, CODEC_LENIENT,
				     (void **)&record, NULL) < 0 ||
		    !operator_key(record) || !streq(record->name, ctl->context.operator_))
			continue;
		*ret = NULL;
		for (char *const *ns = operator_namespaces(record); ns && *ns; ns++)
			if (!streq(*ns, SYSTEM_NAMESPACE))
				strv_push(ret, xstrdup(*ns));
		if (operator_has_system(record))
			strv_push(ret, xstrdup(SYSTEM_NAMESPACE));
		return 0;
	}
	failure_set(failure, FAILURE_REFUSED,
		    "use --context with the file from `ployzctl operator add NAME`",
		    "cannot read the cluster's usage: the context names no current operator");
	return -EREMOTEIO;
}

void traffic_ask(struct ployzctl *ctl, struct answers *answers, char *const *machines,
		 const struct traffic_request *request, uint64_t timeout_usec)
{
	answers_ask_each(ctl, answers, SUBJECT_ROUTED_TRAFFIC, machines, request, timeout_usec);
}

int traffic_read(struct ployzctl *ctl, const struct snapshot *snapshot,
		 const struct traffic_request *request, uint64_t timeout_usec, struct answers *ret,
		 struct failure *failure)
{
	_cleanup_(strv_freep) char **machines = snapshot_machines(snapshot), **scope = NULL;
	struct traffic_request scoped = *request;

	if (!request->namespaces) {
		const int r = traffic_scope(ctl, snapshot->mirror, &scope, failure);

		if (r < 0)
			return r;
		scoped.namespaces = scope;
	}
	traffic_ask(ctl, ret, machines, &scoped, timeout_usec);
	return await_answers(ctl, ret);
}

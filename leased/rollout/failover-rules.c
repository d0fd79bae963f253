/* Decides which volumes a failover gives up, and whether their copies are gone (pure decision). */
#include "leased/rollout/rollout.h"

char **failover_volumes(const struct deploy_request *request, const struct head *head)
{
	char **names = NULL;

	for (size_t i = 0; head && i < request->n_fills; i++) {
		const struct fill *fill = &request->fills[i];

		if (head_volume(head, fill->volume, NULL) &&
		    !head_volume(head, fill->volume, fill->machine))
			strv_push_unique(&names, xstrdup(fill->volume));
	}
	return names;
}

const struct rpc *failover_list_request(struct rpc *const *rpcs, size_t count, const char *machine)
{
	for (size_t i = 0; i < count; i++)
		if (rpcs[i]->subject == SUBJECT_COPY_LIST && streq(rpcs[i]->machine, machine))
			return rpcs[i];
	return NULL;
}

enum failover_copy failover_judge_copy(struct rpc *const *rpcs, size_t count, const char *ns,
				       const struct head_volume *record, const char **ret_daemon)
{
	const struct rpc *list = failover_list_request(rpcs, count, record->machine);

	if (!list)
		return FAILOVER_COPY_GONE;
	if (list->answer)
		return volume_copy_is_complete(volume_listed_find(list->answer, ns, record->name,
								  record->generation))
			       ? FAILOVER_COPY_PRESENT
			       : FAILOVER_COPY_GONE;
	for (size_t i = 0; i < count; i++) {
		const struct rpc *rpc = rpcs[i];

		if (!streq(rpc->machine, record->machine) ||
		    (rpc->state == RPC_FAILED && failure_is_no_answer(&rpc->failure)))
			continue;
		*ret_daemon = subjects[rpc->subject].owner;
		return FAILOVER_MACHINE_RUNS;
	}
	return FAILOVER_MACHINE_SILENT;
}

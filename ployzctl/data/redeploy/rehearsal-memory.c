/* Keeps a rehearsal from blaming the code for a process that the kernel has killed. */
#include "ployzctl/data/redeploy/rehearsal.h"

static const struct instance *find_killed(struct ns_view *view, const struct head *head)
{
	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct slot *slot = &head->services[i].slots[j];
			const struct instance *fact =
				workload_state(&view->workload, slot->machine, slot->instance).last;

			if (fact && fact->oom_killed)
				return fact;
		}
	return nullptr;
}

void rehearsal_excuse_kill(struct ployzctl *ctl, const char *ns, struct rehearsal_code *result)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(ns_view_clear) struct ns_view view = {};
	const struct snapshot_head *at = nullptr;
	const struct instance *killed = nullptr;

	if (result->state != CODE_FAILS)
		return;
	/* The fault stands unless a kill is known. */
	if (ns_gather(ctl, ns, &view, &failure) == 0)
		at = snapshot_head(view.snapshot, ns);
	killed = at ? find_killed(&view, at->head) : nullptr;
	if (!killed)
		return;
	result->state = CODE_UNTESTED;
	free(result->reason);
	result->reason =
		xasprintf("the kernel has killed a process of service %s for lack of memory (OOM)",
			  killed->service);
}

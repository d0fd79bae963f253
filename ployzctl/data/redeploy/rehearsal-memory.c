/* Keeps a rehearsal from blaming the code for a process that the kernel has killed. */
#include "ployzctl/data/redeploy/rehearsal.h"

/* With cgroup v1, a kill marks all containers of the copies. */
static char **killed_services(struct ns_view *view, const struct head *head)
{
	char **services = nullptr;

	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct slot *slot = &head->services[i].slots[j];
			const struct instance *fact =
				workload_state(&view->workload, slot->machine, slot->instance).last;

			if (fact && fact->oom_killed)
				strv_push_unique(&services, xstrdup(fact->service));
		}
	return services;
}

void rehearsal_excuse_kill(struct ployzctl *ctl, const char *ns, struct rehearsal_code *result)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(ns_view_clear) struct ns_view view = {};
	const struct snapshot_head *at = nullptr;
	_cleanup_(strv_freep) char **killed = nullptr;

	if (result->state != CODE_FAILS)
		return;
	/* The fault stands unless a kill is known. */
	if (ns_gather(ctl, ns, &view, &failure) == 0)
		at = snapshot_head(view.snapshot, ns);
	killed = at ? killed_services(&view, at->head) : nullptr;
	if (!killed)
		return;
	result->state = CODE_UNTESTED;
	free(result->reason);
	result->reason =
		xasprintf("the kernel has killed a process of %s%s for lack of memory (OOM)",
			  killed[1] ? "a copy" : "service ", killed[1] ? "" : killed[0]);
}

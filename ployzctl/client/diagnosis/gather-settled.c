/* Repeats a check while a planned change of the store disturbs it. */
#include "ployzctl/client/diagnosis/diagnosis.h"

#define WAIT_USEC (45 * 1000000ULL) /* a longer change does not run normally */
#define PAUSE_USEC 1000000ULL

static bool is_disturbed(const struct status *status)
{
	_cleanup_(problem_list_freep) struct problem_list *problems = NULL;

	if (!store_change_runs(status))
		return false;
	problems = status_problems(status);
	for (size_t i = 0; i < problems->n_problems; i++)
		if (store_change_explains(status, &problems->problems[i]))
			return true;
	return false;
}

int status_gather_settled(struct status *status, struct failure *failure)
{
	const uint64_t end_usec = boot_now_usec() + WAIT_USEC;
	const struct status blank = *status;
	int r = status_gather(status, failure);

	while (r == 0 && boot_now_usec() < end_usec && is_disturbed(status)) {
		status->local = (struct problem_list){ NULL, 0 };
		status_clear(status);
		*status = blank;
		terminal_status_set("the change of the store to end");
		r = await_pause(status->ctl, PAUSE_USEC) ?: status_gather(status, failure);
	}
	return r;
}

/* Prints where the store runs, or that the cluster depends on one machine's keys. */
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/cluster/store/store.h"

void dependence_print_summary(struct ployzctl *ctl, FILE *to, const struct quorum *quorum,
			      const char *summary, bool all_answer)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(problem_list_clear) struct problem_list problems = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *seats = quorum_machines(quorum);
	size_t losses = quorum_size(quorum) / 2;

	if (await_keyring(ctl, KEYRING_ALL, &keyring, &failure) < 0)
		problem_add(&problems, PROBLEM_CHECK_FAILED, OBJECT_OF("keys"),
			    next_step_new("run `ployzctl doctor`"),
			    "cannot check the keys of the machines: %s",
			    failure.message ? failure.message : "interrupted");
	else
		key_holders_dependence(&keyring, MAX2(losses, (size_t)1), &problems);
	if (problems.n_problems && losses && all_answer)
		terminal_line(to, "the store runs on %s", seats);
	else
		terminal_line(to, "%s", summary);
	for (size_t i = 0; i < problems.n_problems; i++) {
		_cleanup_free_ char *text = problem_text(&problems.problems[i]);

		terminal_line(to, "%s", text);
	}
}

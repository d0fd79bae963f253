/* Asks the members' meshds for the reports by which a machine is alive, lost or unknown. */
#include "ployzctl/client/diagnosis/witnesses.h"

void witnesses_begin(struct witnesses *witnesses, const char *self, const struct snapshot *snapshot)
{
	*witnesses = (struct witnesses){ .self = self };
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (member_takes_part(snapshot->members[i]))
			strv_push(&witnesses->members, xstrdup(snapshot->members[i]->id));
}

int witnesses_ask(struct ployzctl *ctl, struct witnesses *witnesses)
{
	for (;;) {
		struct peers_request request;
		_cleanup_(strv_freep) char **machines = witnesses_next(witnesses, &request);
		_cleanup_(answers_clear) struct answers answers = { 0 };
		int r = 0;

		if (!machines)
			return 0;
		r = await_machines(ctl, SUBJECT_PEERS, machines, &request, WITNESS_USEC, &answers);
		if (r < 0)
			return r;
		for (size_t i = 0; i < answers.count; i++)
			witnesses_take(witnesses, answers.items[i].machine, answers.items[i].value);
	}
}

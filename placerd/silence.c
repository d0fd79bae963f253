/* Silence: asks the other members whether the machines that have not answered a probe are lost. */
#include "placerd/placerd.h"

struct silence {
	struct placerd *placerd;
	struct snapshot *snapshot;
	struct member_entry **silent;
	size_t n_silent;
	struct witnesses witnesses;
	struct bus_scatter *scatter;
	struct timer *repeat;
	uint64_t until_usec;
	loop_fn done;
	void *userdata;
};

void silence_free(struct silence *silence)
{
	if (!silence)
		return;
	bus_scatter_cancel(silence->scatter);
	timer_free(silence->repeat);
	witnesses_clear(&silence->witnesses);
	free(silence->silent);
	free(silence);
}

/* Returns whether all are lost. */
static bool judge(struct silence *silence)
{
	bool lost = true;

	for (size_t i = 0; i < silence->n_silent; i++) {
		struct member_entry *entry = silence->silent[i];

		liveness_clear(&entry->liveness);
		entry->liveness = liveness_judge(&silence->witnesses, entry->member->id);
		lost &= entry->liveness.state == LIVENESS_LOST;
	}
	return lost;
}

static void ask_next(struct silence *silence);

static void on_report(const char *machine, _unused_ const struct failure *failure, void *list,
		      void *userdata)
{
	struct silence *silence = userdata;

	if (machine) {
		witnesses_take(&silence->witnesses, machine, list);
		return;
	}
	silence->scatter = NULL;
	ask_next(silence);
}

static void ask_next(struct silence *silence)
{
	struct peers_request request;
	_cleanup_(strv_freep) char **machines = witnesses_next(&silence->witnesses, &request);

	if (machines)
		bus_scatter(silence->placerd->daemon->bus, SUBJECT_PEERS, machines, &request,
			    WITNESS_USEC, on_report, silence, &silence->scatter);
	else if (judge(silence) || boot_now_usec() >= silence->until_usec)
		silence->done(silence->userdata);
	else
		timer_arm(silence->repeat, WITNESS_REPEAT_USEC);
}

static void begin(void *userdata)
{
	struct silence *silence = userdata;
	const struct snapshot *snapshot = silence->snapshot;

	witnesses_clear(&silence->witnesses);
	silence->witnesses.self = silence->placerd->config->daemon.machine;
	for (size_t i = 0; i < snapshot->n_members; i++)
		strv_push(&silence->witnesses.members, xstrdup(snapshot->members[i].member->id));
	ask_next(silence);
}

static bool uses_machine(const struct head *head, const char *machine)
{
	const struct head_volume *record = NULL;

	for (size_t i = 0; (record = head_volume_at(head, i)); i++)
		if (streq(record->machine, machine))
			return true;
	return head_instances_on(head, machine) > 0;
}

struct silence *silence_judge(struct placerd *placerd, struct snapshot *snapshot, const char *ns,
			      uint64_t until_usec, loop_fn done, void *userdata)
{
	const struct namespace_entry *own = snapshot_namespace(snapshot, ns);
	struct silence wanted = { .placerd = placerd,
				  .snapshot = snapshot,
				  .until_usec = until_usec,
				  .done = done,
				  .userdata = userdata };
	struct silence *silence = NULL;

	for (size_t i = 0; own && i < snapshot->n_members; i++) {
		struct member_entry *entry = &snapshot->members[i];

		if (!entry->probe && uses_machine(own->head, entry->member->id))
			*array_add(wanted.silent, wanted.n_silent) = entry;
	}
	if (!wanted.n_silent)
		return NULL;
	silence = xmemdup(&wanted, sizeof(wanted));
	silence->repeat = timer_new(placerd->daemon->loop, begin, silence);
	begin(silence);
	return silence;
}

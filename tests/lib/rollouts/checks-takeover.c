/* Checks the invariants of a takeover. */
#include "tests/lib/rollouts/world.h"

#include "lib/base/str.h"

static bool is_committed(const struct world *w)
{
	const struct log_entry *entry = store_head(w, "shop");

	return entry && entry->head->n_services;
}

/* Returns the copy if it has all data of its source and would keep its writes after a failure,
 * and otherwise NULL. */
static const struct sim_copy *complete_copy(const struct world *w, const struct pair *source,
					    int64_t generation)
{
	const struct sim_copy *copy = project_copy(w, source->key, generation);

	if (!copy || copy->disposable || copy->complete_at > w->now)
		return NULL;
	return streq(copy->source, source->value) ? copy : NULL;
}

void check_started(struct world *w, const struct agent_start *order)
{
	_cleanup_(takeover_freep) struct takeover *takeover = project_describe(w);

	if (w->project.state != PROJECT_STOPPED && !w->project.has_intruder)
		world_violation(w, "%s was started while the originals ran", order->instance);
	for (size_t i = 0; i < takeover->sources.count; i++) {
		const struct pair *source = &takeover->sources.items[i];
		const char *generation = pairs_get(&order->generations, source->key);

		if (!generation || strv_contains(order->new_volumes, source->key) ||
		    !complete_copy(w, source, strtoll(generation, NULL, 10)))
			world_violation(w, "%s was started without the data of %s", order->instance,
					source->value);
	}
}

void check_taken_over(struct world *w, const struct head *head)
{
	_cleanup_(takeover_freep) struct takeover *takeover = project_describe(w);

	if (w->project.state != PROJECT_STOPPED || w->project.returns)
		world_violation(w, "deploy %s committed while the originals ran", head->deploy);
	for (size_t i = 0; i < takeover->sources.count; i++) {
		const struct pair *source = &takeover->sources.items[i];
		const struct head_volume *record =
			head_volume(head, source->key, takeover->machine);
		const struct sim_copy *copy =
			record ? complete_copy(w, source, record->generation) : NULL;

		if (!copy || record->uncommitted || copy->runs != w->project.runs)
			world_violation(w, "deploy %s committed without the last writes to %s",
					head->deploy, source->value);
	}
}

void check_returned(struct world *w)
{
	if (is_committed(w))
		world_violation(w, "the originals were started after the commit");
}

void check_project(struct world *w)
{
	const struct log_entry *entry = store_head(w, "shop");
	_cleanup_(takeover_freep) struct takeover *takeover = project_describe(w);

	if (*w->project.deploy)
		world_violation(w, "the takeover by deploy %s is not settled", w->project.deploy);
	if (is_committed(w)) {
		check_taken_over(w, entry->head);
		if (w->project.n_copies != takeover->sources.count)
			world_violation(w, "a copy of a failed takeover was left");
		return;
	}
	if (w->project.state != PROJECT_RUNS)
		world_violation(w, "the originals stay stopped without a commit");
	if (w->project.n_copies)
		world_violation(w, "a copy of a failed takeover was left");
	/* placerd refuses the next attempt if the head has such a volume. */
	for (size_t i = 0; entry && i < takeover->sources.count; i++)
		if (head_volume(entry->head, takeover->sources.items[i].key, NULL))
			world_violation(w, "a failed takeover has recorded volume %s",
					takeover->sources.items[i].key);
}

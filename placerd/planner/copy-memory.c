/* Places a new copy by the memory that its source uses (pure decision). What was not measured rules
 * out no machine; agentd limits the copy in any case. */
#include "placerd/planner/copy-memory.h"

constexpr int64_t NEED_MAX_BYTES = 1LL << 44; /* keeps the sums in range */

static int64_t spare_bytes(const struct host *host)
{
	return host->view->usage ? host->view->usage->spare_bytes : USAGE_UNKNOWN;
}

static bool lacks(const struct host *host, int64_t bytes)
{
	return spare_bytes(host) != USAGE_UNKNOWN && spare_bytes(host) < bytes;
}

/* Returns what the largest replica holds. */
static int64_t source_bytes(const struct plan_input *input, const char *service)
{
	int64_t most = 0;

	for (size_t i = 0; i < input->n_machines; i++) {
		const struct machine_usage *usage = input->machines[i].usage;

		for (size_t j = 0; usage && j < usage->n_instances; j++)
			if (streq(usage->instances[j].ns, input->lineage->source) &&
			    streq(usage->instances[j].service, service))
				most = MAX2(most, usage->instances[j].usage.held_bytes);
	}
	return MIN2(most, NEED_MAX_BYTES);
}

static const struct fill *fill_of(const struct plan_input *input, const struct service *service)
{
	for (size_t i = 0; i < input->n_fills; i++)
		if (service_mounts(service, input->fills[i].volume))
			return &input->fills[i];
	return nullptr;
}

/* A service with empty volumes does not load the data of its source. A restore has `assumed`. */
static bool starts_empty(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;

	for (size_t i = 0; i < placing->service->n_mounts; i++)
		if (volume_binds(placing->planning, &placing->service->mounts[i]))
			return !input->assumed && !fill_of(input, placing->service);
	return false;
}

static int64_t need_of(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;
	const bool overlaps = input->lineage->rehearsal && placing->update != UPDATE_STOP_FIRST;

	if (placing->service->schedule || starts_empty(placing))
		return 0;
	return source_bytes(input, placing->service->name) * (overlaps ? 2 : 1);
}

static void list_lacking(struct planning *planning, const struct host *first)
{
	strv_push(&planning->plan->lack_memory, xstrdup(first->view->member->id));
	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct host *host = &planning->hosts[i];

		if (host != first && lacks(host, first->copy_bytes))
			strv_push(&planning->plan->lack_memory, xstrdup(host->view->member->id));
	}
}

/* The services of the volumes are charged first, because the others can run elsewhere. */
void copy_memory_plan(struct planning *planning)
{
	if (!planning->input->lineage ||
	    (planning->input->head && planning->input->head->n_services))
		return;
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];
		const struct fill *fill = fill_of(planning->input, placing->service);
		struct host *host = fill ? host_find(planning, fill->machine) : nullptr;
		const int64_t replicas = placing->service->replicas;

		placing->copy_bytes = need_of(placing);
		placing->is_charged = host;
		if (host)
			host->copy_bytes +=
				placing->copy_bytes * (replicas == REPLICAS_GLOBAL ? 1 : replicas);
	}
	for (size_t i = 0; i < planning->n_hosts && !planning->plan->lack_memory; i++)
		if (lacks(&planning->hosts[i], planning->hosts[i].copy_bytes))
			list_lacking(planning, &planning->hosts[i]);
}

static int64_t bytes_with(const struct placing *placing, const struct host *host)
{
	return host->copy_bytes + (placing->is_charged ? 0 : placing->copy_bytes);
}

void copy_memory_take(const struct placing *placing, struct host *host)
{
	host->copy_bytes = bytes_with(placing, host);
}

char *copy_memory_filter(const struct placing *placing, const struct host *host)
{
	_cleanup_free_ char *needed = nullptr, *spare = nullptr;

	if (!placing->copy_bytes || !lacks(host, bytes_with(placing, host)))
		return nullptr;
	needed = size_human((uint64_t)bytes_with(placing, host));
	spare = size_human((uint64_t)spare_bytes(host));
	return xasprintf("the copy needs %s of memory there, going by what %s uses, but only %s is "
			 "spare",
			 needed, placing->planning->input->lineage->source, spare);
}

char *copy_memory_hint(const struct placing *placing, const struct host *host)
{
	const struct plan_input *input = placing->planning->input;
	_cleanup_free_ char *missing =
		size_human((uint64_t)(bytes_with(placing, host) - spare_bytes(host)));
	const char *other = input->lineage->machine ? "name another machine" : NEXT_ADD_MACHINE;

	if (input->lineage->rehearsal)
		other = NEXT_ADD_MACHINE ", or deploy without --rehearse";
	else if (placing->is_charged && !input->assumed)
		other = "branch without the data, with `--volumes fresh`";
	return xasprintf("free %s of memory on machine %s, or %s", missing, host->view->member->id,
			 other);
}

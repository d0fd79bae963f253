/* Inquiry: asks the members of a snapshot for their probes, their memory and their copies of
 * volumes. */
#include "placerd/placerd.h"

void inquiry_clear(struct inquiry *inquiry)
{
	bus_scatter_cancel(steal(inquiry->probes));
	bus_scatter_cancel(steal(inquiry->copies));
	bus_scatter_cancel(steal(inquiry->usages));
	if (inquiry->own)
		probe_drop(steal(inquiry->own));
}

static void part_done(const struct inquiry *inquiry)
{
	if (!inquiry->own && !inquiry->probes && !inquiry->copies && !inquiry->usages)
		inquiry->done(inquiry->userdata);
}

static void on_own_probe(struct probe *probe, void *userdata)
{
	struct inquiry *inquiry = userdata;

	inquiry->own = NULL;
	snapshot_member(inquiry->snapshot, probe->machine)->probe = probe;
	part_done(inquiry);
}

static void on_probe(const char *machine, const struct failure *failure, void *answer,
		     void *userdata)
{
	struct inquiry *inquiry = userdata;
	struct member_entry *entry = snapshot_member(inquiry->snapshot, machine);
	const struct probe *probe = answer;

	if (!machine) {
		inquiry->probes = NULL;
		part_done(inquiry);
	} else if (failure) {
		entry->probe_error = xstrdup(failure->message);
	} else if (!streq(probe->machine, machine)) {
		entry->probe_error = xasprintf("machine %s answered instead", probe->machine);
	} else {
		entry->probe = codec_copy(&probe_schema, probe);
	}
}

void inquiry_probe(struct inquiry *inquiry, const struct probe_request *request,
		   char *const *absent)
{
	struct placerd *placerd = inquiry->placerd;
	_cleanup_(strv_freep) char **others = NULL;

	for (size_t i = 0; i < inquiry->snapshot->n_members; i++) {
		const char *machine = inquiry->snapshot->members[i].member->id;

		if (strv_contains(absent, machine))
			continue;
		if (streq(machine, placerd->config->daemon.machine))
			inquiry->own = probe_make(placerd, request, &inquiry->deadline,
						  on_own_probe, inquiry);
		else
			strv_push(&others, xstrdup(machine));
	}
	if (others || !inquiry->own)
		bus_scatter_until(placerd->daemon->bus, SUBJECT_PROBE, others, request, PROBE_USEC,
				  &inquiry->deadline, on_probe, inquiry, &inquiry->probes);
}

static void on_usage(const char *machine, const struct failure *failure, void *usage,
		     void *userdata)
{
	struct inquiry *inquiry = userdata;

	if (!machine) {
		inquiry->usages = NULL;
		part_done(inquiry);
	} else if (failure) {
		log_write(LOG_INFO, NULL, "cannot measure the memory of machine %s: %s", machine,
			  failure->message);
	} else {
		snapshot_member(inquiry->snapshot, machine)->usage =
			codec_copy(&machine_usage_schema, usage);
	}
}

void inquiry_measure(struct inquiry *inquiry, const char *source)
{
	char *namespaces[] = { (char *)source, NULL };
	const struct usage_request request = { .namespaces = namespaces, .for_copy = true };
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; i < inquiry->snapshot->n_members; i++)
		strv_push(&machines, xstrdup(inquiry->snapshot->members[i].member->id));
	bus_scatter_until(inquiry->placerd->daemon->bus, SUBJECT_AGENT_USAGE, machines, &request,
			  PROBE_USEC, &inquiry->deadline, on_usage, inquiry, &inquiry->usages);
}

static void on_copies(const char *machine, const struct failure *failure, void *listed,
		      void *userdata)
{
	struct inquiry *inquiry = userdata;

	if (!machine) {
		inquiry->copies = NULL;
		part_done(inquiry);
	} else if (!failure) {
		struct member_entry *entry = snapshot_member(inquiry->snapshot, machine);

		volume_listed_free(entry->copies);
		entry->copies = codec_copy(&volume_listed_schema, listed);
	}
}

void inquiry_list_copies(struct inquiry *inquiry, const struct volume_list *request, uint64_t usec)
{
	_cleanup_(strv_freep) char **machines = NULL;

	for (size_t i = 0; i < inquiry->snapshot->n_members; i++) {
		const struct member_entry *entry = &inquiry->snapshot->members[i];

		if (inquiry->unprobed || (entry->probe && entry->probe->engine))
			strv_push(&machines, xstrdup(entry->member->id));
	}
	bus_scatter_until(inquiry->placerd->daemon->bus, SUBJECT_COPY_LIST, machines, request, usec,
			  &inquiry->deadline, on_copies, inquiry, &inquiry->copies);
}

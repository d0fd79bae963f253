/* Passes the state of the cluster that grants every request to placerd's planner. */
#include "tests/lib/operations/cluster.h"

#include "placerd/planner/planner.h"

#define MEMORY_BYTES (4ull << 30)

/* The objects to which a struct machine_view points. */
struct observed {
	struct member member;
	struct probe probe; /* borrows from the machine */
	struct volume_listed *copies;
};

static struct machine_view observe(const struct cluster *cluster,
				   const struct cluster_machine *machine, const char *ns,
				   struct observed *ret)
{
	static const struct liveness lost = { .state = LIVENESS_LOST };

	*ret = (struct observed){
		.member = { .id = machine->name,
			    .region = (char *)"r1",
			    .life_cycle = MACHINE_ACTIVE },
		.probe = { .machine = machine->name,
			   .cores = 4,
			   .memory = MEMORY_BYTES,
			   .memory_free = MEMORY_BYTES,
			   .btrfs = true,
			   .engine = true,
			   .arch = (char *)"x86_64",
			   .instances = machine->state->instances,
			   .n_instances = machine->state->n_instances,
			   .images = machine->state->images,
			   .n_images = machine->state->n_images },
		.copies = machine_copies(cluster, machine, ns),
	};
	if (machine->lost)
		return (struct machine_view){ .member = &ret->member,
					      .probe_error = "it is off",
					      .liveness = &lost };
	return (struct machine_view){ .member = &ret->member,
				      .probe = &ret->probe,
				      .copies = ret->copies };
}

/* Returns the release that the head names, or NULL. The caller owns it. */
static struct release *release_of(const struct cluster *cluster, const struct head *head)
{
	const char *text = head && head->release ? cluster->log[head->release - 1].text : NULL;
	void *release = NULL;

	if (text)
		codec_parse(&release_schema, text, strlen(text), CODEC_LENIENT, &release, NULL);
	return release;
}

struct plan *placer_plan(const struct cluster *cluster, const struct plan_request *request)
{
	uint64_t entry = 0;
	const struct head *head = cluster_head(cluster, request->manifest->ns, &entry);
	_cleanup_(release_freep) struct release *release = release_of(cluster, head);
	struct observed observed[CLUSTER_MACHINES];
	struct machine_view views[CLUSTER_MACHINES];
	const struct plan_input input = {
		.manifest = request->manifest,
		.digests = &request->digests,
		.references = &request->references,
		.head = head,
		.entry = entry,
		.sequence = head && head->revision ? head_committed(head, entry) : 0,
		.before = release ? release->manifest : NULL,
		.has_split_hash = release && release->split_hash,
		.machines = views,
		.n_machines = CLUSTER_MACHINES,
		.deploy = request->deploy,
		.self = CLUSTER_SELF,
		.relocation = request->relocation,
		.fills = request->fills,
		.n_fills = request->n_fills,
		.pull = request->pull,
		.for_good = request->for_good,
		.failover = request->failover,
		.takeover = request->takeover,
	};
	struct plan *plan = NULL;

	for (size_t i = 0; i < CLUSTER_MACHINES; i++)
		views[i] = observe(cluster, &cluster->machines[i], request->manifest->ns,
				   &observed[i]);
	plan = plan_make(&input);
	for (size_t i = 0; i < CLUSTER_MACHINES; i++)
		volume_listed_free(observed[i].copies);
	return plan;
}

/* Quorums and plans for table tests. A machine is one letter, so "abc" names three machines. */
#ifndef PLOYZ_TESTS_QUORUMS_H
#define PLOYZ_TESTS_QUORUMS_H

#include "lib/model/cluster/quorum.h"
#include "lib/ployz.h"
#include "lib/store/streams.h"

/* Machine a has the address fd04:: in the mesh, b has fd08::, and so on. */
static inline struct quorum *quorum_of(const char *seats, int generation, int revision)
{
	struct quorum *quorum = codec_new(&quorum_schema);

	quorum->store = xstrdup("store");
	quorum->generation = generation;
	quorum->revision = revision;
	quorum->cluster = xasprintf("c%d", generation);
	for (; *seats; seats++)
		*array_add(quorum->seats, quorum->n_seats) = (struct seat){
			.machine = xstrndup(seats, 1),
			.id = xstrdup("s"),
			.public_key = xasprintf("%cAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
						*seats - 'a' + 'B'),
		};
	return quorum;
}

static inline struct store_probe *healthy_probe(void)
{
	struct store_probe *probe = codec_new(&store_probe_schema);

	probe->version = xstrdup("1");
	probe->nats_version = xstrdup("2.10.27");
	probe->room = 4ull << 30;
	probe->generation = 2;
	probe->usable = true;
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (streams_rows[i].mirrored)
			*array_add(probe->mirrors, probe->n_mirrors) = (struct mirror_view){
				.stream = xstrdup(streams_rows[i].name),
				.generation = 2,
				.sequence = 5000,
			};
	return probe;
}

/* Generation 2, revision 4; the first seat leads every stream. */
static inline struct quorum_plan *healthy_plan(const char *machines, const char *seats)
{
	struct quorum_plan *plan = codec_new(&quorum_plan_schema);

	plan->cluster = xstrdup("prod");
	plan->store = xstrdup("store");
	plan->current = quorum_of(seats, 2, 4);
	for (; *machines; machines++)
		*array_add(plan->machines, plan->n_machines) = (struct probed_machine){
			.machine = xstrndup(machines, 1),
			.name = xstrndup(machines, 1),
			.life_cycle = MACHINE_ACTIVE,
			.probe = healthy_probe(),
		};
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		struct stream_view *view = array_add(plan->streams, plan->n_streams);

		view->stream = xstrdup(streams_rows[i].name);
		view->sequence = 5000;
		view->leader = xstrndup(seats, 1);
		for (const char *seat = seats; *seat; seat++)
			*array_add(view->replicas, view->n_replicas) =
				(struct replica_view){ .machine = xstrndup(seat, 1),
						       .current = true };
	}
	return plan;
}

static inline void set_condition(struct probed_machine *view, const char *condition)
{
	struct store_probe *probe = view->probe;

	if (streq(condition, "down"))
		store_probe_free(steal(view->probe));
	else if (streq(condition, "joining"))
		view->life_cycle = MACHINE_JOINING;
	else if (streq(condition, "draining"))
		view->life_cycle = MACHINE_DRAINING;
	else if (streq(condition, "removed"))
		view->life_cycle = MACHINE_REMOVED;
	else if (streq(condition, "zone"))
		view->zone = xstrdup("z");
	else if (streq(condition, "region"))
		view->region = xstrdup("r");
	else if (streq(condition, "closed"))
		view->closed = true;
	else if (streq(condition, "slow"))
		view->rtt_usec = 251000;
	else if (streq(condition, "full"))
		probe->room = 1 << 30;
	else if (streq(condition, "version"))
		probe->version[0] = '2';
	else if (streq(condition, "nats"))
		probe->nats_version[3] = '5';
	else if (streq(condition, "patch"))
		probe->nats_version[6] = '8';
	else if (streq(condition, "old"))
		probe->nats_version[6] = '5';
	else if (streq(condition, "cut"))
		probe->usable = false;
	else if (streq(condition, "misses-b"))
		strv_push(&probe->unreached, xstrdup("b"));
	else if (streq(condition, "silent"))
		probe->silent_usec = 30000000;
	else if (streq(condition, "damaged"))
		probe->damaged = true;
	else if (streq(condition, "contradicts"))
		probe->contradicts = true;
	else if (streq(condition, "reverted"))
		probe->contradicts = probe->reverted = true;
	else if (streq(condition, "hole"))
		probe->mirrors[0].damaged = true;
	else if (streq(condition, "continued"))
		for (size_t i = 0; i < probe->n_mirrors; i++)
			probe->mirrors[i].continued =
				!streq(probe->mirrors[i].stream, STREAM_FACTS);
	else if (streq(condition, "behind"))
		probe->mirrors[0].sequence -= 1001;
	else if (streq(condition, "outdated"))
		probe->mirrors[0].generation--;
	else if (streq(condition, "announced"))
		probe->generation = 7;
	else if (streq(condition, "absurd"))
		probe->generation = 1000000;
	else
		abort();
}

/* `conditions` has the form "ab:down c:slow". */
static inline struct quorum_plan *plan_of(const char *machines, const char *seats,
					  const char *conditions)
{
	struct quorum_plan *plan = healthy_plan(machines, seats);
	char which[16], condition[16];

	for (int n; sscanf(conditions, " %15[a-z]:%15s%n", which, condition, &n) == 2;
	     conditions += n)
		for (const char *machine = which; *machine; machine++)
			set_condition(&plan->machines[*machine - 'a'], condition);
	return plan;
}

#endif

/* Tests the ranking of copies against random histories, in which each copy knows its writes. */
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/copy-ranking.h"
#include "lib/ployz.h"
#include "tests/tap.h"

#define SEEDS 1000
#define EPOCHS 24
#define MACHINES 4

/* The volume takes one write before each deploy. Bit N of a set is the write before epoch N. */
struct world {
	unsigned seed;
	int64_t epoch;
	struct head *head;
	struct head_volume *record;
	size_t home;
	uint64_t live, saved, writes[EPOCHS + 2]; /* the last by generation */
	struct member members[MACHINES];
	struct volume_listed lists[MACHINES];
	struct offsite_volume backup;
};

static size_t pick(struct world *world, size_t count)
{
	return (size_t)rand_r(&world->seed) % count;
}

static size_t other_machine(struct world *world)
{
	return (world->home + 1 + pick(world, MACHINES - 1)) % MACHINES;
}

/* --- the history */

static struct volume_copy *keep(struct world *world, size_t machine, int64_t generation,
				enum copy_state state)
{
	struct volume_listed *listed = &world->lists[machine];
	struct volume_copy *copy = array_add(listed->copies, listed->n_copies);

	*copy = (struct volume_copy){ .ns = xstrdup("shop"),
				      .volume = xstrdup("data"),
				      .generation = generation,
				      .state = state };
	if (state != COPY_LIVE) {
		copy->opened = 10 * world->epoch;
		copy->since = time_format((uint64_t)world->epoch * 1000000);
	}
	world->writes[generation] = world->live;
	return copy;
}

/* The times of snapshots are random, because they must not matter. */
static void capture(struct world *world, size_t machine, enum capture_kind kind)
{
	struct volume_copy *copy = keep(world, machine, world->epoch + 1, COPY_KEPT);

	copy->capture = codec_new(&capture_schema);
	*copy->capture = (struct capture){ .kind = (int)kind,
					   .name = xstrdup(capture_kind_names[kind]),
					   .taken = time_format(pick(world, EPOCHS) * 1000000),
					   .epoch = world->epoch,
					   .source = world->record->generation };
}

static void move(struct world *world, size_t to, enum copy_state left)
{
	keep(world, world->home, world->record->generation, left);
	world->home = to;
	world->record->generation = world->epoch + 1;
}

static void fail_over(struct world *world, size_t to)
{
	const struct volume_listed *listed = &world->lists[to];

	for (size_t i = listed->n_copies; i-- > 0;) {
		const struct volume_copy *copy = &listed->copies[i];

		if (!ancestry_is_standby(world->record, copy) ||
		    ancestry_epoch(copy) + 1 == world->epoch || world->record->n_gaps == GAPS_MAX)
			continue;
		move(world, to, COPY_LIVE);
		ancestry_add_gap(world->record, ancestry_epoch(copy), world->epoch);
		ancestry_set_rewound(world->record, ancestry_epoch(copy), world->epoch);
		world->live = world->writes[copy->generation];
		return;
	}
}

static void step(struct world *world)
{
	struct volume_listed *listed = &world->lists[pick(world, MACHINES)];

	world->live |= 1ULL << ++world->epoch;
	switch (pick(world, 6)) {
	case 0:
		capture(world, world->home, CAPTURE_MANUAL);
		break;
	case 1:
		capture(world, other_machine(world), CAPTURE_STANDBY);
		break;
	case 2:
		world->backup.at_s = world->backup.epoch = world->epoch;
		world->saved = world->live;
		break;
	case 3:
		move(world, other_machine(world), COPY_REPLACED);
		break;
	case 4:
		fail_over(world, other_machine(world));
		break;
	default:
		if (listed->n_copies)
			codec_clear(&volume_copy_schema, &listed->copies[--listed->n_copies]);
	}
}

/* --- the judgement */

/* The volume's machine is lost. The list of machines begins with `first`. */
static struct ranked_copy *rank(struct world *world, size_t first, size_t *ret_count)
{
	struct offsite_saved saved = { .ns = world->head->ns,
				       .copies = &world->backup,
				       .n_copies = 1 };
	const struct offsite_state offsite = { .saved = &saved, .n_saved = world->saved != 0 };
	struct copy_holder machines[MACHINES];

	for (size_t i = 0; i < MACHINES; i++) {
		const size_t at = (first + i) % MACHINES;

		machines[i] = (struct copy_holder){ &world->members[at],
						    at == world->home ? NULL : &world->lists[at] };
	}
	return copy_ranking_list(&(struct copy_search){ .head = world->head,
							.volume = "data",
							.record = world->record,
							.machines = machines,
							.n_machines = MACHINES,
							.offsite = &offsite },
				 ret_count);
}

static uint64_t writes_of(const struct world *world, const struct ranked_copy *choice)
{
	return choice->copy ? world->writes[choice->copy->generation] : world->saved;
}

/* Returns what is wrong with the ranking, or NULL. */
static const char *judge(struct world *world)
{
	size_t count = 0, n_rotated = 0, expected = world->saved != 0;
	struct ranked_copy *choices = rank(world, 0, &count), *rotated = rank(world, 2, &n_rotated);
	const char *wrong = NULL;

	for (size_t i = 0; i < MACHINES; i++)
		expected += i == world->home ? 0 : world->lists[i].n_copies;
	if (count != expected || n_rotated != expected)
		wrong = "a copy is left out";
	for (size_t i = 0; !wrong && i < count; i++) {
		const uint64_t writes = writes_of(world, &choices[i]);

		if (choices[i].copy != rotated[i].copy)
			wrong = "the order of the machines matters";
		else if (i && (writes & world->live & ~writes_of(world, &choices[i - 1])))
			wrong = "a later copy has a write that an earlier one lacks";
		else if ((writes & ~world->live) && choices[i].ancestry != ANCESTRY_LOST)
			wrong = "discarded writes are not named";
	}
	ranked_copies_free(choices, count);
	ranked_copies_free(rotated, n_rotated);
	return wrong;
}

static const char *run(unsigned seed)
{
	static char ids[MACHINES][3] = { "m1", "m2", "m3", "m4" };
	_cleanup_(head_freep) struct head *head = codec_new(&head_schema);
	struct world world = { .seed = seed, .head = head, .backup.name = (char *)"data" };
	const char *wrong = NULL;

	head->ns = xstrdup("shop");
	world.record = array_add(head->volumes, head->n_volumes);
	*world.record = (struct head_volume){ .name = xstrdup("data"), .generation = 1 };
	for (size_t i = 0; i < MACHINES; i++)
		world.members[i] = (struct member){ .id = ids[i], .life_cycle = MACHINE_ACTIVE };
	while (!wrong && world.epoch < EPOCHS) {
		step(&world);
		free(world.record->machine);
		world.record->machine = xstrdup(ids[world.home]);
		wrong = judge(&world);
	}
	if (wrong)
		printf("# seed %u, epoch %lld\n", seed, (long long)world.epoch);
	for (size_t i = 0; i < MACHINES; i++)
		codec_clear(&volume_listed_schema, &world.lists[i]);
	return wrong;
}

int main(void)
{
	const char *wrong = NULL;

	for (unsigned seed = 1; !wrong && seed <= SEEDS; seed++)
		wrong = run(seed);
	is(wrong ?: "none", "none", "each copy has all the volume's writes that a later one has");
	return tap_done();
}

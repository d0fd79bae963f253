/* Tests when the leaf link moves to another store. */
#include "meshd/tracker/uplink.h"

#include "tests/tap.h"

#define SECOND 1000000ULL
#define NOW (10000 * SECOND)
#define STAYS (-1)

/* Times are seconds before the last poll; 0: never. */
static const struct row {
	const char *name;
	int expected;
	unsigned used, moves;
	int current[4], served[4], failing, linked, leases, moved, delay;
	bool own_unreachable, busy;
} rows[] = {
	{ "the own store is kept", STAYS, 0, .current = { 99, 99, 99, 99 } },
	{ "the link returns to it", 0, 3, .current = { 15, 99, 99, 99 }, .delay = 50 },
	{ "  but not at once, nor by way of another", STAYS, 3, .current = { 14, 99, 99, 99 } },
	{ "  nor while a lease may be held", STAYS, 3, .current = { 99 }, .leases = 11 },
	{ "  nor if it is unreachable", STAYS, 3, .current = { 99 }, .own_unreachable = true },
	{ "a near store replaces one that lags", 1, 3, .current = { 0, 15, 99, 99 } },
	{ "  after the machine's delay", STAYS, 3, .current = { 0, 15, 99, 99 }, .delay = 1 },
	{ "an equal store must be current for longer", STAYS, 2, .current = { 0, 59, 99 } },
	{ "  and then gets its links back", 1, 2, .current = { 0, 60, 99 } },
	{ "a busy link stays", STAYS, 1, .current = { 599 }, .busy = true },
	{ "  for ten minutes", 0, 1, .current = { 600 }, .busy = true },
	{ "  or for ever if the store is no nearer", STAYS, 2, .current = { 0, 999 },
	  .busy = true },
	{ "  unless it fails", 1, 0, .failing = 10, .served = { 0, 1 }, .busy = true },
	{ "each move doubles the wait", STAYS, 1, .current = { 999 }, .moves = 3, .moved = 119 },
	{ "  which ends", 0, 1, .current = { 999 }, .moves = 3, .moved = 120 },
	{ "a store that is cut off is left", 2, 0, .failing = 10, .served = { 0, 0, 1, 1 } },
	{ "  but not during an election", STAYS, 0, .failing = 9, .served = { 0, 1 } },
	{ "  nor if no store works", STAYS, 0, .failing = 99 },
	{ "  nor if they work only since the poll", STAYS, 0, .failing = 99, .served = { 0, -1 } },
	{ "  nor if it is only slow", STAYS, 1, .failing = 99, .served = { 1, 1 } },
	{ "  nor if the link is new", STAYS, 0, .failing = 99, .served = { 0, 1 }, .linked = 9 },
};

static uint64_t ago(int seconds)
{
	return seconds ? NOW - (uint64_t)seconds * SECOND : 0;
}

static void test_row(const struct row *row)
{
	static const enum seat_distance distances[] = { SEAT_OWN, SEAT_NEAR, SEAT_NEAR, SEAT_FAR };
	struct uplink_store stores[ARRAY_SIZE(distances)];
	const struct uplink_state state = { .stores = stores,
					    .n_stores = ARRAY_SIZE(stores),
					    .used = &stores[row->used],
					    .linked = ago(row->linked ?: 999),
					    .polled = NOW,
					    .failing_since = ago(row->failing),
					    .leases_changed = ago(row->leases ?: 999),
					    .moved = ago(row->moved),
					    .moves = row->moves,
					    .delay_usec = (uint64_t)row->delay * SECOND };
	const struct uplink_store *to = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(stores); i++)
		stores[i] = (struct uplink_store){ .ranked.distance = distances[i],
						   .reachable = i || !row->own_unreachable,
						   .current_since = ago(row->current[i]),
						   .served = ago(row->served[i]) };
	to = uplink_choose_working(&state) ?: uplink_choose_better(&state);
	if (to && row->busy && !uplink_may_interrupt(&state, to))
		to = NULL;
	is_int(to ? to - stores : STAYS, row->expected, row->name);
}

int main(void)
{
	struct uplink_state state = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(&rows[i]);
	for (int i = 0; i < 100; i++)
		uplink_count_move(&state, NOW);
	is_int(state.moves, 7, "the wait between moves is limited");
	uplink_count_move(&state, NOW + (3600 * SECOND));
	is_int(state.moves, 1, "moves are forgotten after an hour");
	return tap_done();
}

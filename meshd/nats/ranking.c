/* Ranks the stores to which a machine's bus may connect (pure). */
#include "meshd/nats/nats.h"

#define WEIGHT_DIGITS 8

static int compare(const void *left, const void *right)
{
	const struct ranked_seat *a = left, *b = right;

	if (a->distance != b->distance)
		return a->distance < b->distance ? -1 : 1;
	return (a->weight > b->weight) - (a->weight < b->weight);
}

/* Rendezvous hashing orders equally near stores. They therefore share the links, also those of a
 * lost store, and a change of one seat does not reorder the others. */
struct ranked_seat *ranking_of_seats(const struct quorum *quorum, const char *machine,
				     char *const *near)
{
	struct ranked_seat *ranked = xcalloc(quorum->n_seats, sizeof(*ranked));

	for (size_t i = 0; i < quorum->n_seats; i++) {
		const struct seat *seat = &quorum->seats[i];
		_cleanup_free_ char *pair = xasprintf("%s %s", machine, seat->machine);
		_cleanup_free_ char *hash = hash_hex(pair, strlen(pair));

		ranked[i].seat = seat;
		ranked[i].weight = (uint32_t)strtoul(hash + strlen(hash) - WEIGHT_DIGITS, NULL, 16);
		if (streq(seat->machine, machine))
			ranked[i].distance = SEAT_OWN;
		else
			ranked[i].distance =
				strv_contains(near, seat->machine) ? SEAT_NEAR : SEAT_FAR;
	}
	qsort(ranked, quorum->n_seats, sizeof(*ranked), compare);
	return ranked;
}

char **ranking_near(const struct quorum *quorum, const char *machine, const struct map *members)
{
	const struct member *self = map_get(members, machine);
	char **near = NULL;

	for (size_t i = 0; self && i < quorum->n_seats; i++) {
		const struct member *member = map_get(members, quorum->seats[i].machine);

		if (member && member != self && streq(member->region, self->region))
			strv_push(&near, xstrdup(quorum->seats[i].machine));
	}
	return near;
}

/* Determines which machines may connect to the store as leaf nodes (pure). */
#include "meshd/leaves/leaves.h"

static void add(struct leaves *leaves, const char *machine, const char *key)
{
	/* Reject the id `all`: in permissions it would match every machine. */
	if (name_valid(machine) && !streq(machine, "all") && nkey_valid(key))
		*array_add(leaves->all, leaves->count) =
			(struct leaf){ .machine = machine, .key = key };
}

static int by_machine(const void *a, const void *b)
{
	return strcmp(((const struct leaf *)a)->machine, ((const struct leaf *)b)->machine);
}

static bool has(const struct leaves *leaves, const struct leaf *leaf)
{
	for (size_t i = 0; i < leaves->count; i++)
		if (streq(leaves->all[i].key, leaf->key) ||
		    streq(leaves->all[i].machine, leaf->machine))
			return true;
	return false;
}

/* Merges `self` and `others` into a sorted list without duplicates, and frees `others`. */
static void join(struct leaves *others, const struct leaf *self, struct leaves *ret)
{
	*ret = (struct leaves){ NULL, 0 };
	add(ret, self->machine, self->key);
	if (others->count)
		qsort(others->all, others->count, sizeof(*others->all), by_machine);
	for (size_t i = 0; i < others->count; i++)
		if (!has(ret, &others->all[i]))
			*array_add(ret->all, ret->count) = others->all[i];
	if (ret->count)
		qsort(ret->all, ret->count, sizeof(*ret->all), by_machine);
	leaves_clear(others);
}

void leaves_of_peers(const struct mesh_peers *peers, const struct leaf *self, struct leaves *ret)
{
	struct leaves others = { NULL, 0 };

	for (size_t i = 0; peers && i < peers->n_peers; i++)
		add(&others, peers->peers[i].machine, peers->peers[i].bus_key);
	join(&others, self, ret);
}

/* A removed machine must not be able to rejoin with the same key under another id. */
static bool is_revoked(const struct map *members, const char *key)
{
	for (struct map_item *i = NULL; (i = map_next(members, i));) {
		const struct member *member = i->value;

		if (member->life_cycle == MACHINE_REMOVED && streq(member->bus_key, key))
			return true;
	}
	return false;
}

void leaves_of_members(const struct map *members, const struct leaf *self, struct leaves *ret)
{
	struct leaves others = { NULL, 0 };

	for (struct map_item *i = NULL; (i = map_next(members, i));) {
		const struct member *member = i->value;

		if (member->bus_key && !is_revoked(members, member->bus_key))
			add(&others, i->key, member->bus_key);
	}
	join(&others, self, ret);
}

void leaves_add_guests(struct leaves *leaves, const struct guests *guests)
{
	for (size_t i = 0; guests && i < guests->n_list; i++) {
		const struct leaf guest = {
			.machine = guests->list[i].invite,
			.key = guests->list[i].bus_key,
			.guest = true,
		};

		if (!has(leaves, &guest))
			*array_add(leaves->all, leaves->count) = guest;
	}
}

void leaves_clear(struct leaves *leaves)
{
	free(leaves->all);
	*leaves = (struct leaves){ NULL, 0 };
}

/* A hash map from strings to pointers that iterates in insertion order. */
#ifndef PLOYZ_MAP_H
#define PLOYZ_MAP_H

#include "lib/base/mem.h"

struct map_item {
	char *key;   /* owned by the map; NULL: removed */
	void *value; /* owned by the caller */
};
struct map {
	struct map_item *items;
	size_t n_items; /* number of items, including removed ones */
	size_t count;	/* number of items, excluding removed ones */
	size_t *slots;	/* 1 + index into `items`, 0 if empty; n_slots is a power of two */
	size_t n_slots;
};
#define MAP_INIT { NULL, 0, 0, NULL, 0 }

/* The hash of the keys. It differs in each process, so that no input can force collisions. */
uint64_t map_hash(const void *data, size_t size);
/* Returns the key's value, or NULL if the key is absent. */
void *map_get(const struct map *map, const char *key);
/* Sets the key and returns its previous value, or NULL. `value` must not be NULL. */
void *map_put(struct map *map, const char *key, void *value);
/* Removes the key and returns its value, or NULL. */
void *map_remove(struct map *map, const char *key);
/* Frees the map and its keys, and calls `destroy` (if not NULL) on each value. */
void map_clear(struct map *map, void (*destroy)(void *value));
/* For _cleanup_() of a map that does not own its values. */
static inline void map_clear_borrowed(struct map *map)
{
	map_clear(map, NULL);
}

/* Iterates: for (struct map_item *i = NULL; (i = map_next(map, i));). The loop may remove `i` but
 * must not add items. */
struct map_item *map_next(const struct map *map, const struct map_item *after);

#endif

/* Builds the inventory of the namespace `shop` from one line of text, for the rows of a table. */
#ifndef PLOYZ_TESTS_LIB_INVENTORY_H
#define PLOYZ_TESTS_LIB_INVENTORY_H

#include "ployzctl/client/copies/copies.h"
#include "tests/lib/words.h"

#define SCENE_ITEMS_MAX 8

struct scene {
	struct inventory inventory;
	struct head head;
	struct snapshot_head at;
	struct snapshot snapshot;
	struct volume_listed listed;
	struct inventory_machine machines[2];
	struct head_volume records[SCENE_ITEMS_MAX];
	struct inventory_item items[SCENE_ITEMS_MAX];
	struct scene_item {
		struct words words;
		struct volume_copy copy;
		struct capture capture;
		struct capture_marks marks;
		struct gap gap;
	} storage[SCENE_ITEMS_MAX];
};

static inline void scene_add_copy(struct scene_item *storage, struct inventory_item *item)
{
	const struct words *words = &storage->words;
	const bool standby = item->state == ITEM_STANDBY;

	item->copy = &storage->copy;
	storage->marks.accepted = word_number(words, "accepted", 0);
	storage->copy = (struct volume_copy){
		.ns = (char *)item->ns,
		.volume = (char *)item->volume,
		.generation = item->generation,
		.state = word(words, "receiving") ? COPY_RECEIVING : COPY_LIVE,
		.deploy = word(words, "deploy"),
		.since = word(words, "since"),
		.marks = &storage->marks,
		.guarded = word(words, "guarded"),
		.absent = word(words, "absent"),
		.target = word(words, "target"),
	};
	if (!standby && item->state != ITEM_SNAPSHOT)
		return;
	storage->copy.state = word(words, "confirmed") ? COPY_CONFIRMED : COPY_KEPT;
	storage->copy.capture = &storage->capture;
	storage->capture = (struct capture){
		.kind = standby ? CAPTURE_STANDBY : CAPTURE_MANUAL,
		.name = word(words, "name") ?: (char *)item_state_names[item->state],
		.revision = word_number(words, "revision", 0),
		.taken = word(words, "taken"),
		.epoch = word_number(words, "epoch", 0),
		.mark = word(words, "mark"),
		.held = word(words, "held"),
		.scheduled = word(words, "scheduled"),
	};
	if (storage->copy.deploy)
		storage->capture.kind = CAPTURE_DEPLOY;
	if (word(words, "export"))
		storage->capture.kind = CAPTURE_EXPORT;
}

static inline void scene_add(struct scene *scene, const char *text)
{
	struct scene_item *storage = &scene->storage[scene->inventory.n_items];
	struct inventory_item *item = &scene->items[scene->inventory.n_items++];
	const struct words *words = &storage->words;

	words_parse(&storage->words, text);
	*item = (struct inventory_item){
		.ns = word(words, "ns") ?: "shop",
		.volume = words->text,
		.machine = word(words, "on") ?: "a",
		.generation = word_number(words, "gen", 5),
		.head = &scene->head,
		.ancestor = word(words, "ancestor"),
		.discarded = word(words, "discarded"),
	};
	while (!word(words, item_state_names[item->state]))
		if (item->state++ == ITEM_STANDBY)
			abort();
	if (item->state <= ITEM_LOST) {
		storage->gap.before = word_number(words, "created", 0);
		item->record = &scene->records[scene->head.n_volumes];
		scene->records[scene->head.n_volumes++] = (struct head_volume){
			.name = (char *)item->volume,
			.machine = (char *)item->machine,
			.mode = word(words, "shared") ? VOLUME_SHARED : VOLUME_EXCLUSIVE,
			.generation = item->generation,
			.uncommitted = word(words, "uncommitted"),
			.gaps = &storage->gap,
			.n_gaps = 1,
			.unsaved = word(words, "unsaved"),
		};
	}
	if (item->state != ITEM_UNCOMMITTED &&
	    (item->state < ITEM_MISSING || item->state > ITEM_LOST))
		scene_add_copy(storage, item);
}

/* Takes items `VOLUME STATE [KEY[=VALUE]…]`, separated by semicolons. An item has generation 5 and
 * is on machine a, unless it has `gen` or `on`. The machines a and b answer. */
static inline struct inventory *scene_parse(struct scene *scene, const char *text)
{
	_cleanup_(strv_freep) char **items = strv_split(text, ";");

	*scene = (struct scene){
		.inventory = { .snapshot = &scene->snapshot,
			       .machines = scene->machines,
			       .n_machines = ARRAY_SIZE(scene->machines),
			       .items = scene->items },
		.head = { .ns = "shop", .revision = 3, .volumes = scene->records },
		.at = { .head = &scene->head, .sequence = 30 },
		.snapshot = { .heads = &scene->at, .n_heads = 1 },
		.machines = { { "a", &scene->listed, NULL }, { "b", &scene->listed, NULL } },
	};
	assert(strv_count(items) <= SCENE_ITEMS_MAX);
	for (char **item = items; item && *item; item++)
		scene_add(scene, *item);
	return &scene->inventory;
}

#endif

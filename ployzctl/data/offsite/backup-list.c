/* Reads the backups from the tags of a repository's snapshots (pure decision). restic needs a
 * second to read one catalogue, so the tags repeat what a listing and the retention need of it. */
#include "ployzctl/data/offsite/offsite.h"

static const struct codec_field chain_link_fields[] = {
	FIELD(struct chain_link, previous, CODEC_STRING),
	FIELD(struct chain_link, generation, CODEC_INT),
	FIELD(struct chain_link, others, CODEC_STRV),
	FIELD(struct chain_link, dismissed, CODEC_STRV),
	FIELD(struct chain_link, pinned, CODEC_STRV),
	FIELD_END,
};
const struct codec_schema chain_link_schema = SCHEMA(chain_link);

/* Returns what follows `KEY:` (borrowed), or NULL for another tag. */
static const char *value_of(const char *tag, const char *key)
{
	return str_starts(tag, key) && tag[strlen(key)] == ':' ? tag + strlen(key) + 1 : NULL;
}

static const char *text_in(char *const *tags, const char *key)
{
	for (; tags && *tags; tags++)
		if (value_of(*tags, key))
			return value_of(*tags, key);
	return "";
}

static char **values_in(char *const *tags, const char *key)
{
	char **values = NULL;

	for (; tags && *tags; tags++)
		if (value_of(*tags, key))
			strv_push(&values, xstrdup(value_of(*tags, key)));
	return values;
}

static int64_t number_in(char *const *tags, const char *key)
{
	int64_t number = 0;

	int_parse(text_in(tags, key), 0, EPOCH_MAX, &number);
	return number;
}

static char **tags_of(const json_t *snapshot)
{
	const json_t *list = json_object_get(snapshot, "tags");
	char **tags = NULL;
	size_t count = 0;

	for (size_t i = 0; i < json_array_size(list); i++)
		strv_add(&tags, &count, xstrdup(json_string_value(json_array_get(list, i)) ?: ""));
	return tags;
}

/* Takes a tag `KEY:NAMESPACE/NAME:SNAPSHOT`, and ignores others. `existing` has the short ids of
 * all snapshots; NULL: any. */
static void take_part(struct listed_backup *backup, const char *tag, const struct map *existing)
{
	const bool volume = value_of(tag, "volume"), shared = value_of(tag, "shared-image");
	const char *value = NULL, *colon = NULL;

	if (!volume && !shared && !value_of(tag, "image"))
		return;
	value = tag + strcspn(tag, ":") + 1;
	colon = strrchr(value, ':');
	if (!colon || (existing && !map_get(existing, colon + 1))) {
		strv_push_unique(shared ? &backup->flawed : &backup->damaged,
				 xstrndup(value, strcspn(value, "/")));
		return;
	}
	strv_push(volume ? &backup->volumes : &backup->images,
		  xstrndup(value, (size_t)(colon - value)));
	strv_push_unique(&backup->parts, xstrdup(colon + 1));
	if (shared)
		strv_push_unique(&backup->shared, xstrdup(colon + 1));
}

/* Divides the namespaces into saved and failed ones. A namespace that lacks a volume has the tags
 * `saved` and `failed`, and counts as saved. */
static void take_namespaces(struct listed_backup *backup, char *const *tags)
{
	_cleanup_(strv_freep) char **saved = values_in(tags, "saved");
	_cleanup_(strv_freep) char **failed = values_in(tags, "failed");

	for (char **ns = saved; ns && *ns; ns++)
		if (!strv_contains(backup->damaged, *ns))
			strv_push(&backup->saved, xstrdup(*ns));
	for (char **ns = failed; ns && *ns; ns++)
		if (!strv_contains(saved, *ns))
			strv_push(&backup->failed, xstrdup(*ns));
	for (char **ns = backup->damaged; ns && *ns; ns++)
		strv_push_unique(&backup->failed, xstrdup(*ns));
}

static struct chain_link link_in(char *const *tags)
{
	const char *previous = text_in(tags, "previous");

	return (struct chain_link){ .previous = *previous ? xstrdup(previous) : NULL,
				    .generation = number_in(tags, "generation"),
				    .others = values_in(tags, "other"),
				    .dismissed = values_in(tags, "dismissed"),
				    .pinned = values_in(tags, "pinned") };
}

static struct listed_backup listed_backup_of(const char *snapshot, char *const *tags,
					     const struct map *existing)
{
	struct listed_backup backup = { .format = number_in(tags, "format"),
					.number = number_in(tags, "number"),
					.began_s = number_in(tags, "began"),
					.bytes = number_in(tags, "bytes"),
					.id = xstrdup(text_in(tags, "backup")),
					.store = xstrdup(text_in(tags, "store")),
					.cluster = xstrdup(text_in(tags, "cluster")),
					.snapshot = xstrdup(snapshot),
					.link = link_in(tags),
					.rewound = values_in(tags, "rewound"),
					.lost = values_in(tags, "lost"),
					.origins = values_in(tags, "origin"),
					.skipped = values_in(tags, "skipped"),
					.flawed = values_in(tags, "flawed"),
					.outside = values_in(tags, "outside"),
					.bare = values_in(tags, "bare"),
					.branches = values_in(tags, "branch") };

	for (char *const *tag = tags; *tag; tag++)
		take_part(&backup, *tag, existing);
	take_namespaces(&backup, tags);
	return backup;
}

/* Orders by number before time, because the clock of one machine may be wrong. */
static int newest_first(const void *a, const void *b)
{
	const struct listed_backup *x = a, *y = b;

	if (x->number != y->number)
		return x->number < y->number ? 1 : -1;
	return (x->began_s < y->began_s) - (x->began_s > y->began_s);
}

static void sort(struct backup_list *list)
{
	if (list->count)
		qsort(list->backups, list->count, sizeof(*list->backups), newest_first);
}

static const char *id_of(const json_t *snapshot)
{
	return json_string_value(json_object_get(snapshot, "id")) ?: "";
}

/* Returns whether the snapshot has retention rules that the writer of the newest backup has set
 * after that backup. */
static bool has_newer_rules(const struct backup_list *list, char *const *tags)
{
	return list->count && *text_in(tags, "keep") &&
	       number_in(tags, "number") > list->backups[0].number &&
	       streq(text_in(tags, "store"), list->backups[0].store);
}

/* Takes the snapshots that are no part of a backup. */
static void take_unnamed(struct backup_list *list, const struct map *snapshots)
{
	int64_t rules_s = 0;

	for (struct map_item *i = NULL; (i = map_next(snapshots, i));) {
		_cleanup_(strv_freep) char **tags = tags_of(i->value), **rules = NULL;

		if (!strv_contains(tags, "ployz") || strv_contains(tags, "catalogue") ||
		    (number_in(tags, "format") != OFFSITE_FORMAT &&
		     number_in(tags, "shared") != OFFSITE_FORMAT))
			continue;
		*array_add(list->debris, list->n_debris) = (struct debris){
			.snapshot = xstrdup(id_of(i->value)),
			.store = xstrdup(text_in(tags, "store")),
			.began_s = number_in(tags, "began"),
			.run = *text_in(tags, "previous") ? xstrdup(text_in(tags, "backup")) : NULL,
		};
		if (!has_newer_rules(list, tags) || number_in(tags, "began") < rules_s)
			continue;
		rules_s = number_in(tags, "began");
		rules = values_in(tags, "keep");
		free(list->keep);
		list->keep = strv_join(rules, ",");
		list->own_images = strv_contains(tags, "own-images");
	}
}

int backup_list_parse(const json_t *snapshots, struct backup_list *ret)
{
	_cleanup_(map_clear_borrowed) struct map existing = MAP_INIT;
	json_t *snapshot = NULL;
	size_t index = 0;

	if (!json_is_array(snapshots) && !json_is_null(snapshots))
		return -EINVAL;
	json_array_foreach (snapshots, index, snapshot) {
		_cleanup_free_ char *short_id = xstrndup(id_of(snapshot), SHORT_ID_LENGTH);

		if (strlen(short_id) < SHORT_ID_LENGTH)
			return -EINVAL;
		map_put(&existing, short_id, snapshot);
	}
	json_array_foreach (snapshots, index, snapshot) {
		_cleanup_(strv_freep) char **tags = tags_of(snapshot);

		if (strv_contains(tags, "ployz") && strv_contains(tags, "catalogue"))
			*array_add(ret->backups, ret->count) =
				listed_backup_of(id_of(snapshot), tags, &existing);
	}
	sort(ret);
	for (size_t i = 0; i < ret->count; i++)
		for (char **part = ret->backups[i].parts; part && *part; part++)
			map_remove(&existing, *part);
	take_unnamed(ret, &existing);
	return 0;
}

void backup_list_add(struct backup_list *list, const char *snapshot, char *const *tags)
{
	*array_add(list->backups, list->count) = listed_backup_of(snapshot, tags, NULL);
	sort(list);
}

void backup_list_clear(struct backup_list *list)
{
	for (size_t i = 0; i < list->count; i++) {
		struct listed_backup *backup = &list->backups[i];

		free(backup->id);
		free(backup->store);
		free(backup->cluster);
		free(backup->snapshot);
		strv_free(backup->saved);
		strv_free(backup->failed);
		strv_free(backup->skipped);
		strv_free(backup->damaged);
		strv_free(backup->flawed);
		strv_free(backup->outside);
		strv_free(backup->bare);
		strv_free(backup->branches);
		strv_free(backup->volumes);
		strv_free(backup->images);
		strv_free(backup->parts);
		strv_free(backup->shared);
		strv_free(backup->lost);
		strv_free(backup->origins);
		strv_free(backup->rewound);
		codec_clear(&chain_link_schema, &backup->link);
	}
	for (size_t i = 0; i < list->n_debris; i++) {
		free(list->debris[i].snapshot);
		free(list->debris[i].store);
		free(list->debris[i].run);
	}
	free(list->backups);
	free(list->debris);
	free(list->keep);
	*list = (struct backup_list){ 0 };
}

void backup_list_disown(struct backup_list *list, const char *store)
{
	bool begun = false;

	for (size_t i = list->count; i-- > 0;) {
		const bool own = streq(list->backups[i].store, store);

		begun |= own;
		if (!list->backups[i].link.previous)
			list->backups[i].foreign = begun && !own;
	}
}

bool listed_backup_is_complete(const struct listed_backup *backup)
{
	return !backup->failed && !backup->skipped && !backup->flawed && !backup->lost;
}

static bool is_eligible(const struct listed_backup *backup, int64_t at_s)
{
	return !backup->foreign && backup->began_s <= at_s;
}

const struct listed_backup *backup_list_find(const struct backup_list *list, const char *ns,
					     int64_t at_s)
{
	for (size_t i = 0; i < list->count; i++) {
		const struct listed_backup *backup = &list->backups[i];

		if (is_eligible(backup, at_s) &&
		    (!ns || backup->format > OFFSITE_FORMAT || strv_contains(backup->saved, ns)))
			return backup;
	}
	return NULL;
}

const struct listed_backup *backup_list_find_volume(const struct backup_list *list, const char *ns,
						    const char *volume, int64_t at_s)
{
	_cleanup_free_ char *name = xasprintf("%s/%s", ns, volume);

	for (size_t i = 0; i < list->count; i++) {
		const struct listed_backup *backup = &list->backups[i];

		if (is_eligible(backup, at_s) &&
		    (backup->format > OFFSITE_FORMAT || strv_contains(backup->volumes, name)))
			return backup;
	}
	return NULL;
}

const struct listed_backup *backup_list_find_newest(const struct backup_list *list, const char *ns,
						    const char *volume, const char *recorded)
{
	_cleanup_free_ char *name = xasprintf("%s/%s", ns, volume);
	const struct listed_backup *last = backup_list_find_volume(list, ns, volume, INT64_MAX);

	for (size_t i = 0; last && strv_contains(last->rewound, name) && i < list->count; i++)
		if (streq(list->backups[i].id, recorded) &&
		    strv_contains(list->backups[i].volumes, name))
			return &list->backups[i];
	return last;
}

const struct listed_backup *backup_list_find_damaged(const struct backup_list *list, const char *ns,
						     int64_t at_s)
{
	const struct listed_backup *found = backup_list_find(list, ns, at_s);

	for (size_t i = 0; i < list->count && &list->backups[i] != found; i++)
		if (is_eligible(&list->backups[i], at_s) &&
		    strv_contains(list->backups[i].damaged, ns))
			return &list->backups[i];
	return NULL;
}

const struct listed_backup *backup_list_find_serving(const struct backup_list *list, const char *ns,
						     int64_t at_s)
{
	for (size_t i = 0; i < list->count; i++) {
		const struct listed_backup *backup = &list->backups[i];

		if (is_eligible(backup, at_s) && strv_contains(backup->saved, ns) &&
		    !strv_contains(backup->bare, ns))
			return backup;
	}
	return NULL;
}

char **listed_backup_namespaces(const struct listed_backup *backup)
{
	char *const *const lists[] = { backup->saved, backup->failed, backup->skipped };
	char **names = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		for (char *const *ns = lists[i]; ns && *ns; ns++)
			strv_push_unique(&names, xstrdup(*ns));
	strv_sort(names);
	return names;
}

bool backup_list_has_store(const struct backup_list *list, const char *store)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->backups[i].store, store))
			return true;
	return false;
}

/* The catalogue of a backup: its schema and its tags, and how it is found and read. */
#include "lib/model/rules/offsite-gaps.h"
#include "ployzctl/data/offsite/save.h"

#define SHORT_ID "%.8s"

static const struct codec_field saved_namespace_fields[] = {
	FIELD(struct saved_namespace, head, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &head_schema),
	FIELD(struct saved_namespace, release, CODEC_POINTER, .schema = &release_schema),
	FIELD(struct saved_namespace, taken, CODEC_STRING),
	FIELD_LIST(struct saved_namespace, volumes, n_volumes, CODEC_LIST, &part_schema),
	FIELD_LIST(struct saved_namespace, images, n_images, CODEC_LIST, &part_schema),
	FIELD(struct saved_namespace, lacks, CODEC_STRV),
	FIELD(struct saved_namespace, lost, CODEC_STRV, .flags = CODEC_OMIT),
	FIELD(struct saved_namespace, outside, CODEC_PAIRS, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema saved_namespace_schema = SCHEMA(saved_namespace);

static const struct codec_field catalogue_fields[] = {
	FIELD(struct catalogue, format, CODEC_INT, .flags = CODEC_REQUIRED),
	FIELD(struct catalogue, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct catalogue, number, CODEC_INT),
	FIELD(struct catalogue, began_s, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct catalogue, store, CODEC_STRING),
	FIELD(struct catalogue, cluster, CODEC_STRING, .text = "-"),
	FIELD(struct catalogue, version, CODEC_STRING),
	FIELD(struct catalogue, keep, CODEC_STRING, .text = KEEP_DEFAULT),
	FIELD(struct catalogue, own_images, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct catalogue, public_key, CODEC_STRING),
	FIELD(struct catalogue, link, CODEC_STRUCT, .schema = &chain_link_schema),
	FIELD_LIST(struct catalogue, namespaces, n_namespaces, CODEC_LIST, &saved_namespace_schema),
	FIELD(struct catalogue, failed, CODEC_STRV),
	FIELD(struct catalogue, skipped, CODEC_STRV),
	{ .key = "records",
	  .type = CODEC_LIST,
	  .offset = offsetof(struct catalogue, records.items),
	  .count_offset = offsetof(struct catalogue, records.count),
	  .schema = &backup_record_schema },
	FIELD_END,
};
const struct codec_schema catalogue_schema = SCHEMA(catalogue);

/* --- tags; backup-list.c reads them */

static char **tags_with(const char *format_key, const struct catalogue *catalogue)
{
	char **tags = NULL;

	strv_push(&tags, xstrdup("ployz"));
	strv_push(&tags, xasprintf("%s:%d", format_key, OFFSITE_FORMAT));
	strv_push(&tags, xasprintf("backup:%s", catalogue->id));
	strv_push(&tags, xasprintf("store:%s", catalogue->store));
	strv_push(&tags, xasprintf("began:%lld", (long long)catalogue->began_s));
	if (catalogue->link.previous)
		strv_push(&tags, xasprintf("previous:%s", catalogue->link.previous));
	return tags;
}

char **catalogue_part_tags(const struct catalogue *catalogue)
{
	return tags_with("format", catalogue);
}

/* Uses the tag `shared` instead of `format`, so that version 0.2 ignores the part; that version
 * would remove a shared part with the first expired backup that names it. For the same reason, a
 * catalogue names the part in a tag `shared-image`. */
char **catalogue_shared_tags(const struct catalogue *catalogue)
{
	return tags_with("shared", catalogue);
}

/* Gives each retention rule its own tag, because restic splits a tag at commas. */
char **catalogue_rules_tags(const struct catalogue *catalogue)
{
	_cleanup_(strv_freep) char **rules = strv_split(catalogue->keep, ", ");
	char **tags = catalogue_part_tags(catalogue);

	strv_push(&tags, xasprintf("number:%lld", (long long)catalogue->number));
	for (char **rule = rules; rule && *rule; rule++)
		strv_push(&tags, xasprintf("keep:%s", *rule));
	if (catalogue->own_images)
		strv_push(&tags, xstrdup("own-images"));
	return tags;
}

int64_t catalogue_bytes(const struct saved_namespace *saved)
{
	int64_t bytes = 0;

	for (size_t i = 0; i < saved->n_volumes; i++)
		bytes += saved->volumes[i].bytes;
	for (size_t i = 0; i < saved->n_images; i++)
		bytes += saved->images[i].bytes;
	return bytes;
}

/* Adds the tags of the volumes. Also tags a namespace with a lost volume as `failed`, because
 * version 0.2 knows no tag `lost`, and must not restore such a namespace as if it were whole. */
static void add_volume_tags(const struct saved_namespace *saved, char ***tags)
{
	const char *ns = saved->head->ns;

	for (size_t i = 0; i < saved->n_volumes; i++) {
		const struct part *part = &saved->volumes[i];
		const struct head_volume *record = head_volume(saved->head, part->name, NULL);

		strv_push(tags,
			  xasprintf("volume:%s/%s:" SHORT_ID, ns, part->name, part->snapshot));
		if (part->rewound)
			strv_push(tags, xasprintf("rewound:%s/%s", ns, part->name));
		if (record && record->n_gaps)
			strv_push(tags,
				  xasprintf("origin:%s/%s:%lld", ns, part->name,
					    (long long)record->gaps[record->n_gaps - 1].before));
	}
	for (char **volume = saved->lost; volume && *volume; volume++)
		strv_push(tags, xasprintf("lost:%s/%s", ns, *volume));
	if (saved->lost)
		strv_push(tags, xasprintf("failed:%s", ns));
}

static void add_tags(char ***tags, const char *key, char *const *values)
{
	for (; values && *values; values++)
		strv_push(tags, xasprintf("%s:%s", key, *values));
}

char **catalogue_tags(const struct catalogue *catalogue)
{
	char **tags = catalogue_part_tags(catalogue);
	int64_t bytes = 0;

	strv_push(&tags, xstrdup("catalogue"));
	strv_push(&tags, xasprintf("number:%lld", (long long)catalogue->number));
	strv_push(&tags, xasprintf("cluster:%s", catalogue->cluster));
	for (size_t i = 0; i < catalogue->n_namespaces; i++) {
		const struct saved_namespace *saved = &catalogue->namespaces[i];
		const char *ns = saved->head->ns;

		bytes += catalogue_bytes(saved);
		strv_push(&tags, xasprintf("saved:%s", ns));
		if (saved->lacks)
			strv_push(&tags, xasprintf("flawed:%s", ns));
		if (saved->outside.count)
			strv_push(&tags, xasprintf("outside:%s", ns));
		if (!saved->head->n_services)
			strv_push(&tags, xasprintf("bare:%s", ns));
		if (saved->head->lineage)
			strv_push(&tags, xasprintf("branch:%s", ns));
		add_volume_tags(saved, &tags);
		for (size_t j = 0; j < saved->n_images; j++)
			strv_push(&tags,
				  xasprintf("shared-image:%s/%.19s:" SHORT_ID, ns,
					    saved->images[j].name, saved->images[j].snapshot));
	}
	add_tags(&tags, "failed", catalogue->failed);
	add_tags(&tags, "skipped", catalogue->skipped);
	add_tags(&tags, "other", catalogue->link.others);
	add_tags(&tags, "dismissed", catalogue->link.dismissed);
	add_tags(&tags, "pinned", catalogue->link.pinned);
	if (catalogue->link.previous)
		strv_push(&tags,
			  xasprintf("generation:%lld", (long long)catalogue->link.generation));
	strv_push(&tags, xasprintf("bytes:%lld", (long long)bytes));
	return tags;
}

/* --- lookups */

const struct saved_namespace *catalogue_namespace(const struct catalogue *catalogue, const char *ns)
{
	for (size_t i = 0; i < catalogue->n_namespaces; i++)
		if (streq(catalogue->namespaces[i].head->ns, ns))
			return &catalogue->namespaces[i];
	return NULL;
}

const struct part *catalogue_volume(const struct saved_namespace *saved, const char *name)
{
	for (size_t i = 0; i < saved->n_volumes; i++)
		if (streq(saved->volumes[i].name, name))
			return &saved->volumes[i];
	return NULL;
}

const struct part *catalogue_image(const struct saved_namespace *saved, const char *id)
{
	for (size_t i = 0; i < saved->n_images; i++)
		if (streq(saved->images[i].name, id))
			return &saved->images[i];
	return NULL;
}

char **catalogue_unsaved(const struct saved_namespace *saved)
{
	const struct head *head = saved->head;
	const struct manifest *manifest = saved->release ? saved->release->manifest : NULL;
	_cleanup_(strv_freep) char **paths = manifest ? offsite_host_paths(manifest) : NULL;
	char **lines = NULL;

	for (size_t i = 0; i < head->n_volumes; i++) {
		const char *name = head->volumes[i].name;

		if (head->volumes[i].unsaved)
			strv_push_unique(&lines, xasprintf("volume %s is not in the backup: it has "
							   "`backup: false`",
							   name));
		else if (head->volumes[i].mode == VOLUME_SHARED && !saved->outside.count)
			strv_push_unique(&lines, xasprintf("volume %s is not in the backup: it is "
							   "shared, so each machine has its own",
							   name));
	}
	for (size_t i = 0; i < head->n_services; i++)
		if (!head->services[i].digest)
			strv_push(&lines, xasprintf("the image of service %s is not in the backup: "
						    "no replica has used it yet",
						    head->services[i].name));
	for (char **path = paths; !saved->outside.count && path && *path; path++)
		strv_push(&lines, xasprintf("host path %s is not in the backup", *path));
	for (size_t i = 0; i < saved->outside.count; i++)
		strv_push(&lines,
			  xasprintf("%s is not in the backup", saved->outside.items[i].key));
	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		for (char **path = manifest->services[i].backup_exclude; path && *path; path++)
			strv_push(&lines,
				  xasprintf("path %s of service %s is not in the backup: it "
					    "is in `backup_exclude`",
					    *path, manifest->services[i].name));
	for (char **lack = saved->lacks; lack && *lack; lack++)
		strv_push(&lines, xasprintf("%s is not in the backup", *lack));
	return lines;
}

/* --- reading. restic has authenticated these texts, so they need no bounds. A reader takes no
 * lock, and so works on a repository that is full, read-only or locked. */

int catalogue_list(const struct repository *repository, struct backup_list *ret,
		   struct failure *failure)
{
	static const char *const arguments[] = { "snapshots", "--no-lock", "--json", "--tag=ployz",
						 NULL };
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	int r = restic_run(repository, arguments, RESTIC_QUICK_USEC, &text, failure);

	json = r == 0 ? json_loads(text, JSON_DECODE_ANY, NULL) : NULL;
	if (r == 0 && backup_list_parse(json, ret) < 0)
		r = failure_set(failure, FAILURE_FAILED, "install restic 0.14 or later",
				"restic's list of snapshots is not valid");
	return offsite_cannot(r, failure, "read repository %s", repository->recovery->repository);
}

static int refuse_newer(struct failure *failure)
{
	return failure_set(failure, FAILURE_REFUSED,
			   NEXT_NEWER ", or choose an earlier backup with --at",
			   "it is from a newer version");
}

/* Lists an image whose part is gone in `lacks`. Many backups may share that part, and their volumes
 * must stay usable. */
static void drop_removed_images(const struct listed_backup *backup, struct saved_namespace *saved)
{
	for (size_t i = saved->n_images; i-- > 0;) {
		struct part *part = &saved->images[i];
		_cleanup_free_ char *short_id = xstrndup(part->snapshot, SHORT_ID_LENGTH);

		if (strv_contains(backup->parts, short_id))
			continue;
		strv_push(&saved->lacks, xasprintf("image %s", part->name));
		codec_clear(&part_schema, part);
		*part = saved->images[--saved->n_images];
	}
}

static int load(const struct repository *repository, const struct listed_backup *backup,
		struct catalogue **ret, struct failure *failure)
{
	const char *const arguments[] = { "dump", "--no-lock", backup->snapshot, "/catalogue.json",
					  NULL };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_free_ char *text = NULL;
	_cleanup_json_ json_t *json = NULL;
	int r = 0;

	if (backup->format > OFFSITE_FORMAT)
		return refuse_newer(failure);
	r = restic_run(repository, arguments, RESTIC_STALL_USEC, &text, failure);
	if (r < 0 && failure_is_set(failure)) {
		free(failure->hint);
		failure->hint = xstrdup(NEXT_REPEAT ", or choose an earlier backup with --at");
	}
	if (r < 0)
		return r;
	json = json_loads(text, 0, NULL);
	if (codec_decode_new(&catalogue_schema, json, CODEC_LENIENT, (void **)ret, &why) == 0) {
		for (size_t i = 0; i < (*ret)->n_namespaces; i++)
			drop_removed_images(backup, &(*ret)->namespaces[i]);
		return 0;
	}
	return failure_set(failure, FAILURE_REFUSED,
			   NEXT_NEWER ", or choose an earlier backup with --at",
			   "its catalogue is not valid: %s %s", why.path ?: "it", why.message);
}

int catalogue_read(const struct repository *repository, const struct listed_backup *backup,
		   struct catalogue **ret, struct failure *failure)
{
	return offsite_cannot(load(repository, backup, ret, failure), failure, "read backup %lld",
			      (long long)backup->number);
}

int catalogue_read_rules(const struct repository *repository, const struct backup_list *list,
			 struct offsite_settings *settings, struct failure *failure)
{
	_cleanup_(catalogue_freep) struct catalogue *newest = NULL;
	const int r =
		list->keep ? 0 : catalogue_read(repository, &list->backups[0], &newest, failure);

	if (r < 0)
		return r;
	free(settings->keep);
	settings->keep = xstrdup(newest ? newest->keep : list->keep);
	settings->own_images = newest ? newest->own_images : list->own_images;
	return 0;
}

/* Finds the images that the last revisions of all namespaces need. */
#include "ployzctl/report/inspect/past.h"
#include "ployzctl/report/monitor/monitor.h"

#define NEW_S 3600 /* an image that was pushed may wait this long for its deploy */

struct history {
	struct revision_list revisions;
	/* Image id → last revision that has it. A recovery of the store may have lost a manifest.
	 */
	struct map last;
	struct open_deploy *open;
};

static void on_head(const struct head *head, void *userdata)
{
	struct needs *needs = userdata;
	struct history *history = map_get(&needs->namespaces, head->ns);

	if (!history) {
		history = xcalloc(1, sizeof(*history));
		map_put(&needs->namespaces, head->ns, history);
	}
	revision_list_add(&history->revisions, head);
	open_deploy_free(steal(history->open));
	/* A standby and a heal need only committed images. */
	if (head->open && !head->open->yields)
		history->open = codec_copy(&open_deploy_schema, head->open);
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		if (!service->digest)
			continue;
		free(map_put(&history->last, service->digest,
			     xmemdup(&head->revision, sizeof(head->revision))));
		map_put(&needs->committed, service->digest, needs);
		for (size_t j = 0; j < service->n_slots; j++) {
			_cleanup_free_ char *key =
				xasprintf("%s/%s", service->slots[j].machine, service->digest);

			map_put(&needs->committed, key, needs);
		}
	}
}

static int add_revision(struct ployzctl *ctl, struct needs *needs, const char *ns,
			const struct revision_row *row)
{
	const struct history *history = map_get(&needs->namespaces, ns);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ char *name = xasprintf("%s@%lld", ns, (long long)row->number);

	for (struct map_item *i = NULL; (i = map_next(&history->last, i));)
		if (*(const int64_t *)i->value == row->number)
			pairs_add(&needs->images, i->key, name);
	if (row->release && await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)row->release,
					&release_schema, &release, &failure) < 0)
		return await_report(ctl, &failure);
	if (!release || !release_is_of(release, ns, row->number))
		return 0;
	for (size_t i = 0; i < release->digests.count; i++)
		pairs_add(&needs->images, release->digests.items[i].value, name);
	for (size_t i = 0; release->manifest && i < release->manifest->n_services; i++)
		pairs_add(&needs->images, release->manifest->services[i].image, name);
	return 0;
}

/* A revision that only moves instances or volumes does not count, because `rollback` skips it. */
int needs_update(struct ployzctl *ctl, struct needs *needs)
{
	const uint64_t before = needs->sequence;
	int code = past_read(ctl, &needs->sequence, on_head, needs);

	if (code || needs->sequence == before)
		return code;
	pairs_free(&needs->images);
	needs->images = (struct pairs){ 0 };
	needs->deploying = NULL;
	for (struct map_item *i = NULL; (i = map_next(&needs->namespaces, i));) {
		const struct history *history = i->value;
		int64_t left = needs->keep;

		if (history->open) {
			needs->deploying = i->key;
			needs->open = history->open;
		}
		for (size_t j = history->revisions.count; !code && left > 0 && j-- > 0;) {
			code = add_revision(ctl, needs, i->key, &history->revisions.rows[j]);
			left -= !history->revisions.rows[j].relocated;
		}
	}
	return code;
}

/* Podman puts `localhost/` before the name of an image that was built on the machine. */
static bool is_tag(const char *tag, const char *name)
{
	_cleanup_free_ char *repository = NULL, *version = NULL;
	const char *colon = strrchr(tag, ':');

	image_split(name, &repository, &version);
	return colon && streq(colon + 1, version) &&
	       (image_same_repository(tag, name) ||
		(str_starts(tag, "localhost/") &&
		 image_same_repository(tag + strlen("localhost/"), name)));
}

static bool is_image(const struct stored_image *image, const char *name)
{
	if (image_is_id(name))
		return streq(image->id, name) || strv_contains(image->aliases, name);
	for (char **tag = image->tags; tag && *tag; tag++)
		if (is_tag(*tag, name))
			return true;
	return false;
}

char **needs_revisions(const struct needs *needs, const struct stored_image *image)
{
	char **names = NULL;

	for (size_t i = 0; i < needs->images.count; i++)
		if (is_image(image, needs->images.items[i].key))
			strv_push_unique(&names, xstrdup(needs->images.items[i].value));
	return names;
}

/* Whether a revision has run the image on `machine`, or anywhere if that is NULL. */
static bool has_run(const struct needs *needs, const char *machine,
		    const struct stored_image *image)
{
	for (size_t i = 0; i <= strv_count(image->aliases); i++) {
		const char *id = i ? image->aliases[i - 1] : image->id;
		_cleanup_free_ char *key = machine ? xasprintf("%s/%s", machine, id) : xstrdup(id);

		if (map_get(&needs->committed, key))
			return true;
	}
	return false;
}

enum image_state needs_state(const struct needs *needs, const char *machine,
			     const struct stored_image *image)
{
	_cleanup_(strv_freep) char **revisions = needs_revisions(needs, image);

	if (revisions)
		return IMAGE_NEEDED;
	if (image->idle_s == USAGE_UNKNOWN && !has_run(needs, machine, image))
		return IMAGE_FOREIGN;
	if (image->used)
		return IMAGE_USED;
	return image->idle_s < NEW_S && !has_run(needs, NULL, image) ? IMAGE_NEW : IMAGE_UNUSED;
}

static void history_free(void *value)
{
	struct history *history = value;

	revision_list_clear(&history->revisions);
	map_clear(&history->last, free);
	open_deploy_free(history->open);
	free(history);
}

void needs_clear(struct needs *needs)
{
	map_clear(&needs->namespaces, history_free);
	map_clear(&needs->committed, NULL);
	pairs_free(&needs->images);
}

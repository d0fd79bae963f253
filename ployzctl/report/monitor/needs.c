/* Finds the images that the last revisions of all namespaces need. */
#include "lib/model/rules/image-needs.h"
#include "ployzctl/report/inspect/past.h"
#include "ployzctl/report/monitor/monitor.h"

struct history {
	struct revision_list revisions;
	/* Image id → last revision that has it. A recovery of the store may have lost a manifest.
	 */
	struct map last;
	struct head *head; /* the last one */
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
	head_free(history->head);
	history->head = codec_copy(&head_schema, head);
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

/* Lists the copies of volumes if a namespace has some, or may be removed. Returns 0 or an exit
 * code. */
static int read_copies(struct ployzctl *ctl, struct needs *needs, struct cluster_copies *ret)
{
	bool any = false;

	answers_clear(&needs->listings);
	for (struct map_item *i = NULL; (i = map_next(&needs->namespaces, i));) {
		const struct head *head = ((const struct history *)i->value)->head;

		any |= head->n_volumes || namespace_is_removed(head, ret);
	}
	if (any &&
	    await_machines(ctl, SUBJECT_COPY_LIST, needs->machines,
			   &(struct volume_list){ .ns = NULL }, REQUEST_USEC, &needs->listings) < 0)
		return await_report(ctl, NULL);
	for (size_t i = 0; i < needs->listings.count; i++)
		*array_add(ret->items, ret->count) =
			(struct machine_copies){ needs->listings.items[i].machine,
						 needs->listings.items[i].value };
	return 0;
}

/* Adds the revisions of the snapshots and standbys on the machines that answer. */
static int add_copied(struct ployzctl *ctl, struct needs *needs, const struct head *head,
		      const struct cluster_copies *copies)
{
	_cleanup_(image_needs_freep) struct image_needs *own = codec_new(&image_needs_schema);
	_cleanup_(need_walk_clear) struct need_walk walk = { .head = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int64_t sequence = 0;

	need_walk_begin(&walk, head, copies, own);
	walk.left = 0;
	walk.needs_all = false;
	while ((sequence = need_walk_next(&walk))) {
		_cleanup_(image_needs_freep) struct image_needs *found =
			codec_new(&image_needs_schema);
		_cleanup_(release_freep) struct release *release = NULL;
		_cleanup_free_ char *name =
			xasprintf("%s@%lld", head->ns, (long long)walk.rows[walk.at].revision);

		if (await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)sequence, &release_schema,
				&release, &failure) < 0)
			return await_report(ctl, &failure);
		need_walk_take(&walk, release, found);
		for (char **image = found->current; image && *image; image++)
			pairs_add(&needs->images, *image, name);
	}
	return 0;
}

/* An open rollback may need any revision. */
static int add_namespace(struct ployzctl *ctl, struct needs *needs, const struct history *history)
{
	const struct open_deploy *open = history->head->open;
	int64_t left = open && operation_has(open->verb, TRAIT_GOES_BACK) ? INT64_MAX : needs->keep;
	int code = 0;

	for (size_t i = history->revisions.count; !code && left > 0 && i-- > 0;) {
		code = add_revision(ctl, needs, history->head->ns, &history->revisions.rows[i]);
		left -= image_revision_counts(history->revisions.rows[i].verb);
	}
	return code;
}

int needs_update(struct ployzctl *ctl, struct needs *needs)
{
	const uint64_t before = needs->sequence;
	struct cluster_copies copies = { NULL, 0 };
	int code = past_read(ctl, &needs->sequence, on_head, needs);

	if (code || needs->sequence == before)
		return code;
	pairs_free(&needs->images);
	needs->images = (struct pairs){ 0 };
	code = read_copies(ctl, needs, &copies);
	for (struct map_item *i = NULL; !code && (i = map_next(&needs->namespaces, i));) {
		const struct history *history = i->value;

		if (!namespace_is_removed(history->head, &copies))
			code = add_namespace(ctl, needs, history)
				       ?: add_copied(ctl, needs, history->head, &copies);
	}
	free(copies.items);
	return code;
}

char **needs_revisions(const struct needs *needs, const struct stored_image *image)
{
	char **names = NULL;

	for (size_t i = 0; i < needs->images.count; i++)
		if (image_has_name(image, needs->images.items[i].key))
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
	return image->idle_s < image_wait_s() && !has_run(needs, NULL, image) ? IMAGE_NEW
									      : IMAGE_UNUSED;
}

static void history_free(void *value)
{
	struct history *history = value;

	revision_list_clear(&history->revisions);
	map_clear(&history->last, free);
	head_free(history->head);
	free(history);
}

void needs_clear(struct needs *needs)
{
	map_clear(&needs->namespaces, history_free);
	map_clear(&needs->committed, NULL);
	answers_clear(&needs->listings);
	strv_free(needs->machines);
	pairs_free(&needs->images);
}

/* Decides which images the revisions and the copies of a namespace need (pure decision). */
#include "lib/model/rules/image-needs.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/namespace/image.h"
#include "lib/model/namespace/operations.h"
#include "lib/model/namespace/timeline.h"

#define WAIT_S 3600
#define LOCALHOST "localhost/"

int64_t image_wait_s(void)
{
	const char *text = getenv("PLOYZ_IMAGE_WAIT");
	uint64_t usec = 0;

	return text && duration_parse(text, &usec) == 0 ? (int64_t)(usec / 1000000) : WAIT_S;
}

/* Podman puts `localhost/` before the name of an image that was built on the machine. */
static bool is_tag(const char *tag, const char *name)
{
	_cleanup_free_ char *repository = NULL, *version = NULL;
	const char *colon = strrchr(tag, ':');

	image_split(name, &repository, &version);
	return colon && streq(colon + 1, version) &&
	       (image_same_repository(tag, name) ||
		(str_starts(tag, LOCALHOST) &&
		 image_same_repository(tag + strlen(LOCALHOST), name)));
}

bool image_has_name(const struct stored_image *image, const char *name)
{
	if (image_is_id(name))
		return streq(image->id, name) || strv_contains(image->aliases, name);
	for (char **tag = image->tags; tag && *tag; tag++)
		if (is_tag(*tag, name))
			return true;
	return false;
}

/* containerd's store lists a digest among the tags. */
bool image_has_only_names(const struct stored_image *image, char *const *names)
{
	for (char **tag = image->tags; tag && *tag; tag++) {
		bool known = strchr(*tag, '@') || image_is_kept_name(*tag);

		for (char *const *name = names; !known && *name; name++)
			known = is_tag(*tag, *name);
		if (!known)
			return false;
	}
	return true;
}

/* --- copies */

static bool has_had_volumes(const struct head *head)
{
	for (size_t i = 0; i < head->n_earlier; i++)
		if (operation_has(head->earlier[i].verb, TRAIT_ONLY_VOLUMES))
			return true;
	return operation_has(head->verb, TRAIT_ONLY_VOLUMES);
}

/* An empty head no longer records where the copies were. */
static bool may_have_copy(const struct head *head, const char *machine)
{
	const struct head_volume *volume = NULL;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		if (streq(volume->machine, machine) || strv_contains(volume->standbys, machine))
			return true;
	return head_is_empty(head) && has_had_volumes(head);
}

bool namespace_is_removed(const struct head *head, const struct cluster_copies *copies)
{
	if (!head_is_empty(head) || head->open || head->down)
		return false;
	for (size_t i = 0; i < copies->count; i++) {
		const struct volume_listed *listed = copies->items[i].listed;

		if (!listed && may_have_copy(head, copies->items[i].machine))
			return false;
		for (size_t j = 0; listed && j < listed->n_copies; j++)
			if (!listed->copies[j].absent && streq(listed->copies[j].ns, head->ns))
				return false;
	}
	return true;
}

/* A timeline has at most three such states, so their images have a bound. */
static void add_migrations(struct need_walk *walk, const struct timeline *timeline)
{
	for (size_t i = 0; streq(timeline->ns, walk->head->ns) && i < timeline->n_moments; i++)
		if (timeline->moments[i].precedes_migration)
			*array_add(walk->copied, walk->n_copied) = timeline->moments[i].revision;
}

static void add_copies(struct need_walk *walk, const struct machine_copies *machine)
{
	const struct volume_listed *listed = machine->listed;

	/* No rollback uses the copies that `ns rm --volumes` has left on a silent machine. */
	if (!listed && !head_is_empty(walk->head) && may_have_copy(walk->head, machine->machine))
		walk->needs_all = true;
	for (size_t i = 0; listed && i < listed->n_copies; i++)
		if (listed->copies[i].capture && streq(listed->copies[i].ns, walk->head->ns))
			*array_add(walk->copied, walk->n_copied) =
				listed->copies[i].capture->revision;
	for (size_t i = 0; listed && i < listed->n_timelines; i++)
		add_migrations(walk, &listed->timelines[i]);
}

/* --- revisions */

/* Adds the revisions that are older than all known ones. */
static void add_rows(struct need_walk *walk, const struct head_revision *oldest_first, size_t count)
{
	for (size_t i = count; i-- > 0;) {
		const struct head_revision *known = &oldest_first[i];

		if (!walk->n_rows || known->revision < walk->rows[walk->n_rows - 1].revision)
			*array_add(walk->rows, walk->n_rows) =
				(struct walked_revision){ known->revision, known->release,
							  operation_is_release(known->verb) };
	}
}

/* Adds the image to `names`, and to its revision if those are asked for. */
static void add_image(const struct need_walk *walk, int64_t revision, const char *image,
		      char ***names, struct image_needs *needs)
{
	_cleanup_free_ char *name = xasprintf("%s@%lld", walk->head->ns, (long long)revision);

	strv_push_unique(names, xstrdup(image));
	if (!walk->keep)
		return;
	if (!needs->n_revisions || !streq(needs->revisions[needs->n_revisions - 1].revision, name))
		array_add(needs->revisions, needs->n_revisions)->revision = steal(name);
	strv_push_unique(&needs->revisions[needs->n_revisions - 1].images, xstrdup(image));
}

void need_walk_begin(struct need_walk *walk, const struct head *head,
		     const struct cluster_copies *copies, int64_t keep, struct image_needs *needs)
{
	const struct head_revision own = head_own_revision(head);

	*walk = (struct need_walk){
		.head = head,
		.keep = keep,
		.left = keep ?: IMAGE_KEEP_REVISIONS,
		.needs_all = head->open && operation_has(head->open->verb, TRAIT_GOES_BACK),
	};
	if (!head->revision || namespace_is_removed(head, copies))
		return;
	for (size_t i = 0; i < head->n_services; i++)
		if (head->services[i].digest)
			add_image(walk, head->revision, head->services[i].digest, &needs->current,
				  needs);
	for (size_t i = 0; i < copies->count; i++)
		add_copies(walk, &copies->items[i]);
	add_rows(walk, &own, 1);
	add_rows(walk, head->earlier, head->n_earlier);
}

/* Whether a copy has a revision from `first` up to, but without, `end`. */
static bool is_copied(const struct need_walk *walk, int64_t first, int64_t end)
{
	for (size_t i = 0; i < walk->n_copied; i++)
		if (walk->copied[i] >= first && walk->copied[i] < end)
			return true;
	return false;
}

/* Returns the revision after the current row. A head omits routine revisions, which have the
 * release of the row before them. */
static int64_t end_of_row(const struct need_walk *walk)
{
	return walk->at ? walk->rows[walk->at - 1].revision : INT64_MAX;
}

static bool is_needed(const struct need_walk *walk)
{
	return walk->left > 0 || walk->needs_all ||
	       is_copied(walk, walk->rows[walk->at].revision, end_of_row(walk));
}

static void pass_row(struct need_walk *walk)
{
	walk->left -= walk->rows[walk->at++].counts;
}

/* The release of the last known row names the revisions before it. */
int64_t need_walk_next(struct need_walk *walk)
{
	for (; walk->at < walk->n_rows; pass_row(walk)) {
		const struct walked_revision *row = &walk->rows[walk->at];
		const bool leads_on =
			walk->at + 1 == walk->n_rows && is_copied(walk, 1, row->revision);

		if (row->release && (leads_on || is_needed(walk)))
			return row->release;
	}
	return 0;
}

static void add_images(const struct need_walk *walk, const struct release *release, char ***names,
		       struct image_needs *needs)
{
	const int64_t revision = walk->rows[walk->at].revision;

	for (size_t i = 0; i < release->digests.count; i++)
		add_image(walk, revision, release->digests.items[i].value, names, needs);
	for (size_t i = 0; release->manifest && i < release->manifest->n_services; i++)
		add_image(walk, revision, release->manifest->services[i].image, names, needs);
}

void need_walk_take(struct need_walk *walk, const struct release *release,
		    struct image_needs *needs)
{
	if (release_is_of(release, walk->head->ns, walk->rows[walk->at].revision)) {
		/* A move repeats the release of an earlier revision, which may have no row. */
		const bool copied = is_copied(walk, release->revision, end_of_row(walk));

		if (copied || walk->left == (walk->keep ?: IMAGE_KEEP_REVISIONS))
			add_images(walk, release, &needs->current, needs);
		else if (is_needed(walk))
			add_images(walk, release, &needs->earlier, needs);
		/* A row without a release ends the range of the one before it. */
		if (release->revision < walk->rows[walk->n_rows - 1].revision)
			*array_add(walk->rows, walk->n_rows) =
				(struct walked_revision){ .revision = release->revision };
		add_rows(walk, release->earlier, release->n_earlier);
	}
	pass_row(walk);
}

void need_walk_clear(struct need_walk *walk)
{
	free(walk->rows);
	free(walk->copied);
	*walk = (struct need_walk){ .head = NULL };
}

/* Chooses the old images, those of them that exceed their budget, and the images that have agentd's
 * own name (pure decision). */
#include "agentd/image/old-images.h"

#include "lib/model/rules/image-needs.h"
#include "lib/model/namespace/image.h"

#define PERCENT 100

int image_budget_parse(const char *text, struct image_budget *ret)
{
	const size_t length = strlen(text);
	_cleanup_free_ char *number = xstrndup(text, length ? length - 1 : 0);

	*ret = (struct image_budget){ .off = !strcasecmp(text, "off"), .percent = -1 };
	if (ret->off)
		return 0;
	if (length && text[length - 1] == '%')
		return int_parse(number, 0, PERCENT, &ret->percent) < 0 ? -EINVAL : 0;
	/* A bare 10 is more likely a percentage than 10 bytes. */
	if (strspn(text, "0123456789") == length && !streq(text, "0"))
		return -EINVAL;
	return size_parse(text, &ret->bytes) < 0 ? -EINVAL : 0;
}

int64_t image_budget_bytes(const struct image_budget *budget, int64_t disk_bytes)
{
	if (budget->percent < 0)
		return (int64_t)MIN2(budget->bytes, (uint64_t)INT64_MAX);
	return disk_bytes / PERCENT * budget->percent;
}

/* --- which images are old */

bool old_is_candidate(const struct stored_image *image)
{
	return image->idle_s != USAGE_UNKNOWN && !image->used;
}

static bool is_among(const struct stored_image *image, char *const *names)
{
	for (; names && *names; names++)
		if (image_has_name(image, *names))
			return true;
	return false;
}

static bool awaits_deploy(const struct old_input *input, const struct stored_image *image)
{
	return image->idle_s != USAGE_UNKNOWN && image->idle_s < input->wait_s &&
	       !map_get(input->committed, image->id);
}

/* Whether `image prune --keep 1` deletes the image. */
static bool is_prunable(const struct old_input *input, const struct stored_image *image)
{
	return old_is_candidate(image) && !awaits_deploy(input, image) &&
	       !is_among(image, input->needs->current);
}

static int last_used_first(const void *a, const void *b)
{
	const struct stored_image *x = ((const struct old_image *)a)->image;
	const struct stored_image *y = ((const struct old_image *)b)->image;

	if (x->idle_s != y->idle_s)
		return x->idle_s < y->idle_s ? -1 : 1;
	if (x->built_s != y->built_s)
		return x->built_s > y->built_s ? -1 : 1;
	return strcmp(x->id, y->id);
}

/* --- their sizes */

/* Returns the size of the lowest layers, which another image has too, or -1 if it is not known.
 * Podman omits the prefix of the ids. */
static int64_t shared_bytes(const struct old_input *input, const struct stored_image *image)
{
	const json_t *item = NULL;
	size_t i = 0;

	json_array_foreach (json_object_get(input->usage, "Images"), i, item) {
		const char *id = json_string_value(json_object_get(item, "Id"));
		const json_t *shared = json_object_get(item, "SharedSize");

		if ((streq(id, image->id) || streq(id, image->id + strlen("sha256:"))) &&
		    json_is_integer(shared))
			return MIN2((int64_t)json_integer_value(shared), image->bytes);
	}
	return -1;
}

/* The engine reports only the size of the shared layers, so equal sizes are taken for the same
 * layers. Returns true if the size is new in `bases`. */
static bool add_base(struct map *bases, int64_t bytes)
{
	_cleanup_free_ char *key = xasprintf("%lld", (long long)bytes);

	return !map_put(bases, key, bases);
}

/* Layers that only old images share count once. `bases` has those of the images that stay. */
static void apply_budget(const struct old_input *input, struct map *bases,
			 struct old_choice *choice)
{
	int64_t sum = 0;

	for (size_t i = 0; i < choice->totals.count; i++) {
		struct old_image *old = &choice->items[i];
		const int64_t shared = shared_bytes(input, old->image);

		if (shared >= 0)
			old->own_bytes = old->image->bytes - shared;
		sum += shared >= 0 && !add_base(bases, shared) ? old->own_bytes : old->image->bytes;
		choice->totals.bytes += old->own_bytes;
		if (sum <= input->budget_bytes && input->budget_bytes)
			choice->n_within++;
	}
}

struct old_choice old_choose(const struct old_input *input)
{
	_cleanup_(map_clear_borrowed) struct map bases = MAP_INIT;
	struct old_choice choice = { .items = NULL };
	struct old_totals *totals = &choice.totals;

	for (size_t i = 0; i < input->list->n_images; i++) {
		const struct stored_image *image = &input->list->images[i];
		const bool prunable = is_prunable(input, image);
		const bool unneeded = prunable && !is_among(image, input->needs->earlier);

		totals->prunable |= prunable;
		if (unneeded && image->brought) {
			array_add(choice.items, totals->count)->image = image;
			continue;
		}
		add_base(&bases, shared_bytes(input, image));
		totals->n_left += unneeded;
		totals->left_bytes += unneeded ? image->bytes : 0;
	}
	if (totals->count)
		qsort(choice.items, totals->count, sizeof(*choice.items), last_used_first);
	apply_budget(input, &bases, &choice);
	return choice;
}

/* --- agentd's own name */

char *old_own_name(const char *id)
{
	return xasprintf(IMAGE_KEPT ":%.*s", IMAGE_BUILT_DIGITS, id + strlen("sha256:"));
}

const char *old_own_name_of(const struct stored_image *image)
{
	for (char **tag = image->tags; tag && *tag; tag++)
		if (str_starts(*tag, IMAGE_KEPT ":"))
			return *tag;
	return NULL;
}

bool old_may_need_step(const struct stored_image *image)
{
	return old_own_name_of(image) ? !image->used : image->idle_s != USAGE_UNKNOWN;
}

/* A tag does not count, because it may mean a build that no revision has run. */
static bool has_id_among(const struct stored_image *image, char *const *names)
{
	for (; names && *names; names++)
		if (image_is_id(*names) && image_has_name(image, *names))
			return true;
	return false;
}

enum name_step old_name_step(const struct old_input *input, const struct stored_image *image)
{
	const bool needed = has_id_among(image, input->needs->current) ||
			    has_id_among(image, input->needs->earlier);

	if (!old_own_name_of(image))
		return needed ? NAME_GIVE : NAME_STAYS;
	return needed || awaits_deploy(input, image) ? NAME_STAYS : NAME_RELEASE;
}

/* Arranges the mounts and files of a service by their paths (pure). */
#include "lib/model/manifest/targets.h"

#include "lib/base/str.h"
#include "lib/model/manifest/path.h"

static void add(struct target_list *list, const char *text, const struct setting *file,
		size_t index)
{
	if (text && !file_path_error(text))
		*array_add(list->items, list->count) =
			(struct target){ text, path_normalize(text), file, index, NULL, NULL };
}

/* Puts each directory immediately before the paths below it. */
static int compare(const void *a, const void *b)
{
	const struct target *x = a, *y = b;
	int order = strcmp(x->path, y->path) ?: !!x->file - !!y->file;

	return order ?: (x->index > y->index) - (x->index < y->index);
}

struct target_list targets_of(const struct service *service)
{
	struct target_list list = { NULL, 0 };

	for (size_t i = 0; i < service->n_mounts; i++)
		add(&list, service->mounts[i].target, NULL, i);
	for (size_t i = 0; i < service->files.count; i++)
		add(&list, service->files.items[i].key, &service->files.items[i], i);
	if (list.count)
		qsort(list.items, list.count, sizeof(*list.items), compare);
	for (size_t i = 1; i < list.count; i++) {
		struct target *target = &list.items[i];
		const struct target *parent = target - 1;

		while (parent && !str_starts(target->path, parent->path))
			parent = parent->parent;
		target->parent = parent;
		if (parent && parent->file && parent->file->directory)
			target->root = parent->root ?: parent;
	}
	return list;
}

void targets_free(struct target_list *targets)
{
	for (size_t i = 0; i < targets->count; i++)
		free(targets->items[i].path);
	free(targets->items);
}

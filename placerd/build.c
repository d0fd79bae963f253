/* Build (pure): finds one image on all machines. Machines can be linked through a third one: one
 * shares the content with it, another the digest in a registry. */
#include "placerd/placerd.h"

const struct image_seen *build_named(const struct placing *placing, const struct host *host)
{
	const struct probe *probe = host ? host->view->probe : NULL;

	for (size_t i = 0; probe && i < probe->n_images; i++)
		if (probe->images[i].digest &&
		    streq(probe->images[i].image, placing->service->image))
			return &probe->images[i];
	return NULL;
}

bool build_has(const struct build *build, const char *key)
{
	return key && map_get(&build->keys, key);
}

const struct image_seen *build_on(const struct placing *placing, const struct build *build,
				  const struct host *host)
{
	return host && build->seen ? build->seen[host - placing->planning->hosts] : NULL;
}

/* The images that were requested for the other services are passed over cheaply. */
static bool concerns(const struct placing *placing, const struct build *build,
		     const struct image_seen *seen)
{
	return streq(seen->image, placing->service->image) || build_has(build, seen->image) ||
	       build_has(build, seen->digest) ||
	       (placing->head && streq(seen->image, placing->head->digest));
}

/* Adds the keys of `seen` if it is the image, or if it is the first. Returns whether it is. */
static bool absorb(const struct placing *placing, struct build *build,
		   const struct image_seen *seen)
{
	_cleanup_(strv_freep) char **keys = image_keys(seen, placing->service->image);
	bool same = keys && !build->keys.count;

	for (char **key = keys; key && *key; key++)
		same |= build_has(build, *key);
	for (char **key = keys; same && *key; key++)
		map_put(&build->keys, *key, build);
	return same;
}

/* A machine may also have the variant for another architecture, which is then the last choice. */
static void search(const struct placing *placing, struct build *build, size_t at)
{
	const struct probe *probe = placing->planning->hosts[at].view->probe;

	for (size_t i = 0; probe && i < probe->n_images; i++) {
		const struct image_seen *seen = &probe->images[i], *before = build->seen[at];

		if (concerns(placing, build, seen) && absorb(placing, build, seen) &&
		    (!before || !arch_runs(probe->arch, before->arch)))
			build->seen[at] = seen;
	}
}

void build_find(const struct placing *placing, const struct image_seen *from, struct build *ret)
{
	const struct head_service *head = placing->head;
	const struct image_seen committed = { .digest = head ? head->digest : NULL,
					      .reference = head ? head->reference : NULL };
	size_t n_hosts = placing->planning->n_hosts, known;

	*ret = (struct build){ .seen = xcalloc(n_hosts + 1, sizeof(const struct image_seen *)) };
	if (!absorb(placing, ret, from))
		return;
	do {
		known = ret->keys.count;
		absorb(placing, ret, &committed);
		for (size_t i = 0; i < n_hosts; i++)
			search(placing, ret, i);
	} while (ret->keys.count > known);
}

void build_clear(struct build *build)
{
	map_clear(&build->keys, NULL);
	free(steal(build->seen));
}

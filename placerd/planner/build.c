/* Build (pure): finds one image on all machines. Machines can be linked through a third one: one
 * shares the content with it, another the digest in a registry. */
#include "placerd/planner/planner.h"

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

static size_t *mark_of(struct planning *planning, const char *key)
{
	size_t *mark = map_get(&planning->image_marks, key);

	if (!mark) {
		mark = xcalloc(1, sizeof(*mark));
		map_put(&planning->image_marks, key, mark);
	}
	return mark;
}

static void mark(struct planning *planning, const char *key)
{
	if (key)
		*mark_of(planning, key) = planning->searches;
}

/* Machines often list the same images, and comparing two names costs less than a lookup. */
static void marks_make(struct planning *planning, struct host *host)
{
	const struct probe *probe = host->view->probe;
	const struct host *last = host > planning->hosts && host[-1].marks ? host - 1 : NULL;

	host->marks = xcalloc(2 * probe->n_images, sizeof(*host->marks));
	for (size_t i = 0; i < probe->n_images; i++) {
		if (last && i < last->view->probe->n_images &&
		    streq(last->view->probe->images[i].image, probe->images[i].image) &&
		    streq(last->view->probe->images[i].digest, probe->images[i].digest)) {
			host->marks[2 * i] = last->marks[2 * i];
			host->marks[2 * i + 1] = last->marks[2 * i + 1];
			continue;
		}
		host->marks[2 * i] = mark_of(planning, probe->images[i].image ?: "");
		host->marks[2 * i + 1] = mark_of(planning, probe->images[i].digest ?: "");
	}
}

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
		if (!map_put(&build->keys, *key, build))
			mark(placing->planning, *key);
	return same;
}

/* A machine may also have the variant for another architecture, which is then the last choice. */
static void search(const struct placing *placing, struct build *build, size_t at)
{
	struct planning *planning = placing->planning;
	struct host *host = &planning->hosts[at];
	const struct probe *probe = host->view->probe;

	if (probe && !host->marks)
		marks_make(planning, host);
	for (size_t i = 0; probe && i < probe->n_images; i++) {
		const struct image_seen *seen = &probe->images[i], *before = build->seen[at];

		/* The images of the other services are passed over without reading a string. */
		if (*host->marks[2 * i] != planning->searches &&
		    *host->marks[2 * i + 1] != planning->searches)
			continue;
		if (seen != before && concerns(placing, build, seen) &&
		    absorb(placing, build, seen) &&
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
	placing->planning->searches++;
	mark(placing->planning, placing->service->image);
	mark(placing->planning, committed.digest);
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

/* --- where the chosen image is available */

const struct image_seen *seen_on(const struct placing *placing, const struct host *host)
{
	return build_on(placing, &placing->build, host);
}

/* agentd gives an image the name only if its source has it under that name. */
const struct image_seen *build_as_source(const struct placing *placing, const struct host *host)
{
	const struct image_seen *seen = seen_on(placing, host), *named = build_named(placing, host);

	return seen && named && streq(seen->digest, named->digest) ? named : seen;
}

/* An older agentd does not report the image's architecture; that of its machine is assumed. */
static bool runs_on(const struct placing *placing, const struct host *from, const struct host *to)
{
	const struct image_seen *seen = seen_on(placing, from);

	return seen && to->view->probe &&
	       arch_runs(to->view->probe->arch, seen->arch ? seen->arch : from->view->probe->arch);
}

const char *host_digest(const struct host *host, const struct placing *placing)
{
	return runs_on(placing, host, host) ? placing->digest : NULL;
}

const struct host *image_source(const struct placing *placing, const struct host *host)
{
	if (placing->source && runs_on(placing, placing->source, host))
		return placing->source;
	for (size_t i = 0; i < placing->planning->n_hosts; i++)
		if (runs_on(placing, &placing->planning->hosts[i], host))
			return &placing->planning->hosts[i];
	return NULL;
}

bool image_may_pull(const struct placing *placing, const struct host *host)
{
	const char *arch = arch_name(host->view->probe->arch);

	for (size_t i = 0; arch && i < placing->planning->n_hosts; i++) {
		const struct image_seen *seen = seen_on(placing, &placing->planning->hosts[i]);

		if (seen && seen->reference && seen->platforms &&
		    streq(seen->reference, placing->reference))
			return strv_contains(seen->platforms, arch);
	}
	return placing->reference;
}

const char *image_source_name(const struct placing *placing)
{
	return seen_on(placing, placing->source)->image;
}

bool image_is_lost(const struct placing *placing)
{
	return placing->pinned && !placing->source && !placing->reference &&
	       placing->planning->input->relocation;
}

/* Lists the engine's images with their layers: the preferred ones first, and otherwise the newest.
 *
 * The layers of an id never change, so `known_layers` keeps them for as long as the engine lists
 * the image. */
#include "agentd/image/bases.h"

#include "agentd/agentd.h"
#include "agentd/image/oci.h"
#include "lib/model/transfer/layers.h"

#define SEARCH_USEC (2 * 1000000ULL) /* an operator waits for the answer */

struct bases {
	struct agentd *agentd;
	struct engine *engine;
	struct bases_filter filter;
	uint64_t end_usec; /* boot-time clock */
	loop_fn done;
	void *userdata;
	struct engine_request *request;
	char **used; /* the images of the namespace's containers */
	struct base *items;
	size_t count, inspected;
};

static void free_layers(void *layers)
{
	strv_free(layers);
}

void bases_forget(struct agentd *agentd)
{
	map_clear(&agentd->known_layers, free_layers);
}

/* Forgets the layers of the images that the engine's list lacks. */
static void keep_listed(struct agentd *agentd, const json_t *images)
{
	struct map kept = MAP_INIT;

	for (size_t i = 0; i < json_array_size(images); i++) {
		const char *id =
			json_string_value(json_object_get(json_array_get(images, i), "Id"));
		char **layers = id ? map_remove(&agentd->known_layers, id) : NULL;

		if (layers)
			map_put(&kept, id, layers);
	}
	bases_forget(agentd);
	agentd->known_layers = kept;
}

static void inspect_next(struct bases *bases);

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct bases *bases = userdata;
	struct base *base = &bases->items[bases->inspected++];
	const json_t *layers = json_object_get(json_object_get(answer->json, "RootFS"), "Layers");

	for (size_t i = 0; i < json_array_size(layers); i++)
		if (json_is_string(json_array_get(layers, i)))
			strv_push(&base->layers,
				  xstrdup(json_string_value(json_array_get(layers, i))));
	if (base->layers)
		strv_free(map_put(&bases->agentd->known_layers, base->id, strv_copy(base->layers)));
	inspect_next(bases);
}

static void inspect_next(struct bases *bases)
{
	const size_t limit = MIN2(bases->count, (size_t)COPY_IMAGES_MAX);
	_cleanup_free_ char *path = NULL;

	bases->request = NULL;
	while (bases->inspected < limit && bases->items[bases->inspected].layers)
		bases->inspected++;
	if (bases->inspected == limit || boot_now_usec() > bases->end_usec) {
		bases->done(bases->userdata);
		return;
	}
	path = xasprintf("/images/%s/json", bases->items[bases->inspected].id);
	engine_ask(bases->engine, "GET", path, NULL, ENGINE_INFO_USEC, on_inspected, bases,
		   &bases->request);
}

/* Podman omits the prefix of a container's image id. */
static bool is_of_namespace(const struct bases *bases, const char *id, const json_t *tags)
{
	_cleanup_free_ char *prefix = xasprintf(IMAGE_BUILT "%s/", bases->filter.ns);

	for (size_t i = 0; json_is_string(json_array_get(tags, i)); i++)
		if (str_starts(json_string_value(json_array_get(tags, i)), prefix))
			return true;
	return strv_contains(bases->used, id) || strv_contains(bases->used, id + strlen("sha256:"));
}

static int compare_bases(const void *a, const void *b)
{
	const struct base *x = a, *y = b;

	if (x->is_preferred != y->is_preferred)
		return x->is_preferred ? -1 : 1;
	return (x->built_s < y->built_s) - (x->built_s > y->built_s);
}

static void on_images(const struct engine_answer *answer, void *userdata)
{
	struct bases *bases = userdata;
	const struct bases_filter *filter = &bases->filter;
	struct agentd *agentd = bases->agentd;
	_cleanup_(strv_freep) char **preferred = NULL;

	if (filter->for_upload && bases->engine->containerd)
		preferred = uploaded_ids(agentd->config->daemon.state);
	keep_listed(agentd, answer->json);
	for (size_t i = 0; i < json_array_size(answer->json); i++) {
		const json_t *image = json_array_get(answer->json, i);
		const char *id = json_string_value(json_object_get(image, "Id"));

		if (!id || !layers_digest_valid(id) || (filter->id && !streq(filter->id, id)))
			continue;
		if (filter->ns && !is_of_namespace(bases, id, json_object_get(image, "RepoTags")))
			continue;
		*array_add(bases->items, bases->count) = (struct base){
			.id = xstrdup(id),
			.built_s = json_integer_value(json_object_get(image, "Created")),
			.is_preferred = strv_contains(preferred, id),
			.layers = strv_copy(map_get(&agentd->known_layers, id)),
		};
	}
	if (bases->count)
		qsort(bases->items, bases->count, sizeof(*bases->items), compare_bases);
	bases->end_usec = boot_now_usec() + filter->usec;
	inspect_next(bases);
}

static void ask_images(struct bases *bases)
{
	engine_ask(bases->engine, "GET", "/images/json", NULL, ENGINE_USEC, on_images, bases,
		   &bases->request);
}

/* containerd's store is slow to list its images. */
static void inspect_only(struct bases *bases, const char *id)
{
	*array_add(bases->items, bases->count) = (struct base){ .id = xstrdup(id) };
	bases->end_usec = UINT64_MAX;
	inspect_next(bases);
}

static void on_containers(const struct engine_answer *answer, void *userdata)
{
	struct bases *bases = userdata;

	for (size_t i = 0; i < json_array_size(answer->json); i++) {
		const json_t *container = json_array_get(answer->json, i);
		const json_t *ns =
			json_object_get(json_object_get(container, "Labels"), "ployz.namespace");
		const char *id = json_string_value(json_object_get(container, "ImageID"));

		if (id && streq(json_string_value(ns), bases->filter.ns))
			strv_push_unique(&bases->used, xstrdup(id));
	}
	ask_images(bases);
}

struct bases *bases_new(struct agentd *agentd, const struct bases_filter *filter, loop_fn done,
			void *userdata)
{
	struct bases *bases = xmalloc(sizeof(*bases));

	*bases = (struct bases){ .agentd = agentd,
				 .engine = agentd->engine,
				 .filter = *filter,
				 .done = done,
				 .userdata = userdata };
	if (filter->ns)
		engine_ask(bases->engine, "GET", "/containers/json?all=1", NULL, ENGINE_USEC,
			   on_containers, bases, &bases->request);
	else if (filter->id && layers_digest_valid(filter->id))
		inspect_only(bases, filter->id);
	else
		ask_images(bases);
	return bases;
}

const struct base *bases_best(const struct bases *bases, char *const *layers)
{
	const struct base *best = NULL;
	size_t most = 0;

	for (size_t i = 0; bases && i < bases->inspected; i++) {
		const size_t shared = layers_common(layers, bases->items[i].layers);

		if (shared > most) {
			most = shared;
			best = &bases->items[i];
		}
	}
	return best;
}

void bases_exclude(struct bases *bases, const struct base *base)
{
	strv_free(steal(bases->items[base - bases->items].layers));
}

void bases_free(struct bases *bases)
{
	if (!bases)
		return;
	engine_cancel(bases->request);
	for (size_t i = 0; i < bases->count; i++) {
		free(bases->items[i].id);
		strv_free(bases->items[i].layers);
	}
	free(bases->items);
	strv_free(bases->used);
	free(bases);
}

bool bases_are_implied(const struct engine *engine)
{
	return !engine->podman && !engine->containerd;
}

/* --- the requests */

struct query {
	struct bus_call *call;
	char *const *layers;
	struct bases *bases;
};

static void answer_query(void *userdata)
{
	struct query *query = userdata;
	const struct base *base = bases_best(query->bases, query->layers);
	struct layers_found found = { .arch = query->bases->engine->arch };

	if (base) {
		found.base = base->id;
		found.count = (int64_t)layers_common(query->layers, base->layers);
	}
	bus_call_ok(query->call, &found);
	bases_free(query->bases);
	free(query);
}

void bases_serve(struct bus_call *call, void *request, void *userdata)
{
	struct query *query = xcalloc(1, sizeof(*query));
	struct bases_filter filter = { .usec = SEARCH_USEC, .for_upload = true };

	if (bus_call_subject(call) == SUBJECT_IMAGE_OWN_LAYERS) {
		const struct own_layers_query *own = request;

		filter.ns = own->ns;
		query->layers = own->layers;
	} else {
		query->layers = ((const struct layers_query *)request)->layers;
	}
	query->call = call;
	query->bases = bases_new(userdata, &filter, answer_query, query);
}

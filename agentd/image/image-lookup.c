/* Image lookup: asks the engine for an image by its name, or by an id of the cluster. */
#include "agentd/image/image.h"
#include "agentd/agentd.h"

#define API_MANIFESTS 48 /* from this version, an inspection can list an index's manifests */

struct image_lookup {
	struct agentd *agentd;
	struct engine *engine;
	char *ns;
	char *name;
	char **spellings; /* the names under which the engine is asked, in turn */
	size_t next;
	uint64_t usec;
	struct engine_request *request;
	struct image_seen *seen;
	image_lookup_fn fn;
	void *userdata;
};

void image_lookup_cancel(struct image_lookup *lookup)
{
	if (!lookup)
		return;
	engine_cancel(lookup->request);
	image_seen_free(lookup->seen);
	strv_free(lookup->spellings);
	free(lookup->ns);
	free(lookup->name);
	free(lookup);
}

static void finish(struct image_lookup *lookup, const struct engine_answer *answer)
{
	const struct image_ids *ids = &lookup->agentd->image_ids;

	lookup->request = NULL;
	if (lookup->seen)
		lookup->seen->passed_over = naming_is_passed_over(ids, lookup->ns, lookup->seen) ||
					    naming_is_foreign(ids, lookup->ns, lookup->seen);
	lookup->fn(answer, lookup->seen, lookup->userdata);
	image_lookup_cancel(lookup);
}

static void on_listed(const struct engine_answer *answer, void *userdata)
{
	struct image_lookup *lookup = userdata;
	struct image_seen *seen = lookup->seen;
	const char *digest =
		json_string_value(json_object_get(json_array_get(answer->json, 0), "Digest"));
	const char *index = digest ? image_read_reference(seen, seen->reference, digest) : NULL;

	free(seen->reference);
	seen->reference = xstrdup(index);
	finish(lookup, answer);
}

/* Podman sorts the digests of the index and of the platform's manifest. Only its own list of images
 * shows which of them was pulled. */
static void ask_index(struct image_lookup *lookup)
{
	const char *id = lookup->seen->digest;
	_cleanup_json_ json_t *filters =
		json_pack("{s:[s]}", "id", image_is_id(id) ? strchr(id, ':') + 1 : id);
	_cleanup_free_ char *text = json_text(filters), *escaped = http_escape(text, NULL);
	_cleanup_free_ char *path = xasprintf("/libpod/images/json?filters=%s", escaped);

	engine_ask(lookup->engine, "GET", path, NULL, lookup->usec, on_listed, lookup,
		   &lookup->request);
}

static void ask_next(struct image_lookup *lookup);

/* Of two spellings, the one with the newer build counts. */
static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct image_lookup *lookup = userdata;
	const struct engine *engine = lookup->engine;
	enum image_store store = engine->containerd ? STORE_CONTAINERD : STORE_DOCKER;
	_cleanup_(image_seen_freep) struct image_seen *seen = NULL;

	if (engine->podman)
		store = STORE_PODMAN;
	if (engine_ok(answer) && json_is_string(json_object_get(answer->json, "Id")))
		seen = image_read(answer->json, lookup->name, store);
	if (seen && lookup->ns)
		seen->local_build =
			image_read_is_local_build(answer->json, seen, store, lookup->ns);
	if (!seen && answer->status != 404) {
		image_seen_free(steal(lookup->seen));
		finish(lookup, answer);
		return;
	}
	if (seen && (!lookup->seen || seen->built_ms > lookup->seen->built_ms)) {
		image_seen_free(lookup->seen);
		lookup->seen = steal(seen);
	}
	if (lookup->spellings[lookup->next])
		ask_next(lookup);
	else if (lookup->seen && lookup->seen->reference && engine->podman)
		ask_index(lookup);
	else
		finish(lookup, answer);
}

static void ask_next(struct image_lookup *lookup)
{
	struct engine *engine = lookup->engine;
	_cleanup_free_ char *name = http_escape(lookup->spellings[lookup->next++], "/:@");
	_cleanup_free_ char *path = engine->containerd && engine->api.newest >= API_MANIFESTS
					    ? xasprintf("/v1.%d/images/%s/json?manifests=1",
							MAX2(engine->api.used, API_MANIFESTS), name)
					    : xasprintf("/images/%s/json", name);

	engine_ask(engine, "GET", path, NULL, lookup->usec, on_inspected, lookup, &lookup->request);
}

struct image_lookup *image_lookup(struct agentd *agentd, const char *ns, const char *name,
				  uint64_t usec, image_lookup_fn fn, void *userdata)
{
	struct image_lookup *lookup = xmalloc(sizeof(*lookup));

	*lookup = (struct image_lookup){
		.agentd = agentd,
		.engine = agentd->engine,
		.ns = xstrdup(ns),
		.name = xstrdup(name),
		.spellings = naming_spellings(agentd->engine,
					      image_ids_local(&agentd->image_ids, ns, name)),
		.usec = usec,
		.fn = fn,
		.userdata = userdata,
	};
	ask_next(lookup);
	return lookup;
}

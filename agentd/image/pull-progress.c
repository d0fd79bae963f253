/* Pull progress (pure): reads the lines that the engine prints while it pulls an image. */
#include "agentd/image/image.h"

#define DIGEST "Digest: "

struct pull_layer {
	int64_t done, total;
};

void pull_line(struct pull_layers *layers, const char *line, size_t size)
{
	_cleanup_json_ json_t *json = json_bounded(line, size, 0, NULL);
	const char *id = json_string_value(json_object_get(json, "id"));
	const char *error = json_string_value(json_object_get(json, "error"));
	const char *status = json_string_value(json_object_get(json, "status"));
	const json_t *detail = json_object_get(json, "progressDetail");
	int64_t total = json_integer_value(json_object_get(detail, "total"));
	int64_t done = json_integer_value(json_object_get(detail, "current"));
	struct pull_layer *layer;

	if (error) {
		free(layers->error);
		layers->error = xstrdup(error);
	}
	if (status && str_starts(status, DIGEST) && layers_digest_valid(status + strlen(DIGEST))) {
		free(layers->digest);
		layers->digest = xstrdup(status + strlen(DIGEST));
	}
	if (status && str_starts(status, "Pulling fs layer"))
		layers->brings_layer = true;
	if (status && str_starts(status, "Status: Image is up to date"))
		layers->unchanged = true;
	/* Count only the download; the engine's counter restarts at zero for unpacking. */
	if (!id || total <= 0 || done < 0 || (status && !str_starts(status, "Downloading")))
		return;
	layer = map_get(&layers->map, id);
	if (!layer) {
		layer = xcalloc(1, sizeof(*layer));
		map_put(&layers->map, id, layer);
	}
	layer->total = total;
	layer->done = MIN2(done, total);
}

void pull_sum(const struct pull_layers *layers, int64_t *ret_done, int64_t *ret_total)
{
	*ret_done = *ret_total = 0;
	for (struct map_item *i = NULL; (i = map_next(&layers->map, i));) {
		const struct pull_layer *layer = i->value;

		*ret_done += layer->done;
		*ret_total += layer->total;
	}
}

void pull_clear(struct pull_layers *layers)
{
	map_clear(&layers->map, free);
	free(steal(layers->error));
	free(steal(layers->digest));
	layers->brings_layer = layers->unchanged = false;
}

/* Decodes an entry of facts by its differences from the previous entry (pure). Most entries change
 * few of their instances, and every reader on every machine decodes each entry. */
#include "lib/model/namespace/instance.h"

#include "lib/base/map.h"
#include "lib/base/str.h"

#define LIST_START "\"instances\":["

struct element {
	uint64_t text_hash;
	const struct instance *known; /* NULL: the element must be decoded */
};

struct difference {
	struct element *elements;
	size_t n_elements, n_changed;
	struct strbuf text; /* the entry without the known elements */
};

static void difference_clear(struct difference *difference)
{
	free(difference->elements);
	strbuf_clear(&difference->text);
}

/* Returns the position of the first element, or NULL if agentd would have written the entry
 * differently. */
static const char *find_list(const char *at, const char *end)
{
	const size_t length = strlen(LIST_START);

	for (; (size_t)(end - at) > length && (*at == '{' || *at == ',');
	     at = json_item_end(at + 1, end))
		if (memcmp(at + 1, LIST_START, length) == 0)
			return at + 1 + length;
	return NULL;
}

static const struct instance *find_known(const struct instances *before, uint64_t text_hash)
{
	for (size_t i = 0; before && i < before->n_instances; i++)
		if (before->instances[i].text_hash == text_hash)
			return &before->instances[i];
	return NULL;
}

static bool compare(const char *data, size_t size, const struct instances *before,
		    struct difference *ret)
{
	const char *end = data + size, *at = find_list(data, end), *next;

	if (!at || json_excess(data, size))
		return false;
	strbuf_add(&ret->text, data, (size_t)(at - data));
	for (;; at = next + 1) {
		struct element *element = array_add(ret->elements, ret->n_elements);

		next = json_item_end(at, end);
		element->text_hash = map_hash(at, (size_t)(next - at));
		element->known = find_known(before, element->text_hash);
		if (!element->known) {
			strbuf_puts(&ret->text, ret->n_changed++ ? "," : "");
			strbuf_add(&ret->text, at, (size_t)(next - at));
		}
		if (next == end || *next != ',')
			break;
	}
	strbuf_add(&ret->text, next, (size_t)(end - next));
	return true;
}

/* Puts copies of the known instances between the decoded ones. */
static void merge(struct instances *entry, const struct difference *difference)
{
	_cleanup_free_ struct instance *changed = steal(entry->instances);

	entry->n_instances = 0;
	for (size_t i = 0, taken = 0; i < difference->n_elements; i++) {
		const struct element *element = &difference->elements[i];
		struct instance *instance = array_add(entry->instances, entry->n_instances);

		if (element->known)
			codec_copy_into(&instance_schema, instance, element->known);
		else
			*instance = changed[taken++];
		instance->text_hash = element->text_hash;
	}
}

int instances_parse(const char *data, size_t size, const struct instances *before,
		    struct instances **ret, struct failure *failure)
{
	_cleanup_(difference_clear) struct difference difference = { .text = STRBUF_INIT };
	_cleanup_(instances_freep) struct instances *entry = NULL;

	/* An error must name its position in the whole entry. */
	if (!compare(data, size, before, &difference) ||
	    codec_parse(&instances_schema, difference.text.text, difference.text.size,
			CODEC_LENIENT, (void **)&entry, NULL) < 0 ||
	    entry->n_instances != difference.n_changed)
		return codec_parse(&instances_schema, data, size, CODEC_LENIENT, (void **)ret,
				   failure);
	merge(entry, &difference);
	*ret = steal(entry);
	return 0;
}

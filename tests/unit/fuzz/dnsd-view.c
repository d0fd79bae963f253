/* Fuzzes the reader of the stored view. An accepted view must be complete, and must be unchanged
 * when it is written and read again.
 *
 * covers: dnsd/stored-view.c
 *
 * options: -max_len=400 */
#include "dnsd/dnsd.h"
#include "tests/unit/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_(stored_view_freep) struct stored_view *view = NULL, *same = NULL;
	_cleanup_free_ char *text = NULL;
	size_t length;

	if (stored_view_decode((const char *)data, size, &view) < 0) {
		HOLDS(!view);
		return 0;
	}
	text = stored_view_encode(view, &length);
	HOLDS(stored_view_decode(text, length, &same) == 0);
	HOLDS(same->entries.count == view->entries.count);
	HOLDS(memcmp(&same->applied, &view->applied, sizeof(view->applied)) == 0 &&
	      streq(same->seen, view->seen));
	for (struct map_item *item = NULL; (item = map_next(&view->entries, item));) {
		const struct stored_entry *a = item->value, *b = stored_view_get(same, item->key);

		HOLDS(b && a->size == b->size && memcmp(a->data, b->data, a->size) == 0);
	}
	return 0;
}

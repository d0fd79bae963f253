/* Reads the manifest of each head from PLOYZ_MANIFESTS, for JSON in which format 1 had it. */
#include "ployzctl/core/older.h"

int older_add_manifests(struct ployzctl *ctl, const json_t *heads, bool mirror)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	json_t *head;
	size_t i;

	json_array_foreach (heads, i, head) {
		const struct entry_query query = {
			.domain = mirror ? ctl->local : STORE_DOMAIN,
			.stream = STREAM_MANIFESTS,
			.sequence = (uint64_t)json_integer_value(json_object_get(head, "release")),
		};
		_cleanup_free_ struct stream_entry *entry = NULL;
		_cleanup_json_ json_t *release = NULL;
		const int r = query.sequence ? await_raw_entry(ctl, &query, &entry, &failure) : 0;

		if (r == -EINTR)
			return r;
		if (r < 0) {
			session_refuse(FAILURE_FAILED, "leaving out the field `manifest`",
				       "cannot read the manifests: %s", failure.message);
			break;
		}
		release = entry ? json_bounded(entry->data, entry->size, 0, NULL) : NULL;
		older_manifest(head, release);
	}
	return 0;
}

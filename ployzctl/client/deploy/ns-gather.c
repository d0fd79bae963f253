/* Gathers the state and the history of namespaces, and prints nothing. */
#include "ployzctl/client/deploy/deploy.h"

#define WORKLOAD_USEC (3 * 1000000ULL) /* how long to wait for a machine */

static json_t *head_json(const struct head *head, const struct workload *workload,
			 uint64_t sequence)
{
	json_t *json = codec_encode(&head_schema, head);

	if (workload && head->n_services + head->n_volumes)
		readiness_annotate(workload, head, json);
	if (workload)
		workload_ports_json(workload, head->ns, json);
	json_object_set_new(json, "sequence", json_integer((json_int_t)sequence));
	return json;
}

/* --- the current state */

int ns_gather(struct ployzctl *ctl, const char *ns, struct ns_view *ret, struct failure *failure)
{
	const int r = snapshot_read(ctl, &ret->snapshot, failure);

	if (r < 0)
		return r;
	if (ns && !snapshot_head(ret->snapshot, ns)) {
		namespace_missing(ret->snapshot, ns, failure);
		return -ENOENT;
	}
	ret->workload = (struct workload){
		.ctl = ctl, .snapshot = ret->snapshot, .ns = ns, .wait_usec = WORKLOAD_USEC
	};
	return workload_gather(&ret->workload);
}

/* A removed namespace remains in the log as an empty head. */
bool ns_view_has(const struct ns_view *view, const struct head *head)
{
	if (view->workload.ns)
		return streq(head->ns, view->workload.ns);
	return head->n_services || head->open || head_volume_at(head, 0);
}

json_t *ns_view_json(const struct ns_view *view)
{
	json_t *heads = json_array();

	for (size_t i = 0; i < view->snapshot->n_heads; i++) {
		const struct snapshot_head *at = &view->snapshot->heads[i];

		if (ns_view_has(view, at->head))
			json_array_append_new(heads,
					      head_json(at->head, &view->workload, at->sequence));
	}
	return heads;
}

void ns_view_clear(struct ns_view *view)
{
	workload_clear(&view->workload);
	snapshot_free(view->snapshot);
}

/* --- the history */

/* Returns the last revision whose own entry has been read, or 0. */
static int64_t last_committed(const struct ns_history *history)
{
	for (size_t i = history->count; i-- > 0;)
		if (history->items[i].head)
			return history->items[i].number;
	return 0;
}

static void take_entry(const struct stream_entry *entry, void *target)
{
	struct ns_history *history = target;
	const int64_t last = last_committed(history);
	_cleanup_(head_freep) struct head *head = revision_head(entry);
	struct ns_revision *item = NULL;

	history->kept.undecodable |= !head;
	if (!head)
		return;
	revision_list_add(&history->kept, head);
	for (size_t i = 0; i < head->n_earlier; i++) {
		const struct head_revision *earlier = &head->earlier[i];

		if (earlier->revision > last)
			*array_add(history->items, history->count) =
				(struct ns_revision){ .number = earlier->revision,
						      .verb = xstrdup(earlier->verb),
						      .deploy = xstrdup(earlier->deploy) };
	}
	/* A deploy's opening and closing entries repeat the number of the last committed revision.
	 */
	if (!head->revision || head->revision == last)
		return;
	item = array_add(history->items, history->count);
	*item = (struct ns_revision){ .number = head->revision,
				      .verb = xstrdup(head->verb),
				      .deploy = xstrdup(head->deploy),
				      .sequence = entry->sequence };
	item->head = steal(head);
}

/* Compares the revisions with the namespace's first manifest in the store. */
static int find_dropped(struct ployzctl *ctl, const char *ns, struct ns_history *history)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, ns, NULL);
	const struct entry_query query = { .stream = STREAM_MANIFESTS,
					   .subject = subject,
					   .sequence = 1 };
	const struct revision_list *kept = &history->kept;
	_cleanup_free_ struct stream_entry *oldest = NULL;

	if (await_raw_entry(ctl, &query, &oldest, &history->oldest) == -EINTR)
		return -EINTR;
	for (size_t i = 0; oldest && i < kept->count; i++)
		if (kept->rows[i].release && (uint64_t)kept->rows[i].release < oldest->sequence)
			history->dropped = kept->rows[i].number;
	return 0;
}

int ns_history_gather(struct ployzctl *ctl, const char *ns, struct ns_history *ret,
		      struct failure *failure)
{
	_cleanup_free_ char *filter = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const char *const filters[] = { filter, NULL };
	struct stream_scan scan = { .stream = STREAM_INTENT,
				    .filters = filters,
				    .from = STREAM_FROM_ALL,
				    .take = take_entry,
				    .target = ret };
	const int r = await_scan(ctl, &scan, failure);

	if (r < 0)
		return r;
	if (!ret->kept.exists && ret->kept.undecodable)
		return namespace_undecodable(ns, failure);
	if (!ret->kept.exists) {
		namespace_unknown(ns, failure);
		return -ENOENT;
	}
	return ret->kept.count ? find_dropped(ctl, ns, ret) : 0;
}

json_t *ns_history_json(const struct ns_history *history)
{
	json_t *heads = json_array();

	for (size_t i = 0; i < history->count; i++) {
		const struct ns_revision *item = &history->items[i];

		if (item->head)
			json_array_append_new(heads, head_json(item->head, NULL, item->sequence));
	}
	return heads;
}

void ns_history_clear(struct ns_history *history)
{
	for (size_t i = 0; i < history->count; i++) {
		free(history->items[i].verb);
		free(history->items[i].deploy);
		head_free(history->items[i].head);
	}
	free(history->items);
	revision_list_clear(&history->kept);
	failure_clear(&history->oldest);
}

/* Gathers the state and the history of namespaces, and prints nothing. */
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/diagnosis/records.h"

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

/* Puts the revisions that only releases name before those of the log. */
static void add_oldest(struct ns_history *history)
{
	const struct revision_list *kept = &history->kept;
	const int64_t first = history->count ? history->items[0].number : INT64_MAX;

	for (size_t i = 0; i < kept->count && kept->rows[i].number < first; i++) {
		array_add(history->items, history->count);
		memmove(history->items + i + 1, history->items + i,
			(history->count - i - 1) * sizeof(*history->items));
		history->items[i] = (struct ns_revision){ .number = kept->rows[i].number,
							  .verb = xstrdup(kept->rows[i].verb),
							  .deploy = xstrdup(kept->rows[i].deploy) };
	}
}

static bool is_on_a_machine(const struct answers *answers, const char *id)
{
	for (size_t i = 0; i < answers->count; i++) {
		const struct agent_listed *listed = answers->items[i].value;

		for (size_t j = 0; listed && j < listed->n_images; j++)
			if (listed->images[j].digest && streq(listed->images[j].image, id))
				return true;
	}
	return false;
}

static enum revision_image_state images_of(const struct release *release,
					   const struct answers *answers)
{
	enum revision_image_state images = IMAGES_PRESENT;

	for (size_t i = 0; release && i < release->digests.count; i++) {
		const struct pair *digest = &release->digests.items[i];
		const struct service *service = manifest_service(release->manifest, digest->key);

		if (!service || is_on_a_machine(answers, digest->value))
			continue;
		if (str_starts(service->image, "localhost/") || service->pull == PULL_NEVER ||
		    !(strchr(service->image, '@') || pairs_get(&release->references, digest->key)))
			return IMAGES_GONE;
		images = IMAGES_PULLED;
	}
	return images;
}

/* Asks the machines for the images of all revisions. Returns 0 or -EINTR. */
static int find_images(struct ployzctl *ctl, const char *ns, const struct stored_releases *releases,
		       struct ns_history *history)
{
	_cleanup_(snapshot_freep) struct snapshot *snapshot = NULL;
	_cleanup_(strv_freep) char **ids = NULL, **machines = NULL;
	_cleanup_(answers_clear) struct answers answers = { 0 };
	struct agent_list request = { .command.ns = (char *)ns, .images_of = (char *)ns };

	for (size_t i = 0; i < releases->count; i++)
		for (size_t j = 0; j < releases->items[i].release->digests.count; j++)
			strv_push_unique(
				&ids, xstrdup(releases->items[i].release->digests.items[j].value));
	if (history->count < 2 || !ids || snapshot_read(ctl, &snapshot, &history->oldest) < 0)
		return ctl->ended ? -EINTR : 0;
	machines = snapshot_machines(snapshot);
	request.images = ids;
	if (await_machines(ctl, SUBJECT_AGENT_LIST, machines, &request, WORKLOAD_USEC, &answers) <
	    0)
		return -EINTR;
	for (size_t i = 0; i < answers.count; i++)
		if (!answers.items[i].value)
			strv_push(&history->silent, xstrdup(answers.items[i].machine));
	for (size_t i = 0; i < history->count && strv_count(history->silent) < answers.count; i++) {
		const struct revision_row *row =
			revision_list_find(&history->kept, ns, history->items[i].number, NULL);

		if (row)
			history->items[i].images =
				images_of(stored_release_of(releases, ns, row), &answers);
	}
	return 0;
}

static void take_record(struct ns_revision *item, const struct deploy *record,
			const struct revision_row *row)
{
	struct head head = { .ns = record->ns,
			     .revision = item->number,
			     .deploy = item->deploy,
			     .verb = item->verb,
			     .operator_ = record->operator_,
			     .from = record->from,
			     .why = record->why,
			     .at = (char *)deploy_time(record),
			     .release = row ? row->release : 0 };

	item->head = codec_copy(&head_schema, &head);
	item->sequence = (uint64_t)record->sequence;
	item->is_abridged = true;
}

/* The entries of refreshes push those of the revisions out of the log within hours. */
static int describe_dropped(struct ployzctl *ctl, const char *ns, struct ns_history *history,
			    struct failure *failure)
{
	_cleanup_(records_clear) struct records records = {};
	bool lacks_any = false;
	int r = 0;

	for (size_t i = 0; i < history->count; i++)
		lacks_any |= !history->items[i].head;
	r = lacks_any ? records_read(ctl, ns, nullptr, &records, failure) : 0;
	for (struct ns_revision *item = history->items; item < history->items + history->count;
	     item++)
		for (size_t i = 0; !item->head && i < records.count; i++)
			if (streq(records.items[i]->deploy, item->deploy))
				take_record(item, records.items[i],
					    revision_list_find(&history->kept, ns, item->number,
							       nullptr));
	return r;
}

/* Finds the revisions to which a rollback is still possible. Returns 0 or -EINTR. */
static int find_rollbacks(struct ployzctl *ctl, const char *ns, struct ns_history *history)
{
	_cleanup_(stored_releases_clear) struct stored_releases releases = { NULL, 0 };
	const struct revision_list *kept = &history->kept;

	if (revision_list_extend(ctl, NULL, ns, &history->kept, &releases, &history->oldest) < 0)
		return ctl->ended ? -EINTR : 0;
	add_oldest(history);
	for (size_t i = 0; releases.count && i < kept->count; i++)
		if (kept->rows[i].release && kept->rows[i].release < releases.items[0].sequence)
			history->dropped = kept->rows[i].number;
	return find_images(ctl, ns, &releases, history);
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
	if (!ret->kept.count)
		return 0;
	return find_rollbacks(ctl, ns, ret) ?: describe_dropped(ctl, ns, ret, failure);
}

json_t *ns_history_json(const struct ns_history *history)
{
	json_t *heads = json_array();

	for (size_t i = 0; i < history->count; i++) {
		const struct ns_revision *item = &history->items[i];
		json_t *head = item->head ? head_json(item->head, NULL, item->sequence) : NULL;

		if (item->is_abridged)
			json_object_set_new(head, "abridged", json_true());
		if (head)
			json_array_append_new(heads, head);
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
	strv_free(history->silent);
}

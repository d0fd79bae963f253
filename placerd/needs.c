/* Needs: answers placerd.image.needs for agentd and for `ployzctl image prune`.
 *
 * Both delete what the answer omits, so an entry that cannot be read fails the request. */
#include "placerd/placerd.h"

#include "lib/model/rules/image-needs.h"

struct need_search {
	LIST_ENTRY(need_search) entry;
	struct bus_call *call;
	struct inquiry inquiry; /* owns the snapshot */
	struct cluster_copies copies;
	int64_t keep; /* of the request */
	size_t next;  /* the namespace that follows that of `walk` */
	struct need_walk walk;
	struct bus_request *reading;
	struct image_needs needs;
};

void needs_drop(struct need_search *search)
{
	LIST_REMOVE(search, entry);
	inquiry_clear(&search->inquiry);
	bus_request_cancel(search->reading);
	need_walk_clear(&search->walk);
	snapshot_free(search->inquiry.snapshot);
	free(search->copies.items);
	codec_clear(&image_needs_schema, &search->needs);
	free(search);
}

static void fail(struct need_search *search, const struct failure *failure)
{
	bus_call_fail(search->call, failure);
	needs_drop(search);
}

static void read_next(struct need_search *search);

static void on_release(const struct failure *failure, const struct stream_entry *entry,
		       void *userdata)
{
	struct need_search *search = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;

	search->reading = NULL;
	if (entry && codec_parse(&release_schema, entry->data, entry->size, CODEC_PARTIAL,
				 (void **)&release, &why) < 0)
		failure = &why;
	if (failure) {
		fail(search, failure);
		return;
	}
	need_walk_take(&search->walk, release, &search->needs);
	read_next(search);
}

static void read_next(struct need_search *search)
{
	const struct snapshot *snapshot = search->inquiry.snapshot;
	struct placerd *placerd = search->inquiry.placerd;
	int64_t release = 0;

	while (!(release = need_walk_next(&search->walk)) &&
	       search->next < snapshot->n_namespaces) {
		need_walk_clear(&search->walk);
		need_walk_begin(&search->walk, snapshot->namespaces[search->next++].head,
				&search->copies, search->keep, &search->needs);
	}
	if (release) {
		stream_at(placerd->daemon->bus, STORE_DOMAIN, STREAM_MANIFESTS, (uint64_t)release,
			  MANIFEST_USEC, on_release, search, &search->reading);
		return;
	}
	bus_call_ok(search->call, &search->needs);
	snapshot_retire(placerd, steal(search->inquiry.snapshot));
	needs_drop(search);
}

static void on_copies(void *userdata)
{
	struct need_search *search = userdata;
	const struct snapshot *snapshot = search->inquiry.snapshot;

	for (size_t i = 0; i < snapshot->n_members; i++)
		*array_add(search->copies.items, search->copies.count) =
			(struct machine_copies){ snapshot->members[i].member->id,
						 snapshot->members[i].copies };
	read_next(search);
}

static void on_snapshot(const struct failure *failure, void *userdata)
{
	struct need_search *search = userdata;
	const struct snapshot *snapshot = search->inquiry.snapshot;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (!failure && snapshot->unreadable) {
		failure_set(&why, FAILURE_FAILED, "run `ployzctl doctor`",
			    "the last entry of namespace %s cannot be decoded",
			    snapshot->unreadable[0]);
		failure = &why;
	}
	/* A store that has lost its entries would make every image unneeded. */
	if (!failure &&
	    !snapshot_member(snapshot, search->inquiry.placerd->config->daemon.machine)) {
		failure_set(&why, FAILURE_NOT_READY, "run `ployzctl doctor`",
			    "the store has no record of this machine");
		failure = &why;
	}
	if (failure)
		fail(search, failure);
	else
		inquiry_list_copies(&search->inquiry, &(struct volume_list){ .timelines = true },
				    LISTING_USEC);
}

void needs_start(struct bus_call *call, void *request, void *userdata)
{
	struct placerd *placerd = userdata;
	struct need_search *search = xmalloc(sizeof(*search));

	*search = (struct need_search){
		.call = call,
		.keep = ((const struct image_needs_request *)request)->keep,
		.inquiry = { .placerd = placerd,
			     .done = on_copies,
			     .userdata = search,
			     .unprobed = true,
			     .deadline = bus_call_deadline(call) },
	};
	LIST_INSERT_HEAD(&placerd->searches, search, entry);
	search->inquiry.snapshot =
		snapshot_read(placerd, &(struct snapshot_scope){ .ns = NULL }, on_snapshot, search);
}

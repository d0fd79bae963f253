/* Serves store.manifest, by which a key that the bus keeps from PLOYZ_MANIFESTS reads an entry. */
#include "lib/bus/scope.h"
#include "lib/model/namespace/outline.h"
#include "meshd/meshd.h"

constexpr uint64_t READ_USEC = 4 * 1000000ULL;

struct manifest_read {
	LIST_ENTRY(manifest_read) link;
	struct bus_call *call;
	struct bus_request *request;
};

static void read_free(struct manifest_read *read)
{
	LIST_REMOVE(read, link);
	free(read);
}

static void on_entry(const struct failure *failure, const struct stream_entry *entry,
		     void *userdata)
{
	struct bus_call *call = ((struct manifest_read *)userdata)->call;
	_cleanup_(manifest_entry_freep) struct manifest_entry *answer =
		codec_new(&manifest_entry_schema);

	read_free(userdata);
	if (failure) {
		bus_call_fail(call, failure);
		return;
	}
	if (entry) {
		answer->subject = xstrdup(entry->subject);
		answer->sequence = (int64_t)entry->sequence;
		answer->text = scope_release_text(bus_call_signer(call)->record, entry->subject,
						  entry->data, entry->size);
	}
	bus_call_ok(call, answer);
}

void manifests_serve(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	const struct manifest_query *query = request;
	const char *domain = query->mirror ? meshd->machine : STORE_DOMAIN;
	_cleanup_free_ char *subject =
		query->ns ? subject_make(SUBJECT_MANIFEST, query->ns, nullptr) : nullptr;
	struct manifest_read *read = xcalloc(1, sizeof(*read));

	read->call = call;
	LIST_INSERT_HEAD(&meshd->manifest_reads, read, link);
	if (subject)
		stream_next(meshd->bus, domain, STREAM_MANIFESTS, subject,
			    (uint64_t)query->sequence, READ_USEC, on_entry, read, &read->request);
	else
		stream_at(meshd->bus, domain, STREAM_MANIFESTS, (uint64_t)query->sequence,
			  READ_USEC, on_entry, read, &read->request);
}

void manifests_free(struct meshd *meshd)
{
	for (struct manifest_read *read; (read = LIST_FIRST(&meshd->manifest_reads));) {
		bus_request_cancel(read->request);
		bus_call_drop(read->call);
		read_free(read);
	}
}

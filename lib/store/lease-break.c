/* Breaks a held lease at an operator's request.
 *
 * The epoch is preserved, so the next holder gets a higher epoch, and the entry that opens its
 * deploy fences the former holder. */
#include "lib/base/loop.h"
#include "lib/base/str.h"
#include "lib/model/namespace/namespace.h"
#include "lib/store/bucket.h"
#include "lib/bus/head-decode.h"
#include "lib/store/lease.h"

struct lease_breaking {
	struct bus *bus;
	char *key, *operator_;
	struct lease *lease; /* the value to write */
	uint64_t revision;   /* revision of the value that is replaced */
	uint64_t give_up_usec;
	struct bus_request *reading;
	struct cas *write;
	struct timer *repeat;
	struct failure last; /* why the last attempt failed */
	lease_broken_fn fn;
	void *userdata;
};

static void repeat(struct lease_breaking *breaking, const struct failure *why)
{
	failure_copy(&breaking->last, why);
	timer_arm(breaking->repeat, CAS_REPEAT_USEC);
}

static void on_written(enum cas_outcome outcome, uint64_t revision, const struct failure *failure,
		       void *userdata)
{
	struct lease_breaking *breaking = userdata;

	cas_free(steal(breaking->write));
	switch (outcome) {
	case CAS_DONE:
	case CAS_SUPERSEDED:
		breaking->fn(NULL, breaking->lease, revision, breaking->userdata);
		return;
	case CAS_CONFLICT:
		/* The holder has renewed the lease since it was read. */
		repeat(breaking, failure);
		return;
	case CAS_REFUSED:
	case CAS_UNKNOWN:
		breaking->fn(failure, NULL, 0, breaking->userdata);
		return;
	}
}

static void write_free(struct lease_breaking *breaking)
{
	struct lease *lease = breaking->lease;
	_cleanup_free_ char *text = NULL;
	struct cas_options options = {
		.bucket = BUCKET_LEASES,
		.key = breaking->key,
		.expected = breaking->revision,
		.deadline_usec = breaking->give_up_usec,
	};

	lease->state = LEASE_FREE;
	free(lease->ns);
	lease->ns = xstrdup(breaking->key);
	free(lease->operator_);
	lease->operator_ = xstrdup(breaking->operator_);
	free(lease->verb);
	lease->verb = xstrdup("break");
	free(lease->since);
	lease->since = time_format(time_now_usec());
	free(lease->nonce);
	lease->nonce = id_new();
	text = codec_print(&lease_schema, lease);
	options.text = text;
	options.nonce = lease->nonce;
	breaking->write = cas_append(breaking->bus, &options, on_written, NULL, breaking);
}

/* A value that cannot be decoded has no epoch to preserve, so the epoch is derived from the
 * namespace's head. */
static void on_head(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct lease_breaking *breaking = userdata;
	_cleanup_(head_freep) struct head *head = NULL;

	breaking->reading = NULL;
	if (failure) {
		repeat(breaking, failure);
		return;
	}
	/* A head that cannot be decoded makes the next deploy fail, regardless of the lease's
	 * epoch. */
	if (entry && head_decode(entry->subject, entry->data, entry->size, &head, NULL) == 0)
		breaking->lease->epoch = MAX2(head->epoch, head->open ? head->open->epoch : 0) + 1;
	write_free(breaking);
}

static void read_head(struct lease_breaking *breaking)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, breaking->key, NULL);

	stream_last(breaking->bus, STORE_DOMAIN, STREAM_INTENT, subject, CAS_STORE_USEC, on_head,
		    breaking, &breaking->reading);
}

static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct lease_breaking *breaking = userdata;
	_cleanup_(failure_clear) struct failure none = FAILURE_INIT;
	void *lease = NULL;

	breaking->reading = NULL;
	if (failure) {
		repeat(breaking, failure);
		return;
	}
	if (!entry) {
		failure_set(&none, FAILURE_NOT_FOUND, "run `ployzctl lease ls` to list the leases",
			    "cannot break the lease of namespace %s: it has never had one",
			    breaking->key);
		breaking->fn(&none, NULL, 0, breaking->userdata);
		return;
	}
	lease_free(steal(breaking->lease));
	breaking->revision = entry->sequence;
	if (codec_parse(&lease_schema, entry->data, entry->size, CODEC_LENIENT, &lease, NULL) < 0) {
		breaking->lease = codec_new(&lease_schema);
		read_head(breaking);
		return;
	}
	breaking->lease = lease;
	if (breaking->lease->state == LEASE_FREE)
		breaking->fn(NULL, breaking->lease, entry->sequence, breaking->userdata);
	else
		write_free(breaking);
}

static void read_lease(void *userdata)
{
	struct lease_breaking *breaking = userdata;
	_cleanup_(failure_clear) struct failure last = FAILURE_INIT;

	if (boot_now_usec() >= breaking->give_up_usec) {
		failure_move(&last, &breaking->last);
		breaking->fn(&last, NULL, 0, breaking->userdata);
		return;
	}
	bucket_get(breaking->bus, BUCKET_LEASES, breaking->key, CAS_STORE_USEC, on_read, breaking,
		   &breaking->reading);
}

struct lease_breaking *lease_break(struct bus *bus, const char *key, const char *operator_,
				   lease_broken_fn fn, void *userdata)
{
	struct lease_breaking *breaking = xcalloc(1, sizeof(*breaking));

	breaking->bus = bus;
	breaking->key = xstrdup(key);
	breaking->operator_ = xstrdup(operator_);
	breaking->give_up_usec = boot_now_usec() + LEASE_TAKE_USEC;
	breaking->fn = fn;
	breaking->userdata = userdata;
	breaking->repeat = timer_new(bus_loop(bus), read_lease, breaking);
	read_lease(breaking);
	return breaking;
}

void lease_breaking_free(struct lease_breaking *breaking)
{
	if (!breaking)
		return;
	bus_request_cancel(breaking->reading);
	cas_free(breaking->write);
	timer_free(breaking->repeat);
	lease_free(breaking->lease);
	failure_clear(&breaking->last);
	free(breaking->key);
	free(breaking->operator_);
	free(breaking);
}

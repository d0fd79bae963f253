/* The `manifest` phase: appends the release that the commit refers to (the manifest with its
 * resolved digests), unless the namespace's last release has the same hash. */
#include "leased/phases/phases.h"

static void digests_of(const struct rollout *r, struct pairs *ret)
{
	for (size_t i = 0; i < r->manifest->n_services; i++) {
		const char *name = r->manifest->services[i].name, *digest = NULL;

		for (size_t j = 0; j < r->n_candidates && !digest; j++)
			if (r->candidates[j]->service &&
			    streq(r->candidates[j]->service->name, name))
				digest = r->candidates[j]->digest;
		if (!digest)
			digest = head_idle_digest(r, name);
		if (digest)
			pairs_add(ret, name, digest);
	}
}

static const char *reference_of(const struct rollout *r, const struct pair *digest)
{
	const struct head_service *before = r->base ? head_service(r->base, digest->key) : NULL;

	if (before && before->reference && streq(before->digest, digest->value))
		return before->reference;
	for (size_t i = 0; i < r->n_candidates; i++)
		if (r->candidates[i]->reference && streq(r->candidates[i]->digest, digest->value))
			return r->candidates[i]->reference;
	return NULL;
}

/* A rollback pulls an image by its reference after the machines have deleted it. */
static void references_of(const struct rollout *r, const struct pairs *digests, struct pairs *ret)
{
	for (size_t i = 0; i < digests->count; i++) {
		const char *reference = reference_of(r, &digests->items[i]);

		if (reference)
			pairs_add(ret, digests->items[i].key, reference);
	}
}

/* The age of the answer does not matter, because the append is a compare-and-set. */
void phase_manifest_ahead(struct rollout *r)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, r->ns, NULL);

	ahead_read(r, (struct ahead_use){ PHASE_MANIFEST, UINT64_MAX }, STREAM_MANIFESTS, subject);
}

enum phase_result phase_manifest_start(struct rollout *r)
{
	_cleanup_free_ char *subject = NULL;

	if (r->nothing || !r->manifest || !r->plan->changes)
		return PHASE_DONE;
	subject = subject_make(SUBJECT_MANIFEST, r->ns, NULL);
	read_begin(&r->read, STREAM_MANIFESTS, subject);
	return PHASE_WAIT;
}

static void append(struct rollout *r, const json_t *release, uint64_t expected)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, r->ns, NULL);
	_cleanup_free_ char *text = json_text(release);
	const struct store_append what = {
		.stream = STREAM_MANIFESTS,
		.subject = subject,
		.text = text,
		.nonce = json_string_value(json_object_get(release, "nonce")),
		.expected = expected,
	};

	write_clear(&r->write);
	r->write.state = WRITE_WAITING;
	r->ops->append(&r->write, &what);
}

static void append_new(struct rollout *r, int64_t number, uint64_t expected)
{
	_cleanup_free_ char *nonce = r->ops->nonce(r), *now = r->ops->now_text(r);
	_cleanup_(pairs_free) struct pairs digests = { NULL, 0 }, references = { NULL, 0 };
	_cleanup_free_ char *hash = NULL;
	_cleanup_json_ json_t *json = NULL;
	struct release release = {
		.ns = (char *)r->ns,
		.revision = (r->base ? r->base->revision : 0) + 1,
		.number = number,
		.deploy = r->request->deploy,
		.manifest = r->manifest,
		.at = now,
		.nonce = nonce,
	};
	_cleanup_(head_freep) struct head *next = codec_new(&head_schema);

	next->revision = release.revision;
	if (r->head)
		head_remember(next, r->head);
	release.earlier = next->earlier;
	release.n_earlier = next->n_earlier;
	digests_of(r, &digests);
	release.digests = digests;
	references_of(r, &digests, &references);
	release.references = references;
	release.hash = hash = release_hash(r->manifest, &digests);
	json = codec_encode(&release_schema, &release);
	append(r, json, expected);
	phase_query_ahead(r);
	r->release_number = number;
}

/* Whether the namespace's last release equals this one. */
static bool is_same(const struct rollout *r, const struct release *last)
{
	_cleanup_(pairs_free) struct pairs digests = { NULL, 0 };
	_cleanup_free_ char *hash = NULL;

	digests_of(r, &digests);
	hash = release_hash(r->manifest, &digests);
	return streq(hash, last->hash);
}

/* Failed deploys also append releases, so the stream may be about to drop the committed release. In
 * that case the release is appended again, and the namespace's next entry refers to the copy. */
static bool copy_is_needed(const struct rollout *r, const struct release *last)
{
	return r->head && r->head->release &&
	       last->number - r->head->release_number >= RELEASES_BEFORE_COPY;
}

static enum phase_result take_last(struct rollout *r)
{
	const struct store_entry *entry = r->read.n_entries ? &r->read.entries[0] : NULL;
	_cleanup_(release_freep) struct release *last = NULL;
	uint64_t sequence = entry ? entry->sequence : 0;
	void *decoded = NULL;

	if (entry && codec_parse(&release_schema, entry->text, entry->size, CODEC_PARTIAL, &decoded,
				 NULL) == 0)
		last = decoded;
	read_clear(&r->read);
	free(steal(r->split_hash));
	if (last && is_same(r, last)) {
		r->release = (int64_t)sequence;
		r->release_number = last->number;
		r->split_hash = steal(last->split_hash);
		return PHASE_DONE;
	}
	if (last && copy_is_needed(r, last)) {
		r->read.state = RPC_WAITING;
		r->ops->read_at(&r->read, STREAM_MANIFESTS, (uint64_t)r->head->release);
		r->copy_after = sequence;
		r->release_number = last->number + 1;
		return PHASE_WAIT;
	}
	append_new(r, last ? last->number + 1 : 1, sequence);
	return PHASE_WAIT;
}

/* The release is not decoded, so that the copy keeps the keys of a newer version. */
static enum phase_result take_copy(struct rollout *r)
{
	const struct store_entry *entry = r->read.n_entries ? &r->read.entries[0] : NULL;
	_cleanup_free_ char *nonce = r->ops->nonce(r);
	_cleanup_json_ json_t *release =
		entry ? json_bounded(entry->text, entry->size, 0, NULL) : NULL;

	if (!json_object_get(release, "manifest")) {
		read_clear(&r->read);
		append_new(r, r->release_number, r->copy_after);
		r->copy_after = 0;
		return PHASE_WAIT;
	}
	json_object_set_new(release, "number", json_integer(r->release_number));
	json_object_set_new(release, "nonce", json_string(nonce));
	append(r, release, r->copy_after);
	read_clear(&r->read);
	return PHASE_WAIT;
}

static enum phase_result take_write(struct rollout *r)
{
	uint64_t sequence = r->write.sequence;

	if (r->copy_after) {
		r->copy_after = 0;
		r->head->release = (int64_t)sequence;
		r->head->release_number = r->release_number;
		append_new(r, r->release_number + 1, sequence);
		return PHASE_WAIT;
	}
	r->release = (int64_t)sequence;
	return PHASE_DONE;
}

/* An earlier holder's release arrived late. This rollout holds the lease, so it appends its release
 * after that one. */
static enum phase_result reread(struct rollout *r)
{
	if (++r->releases >= RELEASES_MAX)
		return rollout_fail(r, &r->write.failure);
	write_clear(&r->write);
	r->copy_after = 0;
	return phase_manifest_start(r);
}

enum phase_result phase_manifest_poll(struct rollout *r)
{
	enum phase_result result;

	if (r->read.state != RPC_IDLE) {
		result = rollout_poll_read(r);
		if (result != PHASE_DONE)
			return result;
		return r->copy_after ? take_copy(r) : take_last(r);
	}
	switch (r->write.state) {
	case WRITE_IDLE: /* the last read failed */
		r->copy_after = 0;
		return phase_manifest_start(r);
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_DONE:
	case WRITE_SUPERSEDED:
		return take_write(r);
	case WRITE_CONFLICT:
		return reread(r);
	case WRITE_REFUSED:
	case WRITE_UNKNOWN:
		return rollout_fail(r, &r->write.failure);
	}
	return PHASE_WAIT;
}

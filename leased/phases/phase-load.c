/* The `load` phase: reads the stored release to deploy, for a rollback, a restore or a relocation.
 * Some deploys first read the history; see `earlier` in struct head. */
#include "leased/phases/phases.h"

static const char *action(const struct rollout *r)
{
	return r->request->capture	? "take a snapshot"
	       : r->request->relocation ? "move the services"
					: "restore the volumes";
}

static enum phase_result not_found(struct rollout *r, int64_t to)
{
	_cleanup_free_ char *hint =
		xasprintf("run `ployzctl ns history %s` to list the stored revisions", r->ns);

	if (rollout_redeploys(r))
		return rollout_failf(r, FAILURE_INVALID,
				     "deploy its manifest once more, then " NEXT_REPEAT,
				     "cannot %s of namespace %s: its manifest is not in the store",
				     action(r), r->ns);
	return rollout_failf(
		r, FAILURE_INVALID, hint,
		"cannot roll back namespace %s to revision %lld: that revision is not in the store",
		r->ns, (long long)to);
}

static enum phase_result load_committed(struct rollout *r)
{
	if (!r->base)
		return rollout_failf(r, FAILURE_INVALID, NULL,
				     "cannot %s of namespace %s: it has no committed revision",
				     action(r), r->ns);
	/* Otherwise the rollout would undo a late commit that it finds when it opens the deploy. */
	r->request->plan_seq = (int64_t)head_committed(r->base, r->sequence);
	r->request->to = r->base->revision;
	free(r->release_hash);
	r->release_hash = xstrdup(r->base->hash);
	if (!r->base->release)
		return not_found(r, r->base->revision);
	r->read.state = RPC_WAITING;
	r->ops->read_at(&r->read, STREAM_MANIFESTS, (uint64_t)r->base->release);
	return PHASE_WAIT;
}

/* Entries without a commit must not push the revisions out of the log, however often a command is
 * repeated. They come from snapshots, and from deploys that fail. */
static bool must_remember(const struct rollout *r)
{
	return r->base && !r->remembered && (r->request->capture || r->head->outcome);
}

static enum phase_result read_history(struct rollout *r)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, r->ns, NULL);

	r->read.state = RPC_WAITING;
	r->ops->read_history(&r->read, subject);
	return PHASE_WAIT;
}

enum phase_result phase_load_start(struct rollout *r)
{
	r->oldest_known = 0;
	if (must_remember(r))
		return read_history(r);
	if (rollout_redeploys(r) || (r->request->capture && !r->base))
		return load_committed(r);
	if (!operation_has(r->request->verb, TRAIT_GOES_BACK))
		return PHASE_DONE;
	if (!r->base)
		return rollout_failf(r, FAILURE_INVALID, NULL,
				     "cannot roll back namespace %s: it has no committed revision",
				     r->ns);
	return read_history(r);
}

/* Returns the sequence of the release if `known` is the wanted revision, or else `release`. */
static uint64_t consider(struct rollout *r, const struct head_revision *known, int64_t wanted,
			 uint64_t release)
{
	if (known->revision != wanted || !known->release)
		return release;
	free(r->release_hash);
	r->release_hash = xstrdup(known->hash);
	/* An older leased lists a revision without its branch. */
	if (!r->release_branch)
		r->release_branch = xstrdup(known->branch);
	return (uint64_t)known->release;
}

/* Searches the namespace's entries for the sequence of a revision's release; returns 0 if it is not
 * found. */
static uint64_t find_release(struct rollout *r, int64_t revision)
{
	uint64_t release = 0;

	for (size_t i = 0; i < r->read.n_entries; i++) {
		_cleanup_(head_freep) struct head *head = entry_head(&r->read.entries[i], NULL);
		struct head_revision own;

		if (!head)
			continue;
		for (size_t j = 0; j < head->n_earlier; j++)
			release = consider(r, &head->earlier[j], revision, release);
		own = head_own_revision(head);
		release = consider(r, &own, revision, release);
	}
	return release;
}

static enum phase_result read_release(struct rollout *r, uint64_t release)
{
	read_clear(&r->read);
	r->read.state = RPC_WAITING;
	r->ops->read_at(&r->read, STREAM_MANIFESTS, release);
	return PHASE_WAIT;
}

/* Reads a release that names the revisions before these. The first of them may repeat an older
 * revision's release, which would skip that revision, so the next release is preferred. */
static enum phase_result search_before(struct rollout *r, const struct head_revision *earlier,
				       size_t count, int64_t to)
{
	const struct head_revision *next = earlier;

	if (!count || earlier->revision < to)
		return not_found(r, to);
	for (size_t i = count; i-- > 0;)
		if (earlier[i].release != earlier->release)
			next = &earlier[i];
	if (!next->release || (r->oldest_known && next->revision >= r->oldest_known))
		return not_found(r, to);
	r->oldest_known = next->revision;
	return read_release(r, (uint64_t)next->release);
}

static enum phase_result search_release(struct rollout *r, int64_t to)
{
	_cleanup_(release_freep) struct release *release = NULL;
	uint64_t found = 0;

	if (r->read.n_entries)
		codec_parse(&release_schema, r->read.entries[0].text, r->read.entries[0].size,
			    CODEC_PARTIAL, (void **)&release, NULL);
	if (!release || !release_is_of(release, r->ns, r->oldest_known))
		return not_found(r, to);
	for (size_t i = 0; i < release->n_earlier; i++)
		found = consider(r, &release->earlier[i], to, found);
	if (!found)
		return search_before(r, release->earlier, release->n_earlier, to);
	r->oldest_known = 0;
	return read_release(r, found);
}

/* Returns the epoch of the first entry that names the release or a later one. That may be too late
 * if the log has dropped entries, so the result is 0 if one of those has changed a volume. */
static int64_t find_epoch(const struct rollout *r, int64_t release)
{
	for (size_t i = 0; i < r->read.n_entries; i++) {
		_cleanup_(head_freep) struct head *head = entry_head(&r->read.entries[i], NULL);

		if (!head || head->release < release)
			continue;
		for (size_t j = 0; j < head->n_earlier; j++)
			if (head->earlier[j].release >= release &&
			    operation_has(head->earlier[j].verb, TRAIT_ONLY_VOLUMES))
				return 0;
		return operation_has(head->verb, TRAIT_ONLY_VOLUMES) ? 0 : head->epoch;
	}
	return 0;
}

/* Reports the first unknown key that a stored manifest has kept. */
static void check_keys(const struct manifest *manifest, struct failure *failure)
{
	_cleanup_json_ json_t *json = codec_encode(&manifest_schema, manifest);
	_cleanup_(manifest_freep) struct manifest *known = NULL;

	if (codec_decode_new(&manifest_schema, json, CODEC_LENIENT, (void **)&known, failure) < 0)
		failure_prefix(failure, "manifest");
}

/* A version that does not exist fails the rollout like one in any other manifest. */
static void keep_versions(const struct rollout *r)
{
	const struct pairs *versions = &r->request->versions;

	for (size_t i = 0; operation_has(r->request->verb, TRAIT_GOES_BACK) && i < versions->count;
	     i++) {
		int64_t version = INT64_MAX;

		int_parse(versions->items[i].value, 1, INT64_MAX, &version);
		secret_pin(r->manifest, versions->items[i].key, version);
	}
}

static enum phase_result take_release(struct rollout *r, int64_t to)
{
	const struct store_entry *entry = r->read.n_entries ? &r->read.entries[0] : NULL;
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ char *hash = NULL;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	void *decoded = NULL;

	if (entry)
		codec_parse(&release_schema, entry->text, entry->size, CODEC_LENIENT, &decoded,
			    &why);
	release = decoded;
	if (!release)
		return not_found(r, to);
	check_keys(release->manifest, &why);
	if (codec_is_unknown_key(&why))
		return rollout_failf(
			r, FAILURE_REFUSED, why.hint,
			"cannot roll back namespace %s to revision %lld: machine %s does not "
			"know its key %s",
			r->ns, (long long)to, r->self, why.path);
	/* A store that has lost manifests reuses their sequence numbers, so the hash must be
	 * verified. */
	hash = release_manifest_hash(release);
	if (!streq(release->ns, r->ns) || (r->release_hash && !streq(hash, r->release_hash)))
		return not_found(r, to);
	manifest_free(r->manifest);
	r->manifest = steal(release->manifest);
	keep_versions(r);
	for (size_t i = 0; i < release->digests.count; i++)
		pairs_add(&r->pinned, release->digests.items[i].key,
			  release->digests.items[i].value);
	pairs_free(&r->request->references);
	r->request->references = release->references;
	release->references = (struct pairs){ NULL, 0 };
	return PHASE_DONE;
}

enum phase_result phase_load_poll(struct rollout *r)
{
	int64_t to = r->request->to ? r->request->to : r->base->revision - 1;
	enum phase_result result;
	uint64_t release;

	if (r->read.state == RPC_IDLE) /* the last read failed */
		return phase_load_start(r);
	result = rollout_poll_read(r);
	if (result != PHASE_DONE)
		return result;
	if (must_remember(r)) {
		captures_remember(r, &r->read);
		r->remembered = true;
		read_clear(&r->read);
		return phase_load_start(r);
	}
	if (r->oldest_known)
		return search_release(r, to);
	if (r->read.n_entries &&
	    !subject_match(SUBJECT_NAMESPACE, r->read.entries[0].subject, NULL, NULL))
		return take_release(r, to);
	release = find_release(r, to);
	if (!release && r->read.n_entries)
		return search_before(r, r->base->earlier, r->base->n_earlier, to);
	if (!release)
		return not_found(r, to);
	r->release_epoch = find_epoch(r, (int64_t)release);
	return read_release(r, release);
}

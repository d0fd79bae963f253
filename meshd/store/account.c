/* Counts the bytes and entries of each namespace from the subject and size of every entry (pure).
 *
 * The size of an entry is that of its subject plus its payload. JetStream's overhead (headers and
 * about 90 bytes of framing) appears only in the totals of the streams. */
#include "meshd/store/store.h"

/* Totals for the entries on one subject. */
struct tally {
	uint64_t bytes;
	int64_t messages;
	int64_t *sequences; /* kept only for heads and manifests */
	size_t n_sequences;
	enum streams_id stream; /* STREAMS_COUNT: neither intent nor manifests */
};
/* Summary of one namespace's head. */
struct head_summary {
	int64_t routes, slots;
	int64_t release; /* sequence in PLOYZ_MANIFESTS; 0: none */
	int64_t wanted;	 /* the oldest revision that must stay */
	int64_t found;	 /* the oldest one found so far */
	int64_t first_entry,
		first_release; /* the lowest sequences that those found need; 0: none */
	int64_t read;	       /* sequence of the oldest entry that was searched */
};
struct account {
	struct map tallies;   /* subject → struct tally */
	struct map summaries; /* namespace → struct head_summary */
	struct map claims;    /* subject of a route claim → namespace, char * */
};

struct account *account_new(void)
{
	return xcalloc(1, sizeof(struct account));
}

static void tally_free(void *p)
{
	struct tally *tally = p;

	free(tally->sequences);
	free(tally);
}

void account_free(struct account *account)
{
	if (!account)
		return;
	map_clear(&account->tallies, tally_free);
	map_clear(&account->summaries, free);
	map_clear(&account->claims, free);
	free(account);
}

static enum streams_id stream_of(const char *subject)
{
	if (strncmp(subject, INTENT_ALL, strlen(INTENT_ALL) - 1) == 0)
		return STREAMS_INTENT;
	return subject_match(SUBJECT_MANIFEST, subject, NULL, NULL) ? STREAMS_MANIFESTS
								    : STREAMS_COUNT;
}

void account_entry(struct account *account, const char *subject, int64_t sequence, size_t size)
{
	struct tally *tally = map_get(&account->tallies, subject);

	if (!tally) {
		tally = xcalloc(1, sizeof(*tally));
		tally->stream = stream_of(subject);
		map_put(&account->tallies, subject, tally);
	}
	tally->bytes += size + strlen(subject);
	tally->messages++;
	if (tally->stream == STREAMS_MANIFESTS ||
	    subject_match(SUBJECT_NAMESPACE, subject, NULL, NULL))
		*array_add(tally->sequences, tally->n_sequences) = sequence;
}

void account_head(struct account *account, const struct head *head)
{
	struct head_summary *summary = xcalloc(1, sizeof(*summary));

	summary->routes = (int64_t)head->n_routes;
	for (size_t i = 0; i < head->n_services; i++)
		summary->slots += (int64_t)head->services[i].n_slots;
	summary->release = head->release;
	summary->wanted = MAX2(head->revision, HEAD_EARLIER_MAX + 1) - HEAD_EARLIER_MAX;
	if (head->n_earlier)
		summary->wanted = MIN2(summary->wanted, head->earlier[0].revision);
	summary->found = head->revision ? INT64_MAX : 0;
	free(map_put(&account->summaries, head->ns, summary));
}

void account_claim(struct account *account, const char *subject, const char *ns)
{
	free(map_put(&account->claims, subject, xstrdup(ns)));
}

/* Returns the namespace that a subject belongs to (see lib/bus/subjects.def), or NULL. The caller
 * owns the result. */
static char *namespace_of(const struct account *account, const char *subject)
{
	const char *key_prefix = "$KV." BUCKET_LEASES ".";

	/* Reserved names begin with an underscore. */
	if (str_starts(subject, "$KV." BUCKET_LEASES "._") || str_starts(subject, SECRETS_RESERVED))
		return NULL;
	if (str_starts(subject, key_prefix))
		return xstrdup(subject + strlen(key_prefix));
	for (size_t i = 0; i < SUBJECT_COUNT; i++) {
		const char *first = strchr(subjects[i].pattern, '<');
		_cleanup_free_ char *a = NULL, *b = NULL;

		if (!subject_stream(subjects[i].kind) ||
		    !subject_match((enum subject_id)i, subject, &a, &b))
			continue;
		if (first && str_starts(first, "<ns>"))
			return steal(a);
		if (b && first && strstr(first + 1, "<ns>"))
			return steal(b);
		break;
	}
	return xstrdup(map_get(&account->claims, subject));
}

static struct namespace_usage *find_or_add(struct store_usage *usage, struct map *index,
					   const char *ns)
{
	size_t at = (size_t)map_get(index, ns);
	struct namespace_usage *row;

	if (at)
		return &usage->namespaces[at - 1];
	row = array_add(usage->namespaces, usage->n_namespaces);
	row->ns = xstrdup(ns);
	map_put(index, ns, (void *)usage->n_namespaces);
	return row;
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct namespace_usage *)a)->ns,
		      ((const struct namespace_usage *)b)->ns);
}

void account_usage(const struct account *account, struct store_usage *usage)
{
	struct map index = MAP_INIT;

	for (struct map_item *i = NULL; (i = map_next(&account->tallies, i));) {
		_cleanup_free_ char *ns = namespace_of(account, i->key);
		const struct tally *tally = i->value;
		struct namespace_usage *row;

		if (!ns)
			continue;
		row = find_or_add(usage, &index, ns);
		row->bytes += tally->bytes;
		row->messages += tally->messages;
	}
	for (struct map_item *i = NULL; (i = map_next(&account->summaries, i));) {
		struct namespace_usage *row = find_or_add(usage, &index, i->key);
		const struct head_summary *summary = i->value;

		row->routes = summary->routes;
		row->slots = summary->slots;
	}
	map_clear(&index, NULL);
	if (usage->n_namespaces)
		qsort(usage->namespaces, usage->n_namespaces, sizeof(*usage->namespaces), by_name);
}

/* --- what a compaction keeps */

/* Counts the entries at and after `sequence`; none if it is 0 or `tally` is NULL. */
static int64_t count_from(const struct tally *tally, int64_t sequence)
{
	int64_t count = 0;

	for (size_t n = 0; tally && sequence && n < tally->n_sequences; n++)
		count += tally->sequences[n] >= sequence;
	return count;
}

int64_t account_manifests_kept(const struct account *account)
{
	int64_t kept = 1;

	for (struct map_item *i = NULL; (i = map_next(&account->summaries, i));) {
		_cleanup_free_ char *subject = subject_make(SUBJECT_MANIFEST, i->key, NULL);
		const struct tally *tally = map_get(&account->tallies, subject);
		const struct head_summary *summary = i->value;

		kept = MAX2(kept, count_from(tally, summary->release));
	}
	return kept;
}

static void add_revision(struct head_summary *summary, int64_t revision, int64_t release,
			 int64_t sequence)
{
	if (revision < summary->wanted || revision >= summary->found)
		return;
	summary->found = revision;
	summary->first_entry = sequence;
	if (release && (!summary->first_release || release < summary->first_release))
		summary->first_release = release;
}

void account_revisions(struct account *account, const struct head *head, int64_t sequence)
{
	struct head_summary *summary = map_get(&account->summaries, head->ns);

	if (!summary)
		return;
	if (!summary->read)
		summary->read = sequence;
	add_revision(summary, head->revision, head->release, sequence);
	for (size_t i = head->n_earlier; i--;)
		add_revision(summary, head->earlier[i].revision, head->earlier[i].release,
			     sequence);
}

int64_t account_unread(struct account *account)
{
	for (struct map_item *i = NULL; (i = map_next(&account->summaries, i));) {
		struct head_summary *summary = i->value;
		_cleanup_free_ char *subject = NULL;
		const struct tally *tally = NULL;

		if (summary->found <= summary->wanted)
			continue;
		subject = subject_make(SUBJECT_NAMESPACE, i->key, NULL);
		tally = map_get(&account->tallies, subject);
		for (size_t n = tally ? tally->n_sequences : 0; n--;)
			if (tally->sequences[n] < summary->read)
				return summary->read = tally->sequences[n];
	}
	return 0;
}

static int64_t needed_of(const struct account *account, const char *subject,
			 const struct tally *tally)
{
	_cleanup_free_ char *ns = tally->sequences ? namespace_of(account, subject) : NULL;
	const struct head_summary *summary = ns ? map_get(&account->summaries, ns) : NULL;

	if (summary)
		return count_from(tally, tally->stream == STREAMS_INTENT ? summary->first_entry
									 : summary->first_release);
	/* Nothing is known about a namespace whose head cannot be decoded. */
	return ns || subject_match(SUBJECT_VOLUME_MOVE, subject, NULL, NULL) ? tally->messages : 1;
}

int64_t account_needed(const struct account *account, enum streams_id id, const char **ret_subject)
{
	int64_t most = 1;

	for (struct map_item *i = NULL; (i = map_next(&account->tallies, i));) {
		const struct tally *tally = i->value;
		const int64_t needed = tally->stream == id ? needed_of(account, i->key, tally) : 0;

		if (needed > most) {
			most = needed;
			*ret_subject = i->key;
		}
	}
	return most;
}

/* Assumes that the entries of a subject have equal sizes. */
static uint64_t bytes_with(const struct account *account, enum streams_id id, int64_t kept)
{
	uint64_t bytes = 0;

	for (struct map_item *i = NULL; (i = map_next(&account->tallies, i));) {
		const struct tally *tally = i->value;

		if (tally->stream == id)
			bytes += tally->bytes * (uint64_t)MIN2(kept, tally->messages) /
				 (uint64_t)tally->messages;
	}
	return bytes;
}

int64_t account_half(const struct account *account, enum streams_id id)
{
	int64_t kept = streams_rows[id].per_subject;
	const uint64_t half = bytes_with(account, id, kept) / 2;

	while (kept > 1 && bytes_with(account, id, kept) > half)
		kept -= 1 + kept / 8;
	return kept;
}

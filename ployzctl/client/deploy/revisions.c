/* Reads a namespace's revisions from its log entries, and their releases from PLOYZ_MANIFESTS. */
#include "lib/bus/head-decode.h"
#include "ployzctl/client/deploy/deploy.h"

/* --- the list (pure) */

/* A deploy's opening and closing entries repeat the number of the last committed revision. */
static void add_row(struct revision_list *list, const struct head_revision *revision)
{
	size_t at = list->count;
	struct revision_row *row;

	while (at > 0 && list->rows[at - 1].number >= revision->revision)
		at--;
	if (at == list->count || list->rows[at].number != revision->revision) {
		array_add(list->rows, list->count);
		memmove(list->rows + at + 1, list->rows + at,
			(list->count - at - 1) * sizeof(*row));
		list->rows[at].deploy = NULL;
		list->rows[at].verb = NULL;
	}
	row = &list->rows[at];
	free(row->deploy);
	row->number = revision->revision;
	row->release = revision->release;
	row->deploy = xstrdup(revision->deploy);
	free(row->verb);
	row->verb = xstrdup(revision->verb);
	row->relocated = !operation_has(revision->verb, TRAIT_COUNTS_FOR_ROLLBACK);
}

void revision_list_add(struct revision_list *list, const struct head *head)
{
	const struct head_revision own = head_own_revision(head);

	list->exists = true;
	free(list->branched_at);
	list->branched_at = head->lineage ? xstrdup(head->lineage->at) : NULL;
	for (size_t i = 0; i < head->n_earlier; i++)
		add_row(list, &head->earlier[i]);
	if (head->revision)
		add_row(list, &own);
}

void revision_list_clear(struct revision_list *list)
{
	for (size_t i = 0; i < list->count; i++) {
		free(list->rows[i].deploy);
		free(list->rows[i].verb);
	}
	free(list->branched_at);
	free(list->rows);
	*list = (struct revision_list){ .count = 0 };
}

static int not_kept(const struct revision_list *list, const char *ns, int64_t wanted,
		    struct failure *failure)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl ns history %s`", ns);
	int64_t first = list->rows[0].number, last = list->rows[list->count - 1].number;

	if (wanted == REVISION_BEFORE)
		return failure_set(failure, FAILURE_NOT_FOUND, hint,
				   "cannot find a revision of namespace %s before revision %lld: "
				   "the store has no earlier revision%s",
				   ns, (long long)last,
				   first == last ? "" : " with another manifest");
	if (first < wanted && wanted < last)
		return failure_set(failure, FAILURE_NOT_FOUND, hint,
				   "cannot find revision %lld of namespace %s: its history no "
				   "longer has that revision",
				   (long long)wanted, ns);
	if (first == last)
		return failure_set(failure, FAILURE_NOT_FOUND, hint,
				   "cannot find revision %lld of namespace %s: its history has "
				   "only revision %lld",
				   (long long)wanted, ns, (long long)last);
	return failure_set(failure, FAILURE_NOT_FOUND, hint,
			   "cannot find revision %lld of namespace %s: its history has only "
			   "revisions %lld to %lld",
			   (long long)wanted, ns, (long long)first, (long long)last);
}

/* Whether the revision only has volumes, such as one adopted before the first deploy. */
static bool precedes_deploys(const struct revision_row *row)
{
	return row->relocated && !row->release;
}

const struct revision_row *revision_list_find(const struct revision_list *list, const char *ns,
					      int64_t wanted, struct failure *failure)
{
	if (!list->count && list->undecodable) {
		namespace_undecodable(ns, failure);
		return NULL;
	}
	if (!list->exists) {
		namespace_unknown(ns, failure);
		return NULL;
	}
	if (!list->count) {
		failure_set(failure, FAILURE_NOT_FOUND, "run `ployzctl ns ls`",
			    "cannot find a revision of namespace %s: nothing was ever committed",
			    ns);
		return NULL;
	}
	if (wanted == REVISION_CURRENT)
		return &list->rows[list->count - 1];
	for (size_t i = list->count - 1; wanted == REVISION_BEFORE && i > 0; i--)
		if (!list->rows[i].relocated && !precedes_deploys(&list->rows[i - 1]))
			return &list->rows[i - 1];
	for (size_t i = 0; i < list->count; i++)
		if (list->rows[i].number == wanted)
			return &list->rows[i];
	not_kept(list, ns, wanted, failure);
	return NULL;
}

/* --- reading */

struct head *revision_head(const struct stream_entry *entry)
{
	struct head *head = NULL;

	if (head_decode(entry->subject, entry->data, entry->size, &head, NULL) < 0)
		session_refuse(FAILURE_INVALID, "skipping the entry",
			       "cannot decode entry %llu on %s: not a valid head",
			       (unsigned long long)entry->sequence, entry->subject);
	return head;
}

static void take_head(const struct stream_entry *entry, void *target)
{
	struct revision_list *list = target;
	_cleanup_(head_freep) struct head *head = revision_head(entry);

	if (head)
		revision_list_add(list, head);
	else
		list->undecodable = true;
}

static void take_release(const struct stream_entry *entry, void *target)
{
	struct stored_releases *releases = target;
	struct release *release = NULL;

	if (codec_parse(&release_schema, entry->data, entry->size, CODEC_PARTIAL, (void **)&release,
			NULL) == 0)
		*array_add(releases->items, releases->count) =
			(struct stored_release){ (int64_t)entry->sequence, release };
}

const struct release *stored_release_of(const struct stored_releases *releases, const char *ns,
					const struct revision_row *row)
{
	for (size_t i = 0; i < releases->count; i++)
		if (releases->items[i].sequence == row->release &&
		    release_is_of(releases->items[i].release, ns, row->number))
			return releases->items[i].release;
	return NULL;
}

void stored_releases_clear(struct stored_releases *releases)
{
	for (size_t i = 0; i < releases->count; i++)
		release_free(releases->items[i].release);
	free(releases->items);
}

/* Each release names the revisions before it. */
int revision_list_extend(struct ployzctl *ctl, const char *domain, const char *ns,
			 struct revision_list *list, struct stored_releases *ret,
			 struct failure *failure)
{
	_cleanup_free_ char *filter = subject_make(SUBJECT_MANIFEST, ns, NULL);
	struct stream_scan scan = { .domain = domain,
				    .stream = STREAM_MANIFESTS,
				    .filters = (const char *const[]){ filter, NULL },
				    .from = STREAM_FROM_ALL,
				    .take = take_release,
				    .target = ret };
	const int64_t first = list->count ? list->rows[0].number : 0;
	const int r = await_releases(ctl, &scan, failure);

	/* The rows are read from the end, where new ones do not shift them. */
	for (size_t read = 0; r == 0 && read < list->count; read++) {
		const struct revision_row row = list->rows[list->count - 1 - read];
		const struct release *release = stored_release_of(ret, ns, &row);

		for (size_t i = release ? release->n_earlier : 0; i-- > 0;)
			if (release->earlier[i].revision < MIN2(first, row.number))
				add_row(list, &release->earlier[i]);
	}
	return r;
}

static bool lacks_any(const struct revision_list *list, const int64_t *wanted, size_t count)
{
	for (size_t i = 0; list->count && i < count; i++)
		if (wanted[i] > 0 && wanted[i] < list->rows[0].number)
			return true;
	return false;
}

static int find_revision(const struct revision_list *list, const char *ns, int64_t wanted,
			 struct revision *ret, struct failure *failure)
{
	const struct revision_row *row = revision_list_find(list, ns, wanted, failure);

	if (!row)
		return -ENOENT;
	*ret = (struct revision){ .number = row->number,
				  .release = row->release,
				  .deploy = row->deploy };
	for (const struct revision_row *later = list->rows + list->count - 1; later > row; later--)
		if (!later->relocated)
			ret->successor = later->deploy;
	return 0;
}

static int read_release(struct ployzctl *ctl, const char *domain, const char *ns,
			struct revision *revision, struct failure *failure)
{
	const struct entry_query query = { .domain = domain,
					   .stream = STREAM_MANIFESTS,
					   .sequence = (uint64_t)revision->release };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ struct stream_entry *entry = NULL;
	const int r = revision->release ? await_raw_entry(ctl, &query, &entry, failure) : 0;

	if (!entry)
		return r;
	if (codec_parse(&release_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&release,
			&why) < 0) {
		session_refuse(FAILURE_INVALID, NULL, "cannot decode entry %llu on %s: %s%s%s",
			       (unsigned long long)entry->sequence, entry->subject,
			       why.path ? why.path : "", why.path ? " " : "", why.message);
		return 0;
	}
	if (release_is_of(release, ns, revision->number))
		revision->content = steal(release);
	return 0;
}

/* Returns -EREMOTEIO if the domain cannot be read. */
static int read_from(struct ployzctl *ctl, const char *domain, const char *ns,
		     const int64_t *wanted, size_t count, struct revisions *ret,
		     struct failure *failure)
{
	_cleanup_free_ char *filter = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	const char *const filters[] = { filter, NULL };
	struct stream_scan scan = { .domain = domain,
				    .stream = STREAM_INTENT,
				    .filters = filters,
				    .from = STREAM_FROM_ALL,
				    .take = take_head,
				    .target = &ret->list };
	_cleanup_(stored_releases_clear) struct stored_releases releases = { NULL, 0 };
	int r = await_scan(ctl, &scan, failure);

	if (r == 0 && lacks_any(&ret->list, wanted, count))
		r = revision_list_extend(ctl, domain, ns, &ret->list, &releases, failure);
	for (size_t i = 0; r == 0 && i < count; i++)
		r = find_revision(&ret->list, ns, wanted[i], &ret->items[i], failure);
	for (size_t i = 0; r == 0 && i < count; i++)
		r = read_release(ctl, domain, ns, &ret->items[i], failure);
	for (size_t i = 0; r == 0 && i < count && !ret->takes_outlines; i++)
		r = manifests_check_whole(ctl, ret->items[i].content, failure);
	return r;
}

int revisions_read(struct ployzctl *ctl, const char *ns, const int64_t *wanted, size_t count,
		   struct revisions *ret, struct failure *failure)
{
	int r;

	assert(count <= ARRAY_SIZE(ret->items));
	r = read_from(ctl, STORE_DOMAIN, ns, wanted, count, ret, failure);
	if (r != -EREMOTEIO)
		return r;
	session_note_mirrors(ctl, failure);
	failure_clear(failure);
	revisions_clear(ret);
	return read_from(ctl, ctl->local, ns, wanted, count, ret, failure);
}

void revisions_clear(struct revisions *revisions)
{
	for (size_t i = 0; i < ARRAY_SIZE(revisions->items); i++)
		release_free(steal(revisions->items[i].content));
	revision_list_clear(&revisions->list);
}

/* A revision that never had a manifest is treated as empty. A revision whose manifest was dropped
 * from the store cannot be compared. */
int revisions_diff(struct ployzctl *ctl, const char *ns, const int64_t wanted[2],
		   struct revisions *ret_revisions, struct differences *ret,
		   struct failure *failure)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl ns history %s`", ns);
	const struct revision *both = ret_revisions->items;
	_cleanup_(reader_clear) struct secret_reader reader = { .ctl = ctl, .ns = ns };
	const int r = revisions_read(ctl, ns, wanted, 2, ret_revisions, failure);

	if (r < 0)
		return r;
	for (size_t i = 0; i < 2; i++)
		if (!both[i].content && both[i].release)
			return failure_set(
				failure, FAILURE_NOT_FOUND, hint,
				"cannot compare revision %lld of namespace %s: its manifest is "
				"no longer kept",
				(long long)both[i].number, ns);
	release_diff(both[0].content, both[1].content, DIFF_VALUES, ret);
	if (both[0].content && both[1].content)
		compare_drop_unchanged(&(struct values){ .manifest = both[1].content->manifest,
							 .reader = &reader,
							 .committed = both[0].content->manifest },
				       ret);
	return 0;
}

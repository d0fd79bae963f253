/* Reads a namespace's revisions from its log entries, and their releases from PLOYZ_MANIFESTS. */
#include "ployzctl/deploy/deploy.h"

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
	}
	row = &list->rows[at];
	free(row->deploy);
	row->number = revision->revision;
	row->release = revision->release;
	row->deploy = xstrdup(revision->deploy);
	row->relocated = relocation_is_verb(revision->verb) || volume_is_verb(revision->verb) ||
			 streq(revision->verb, VERB_RESTORE);
}

void revision_list_add(struct revision_list *list, const struct head *head)
{
	list->exists = true;
	for (size_t i = 0; i < head->n_earlier; i++)
		add_row(list, &head->earlier[i]);
	if (head->revision)
		add_row(list,
			&(const struct head_revision){ head->revision, head->release, head->hash,
						       head->deploy, head->verb });
}

void revision_list_clear(struct revision_list *list)
{
	for (size_t i = 0; i < list->count; i++)
		free(list->rows[i].deploy);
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

/* Revisions are read once per session and remain valid until the program exits. */
static struct {
	struct ployzctl *ctl;
	const char *ns;
	int64_t wanted[2];
	struct revision revisions[2];
	size_t count, done; /* number of releases wanted, and number read so far */
	bool mirror;	    /* the store does not answer, so the local mirrors are read */
	struct revision_list list;
	struct stream_follow *follow;
	struct deferred *next;
	revisions_fn fn;
	void *userdata;
} reading;

static const char *domain(void)
{
	return reading.mirror ? reading.ctl->local : STORE_DOMAIN;
}

/* If the store becomes unreachable, the read restarts from the local mirrors. */
static void on_lost(const struct failure *why, _unused_ void *userdata)
{
	if (reading.mirror) {
		session_fail(reading.ctl, why);
		return;
	}
	terminal_line(stderr, "ployzctl: %s; reading this machine's local mirrors", why->message);
	reading.mirror = true;
	for (; reading.done > 0; reading.done--)
		release_free(steal(reading.revisions[reading.done - 1].content));
	revision_list_clear(&reading.list);
	deferred_schedule(reading.next);
}

/* --- releases */

/* Returns 0, or an exit code after printing an error that ends the session. */
static int decode_release(const struct stream_entry *entry, struct revision *revision)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(release_freep) struct release *release = NULL;

	if (codec_parse(&release_schema, entry->data, entry->size, CODEC_LENIENT, (void **)&release,
			&failure) < 0) {
		if (codec_is_unknown_key(&failure))
			return session_refuse(FAILURE_REFUSED,
					      "repeat the command with a newer version of ployzctl",
					      "cannot read revision %lld of namespace %s: this "
					      "version does not know its key %s",
					      (long long)revision->number, reading.ns,
					      failure.path);
		session_refuse(FAILURE_INVALID, NULL, "cannot decode entry %llu on %s: %s%s%s",
			       (unsigned long long)entry->sequence, entry->subject,
			       failure.path ? failure.path : "", failure.path ? " " : "",
			       failure.message);
		return 0;
	}
	if (release_is_of(release, reading.ns, revision->number))
		revision->content = steal(release);
	return 0;
}

static void on_release(const struct failure *failure, const struct stream_entry *entry,
		       _unused_ void *userdata)
{
	int code = !failure && entry ? decode_release(entry, &reading.revisions[reading.done]) : 0;

	if (failure) {
		on_lost(failure, NULL);
		return;
	}
	if (code) {
		session_end(reading.ctl, code);
		return;
	}
	reading.done++;
	deferred_schedule(reading.next);
}

static void next_release(void)
{
	while (reading.done < reading.count && !reading.revisions[reading.done].release)
		reading.done++;
	if (reading.done < reading.count)
		stream_at(reading.ctl->bus, domain(), STREAM_MANIFESTS,
			  (uint64_t)reading.revisions[reading.done].release, REQUEST_USEC,
			  on_release, NULL, NULL);
	else
		reading.fn(reading.revisions, reading.count, reading.userdata);
}

/* --- the namespace's entries */

struct head *revision_head(const struct stream_entry *entry)
{
	void *head = NULL;

	if (codec_parse(&head_schema, entry->data, entry->size, CODEC_LENIENT, &head, NULL) < 0)
		session_refuse(FAILURE_INVALID, "skipping the entry",
			       "cannot decode entry %llu on %s: not a valid head",
			       (unsigned long long)entry->sequence, entry->subject);
	return head;
}

static void on_head(const struct stream_entry *entry, _unused_ void *userdata)
{
	_cleanup_(head_freep) struct head *head = revision_head(entry);

	if (head)
		revision_list_add(&reading.list, head);
}

static void on_heads_live(_unused_ uint64_t sequence, _unused_ void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < reading.count; i++) {
		const struct revision_row *row =
			revision_list_find(&reading.list, reading.ns, reading.wanted[i], &failure);

		if (!row) {
			session_fail(reading.ctl, &failure);
			return;
		}
		reading.revisions[i] = (struct revision){ .number = row->number,
							  .release = row->release,
							  .deploy = row->deploy };
		for (const struct revision_row *later = reading.list.rows + reading.list.count - 1;
		     later > row; later--)
			if (!later->relocated)
				reading.revisions[i].successor = later->deploy;
	}
	deferred_schedule(reading.next);
}

static void read_next(_unused_ void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_head,
						      .live = on_heads_live,
						      .lost = on_lost };
	_cleanup_free_ char *filter = subject_make(SUBJECT_NAMESPACE, reading.ns, NULL);
	const char *const filters[] = { filter, NULL };
	const struct stream_follow_options options = {
		.domain = domain(),
		.stream = STREAM_INTENT,
		.filters = filters,
		.from = STREAM_FROM_ALL,
		.once = true,
	};

	if (reading.list.count) {
		next_release();
		return;
	}
	stream_follow_free(reading.follow);
	reading.follow = stream_follow_new(reading.ctl->bus, &options, &ops, NULL);
}

void revisions_read(struct ployzctl *ctl, const char *ns, const int64_t *wanted, size_t count,
		    revisions_fn fn, void *userdata)
{
	assert(!reading.ctl && count <= ARRAY_SIZE(reading.wanted));
	reading.ctl = ctl;
	reading.ns = ns;
	reading.count = count;
	reading.fn = fn;
	reading.userdata = userdata;
	for (size_t i = 0; i < count; i++)
		reading.wanted[i] = wanted[i];
	reading.next = deferred_new(ctl->loop, read_next, NULL);
	read_next(NULL);
}

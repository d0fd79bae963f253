/* Reads a volume or a standby in full while it is in use, and compares it with the sums of one or
 * two listings. The blocks that differ are only noted. At the source, most of them have changed
 * since the last pass, so the passes decide; a standby's are damaged.
 *
 * The sums are locked only while one part of a file is compared, so a pass waits for no reading. */
#include <fcntl.h>

#include "ployz-volume/tracking.h"

static constexpr uint64_t PART_BLOCKS = 2048;
enum { LISTINGS_MAX = 2 };

struct subject {
	struct sums sums;
	int audit;
	struct audit_state state;
	struct hash hashes[PART_BLOCKS]; /* of the part; zero for a block of zeros */
};
struct auditor {
	const struct work *work;
	struct subject subjects[LISTINGS_MAX];
	size_t count;
	struct audit_state from; /* where the reading continues */
	uint64_t first;		 /* block of the part */
	bool has_seen_sums;	 /* the directory is that of the listings */
};

static int on_block(const struct block *block, void *userdata)
{
	struct auditor *a = userdata;

	a->subjects[0].hashes[block->index - a->first] = block->hash;
	for (size_t i = 1; i < MIN2(a->count, ARRAY_SIZE(a->subjects)); i++)
		a->subjects[i].hashes[block->index - a->first] =
			hash_block(block->bytes, block->size, a->subjects[i].sums.seed);
	return 0;
}

static int find_differing(const struct subject *subject, const struct summary *summary,
			  uint64_t first, struct spans *blocks)
{
	struct sums_reader reader;

	sums_read(&reader, subject->sums.fd, summary->offset, summary->count);
	sums_seek(&reader, first);
	for (uint64_t index = first; index < first + PART_BLOCKS; index++) {
		const struct sum *sum = sums_next(&reader, index + 1);

		if (!hash_equal(&subject->hashes[index - first],
				sum ? &sum->hash : &(struct hash){}))
			spans_add(blocks, index, index + 1);
	}
	return reader.error;
}

/* Returns 1 if a pass has changed the standby's file since `st`, so that the part must be read
 * again. A file is left out if the next pass reads all of it anyway. */
static int compare(struct auditor *a, struct subject *subject, int fd, const struct stat *st)
{
	_cleanup_(spans_clear) struct spans blocks = {};
	struct summary summary;
	struct stat now;
	int r = sums_get(&subject->sums, st->st_dev, st->st_ino, &summary);

	if (r < 0 || fstat(fd, &now) < 0)
		return r < 0 ? r : -errno;
	a->has_seen_sums |= summary.offset != 0;
	if (a->work->job->standby && !time_equal(st->st_ctim, now.st_ctim))
		return sums_are_current(&summary, &now);
	if (summary.mark_usec || sums_are_current(&summary, &now))
		r = find_differing(subject, &summary, a->first, &blocks);
	subject->state.block = a->first + PART_BLOCKS;
	return r < 0 ? r : audit_append(subject->audit, &subject->state, st->st_ino, &blocks);
}

/* A block that cannot be read differs from its sum. Returns like compare(). */
static int audit_part(struct auditor *a, const char *path, int fd)
{
	const struct spans part = { &(struct span){ a->first, a->first + PART_BLOCKS }, 1 };
	struct stat st;
	int r = 0;

	if (fstat(fd, &st) < 0)
		return -errno;
	for (size_t i = 0; i < a->count; i++)
		memset(a->subjects[i].hashes, 0, sizeof(a->subjects[i].hashes));
	r = reading_run(&(struct extent){ .fd = fd,
					  .seed = a->subjects->sums.seed,
					  .end = st.st_size,
					  .fn = on_block,
					  .userdata = a },
			&part, a->work->throttle);
	r = r == -EIO ? 0 : r;
	for (struct subject *s = a->subjects; r == 0 && s < a->subjects + a->count; s++) {
		snprintf(s->state.path, sizeof(s->state.path), "%s", path);
		r = sums_lock(&s->sums) ?: compare(a, s, fd, &st);
		sums_unlock(&s->sums);
	}
	return r;
}

static int visit(const struct scan_entry *entry, void *userdata, struct failure *failure)
{
	struct auditor *a = userdata;
	const int order = scan_compare(entry->path, a->from.path);
	_cleanup_close_ int fd = -1;
	struct stat st;
	int r = 0;

	if (!S_ISREG(entry->st.st_mode) || !entry->st.st_size)
		return 0;
	a->has_seen_sums |= order <= 0;
	fd = order < 0 ? -ENOENT : extent_open_at(entry->parent, entry->name, O_RDONLY, &st);
	r = MIN2(fd, 0);
	for (a->first = order ? 0 : a->from.block;
	     r >= 0 && a->first * BLOCK_BYTES < (uint64_t)st.st_size;
	     a->first += r ? 0 : PART_BLOCKS)
		r = audit_part(a, entry->path, fd);
	if (r == -ESTALE)
		return r;
	return r < 0 && r != -ENOENT ? fail_errno(failure, -r, "audit %s", entry->path) : 0;
}

/* Leaves out a listing that has no sums, or whose audit has finished. */
static int add_subject(struct auditor *a, const char *listing)
{
	_cleanup_free_ char *name = xasprintf("%s" AUDIT_SUFFIX, listing);
	struct subject *s = &a->subjects[a->count];
	int r = sums_open(&s->sums, a->work->state, listing, false);

	if (r < 0 || s->sums.fd < 0)
		return r;
	s->state = (struct audit_state){};
	s->audit = openat(a->work->state, name, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (s->audit < 0 || pread(s->audit, &s->state, sizeof(s->state), 0) < 0)
		return -errno;
	sums_unlock(&s->sums);
	if (s->state.finished)
		return 0;
	s->state.begun_usec = s->state.begun_usec ?: (int64_t)time_now_usec();
	r = scan_compare(s->state.path, a->from.path);
	if (!a->count++ || r < 0 || (r == 0 && s->state.block < a->from.block))
		a->from = s->state;
	return 0;
}

static int finish(struct subject *s)
{
	int r = sums_lock(&s->sums);

	s->state.finished = true;
	if (r == 0)
		r = audit_append(s->audit, &s->state, 0, &(struct spans){});
	sums_unlock(&s->sums);
	return r;
}

/* The job ends without a result if a listing is forgotten, or if a refresh has taken the standby's
 * files before the job has opened their directory. */
int auditor_run(const struct work *work, struct failure *failure)
{
	static struct auditor a;
	int r = 0;

	a.work = work;
	r = add_subject(&a, work->job->listing);
	if (r == 0 && work->job->name)
		r = add_subject(&a, work->job->name);
	if (r == 0 && a.count)
		r = scan_tree(SANDBOX_VOLUME, visit, &a, failure);
	for (size_t i = 0; r == 0 && a.has_seen_sums && i < a.count; i++)
		r = finish(&a.subjects[i]);
	if (r == 0 || r == -ESTALE || failure_is_set(failure))
		return r == -ESTALE ? 0 : r;
	return fail_errno(failure, -r, "keep the state of the audit");
}

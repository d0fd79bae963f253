/* Finds what a pass must send, by merging a scan of the volume with the listing of the last pass.
 *
 * A listing is one byte that states whether its pass succeeded, and then a record for every path
 * that the receiver may have, in the order of the scan. It is stored before the pass, because a
 * pass that fails also creates files. The last listing of a standby's refresh is also the start of
 * a later one. It needs no sync, because agentd forgets its name at a restart.
 */
#include <fcntl.h>
#include <malloc.h>
#include <sys/file.h>
#include <sys/xattr.h>
#include <time.h>

#include "ployz-volume/ployz-volume.h"

#define PENDING 'p'
#define COMMITTED 'c'
#define PENDING_LATER 'l' /* an earlier pass has succeeded */
#define DRAFT_NAME ".%s"  /* a listing that is being written */
#define EXPIRY_S (24 * 3600)

enum {
	SENT = 1,	 /* part of this listing's pass */
	YOUNG = 2,	 /* must also be part of the next pass */
	GONE = 4,	 /* removed in this listing's pass */
	LINKED = 8,	 /* has several names */
	WAS_LINKED = 16, /* may have several names on the receiver until the pass succeeds */
	REGULAR = 32,
	EMPTY = 64,
	ABSENT = 128, /* the receiver may lack this inode at this path until the pass succeeds */
};

struct record {
	uint64_t device, inode;
	struct timespec ctime;
	struct seen unchanged; /* as in struct change */
	uint32_t flags;
	uint32_t length; /* of the path, which follows the record */
};

struct reader {
	FILE *file; /* NULL: no listing */
	int state;  /* the first byte, or EOF */
	bool committed;
	bool valid; /* false at the end */
	struct record record;
	char path[SCAN_PATH_MAX + 1];
};

struct merge {
	struct reader old;
	struct changes *changes;
	char *renamed; /* "PATH/" of a directory that may have had another name meanwhile, or NULL
			*/
};

static void reader_next(struct reader *r)
{
	r->valid = r->file && fread(&r->record, sizeof(r->record), 1, r->file) == 1 &&
		   r->record.length <= SCAN_PATH_MAX &&
		   fread(r->path, r->record.length, 1, r->file) == 1;
	if (r->valid)
		r->path[r->record.length] = '\0';
}

static void reader_start(struct reader *r, FILE *file)
{
	r->file = file;
	r->state = file ? fgetc(file) : EOF;
	r->committed = r->state == COMMITTED;
	reader_next(r);
}

/* Write errors are detected when the file is flushed. */
static void write_record(const struct merge *m, const struct record *record, const char *path)
{
	fwrite(record, sizeof(*record), 1, m->changes->listing);
	fwrite(path, record->length, 1, m->changes->listing);
}

/* Whether the receiver may have the current old path as a hard link. */
static bool was_linked(const struct reader *old)
{
	return old->record.flags & (old->committed ? LINKED : LINKED | WAS_LINKED);
}

/* Removes the current old path from the receiver, unless an earlier pass has done so. */
static void remove_old(struct merge *m)
{
	struct record record = m->old.record;

	if (!(record.flags & GONE) || !m->old.committed) {
		record.flags = GONE | (was_linked(&m->old) ? WAS_LINKED : 0);
		write_record(m, &record, m->old.path);
		removal_add(m->changes->removals, m->old.path);
		m->changes->files++;
	}
	reader_next(&m->old);
}

static bool same_inode(const struct record *record, const struct stat *st)
{
	return record->device == st->st_dev && record->inode == st->st_ino;
}

/* Whether the receiver has the entry as it is now, given that the old record has the same path. */
static bool is_current(const struct merge *m, const struct stat *st)
{
	const struct record *old = &m->old.record;

	if ((old->flags & (GONE | YOUNG)) ||
	    (m->changes->forced && spans_have(m->changes->forced, st->st_ino)))
		return false;
	/* rsync has not found the entry if a directory above it had another name at that time. */
	if ((old->flags & SENT) && (!m->old.committed || m->renamed))
		return false;
	return same_inode(old, st) && time_equal(old->ctime, st->st_ctim);
}

static void count_change(struct merge *m, const struct stat *st, bool linked)
{
	struct changes *changes = m->changes;
	int64_t number = ++changes->files;

	if (linked && inodes_add(&changes->linked, st->st_dev, st->st_ino, number) != number)
		return;
	if (!S_ISREG(st->st_mode))
		return;
	changes->size_bytes += st->st_size;
	changes->hole_bytes += MAX2(st->st_size - st->st_blocks * S_BLKSIZE, 0);
}

/* Compares the entry with its old record, and returns the flags that follow from that. */
static unsigned compare(struct merge *m, const struct scan_entry *entry)
{
	const struct record *old = &m->old.record;
	const struct stat *st = &entry->st;

	if (is_current(m, st))
		return 0;
	/* A rename sets only the ctime of a directory; a change of its entries also sets the mtime.
	 */
	if (S_ISDIR(st->st_mode) && !m->renamed && !streq(entry->path, ".") &&
	    !time_equal(old->ctime, st->st_ctim) && !time_equal(st->st_mtim, st->st_ctim))
		m->renamed = xasprintf("%s/", entry->path);
	if (!was_linked(&m->old))
		return SENT;
	/* A pass writes in place, and would also change the former other names of the file. */
	if (!m->old.committed || !same_inode(old, st))
		removal_add(m->changes->removals, entry->path);
	return SENT | WAS_LINKED;
}

/* Sets what the record takes from an old one with the same path. */
static void inherit(const struct merge *m, const struct stat *st, struct record *record)
{
	const struct record *old = &m->old.record;

	if (!(record->flags & SENT))
		record->unchanged = (struct seen){ st->st_ctim, m->changes->begun_usec };
	else if (!same_inode(old, st) || (old->flags & (m->old.committed ? GONE : GONE | ABSENT)))
		record->flags |= ABSENT;
	else
		record->unchanged = old->unchanged;
}

/* A write() sets the ctime when it begins, so no later listing would notice the rest of a slow one.
 * Searching for data waits for the inode's lock, which that write() holds. A file that cannot be
 * opened has been replaced, which changes the next listing. */
static void await_writes(const char *path)
{
	_cleanup_close_ int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	if (fd >= 0)
		lseek(fd, 0, SEEK_DATA);
}

/* Prepares an entry that the receiver may already have for two faults of rsync. It takes a block
 * and a character device with the same numbers for equal. And it clears the group's entry in an ACL
 * that it sets while a directory becomes sticky, or a file loses its setuid or setgid bit. */
static void prepare_receiver(const struct merge *m, const struct scan_entry *entry)
{
	const mode_t mode = entry->st.st_mode;

	if (S_ISBLK(mode) || S_ISCHR(mode))
		removal_add(m->changes->removals, entry->path);
	else if ((!S_ISDIR(mode) || (mode & S_ISVTX)) &&
		 lgetxattr(entry->path, "system.posix_acl_access", NULL, 0) > 0)
		removal_add_mode(m->changes->removals, entry->path);
}

static int visit(const struct scan_entry *entry, void *userdata, _unused_ struct failure *failure)
{
	struct merge *m = userdata;
	const struct stat *st = &entry->st;
	struct record record = { st->st_dev, st->st_ino,    st->st_ctim,
				 {},	     SENT | ABSENT, (uint32_t)strlen(entry->path) };

	if (m->renamed && !str_starts(entry->path, m->renamed))
		free(steal(m->renamed));
	while (m->old.valid && scan_compare(m->old.path, entry->path) < 0)
		remove_old(m);
	if (m->old.valid && streq(m->old.path, entry->path)) {
		record.flags = compare(m, entry);
		inherit(m, st, &record);
		reader_next(&m->old);
	}
	if (!S_ISDIR(st->st_mode) && st->st_nlink > 1)
		record.flags |= LINKED;
	if (S_ISREG(st->st_mode))
		record.flags |= st->st_size ? REGULAR : REGULAR | EMPTY;
	if (st->st_ctim.tv_sec >= m->changes->begun_s - YOUNG_S)
		record.flags |= YOUNG;
	else if ((record.flags & SENT) && S_ISREG(st->st_mode))
		await_writes(entry->path);
	/* Without a sync, the mapped pages of a changed file stay writable, so later writes may not
	 * set its ctime. The top directory is always sent again, because the receiver renames it
	 * into another volume before the next refresh, which changes its times. */
	if (m->changes->unsynced && ((record.flags & SENT) || streq(entry->path, ".")))
		record.flags |= YOUNG;
	write_record(m, &record, entry->path);
	m->changes->entries++;
	if ((record.flags & SENT) && (!m->changes->first || streq(entry->path, ".")))
		prepare_receiver(m, entry);
	if ((record.flags & SENT) && !streq(entry->path, "."))
		count_change(m, st, record.flags & LINKED);
	return 0;
}

int spool_rewind(FILE *file)
{
	if (fflush(file) != 0 || ferror(file) || fseek(file, 0, SEEK_SET) < 0)
		return -(errno ?: EIO);
	return 0;
}

/* Includes the other names of each changed inode, because rsync links only the names that it is
 * given. */
int listing_each(const struct changes *changes, change_fn fn, void *userdata)
{
	struct reader new;
	off_t position = 1;
	int r = spool_rewind(changes->listing);

	for (reader_start(&new, changes->listing); r == 0 && new.valid; reader_next(&new)) {
		const struct record *record = &new.record;
		const struct change change = {
			.path = new.path,
			.device = record->device,
			.inode = record->inode,
			.ctime = record->ctime,
			.unchanged = record->unchanged,
			.position = position,
			.absent = record->flags & ABSENT,
			.regular = record->flags & REGULAR,
			.empty = record->flags & EMPTY,
			.linked = record->flags & LINKED,
			.was_linked = record->flags & WAS_LINKED,
			.young = record->flags & YOUNG,
		};

		if ((record->flags & SENT) ||
		    (change.linked &&
		     inodes_contain(&changes->linked, record->device, record->inode)))
			r = fn(&change, userdata);
		position += (off_t)(sizeof(*record) + record->length);
	}
	return r == 0 && ferror(changes->listing) ? -EIO : r;
}

int listing_repeat(const struct changes *changes, const struct change *change)
{
	const off_t offset = change->position + (off_t)offsetof(struct record, flags);
	const int fd = fileno(changes->listing);
	uint32_t flags = 0;

	if (pread(fd, &flags, sizeof(flags), offset) < 0)
		return -errno;
	flags |= YOUNG;
	return pwrite(fd, &flags, sizeof(flags), offset) < 0 ? -errno : 0;
}

/* Returns NULL with errno set on failure. */
static FILE *open_file(int state, const char *name, int flags)
{
	int fd = openat(state, name, flags | O_RDWR | O_CLOEXEC, 0600);

	return fd < 0 ? NULL : fdopen(fd, "r+");
}

/* The lock shows listing_expire() that the listing is in use. Returns 0 or a negative errno. */
static int create_files(int state, const char *draft, struct changes *changes)
{
	unlinkat(state, draft, 0);
	changes->listing = open_file(state, draft, O_CREAT | O_EXCL);
	if (!changes->listing || flock(fileno(changes->listing), LOCK_SH) < 0)
		return -errno;
	changes->paths = open_file(state, ".", O_TMPFILE);
	changes->removals = open_file(state, ".", O_TMPFILE);
	return changes->paths && changes->removals ? 0 : -errno;
}

int listing_compare(int state, const char *name, const struct tree *tree, struct changes *changes,
		    struct failure *failure)
{
	_cleanup_free_ char *draft = xasprintf(DRAFT_NAME, name);
	_cleanup_(fclosep) FILE *old = open_file(state, name, 0);
	struct merge m = { .changes = changes };
	int r;

	if (!old && errno != ENOENT)
		return fail_errno(failure, errno, "read the listing of the last pass");
	r = create_files(state, draft, changes);
	if (r < 0)
		return fail_errno(failure, -r, "create a listing of the volume");
	reader_start(&m.old, old);
	changes->first = !old;
	changes->follows = m.old.committed || m.old.state == PENDING_LATER;
	fputc(changes->follows ? PENDING_LATER : PENDING, changes->listing);
	r = tree->walk(tree->top, visit, &m, failure);
	if (r == 0) {
		while (m.old.valid)
			remove_old(&m);
		r = old && ferror(old) ? -EIO : spool_rewind(changes->removals) ?: spool_rewind(changes->listing);
		if (r == 0 && !changes->is_trial && renameat(state, draft, state, name) < 0)
			r = -errno;
		if (r < 0)
			fail_errno(failure, -r, "store the listing of the volume");
	}
	free(m.renamed);
	malloc_trim(0); /* rsync needs the memory next */
	return r;
}

int listing_commit(const struct changes *changes, struct failure *failure)
{
	if (pwrite(fileno(changes->listing), &(char){ COMMITTED }, 1, 0) < 0)
		return fail_errno(failure, errno, "store the listing of the volume");
	return 0;
}

int listing_forget(int state, const char *name, struct failure *failure)
{
	_cleanup_free_ char *draft = xasprintf(DRAFT_NAME, name);

	if ((unlinkat(state, draft, 0) < 0 && errno != ENOENT) ||
	    (unlinkat(state, name, 0) < 0 && errno != ENOENT))
		return fail_errno(failure, errno, "remove listing %s", name);
	return 0;
}

void listing_expire(int state)
{
	_cleanup_(closedirp) DIR *dir = fdopendir(fcntl(state, F_DUPFD_CLOEXEC, 0));

	for (const struct dirent *entry; dir && (entry = readdir(dir));) {
		_cleanup_close_ int fd =
			openat(state, entry->d_name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
		struct stat st;

		if (fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) &&
		    time(NULL) - st.st_mtime > EXPIRY_S && flock(fd, LOCK_EX | LOCK_NB) == 0)
			unlinkat(state, entry->d_name, 0);
	}
}

void changes_clear(struct changes *changes)
{
	fclosep(&changes->listing);
	fclosep(&changes->paths);
	fclosep(&changes->removals);
	inodes_free(changes->linked);
}

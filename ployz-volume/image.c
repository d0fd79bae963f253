/* Keeps the names and metadata of a tree as they were at one time. A scan of a large tree takes too
 * long for a freeze, so it precedes the freeze, which examines only the inodes that have changed.
 */
#include <fcntl.h>
#include <sys/mman.h>

#include "ployz-volume/capture.h"

static constexpr size_t OWN_BYTES_MAX = 16 << 20;

/* Entries that follow each other in memory. */
struct image_piece {
	char *bytes;
	size_t size;
	enum { PIECE_BORROWED, PIECE_MAPPED, PIECE_ALLOCATED } kind;
};

static size_t size_of(const struct image_entry *entry)
{
	const size_t size = sizeof(*entry) + entry->path_size + entry->extras_size;

	return (size + alignof(*entry) - 1) / alignof(*entry) * alignof(*entry);
}

/* `name` leads to the entry from the working directory. Sets *ret unless the entry has vanished. */
static int entry_new(const char *path, const char *name, const struct stat *st,
		     struct image_entry **ret)
{
	_cleanup_(failure_clear) struct failure obstacle = FAILURE_INIT;
	_cleanup_(strbuf_clear) struct strbuf extras = STRBUF_INIT;
	const int r = survey_describe(name, st, &extras, &obstacle);
	const struct image_entry head = { *st, (uint32_t)strlen(path) + 1, (uint32_t)extras.size };

	if (r < 0)
		return r == -ENODATA || verdict_is_race(-r) ? 0 : r;
	if (failure_is_set(&obstacle) || extras.size > RUN_BYTES / 2 ||
	    strlen(path) > SCAN_PATH_MAX)
		return -EOPNOTSUPP;
	*ret = xcalloc(1, size_of(&head));
	**ret = head;
	memcpy(mempcpy((*ret)->path, path, head.path_size), extras.text, extras.size);
	return 0;
}

/* --- the scan */

/* A path could lead to another entry while a directory above it is being renamed. */
static int store_entry(const struct scan_entry *scanned, void *file, struct failure *)
{
	_cleanup_free_ struct image_entry *entry = nullptr;
	int r = scanned->parent == AT_FDCWD || fchdir(scanned->parent) == 0 ? 0 : -errno;

	if (r == 0)
		r = entry_new(scanned->path, scanned->name, &scanned->st, &entry);
	if (entry)
		fwrite(entry, size_of(entry), 1, file);
	return r;
}

int image_scan(struct image *image, const char *top, int state, struct failure *failure)
{
	_cleanup_(fclosep) FILE *file = frame_open_spool(state);
	struct image_piece piece = { .kind = PIECE_MAPPED };
	int r = 0;

	*image = (struct image){ .begun_s = time(nullptr), .begun_usec = boot_now_usec() };
	r = file ? scan_tree(top, store_entry, file, failure) : -errno;
	if (chdir(top) < 0)
		return -errno;
	r = r ?: frame_flush(file);
	if (r < 0)
		return r;
	piece.size = (size_t)ftello(file);
	piece.bytes = mmap(nullptr, piece.size, PROT_READ, MAP_SHARED, fileno(file), 0);
	if (piece.bytes == MAP_FAILED)
		return -errno;
	*array_add(image->pieces, image->count) = piece;
	return 0;
}

const struct image_entry *image_next(struct image_cursor *cursor)
{
	const struct image_piece *piece = nullptr;
	const struct image_entry *entry = nullptr;

	if (cursor->piece == cursor->image->count)
		return nullptr;
	piece = &cursor->image->pieces[cursor->piece];
	entry = (const void *)(piece->bytes + cursor->offset);
	cursor->offset += size_of(entry);
	if (cursor->offset == piece->size)
		*cursor = (struct image_cursor){ cursor->image, cursor->piece + 1, 0 };
	return entry;
}

const char *image_first_name(struct inodes **linked, const struct image_entry *entry)
{
	const struct stat *st = &entry->st;

	if (S_ISDIR(st->st_mode) || st->st_nlink < 2)
		return entry->path;
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): the set has a number for each inode. */
	return (const char *)(intptr_t)inodes_add(linked, st->st_dev, st->st_ino,
						  (intptr_t)entry->path);
}

int image_walk(const void *image, scan_fn visit, void *userdata, struct failure *failure)
{
	struct image_cursor cursor = { .image = image };
	int r = 0;

	for (const struct image_entry *entry = nullptr; r == 0 && (entry = image_next(&cursor));)
		r = visit(&(struct scan_entry){ .path = entry->path,
						.st = entry->st,
						.extras = entry->path + entry->path_size,
						.extras_size = entry->extras_size },
			  userdata, failure);
	return r;
}

void image_clear(struct image *image)
{
	for (struct image_piece *p = image->pieces; p && p < image->pieces + image->count; p++)
		if (p->kind == PIECE_MAPPED)
			munmap(p->bytes, p->size);
		else if (p->kind == PIECE_ALLOCATED)
			free(p->bytes);
	free(image->pieces);
	*image = (struct image){};
}

/* --- the revision */

struct revision {
	struct image *image;
	struct image_cursor cursor;
	const struct image_entry *next; /* of the base */
	const struct spans *examined;
	image_file_fn fn;
	void *userdata;
};

static void keep(struct image *image, const struct image_entry *entry)
{
	struct image_piece *last = image->count ? &image->pieces[image->count - 1] : nullptr;

	if (last && last->kind == PIECE_BORROWED && last->bytes + last->size == (const char *)entry)
		last->size += size_of(entry);
	else
		*array_add(image->pieces, image->count) =
			(struct image_piece){ (char *)entry, size_of(entry), PIECE_BORROWED };
}

/* Returns the base's entry with this path, or nullptr. */
static const struct image_entry *take(struct revision *v, const char *path)
{
	const struct image_entry *found = nullptr;

	while (v->next && scan_compare(v->next->path, path) <= 0) {
		found = v->next;
		v->next = image_next(&v->cursor);
	}
	return found && streq(found->path, path) ? found : nullptr;
}

static int revise(struct revision *v, const char *path, ino_t listed);

/* For a directory that has kept its entries. */
static int revise_known(struct revision *v, const struct image_entry *directory)
{
	const size_t length = directory->path_size - 1;
	int r = 0;

	while (r == 0 && v->next && strncmp(v->next->path, directory->path, length) == 0 &&
	       v->next->path[length] == '/') {
		if (strchr(v->next->path + length + 1, '/'))
			v->next = image_next(&v->cursor); /* its own directory has gone */
		else
			r = revise(v, v->next->path, 0);
	}
	return r;
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
	return strcmp((*a)->d_name, (*b)->d_name);
}

static int revise_listed(struct revision *v, const char *directory)
{
	_cleanup_free_ struct dirent **names = nullptr;
	const int count = scandir(directory, &names, nullptr, by_name);
	int r = count < 0 && !verdict_is_race(errno) ? -errno : 0;

	for (int i = 0; i < count; i++) {
		_cleanup_free_ struct dirent *name = names[i];
		_cleanup_free_ char *path = xasprintf("%s/%s", directory, name->d_name);

		if (r == 0 && !streq(name->d_name, ".") && !streq(name->d_name, ".."))
			r = revise(v, path, name->d_ino);
	}
	return r;
}

static int revise_changed(struct revision *v, const char *path, const struct stat *st,
			  const struct image_entry *old)
{
	struct image_entry *entry = nullptr;
	const int r = entry_new(path, path, st, &entry);

	if (!entry)
		return r;
	*array_add(v->image->pieces, v->image->count) =
		(struct image_piece){ (char *)entry, size_of(entry), PIECE_ALLOCATED };
	v->image->own_bytes += size_of(entry);
	if (v->image->own_bytes > OWN_BYTES_MAX)
		return -EFBIG;
	if (S_ISDIR(st->st_mode))
		return revise_listed(v, path);
	return S_ISREG(st->st_mode) ? v->fn(entry, old, v->userdata) : 0;
}

/* `listed` is the inode that the directory has under this name, or 0 if that has not changed. */
static int revise(struct revision *v, const char *path, ino_t listed)
{
	const struct image_entry *old = take(v, path);
	const bool is_young = old && old->st.st_ctim.tv_sec >= v->image->begun_s - YOUNG_S;
	const bool is_examined = !old || is_young || (listed && listed != old->st.st_ino) ||
				 !v->examined || spans_have(v->examined, old->st.st_ino);
	struct stat st;

	if (is_examined && lstat(path, &st) < 0)
		return verdict_is_race(errno) ? 0 : -errno;
	if (is_examined && (!old || old->st.st_ino != st.st_ino))
		return revise_changed(v, path, &st, nullptr);
	if (is_examined && (is_young || !time_equal(old->st.st_ctim, st.st_ctim)))
		return revise_changed(v, path, &st, old);
	keep(v->image, old);
	if (S_ISDIR(old->st.st_mode))
		return revise_known(v, old);
	return is_examined && S_ISREG(old->st.st_mode) ? v->fn(old, old, v->userdata) : 0;
}

int image_revise(struct image *image, const struct image *base, const struct spans *examined,
		 image_file_fn fn, void *userdata)
{
	struct revision v = { image, { .image = base }, nullptr, examined, fn, userdata };

	image_clear(image);
	image->begun_s = base->begun_s;
	image->begun_usec = base->begun_usec;
	v.next = image_next(&v.cursor);
	return revise(&v, ".", 0);
}

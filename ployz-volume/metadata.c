/* Sends and applies the entries of a captured instant. rsync cannot do this, because it would read
 * the tree after the thaw. A FRAME_ENTRY has a struct wire_entry, the path and the first name of
 * the inode, each with a zero byte, and the extras of survey_describe(). */
#include <endian.h>
#include <fcntl.h>
#include <sys/xattr.h>

#include "ployz-volume/capture.h"

/* Its numbers are little-endian. */
struct wire_entry {
	uint64_t mode, uid, gid, rdev, seconds, nanoseconds;
};

/* --- the sender */

void metadata_encode(const struct image_entry *entry, const char *first, struct strbuf *data)
{
	const struct stat *st = &entry->st;
	const struct wire_entry wire = { htole64(st->st_mode),
					 htole64(st->st_uid),
					 htole64(st->st_gid),
					 htole64(st->st_rdev),
					 htole64((uint64_t)st->st_mtim.tv_sec),
					 htole64((uint64_t)st->st_mtim.tv_nsec) };

	strbuf_add(data, &wire, sizeof(wire));
	strbuf_add(data, entry->path, entry->path_size);
	strbuf_add(data, first, strlen(first) + 1);
	strbuf_add(data, entry->path + entry->path_size, entry->extras_size);
}

static void send_entry(FILE *out, const struct image_entry *entry, const char *first)
{
	_cleanup_(strbuf_clear) struct strbuf data = STRBUF_INIT;

	metadata_encode(entry, first, &data);
	frame_write(out, (struct frame){ FRAME_ENTRY, (uint32_t)data.size, 0 }, data.text);
}

/* A directory gets a new mtime on the receiver when an entry is created in it. */
void metadata_send(struct metadata_sender *sender, const char *path, const char *first)
{
	for (const struct image_entry *entry = nullptr; (entry = image_next(&sender->cursor));) {
		size_t depth = 0;

		for (const char *slash = entry->path; (slash = strchr(slash, '/')); slash++)
			depth++;
		sender->parents[depth] = entry;
		sender->sent_depth = MIN2(sender->sent_depth, depth);
		if (!streq(entry->path, path))
			continue;
		for (; sender->sent_depth < depth; sender->sent_depth++)
			send_entry(sender->out, sender->parents[sender->sent_depth],
				   sender->parents[sender->sent_depth]->path);
		send_entry(sender->out, entry, first);
		sender->sent_depth++;
		return;
	}
}

/* --- the receiver */

static struct bytes take(struct bytes *from, uint64_t size)
{
	const struct bytes taken = { from->start, size };

	if (!from->start || size > from->size)
		return *from = (struct bytes){};
	*from = (struct bytes){ from->start + size, from->size - size };
	return taken;
}

static uint64_t take_number(struct bytes *from)
{
	const struct bytes bytes = take(from, sizeof(uint64_t));
	uint64_t number = 0;

	if (bytes.start)
		memcpy(&number, bytes.start, sizeof(number));
	return le64toh(number);
}

static const char *take_text(struct bytes *from)
{
	return take(from, from->start ? strnlen(from->start, from->size) + 1 : 0).start;
}

int metadata_parse(const char *data, size_t size, struct metadata_entry *ret)
{
	struct bytes rest = { data, size };

	*ret = (struct metadata_entry){};
	ret->st.st_mode = (mode_t)take_number(&rest);
	ret->st.st_uid = (uid_t)take_number(&rest);
	ret->st.st_gid = (gid_t)take_number(&rest);
	ret->st.st_rdev = take_number(&rest);
	ret->st.st_mtim.tv_sec = (time_t)take_number(&rest);
	ret->st.st_mtim.tv_nsec = (long)take_number(&rest);
	ret->path = take_text(&rest);
	ret->first = take_text(&rest);
	if (S_ISLNK(ret->st.st_mode))
		ret->target = take(&rest, take_number(&rest));
	ret->attributes = rest;
	return rest.start ? 0 : -EPROTO;
}

static int explain(const struct metadata_entry *entry, int r, struct failure *failure)
{
	if (r == -ENOSPC || r == -EDQUOT)
		return fail_full(failure, -r);
	return r < 0 ? fail_errno(failure, -r, "write %s", entry->path ?: "an entry") : 0;
}

int metadata_create(const char *data, size_t size, struct failure *failure)
{
	_cleanup_free_ char *target = nullptr;
	struct metadata_entry entry;
	const int r = metadata_parse(data, size, &entry);

	if (r < 0 || S_ISREG(entry.st.st_mode))
		return explain(&entry, r, failure);
	target = entry.target.start ? xstrndup(entry.target.start, entry.target.size) : nullptr;
	return explain(&entry, place_node(entry.path, entry.first, &entry.st, target), failure);
}

/* Sets or removes each attribute of a list. */
static int change_attributes(const char *path, struct bytes list, bool sets)
{
	for (uint64_t count = take_number(&list); count; count--) {
		const struct bytes key = take(&list, take_number(&list));
		const struct bytes value = take(&list, take_number(&list));
		_cleanup_free_ char *name = value.start ? xstrndup(key.start, key.size) : nullptr;

		if (!name || !survey_is_copied(name))
			return -EPROTO;
		if ((sets ? lsetxattr(path, name, value.start, value.size, 0)
			  : lremovexattr(path, name)) < 0)
			return -errno;
	}
	return 0;
}

static int set_attributes(const struct metadata_entry *entry)
{
	_cleanup_(failure_clear) struct failure ignored = FAILURE_INIT;
	_cleanup_(strbuf_clear) struct strbuf present = STRBUF_INIT;
	const int r = survey_describe(entry->path, &(struct stat){}, &present, &ignored);

	if (r < 0 || (present.size == entry->attributes.size &&
		      memcmp(present.text, entry->attributes.start, present.size) == 0))
		return r;
	return change_attributes(entry->path, (struct bytes){ present.text, present.size }, false)
		       ?: change_attributes(entry->path, entry->attributes, true);
}

/* A change of the owner clears the setuid bit and the capabilities, so it comes first. */
static int set_all(const struct metadata_entry *entry, const struct stat *present)
{
	const struct stat *st = &entry->st;
	const struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, st->st_mtim };
	const bool has_owner = present->st_uid == st->st_uid && present->st_gid == st->st_gid;

	if (!has_owner && lchown(entry->path, st->st_uid, st->st_gid) < 0)
		return -errno;
	if (!S_ISLNK(st->st_mode) && (!has_owner || present->st_mode != st->st_mode) &&
	    chmod(entry->path, st->st_mode & ALLPERMS) < 0)
		return -errno;
	if (!time_equal(present->st_mtim, st->st_mtim) &&
	    utimensat(AT_FDCWD, entry->path, times, AT_SYMLINK_NOFOLLOW) < 0)
		return -errno;
	return set_attributes(entry);
}

/* The sums of a file stay true when only its metadata changes. A pass that has lost its instant may
 * not have sent the file; the next one does. */
static int set_entry(const struct metadata_entry *entry, const struct sums *sums)
{
	struct summary summary = {};
	struct stat before, after;
	int r = 0;

	if (lstat(entry->path, &before) < 0)
		return verdict_is_race(errno) ? 0 : -errno;
	if ((before.st_mode & S_IFMT) != (entry->st.st_mode & S_IFMT))
		return 0;
	r = set_all(entry, &before);
	if (r == 0 && sums)
		r = sums_get(sums, before.st_dev, before.st_ino, &summary);
	if (r < 0 || !S_ISREG(before.st_mode) || !sums_are_current(&summary, &before))
		return r;
	if (lstat(entry->path, &after) < 0)
		return -errno;
	summary.ctime = after.st_ctim;
	return sums_put(sums, &summary);
}

int metadata_set_all(FILE *entries, const struct sums *sums, struct failure *failure)
{
	_cleanup_free_ char *data = xmalloc(RUN_BYTES + 1);
	struct metadata_entry entry;
	struct frame frame = {};
	int r = 0;

	frame_write(entries, (struct frame){ .kind = FRAME_END }, nullptr);
	r = spool_rewind(entries);
	while (r == 0 && (r = frame_read(entries, &frame, data)) == 0 && frame.kind != FRAME_END) {
		r = metadata_parse(data, frame.size, &entry) ?: set_entry(&entry, sums);
		r = explain(&entry, r, failure);
	}
	return r;
}

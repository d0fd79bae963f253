/* Writes a volume as a tar archive, and fills one from an archive.
 *
 * libarchive does the extraction, because tar accepts absolute paths and a missing end marker. */
#include <archive.h>
#include <archive_entry.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "lib/daemon/disk.h"
#include "ployz-volume/ployz-volume.h"

#define BLOCK_BYTES 512
#define NEXT_ARCHIVE                                                                     \
	"repeat the command with a whole tar archive that has relative paths, plain or " \
	"compressed with gzip, xz or zstd"
#define EXTRACT                                                                                 \
	(ARCHIVE_EXTRACT_OWNER | ARCHIVE_EXTRACT_PERM | ARCHIVE_EXTRACT_TIME |                  \
	 ARCHIVE_EXTRACT_ACL | ARCHIVE_EXTRACT_XATTR | ARCHIVE_EXTRACT_SECURE_NOABSOLUTEPATHS | \
	 ARCHIVE_EXTRACT_SECURE_NODOTDOT | ARCHIVE_EXTRACT_SECURE_SYMLINKS)

int tar_export(const struct work *work, struct failure *failure)
{
	char top[] = SANDBOX_VOLUME;
	char *argv[] = { "tar",	   TAR_CREATE_OPTIONS, "--directory",	 top, "--no-recursion",
			 "--null", "--no-unquote",     "--files-from=-", NULL };
	const int fd = memfd_create("members", MFD_CLOEXEC);
	_cleanup_(fclosep) FILE *list = fd < 0 ? NULL : fdopen(fd, "w");
	int r;

	if (!list)
		return fail_errno(failure, errno, "create a file in memory");
	r = members_list(top, list, failure);
	if (r == 0)
		r = program_run(PROGRAM_TAR, argv, CAN_READ, fd, work->stream, failure);
	if (r < 0)
		return r;
	r = stream_finish(work->stream);
	return r < 0 ? fail_errno(failure, -r, "send the archive") : 0;
}

static int refuse(struct archive *archive, const char *path, struct failure *failure)
{
	const char *text = archive_error_string(archive) ?: "it is truncated or damaged";
	_cleanup_free_ char *reason = str_valid(text, strlen(text));
	_cleanup_free_ char *name = path ? str_valid(path, strlen(path)) : NULL;
	const char *hint = archive_errno(archive) == ENOSPC ? verdict_hint(ENOSPC) : NEXT_ARCHIVE;

	if (!name)
		return failure_set(failure, FAILURE_REFUSED, hint, "cannot read the archive: %s",
				   reason);
	return failure_set(failure, FAILURE_REFUSED, hint, "cannot extract '%.200s': %s", name,
			   reason);
}

/* GNU tar writes `=` and `%` in the name of an attribute as %3D and %25, and libarchive leaves
 * that. The caller frees the result. */
static char *attribute_name(const char *written)
{
	char *name = xstrdup(written), *end = name;

	for (; *written; written++)
		if (str_starts(written, "%3D") || str_starts(written, "%25")) {
			*end++ = written[1] == '3' ? '=' : '%';
			written += 2;
		} else {
			*end++ = *written;
		}
	*end = '\0';
	return name;
}

/* Labels of another machine's security policy do not apply here. */
static void take_attributes(struct archive_entry *entry)
{
	struct archive_entry *original = archive_entry_clone(entry);
	const char *name;
	const void *value;
	size_t size;

	if (!original)
		mem_exhausted();
	archive_entry_xattr_clear(entry);
	archive_entry_xattr_reset(original);
	while (archive_entry_xattr_next(original, &name, &value, &size) == ARCHIVE_OK) {
		_cleanup_free_ char *own = attribute_name(name);

		if (!survey_is_local(own))
			archive_entry_xattr_add_entry(entry, own, value, size);
	}
	archive_entry_free(original);
}

/* The reader takes the end of its input for the end marker, except that it then consumes nothing.
 */
static int check_end(struct archive *reader, struct failure *failure)
{
	if (archive_filter_bytes(reader, 0) - archive_read_header_position(reader) >= BLOCK_BYTES)
		return 0;
	return failure_set(failure, FAILURE_REFUSED, NEXT_ARCHIVE,
			   "the archive is truncated: it has no end marker");
}

/* An archive does not state the number of its files, so the reserve is checked after each. */
static int check_inodes(const struct work *work, struct failure *failure)
{
	struct disk disk = {};

	if (disk_read(".", &disk) < 0 || disk_inode_room(&disk, work->job->claim) >= 0)
		return 0;
	return failure_set(failure, FAILURE_REFUSED,
			   "delete files on that disk, and repeat the command",
			   "the archive has too many files: after %lld of them, the disk has only "
			   "the inodes that must stay free",
			   (long long)work->report->files);
}

static la_ssize_t on_read(_unused_ struct archive *reader, void *unpacker, const void **ret_bytes)
{
	return unpacker_read(unpacker, ret_bytes);
}

/* In the C locale, a name that is not ASCII causes a warning, and keeps its bytes. In a locale with
 * UTF-8, libarchive would compose its accents. */
static int extract(const struct work *work, struct archive *reader, struct archive *writer,
		   struct unpacker *unpacker, struct failure *failure)
{
	struct timespec top[2] = { { .tv_nsec = UTIME_OMIT }, { .tv_nsec = UTIME_OMIT } };
	struct archive_entry *entry;
	int r;

	archive_read_support_format_tar(reader);
	archive_write_disk_set_options(writer, EXTRACT);
	if (archive_read_open(reader, unpacker, NULL, on_read, NULL) != ARCHIVE_OK)
		return refuse(reader, NULL, failure);
	while ((r = archive_read_next_header(reader, &entry)) == ARCHIVE_OK || r == ARCHIVE_WARN) {
		if (r == ARCHIVE_WARN && !strstr(archive_error_string(reader) ?: "", "locale"))
			break;
		take_attributes(entry);
		/* The library sets a default ACL only if it also has to change the mode. */
		if (streq(archive_entry_pathname(entry), "./") && chmod(".", 0) < 0)
			return fail_errno(failure, errno, "set the mode of the volume");
		if (archive_read_extract2(reader, entry, writer) != ARCHIVE_OK)
			return refuse(reader, archive_entry_pathname(entry), failure);
		if (streq(archive_entry_pathname(entry), "./"))
			top[1] = (struct timespec){ archive_entry_mtime(entry),
						    archive_entry_mtime_nsec(entry) };
		work->report->files++;
		r = check_inodes(work, failure);
		if (r < 0)
			return r;
	}
	if (r != ARCHIVE_EOF)
		return refuse(reader, NULL, failure);
	if (archive_write_close(writer) != ARCHIVE_OK)
		return refuse(writer, ".", failure);
	/* The library restores the time at the end only for the directories that it has created. */
	if (utimensat(AT_FDCWD, ".", top, 0) < 0)
		return fail_errno(failure, errno, "set the time of the volume");
	return check_end(reader, failure);
}

/* The checksum of a compressed archive comes after its end marker. If the input is damaged, that is
 * also the cause of any other failure. */
static int unpack(const struct work *work, struct archive *reader, struct archive *writer,
		  struct failure *failure)
{
	_cleanup_(unpacker_freep) struct unpacker *unpacker = unpacker_new(work->stream);
	const void *rest;
	int r = extract(work, reader, writer, unpacker, failure);

	while (r == 0 && unpacker_read(unpacker, &rest) > 0)
		continue;
	if (!unpacker_error(unpacker))
		return r;
	failure_clear(failure);
	return failure_set(failure, FAILURE_REFUSED, NEXT_ARCHIVE, "cannot read the archive: %s",
			   unpacker_error(unpacker));
}

/* The sender resets the connection unless it has read all of its input. */
int tar_import(const struct work *work, struct failure *failure)
{
	struct archive *reader = archive_read_new(), *writer = archive_write_disk_new();
	int r;

	if (!reader || !writer)
		mem_exhausted();
	if (chdir(SANDBOX_VOLUME) < 0 || !sandbox_limit(CAN_WRITE))
		r = fail_errno(failure, errno, "confine the extraction");
	else
		r = unpack(work, reader, writer, failure);
	archive_read_free(reader);
	archive_write_free(writer);
	if (r < 0)
		return r;
	r = stream_drain(work->stream);
	work->report->stream_ended = true;
	return r < 0 ? fail_errno(failure, -r, "read the end of the archive") : 0;
}

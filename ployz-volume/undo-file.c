/* Writes an undo file, and reads several as one. */
#include <endian.h>
#include <fcntl.h>
#include <sys/statvfs.h>

#include "lib/model/rules/room.h"
#include "ployz-volume/undo.h"

static constexpr int64_t SYNC_BYTES = 8 << 20;

enum record_kind : uint32_t {
	RECORD_GONE = 1, /* the data is the path, with a zero byte */
	RECORD_ENTRY,	 /* number: `kept`; the data is the size in 8 bytes, and the entry */
	RECORD_BLOCK,	 /* number: the index */
	RECORD_END,
};
/* Its numbers are little-endian in the file. */
struct record {
	enum record_kind kind;
	uint32_t size; /* of the data that follows */
	uint64_t number;
	uint64_t check;
};

static uint64_t check_of(const struct record *record, const void *data)
{
	const uint64_t seed = XXH3_64bits(record, offsetof(struct record, check));

	return htole64(XXH3_64bits_withSeed(data, le32toh(record->size), seed));
}

static int open_directory(const struct work *work)
{
	_cleanup_free_ char *name = xasprintf(UNDO_DIRECTORY, work->job->name);
	int fd = -1;

	if (mkdirat(work->state, name, S_IRWXU) == 0 ? fsync(work->state) < 0 : errno != EEXIST)
		return -errno;
	fd = openat(work->state, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return fd < 0 ? -errno : fd;
}

/* --- writing */

int undo_create(struct undo_writer *writer, const struct work *work)
{
	int fd = -1;

	writer->work = work;
	writer->directory = open_directory(work);
	if (writer->directory < 0)
		return writer->directory;
	writer->draft = xasprintf("%s.new", work->job->output);
	fd = openat(writer->directory, writer->draft, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
		    S_IRUSR | S_IWUSR);
	writer->file = fd < 0 ? nullptr : fdopen(fd, "w");
	return writer->file ? 0 : -errno;
}

/* Nobody reads the file soon, so its pages would only displace those of the machine's services. */
static int sync_file(struct undo_writer *writer)
{
	const int r = frame_flush(writer->file);

	if (r < 0 || fdatasync(fileno(writer->file)) < 0)
		return r ?: -errno;
	posix_fadvise(fileno(writer->file), 0, 0, POSIX_FADV_DONTNEED);
	writer->synced_bytes = writer->bytes;
	return 0;
}

static int check_room(const struct undo_writer *writer)
{
	struct statvfs fs;

	if (fstatvfs(writer->directory, &fs) < 0)
		return -errno;
	return (int64_t)(fs.f_bavail * fs.f_frsize) <
			       room_reserve(CLAIM_ORDINARY, (int64_t)(fs.f_blocks * fs.f_frsize))
		       ? -ENOSPC
		       : 0;
}

static int put(struct undo_writer *writer, enum record_kind kind, uint64_t number, const char *data,
	       size_t size)
{
	struct record record = { htole32(kind), htole32((uint32_t)size), htole64(number), 0 };

	record.check = check_of(&record, data);
	writer->bytes += (int64_t)(sizeof(record) + size);
	if (writer->work->job->quota && (uint64_t)writer->bytes > writer->work->job->quota)
		return -EFBIG;
	if (fwrite(&record, sizeof(record), 1, writer->file) != 1 ||
	    fwrite(data, 1, size, writer->file) != size)
		return -errno;
	if (writer->bytes - writer->synced_bytes < SYNC_BYTES)
		return 0;
	return sync_file(writer) ?: check_room(writer);
}

int undo_write_path(struct undo_writer *writer, const struct undo_path *path)
{
	_cleanup_(strbuf_clear) struct strbuf data = STRBUF_INIT;

	if (!path->entry)
		return put(writer, RECORD_GONE, 0, path->path, strlen(path->path) + 1);
	strbuf_add(&data, &(uint64_t){ htole64(path->size) }, sizeof(uint64_t));
	strbuf_add(&data, path->entry, path->entry_size);
	return put(writer, RECORD_ENTRY, path->kept, data.text, data.size);
}

int undo_write_block(struct undo_writer *writer, const struct undo_block *block)
{
	return put(writer, RECORD_BLOCK, block->index, block->size ? block->bytes : "",
		   block->size);
}

int undo_finish(struct undo_writer *writer)
{
	const int r = put(writer, RECORD_END, 0, "", 0) ?: sync_file(writer);

	if (r < 0)
		return r;
	if (renameat(writer->directory, writer->draft, writer->directory,
		     writer->work->job->output) < 0 ||
	    fsync(writer->directory) < 0)
		return -errno;
	free(steal(writer->draft));
	writer->work->report->total_bytes = writer->bytes;
	return 0;
}

/* A draft that stays is removed by the next JOB_UNDO_TIDY. */
void undo_writer_clear(struct undo_writer *writer)
{
	if (writer->draft)
		unlinkat(writer->directory, writer->draft, 0);
	free(writer->draft);
	fclosep(&writer->file);
	closep(&writer->directory);
}

/* --- reading one file */

struct undo_reader {
	const char *name;
	FILE *file;
	struct record record; /* the next one, in the host's byte order */
	char *data;
	struct undo_path path; /* what that record has, unless it is a block */
	uint64_t limit;	       /* an older file hides its blocks from this index on */
};

static int parse_path(const struct record *record, const char *data, struct undo_path *ret)
{
	struct metadata_entry entry;

	*ret = (struct undo_path){};
	if (record->kind == RECORD_GONE)
		ret->path = data;
	if (record->kind != RECORD_ENTRY)
		return record->kind >= RECORD_GONE && record->kind <= RECORD_END ? 0 : -EBADMSG;
	if (record->size < sizeof(ret->size))
		return -EBADMSG;
	memcpy(&ret->size, data, sizeof(ret->size));
	ret->size = le64toh(ret->size);
	ret->kept = record->number;
	ret->entry = data + sizeof(ret->size);
	ret->entry_size = record->size - sizeof(ret->size);
	if (metadata_parse(ret->entry, ret->entry_size, &entry) < 0)
		return -EBADMSG;
	ret->path = entry.path;
	return 0;
}

static int read_record(struct undo_reader *reader)
{
	struct record stored;
	size_t size = 0;

	if (fread(&stored, sizeof(stored), 1, reader->file) != 1)
		return ferror(reader->file) ? -errno : -EBADMSG;
	size = le32toh(stored.size);
	if (size > RUN_BYTES)
		return -EBADMSG;
	reader->data = xrealloc(reader->data, size + 1, 1);
	reader->data[size] = '\0';
	if (fread(reader->data, 1, size, reader->file) != size)
		return ferror(reader->file) ? -errno : -EBADMSG;
	if (stored.check != check_of(&stored, reader->data))
		return -EBADMSG;
	reader->record =
		(struct record){ le32toh(stored.kind), (uint32_t)size, le64toh(stored.number), 0 };
	return parse_path(&reader->record, reader->data, &reader->path);
}

static int note_damage(const struct undoing *undoing, const struct undo_reader *reader, int r)
{
	struct report *report = undoing->work->report;

	if (r == -EBADMSG || r == -EIO || r == -ENOENT)
		snprintf(report->damaged, sizeof(report->damaged), "%s", reader->name);
	return r;
}

static int advance(const struct undoing *undoing, struct undo_reader *reader)
{
	return note_damage(undoing, reader, read_record(reader));
}

/* --- reading several */

int undoing_open(struct undoing *undoing, const struct work *work)
{
	_cleanup_close_ int directory = open_directory(work);
	int r = MIN2(directory, 0);

	*undoing = (struct undoing){ .work = work };
	for (char **name = work->job->undos; r == 0 && name && *name; name++) {
		struct undo_reader *reader = array_add(undoing->readers, undoing->count);
		const int fd = openat(directory, *name, O_RDONLY | O_CLOEXEC);

		*reader = (struct undo_reader){ .name = *name,
						.file = fd < 0 ? nullptr : fdopen(fd, "r") };
		r = reader->file ? advance(undoing, reader) : note_damage(undoing, reader, -errno);
	}
	return r ?: undoing_next_path(undoing);
}

/* Returns the oldest of the readers at the first path, or nullptr at the end. */
static const struct undo_reader *first_path(const struct undoing *undoing)
{
	const struct undo_reader *first = nullptr;

	for (size_t i = 0; i < undoing->count; i++) {
		const struct undo_reader *reader = &undoing->readers[i];

		if (reader->path.path &&
		    (!first || scan_compare(reader->path.path, first->path.path) <= 0))
			first = reader;
	}
	return first;
}

int undoing_next_path(struct undoing *undoing)
{
	const struct undo_reader *first = nullptr;
	uint64_t kept = UINT64_MAX;
	int r = 0;

	for (size_t i = 0; i < undoing->count; i++)
		while (r == 0 && undoing->readers[i].record.kind == RECORD_BLOCK)
			r = advance(undoing, &undoing->readers[i]);
	first = r == 0 ? first_path(undoing) : nullptr;
	undoing->at = (struct undo_path){};
	if (!first)
		return r;
	strbuf_clear(&undoing->path_data);
	strbuf_add(&undoing->path_data, first->data, first->record.size);
	r = parse_path(&first->record, undoing->path_data.text, &undoing->at);
	for (size_t i = undoing->count; r == 0 && i-- > 0;) {
		struct undo_reader *reader = &undoing->readers[i];

		if (!streq(reader->path.path, undoing->at.path))
			continue;
		reader->limit = kept;
		kept = MIN2(kept, reader->path.kept);
		r = advance(undoing, reader);
	}
	undoing->at.kept = kept;
	return r;
}

static bool is_at_block(const struct undo_reader *reader)
{
	return reader->record.kind == RECORD_BLOCK && reader->record.number < reader->limit;
}

int undoing_next_block(struct undoing *undoing, struct undo_block *ret)
{
	const struct undo_reader *first = nullptr;
	int r = 0;

	for (size_t i = 0; i < undoing->count; i++)
		if (is_at_block(&undoing->readers[i]) &&
		    (!first || undoing->readers[i].record.number <= first->record.number))
			first = &undoing->readers[i];
	if (!first)
		return 0;
	strbuf_clear(&undoing->block_data);
	strbuf_add(&undoing->block_data, first->data, first->record.size);
	*ret = (struct undo_block){ first->record.number, undoing->block_data.text,
				    first->record.size };
	for (size_t i = 0; r == 0 && i < undoing->count; i++)
		if (is_at_block(&undoing->readers[i]) &&
		    undoing->readers[i].record.number == ret->index)
			r = advance(undoing, &undoing->readers[i]);
	return r ?: 1;
}

void undoing_clear(struct undoing *undoing)
{
	for (size_t i = 0; i < undoing->count; i++) {
		if (undoing->readers[i].file)
			posix_fadvise(fileno(undoing->readers[i].file), 0, 0, POSIX_FADV_DONTNEED);
		fclosep(&undoing->readers[i].file);
		free(undoing->readers[i].data);
	}
	free(undoing->readers);
	strbuf_clear(&undoing->path_data);
	strbuf_clear(&undoing->block_data);
}

int undo_explain(const struct work *work, int error, struct failure *failure)
{
	if (error == 0 || failure_is_set(failure))
		return error;
	if (work->report->damaged[0])
		return failure_set(failure, FAILURE_FAILED, "choose a later time",
				   "the undo file %s is damaged or missing", work->report->damaged);
	if (error == -EFBIG)
		return failure_set(failure, FAILURE_TOO_LARGE, nullptr,
				   "the changes of one refresh exceed `history-budget`");
	if (error == -ENOSPC || error == -EDQUOT)
		return fail_full(failure, -error);
	return fail_errno(failure, -error, "read or write an earlier state");
}

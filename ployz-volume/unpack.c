/* Decompresses an archive up to its last checksum. libarchive does that for xz and zstd, but
 * ignores the checksum of gzip, so zlib reads that format. */
#include <archive.h>
#include <sys/socket.h>
#include <zlib.h>

#include "ployz-volume/ployz-volume.h"

#define PART_BYTES ((size_t)256 << 10)
#define GZIP_MAGIC "\x1f\x8b"
#define GZIP_WINDOW (MAX_WBITS + 16) /* selects the format of gzip */

struct unpacker {
	int stream;
	struct archive *archive; /* NULL: gzip */
	z_stream gzip;
	bool in_member; /* a member of gzip has begun and not ended */
	char *error;
	unsigned char input[PART_BYTES], output[PART_BYTES];
};

static ssize_t fail(struct unpacker *unpacker, const char *reason)
{
	if (!unpacker->error)
		unpacker->error = xstrdup(reason ? reason : "it is truncated or damaged");
	return -1;
}

static void open_other(struct unpacker *unpacker)
{
	struct archive *archive = unpacker->archive = archive_read_new();
	struct archive_entry *entry = NULL;

	if (!archive)
		mem_exhausted();
	archive_read_support_filter_xz(archive);
	archive_read_support_filter_zstd(archive);
	archive_read_support_format_raw(archive);
	if (archive_read_open_fd(archive, unpacker->stream, PART_BYTES) != ARCHIVE_OK ||
	    archive_read_next_header(archive, &entry) != ARCHIVE_OK)
		fail(unpacker, archive_error_string(archive));
}

struct unpacker *unpacker_new(int stream)
{
	struct unpacker *unpacker = xcalloc(1, sizeof(*unpacker));
	char magic[sizeof(GZIP_MAGIC)] = "";

	unpacker->stream = stream;
	if (recv(stream, magic, strlen(GZIP_MAGIC), MSG_PEEK | MSG_WAITALL) < 0)
		fail(unpacker, strerror(errno));
	else if (!streq(magic, GZIP_MAGIC))
		open_other(unpacker);
	else if (inflateInit2(&unpacker->gzip, GZIP_WINDOW) != Z_OK)
		mem_exhausted();
	return unpacker;
}

/* Members may follow each other, and zeros may follow the last. */
static bool inflate_input(struct unpacker *unpacker)
{
	z_stream *gzip = &unpacker->gzip;
	int r = Z_OK;

	for (; !unpacker->in_member && gzip->avail_in && !*gzip->next_in; gzip->avail_in--)
		gzip->next_in++;
	if (!unpacker->in_member && !gzip->avail_in)
		return true;
	r = inflate(gzip, Z_NO_FLUSH);
	unpacker->in_member = r != Z_STREAM_END;
	return r == Z_OK || (r == Z_STREAM_END && inflateReset(gzip) == Z_OK);
}

static ssize_t read_gzip(struct unpacker *unpacker)
{
	z_stream *gzip = &unpacker->gzip;

	gzip->next_out = unpacker->output;
	gzip->avail_out = PART_BYTES;
	while (gzip->avail_out == PART_BYTES) {
		if (!gzip->avail_in) {
			const ssize_t got = recv(unpacker->stream, unpacker->input, PART_BYTES, 0);

			if (got < 0)
				return fail(unpacker, strerror(errno));
			if (got == 0)
				return unpacker->in_member ? fail(unpacker, "it is truncated") : 0;
			gzip->next_in = unpacker->input;
			gzip->avail_in = (uInt)got;
		}
		if (!inflate_input(unpacker))
			return fail(unpacker, "it is damaged, and fails the check of gzip");
	}
	return (ssize_t)(PART_BYTES - gzip->avail_out);
}

ssize_t unpacker_read(struct unpacker *unpacker, const void **ret_bytes)
{
	ssize_t size = 0;

	*ret_bytes = unpacker->output;
	if (unpacker->error)
		return -1;
	if (!unpacker->archive)
		return read_gzip(unpacker);
	size = archive_read_data(unpacker->archive, unpacker->output, PART_BYTES);
	return size < 0 ? fail(unpacker, archive_error_string(unpacker->archive)) : size;
}

const char *unpacker_error(const struct unpacker *unpacker)
{
	return unpacker->error;
}

void unpacker_free(struct unpacker *unpacker)
{
	if (!unpacker)
		return;
	archive_read_free(unpacker->archive);
	inflateEnd(&unpacker->gzip);
	free(unpacker->error);
	free(unpacker);
}

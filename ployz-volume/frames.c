/* Reads and writes the frames of the exchange of blocks. */
#include <endian.h>
#include <fcntl.h>

#include "ployz-volume/blocks.h"

#define STREAM_BUFFER_BYTES ((size_t)64 << 10)

void frame_write(FILE *file, struct frame frame, const void *data)
{
	const struct frame wire = { htole32(frame.kind), htole32(frame.size),
				    htole64(frame.number) };

	fwrite(&wire, sizeof(wire), 1, file);
	if (frame.size)
		fwrite(data, frame.size, 1, file);
}

static int read_all(FILE *file, void *bytes, size_t size)
{
	if (fread(bytes, 1, size, file) == size)
		return 0;
	return ferror(file) ? -errno : -ECONNRESET;
}

int frame_read(FILE *file, struct frame *ret, char *data)
{
	struct frame wire = { 0 };
	const int r = read_all(file, &wire, sizeof(wire));

	*ret = (struct frame){ le32toh(wire.kind), le32toh(wire.size), le64toh(wire.number) };
	if (r < 0)
		return r;
	if (ret->size > RUN_BYTES)
		return -EPROTO;
	data[ret->size] = '\0';
	return read_all(file, data, ret->size);
}

int frame_copy(FILE *from, FILE *to, uint64_t size)
{
	char buffer[BUFSIZ];
	int r = 0;

	while (r == 0 && size) {
		const size_t part = (size_t)MIN2(size, (uint64_t)sizeof(buffer));

		r = read_all(from, buffer, part);
		if (r == 0 && fwrite(buffer, part, 1, to) != 1)
			r = -errno;
		size -= part;
	}
	return r;
}

int frame_flush(FILE *file)
{
	if (fflush(file) != 0)
		return -errno;
	return ferror(file) ? -EIO : 0;
}

static FILE *open_owned(int owned, const char *mode)
{
	_cleanup_close_ int fd = owned;
	FILE *file = fd < 0 ? NULL : fdopen(fd, mode);

	if (file)
		fd_steal(&fd);
	return file;
}

/* glibc ignores the size unless it also gets the buffer. A job has one file for each direction. */
FILE *frame_open_stream(int stream, const char *mode)
{
	static char buffers[2][STREAM_BUFFER_BYTES];
	FILE *file = open_owned(fcntl(stream, F_DUPFD_CLOEXEC, 0), mode);

	if (file)
		setvbuf(file, buffers[*mode == 'w'], _IOFBF, STREAM_BUFFER_BYTES);
	return file;
}

FILE *frame_open_spool(int state)
{
	return open_owned(openat(state, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR),
			  "r+");
}

/* Tar (pure): reads and writes image archives. Only the contents of regular files matter, because
 * each is identified by its digest, not its name. */
#include <stdio.h>

#include "agentd/agentd.h"

/* Field offsets in the POSIX.1-1988 ustar header. */
#define NAME 0
#define MODE 100
#define SIZE 124
#define CHECKSUM 148
#define TYPE 156
#define MAGIC 257
#define NUMBER_SIZE 12

static unsigned checksum(const unsigned char *header)
{
	unsigned sum = 0;

	for (size_t i = 0; i < TAR_BLOCK; i++)
		sum += i >= CHECKSUM && i < CHECKSUM + 8 ? ' ' : header[i];
	return sum;
}

/* Parses octal digits with optional leading spaces and a terminating space or NUL; returns -1 on
 * error. */
static int64_t octal(const unsigned char *field, size_t size)
{
	int64_t value = 0;
	size_t i = 0, digits = 0;

	while (i < size && field[i] == ' ')
		i++;
	for (; i < size && field[i] >= '0' && field[i] <= '7'; i++, digits++)
		value = value * 8 + (field[i] - '0');
	return digits && (i == size || field[i] == ' ' || !field[i]) ? value : -1;
}

uint64_t tar_padded(uint64_t size)
{
	return (size + TAR_BLOCK - 1) / TAR_BLOCK * TAR_BLOCK;
}

void tar_header(const char *name, uint64_t size, unsigned char ret[TAR_BLOCK])
{
	char text[TAR_BLOCK + 1] = { 0 };

	assert(size < TAR_SIZE_MAX && strlen(name) < MODE - NAME);
	snprintf(text + NAME, MODE - NAME, "%s", name);
	snprintf(text + MODE, 8, "%07o", 0644u);
	snprintf(text + MODE + 8, 8, "%07o", 0u);
	snprintf(text + MODE + 16, 8, "%07o", 0u);
	snprintf(text + SIZE, NUMBER_SIZE, "%011llo", (unsigned long long)size);
	snprintf(text + SIZE + NUMBER_SIZE, NUMBER_SIZE, "%011o", 0u);
	text[TYPE] = '0';
	memcpy(text + MAGIC, "ustar\00000", 8);
	snprintf(text + CHECKSUM, 8, "%06o", checksum((unsigned char *)text));
	text[CHECKSUM + 7] = ' ';
	memcpy(ret, text, TAR_BLOCK);
}

static int take_header(struct tar_reader *reader)
{
	static const unsigned char zeros[TAR_BLOCK];
	const unsigned char *header = reader->header;
	int64_t size = octal(header + SIZE, NUMBER_SIZE);
	unsigned char type = header[TYPE];

	reader->have = 0;
	if (memcmp(header, zeros, TAR_BLOCK) == 0) {
		reader->ended = true;
		return 0;
	}
	if (size < 0 || octal(header + CHECKSUM, 8) != checksum(header))
		return -EINVAL;
	/* Links and directories have no content, regardless of their size field. */
	if (type >= '1' && type <= '6')
		size = 0;
	reader->regular = type == '0' || !type;
	reader->left = (uint64_t)size;
	reader->padding = tar_padded(reader->left) - reader->left;
	reader->inside = true;
	if (reader->regular && !reader->ops->begin(reader->left, reader->userdata))
		return -ECANCELED;
	return 0;
}

static int end_member(struct tar_reader *reader)
{
	reader->inside = false;
	return reader->regular && !reader->ops->end(reader->userdata) ? -ECANCELED : 0;
}

static int feed_some(struct tar_reader *reader, const char *data, size_t size, size_t *ret_taken)
{
	size_t n;

	if (reader->left) {
		n = (size_t)MIN2(reader->left, size);
		reader->left -= n;
		*ret_taken = n;
		return reader->regular && !reader->ops->data(data, n, reader->userdata) ? -ECANCELED
											: 0;
	}
	if (reader->padding) {
		n = (size_t)MIN2(reader->padding, size);
		reader->padding -= n;
		*ret_taken = n;
		return 0;
	}
	n = MIN2(TAR_BLOCK - reader->have, size);
	memcpy(reader->header + reader->have, data, n);
	reader->have += n;
	*ret_taken = n;
	return reader->have == TAR_BLOCK ? take_header(reader) : 0;
}

int tar_feed(struct tar_reader *reader, const void *data, size_t size)
{
	const char *at = data;

	/* Data after the end marker is padding. */
	while (size && !reader->ended) {
		size_t taken = 0;
		int r = feed_some(reader, at, size, &taken);

		if (r == 0 && reader->inside && !reader->left)
			r = end_member(reader);
		if (r < 0)
			return r;
		at += taken;
		size -= taken;
	}
	return 0;
}

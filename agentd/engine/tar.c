/* Tar (pure): reads and writes image archives. Only the contents of regular files matter, because
 * each is identified by its digest, not its name. */
#include <assert.h>
#include <stdio.h>

#include "agentd/engine/engine.h"

/* Ids that need more than seven octal digits are written in GNU's base-256 form. */
static void put_id(char *field, int64_t id)
{
	if (id <= 07777777) {
		snprintf(field, 8, "%07o", (unsigned)id & 07777777);
		return;
	}
	for (int i = 7; i > 0; i--, id >>= 8)
		field[i] = (char)(id & 0xff);
	field[0] = (char)0x80;
}

void tar_directory(const char *name, const struct file_access *access, unsigned char ret[TAR_BLOCK])
{
	char *text = (char *)ret;

	tar_header(name, 0, ret);
	put_id(text + TAR_MODE, access->mode);
	put_id(text + TAR_UID, access->uid);
	put_id(text + TAR_GID, access->gid);
	text[TAR_TYPE] = '5';
	snprintf(text + TAR_CHECKSUM, 8, "%06o", tar_checksum(ret));
}

void tar_filler(unsigned char ret[TAR_BLOCK])
{
	tar_header("PaxHeader", 0, ret);
	ret[TAR_TYPE] = 'x';
	snprintf((char *)ret + TAR_CHECKSUM, 8, "%06o", tar_checksum(ret));
}

/* `records` is the content of an extended header, whose values override those of `field`. */
static int64_t get_id(const unsigned char *field, const char *records, const char *key)
{
	const char *record = records ? strstr(records, key) : NULL;
	int64_t id = 0;

	if (record)
		return strtoll(record + strlen(key), NULL, 10);
	if (field[0] != 0x80)
		return tar_octal(field, 8);
	for (int i = 1; i < 8; i++)
		id = id << 8 | field[i];
	return id;
}

/* Finds the first member's header, skipping any extended header. The caller frees the extended
 * header's records, *ret_records. Returns 0, -EAGAIN if more data is needed, or -EINVAL. */
static int first_member(const void *data, size_t size, const unsigned char **ret,
			char **ret_records)
{
	const unsigned char *header = data;
	int64_t length;

	if (size < TAR_BLOCK)
		return -EAGAIN;
	length = tar_octal(header + TAR_SIZE, TAR_NUMBER_SIZE);
	if (header[TAR_TYPE] == 'x' && length >= 0) {
		if (size < 2 * TAR_BLOCK + tar_padded((uint64_t)length))
			return -EAGAIN;
		*ret_records = str_valid(header + TAR_BLOCK, (size_t)length);
		header += TAR_BLOCK + tar_padded((uint64_t)length);
	}
	*ret = header;
	return tar_is_header(header) ? 0 : -EINVAL;
}

int tar_read_directory(const void *data, size_t size, struct file_access *ret)
{
	_cleanup_free_ char *records = NULL;
	const unsigned char *header;
	int r = first_member(data, size, &header, &records);

	if (r < 0)
		return r;
	*ret = (struct file_access){ .uid = get_id(header + TAR_UID, records, " uid="),
				     .gid = get_id(header + TAR_GID, records, " gid="),
				     .mode = tar_octal(header + TAR_MODE, 8) };
	if (header[TAR_TYPE] != '5' || ret->uid < 0 || ret->gid < 0 || ret->mode < 0)
		return -EINVAL;
	ret->mode &= 07777;
	return 0;
}

char *tar_text(const void *data, size_t size)
{
	_cleanup_free_ char *records = NULL;
	const unsigned char *header;
	int64_t length;

	if (first_member(data, size, &header, &records) < 0 || header[TAR_TYPE] != '0')
		return NULL;
	length = tar_octal(header + TAR_SIZE, TAR_NUMBER_SIZE);
	if (length < 0 || length > TAR_TEXT_MAX ||
	    length > (const unsigned char *)data + size - header - TAR_BLOCK)
		return NULL;
	return xmemdup(header + TAR_BLOCK, (size_t)length);
}

bool tar_member_is(const struct tar_reader *reader, const char *name)
{
	return strncmp((const char *)reader->header + TAR_NAME, name, TAR_MODE - TAR_NAME) == 0;
}

static int take_header(struct tar_reader *reader)
{
	static const unsigned char zeros[TAR_BLOCK];
	const unsigned char *header = reader->header;
	int64_t size = tar_octal(header + TAR_SIZE, TAR_NUMBER_SIZE);
	unsigned char type = header[TAR_TYPE];

	reader->have = 0;
	if (memcmp(header, zeros, TAR_BLOCK) == 0) {
		reader->ended = true;
		return 0;
	}
	if (size < 0 || !tar_is_header(header))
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

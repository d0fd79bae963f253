/* Finds the members of a tar archive, with their full names, without reading their contents (pure).
 * It accepts the formats that the engines accept: ustar, pax and GNU. */
#include "lib/codec/tar.h"

#include <errno.h>

#define NAME_BYTES 100
#define SIZE 124
#define SIZE_BYTES 12
#define TYPE 156
#define MAGIC 257
#define PREFIX 345
#define PREFIX_BYTES 155
#define SPARSE_CONTINUES 482	 /* in the header of a sparse file */
#define SPARSE_MAP_CONTINUES 504 /* in a further block of its map */
#define BASE_256 0x80
#define EXTENSION_MAX_BYTES (1024 * 1024) /* as in the engines */
#define SIZE_MAX_BYTES (INT64_C(1) << 54)

#define TYPE_DIRECTORY '5'
#define TYPE_PAX 'x'
#define TYPE_LONG_NAME 'L'
#define TYPE_LONG_LINK 'K'
#define TYPE_SPARSE 'S'

void tar_scan_clear(struct tar_scan *scan)
{
	strbuf_clear(&scan->piece);
	free(scan->pax_name);
	free(scan->long_name);
	free(scan->member.name);
	*scan = (struct tar_scan){ 0 };
}

/* Returns -1 for an invalid size. */
static int64_t size_of(const unsigned char *header)
{
	const unsigned char *field = header + SIZE;
	int64_t size = 0;

	if (field[0] != BASE_256)
		return field[0] ? tar_octal(field, SIZE_BYTES) : 0;
	for (size_t i = 1; i < SIZE_BYTES && size <= SIZE_MAX_BYTES; i++)
		size = size << 8 | field[i];
	return size <= SIZE_MAX_BYTES ? size : -1;
}

static char *name_of(struct tar_scan *scan, const char *header)
{
	_cleanup_free_ char *pax_name = steal(scan->pax_name), *long_name = steal(scan->long_name);

	if (long_name && *long_name)
		return steal(long_name);
	if (pax_name && *pax_name)
		return steal(pax_name);
	if (memcmp(header + MAGIC, "ustar", sizeof("ustar")) == 0 && header[PREFIX])
		return xasprintf("%.*s/%.*s", PREFIX_BYTES, header + PREFIX, NAME_BYTES, header);
	return xasprintf("%.*s", NAME_BYTES, header);
}

/* A record is `LENGTH KEY=VALUE\n`, and its length counts all of that. */
static int take_records(struct tar_scan *scan, const char *text, size_t left)
{
	while (left) {
		char *key = NULL;
		const size_t length = strtoul(text, &key, 10);
		_cleanup_free_ char *record = NULL;

		if (length > left || *key++ != ' ' || text + length <= key)
			return -EINVAL;
		record = xmemdup(key, (size_t)(text + length - key) - 1);
		if (str_starts(record, "path=")) {
			free(scan->pax_name);
			scan->pax_name = xstrdup(record + strlen("path="));
		} else if (str_starts(record, "size=")) {
			if (int_parse(record + strlen("size="), 0, SIZE_MAX_BYTES,
				      &scan->pax_size) < 0)
				return -EINVAL;
			scan->has_pax_size = true;
		}
		text += length;
		left -= length;
	}
	return 0;
}

static int take_extension(struct tar_scan *scan)
{
	scan->step = TAR_SCAN_HEADER;
	scan->offset = tar_padded(scan->offset);
	if (scan->extension == TYPE_PAX)
		return take_records(scan, scan->piece.text, scan->piece.size);
	if (scan->extension == TYPE_LONG_NAME) {
		free(scan->long_name);
		scan->long_name = xstrdup(scan->piece.text);
	}
	return 0;
}

static void skip_content(struct tar_scan *scan)
{
	scan->step = TAR_SCAN_HEADER;
	scan->offset += tar_padded(scan->size);
	scan->start = scan->offset;
}

static void take_member(struct tar_scan *scan, const char *header)
{
	struct tar_member *member = &scan->member;
	const char type = header[TYPE];

	free(member->name);
	*member = (struct tar_member){ .name = name_of(scan, header),
				       .start = scan->start,
				       .end = scan->offset };
	member->directory =
		type == TYPE_DIRECTORY ||
		(!type && *member->name && member->name[strlen(member->name) - 1] == '/');
	if (scan->has_pax_size)
		scan->size = (uint64_t)scan->pax_size;
	scan->has_pax_size = false;
	/* Links, devices and directories have no content, regardless of their size field. */
	if (member->directory || (type >= '1' && type <= '6'))
		scan->size = 0;
	if (type == TYPE_SPARSE && header[SPARSE_CONTINUES])
		scan->step = TAR_SCAN_SPARSE_MAP;
	else
		skip_content(scan);
}

static int take_header(struct tar_scan *scan)
{
	static const char zeros[TAR_BLOCK];
	const char *header = scan->piece.text;
	const char type = header[TYPE];
	const int64_t size = size_of((const unsigned char *)header);

	if (memcmp(header, zeros, TAR_BLOCK) == 0)
		return -ENODATA;
	if (size < 0 || !tar_is_header((const unsigned char *)header))
		return -EINVAL;
	scan->size = (uint64_t)size;
	if (type != TYPE_PAX && type != TYPE_LONG_NAME && type != TYPE_LONG_LINK) {
		take_member(scan, header);
		return 1;
	}
	if (size > EXTENSION_MAX_BYTES)
		return -EINVAL;
	scan->extension = type;
	scan->step = size ? TAR_SCAN_EXTENSION : TAR_SCAN_HEADER;
	return 0;
}

static int take_piece(struct tar_scan *scan)
{
	if (scan->step == TAR_SCAN_HEADER)
		return take_header(scan);
	if (scan->step == TAR_SCAN_EXTENSION)
		return take_extension(scan);
	if (!scan->piece.text[SPARSE_MAP_CONTINUES])
		skip_content(scan);
	return 0;
}

int tar_scan_feed(struct tar_scan *scan, uint64_t position, const void *data, size_t size)
{
	int r = 0;

	while (r == 0 && scan->offset < position + size) {
		const size_t wanted = scan->step == TAR_SCAN_EXTENSION ? scan->size : TAR_BLOCK;
		const size_t skipped = scan->offset - position;
		const size_t taken = MIN2(wanted - scan->piece.size, size - skipped);

		strbuf_add(&scan->piece, (const char *)data + skipped, taken);
		scan->offset += taken;
		if (scan->piece.size < wanted)
			break;
		r = take_piece(scan);
		strbuf_clear(&scan->piece);
	}
	return r;
}

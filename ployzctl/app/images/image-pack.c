/* Streams an image's archive without the members that hold its lowest layers. The archive's
 * manifest names these, so nothing is hashed here; agentd verifies the result. */
#include "ployzctl/app/images/image-archive.h"

#include <zstd.h>

#include "lib/codec/tar.h"

#define LEVEL 6
#define READ_BYTES ((size_t)128 << 10)
#define LISTING_MAX_BYTES ((uint64_t)1 << 20)

struct member_range {
	uint64_t start, end; /* with its headers and its padding */
	uint64_t content, size;
	bool omitted;
};
struct image_pack {
	int file;
	uint64_t size, position;
	struct map members;    /* name → struct member_range, in the archive's order */
	struct map_item *gap;  /* the next member that is omitted, or NULL */
	ZSTD_CCtx *zstd;       /* NULL: no compression */
	ZSTD_inBuffer pending; /* in `buffer` */
	char buffer[READ_BYTES];
	bool ended;
	struct image_pack_counts counts;
};

/* --- choosing the members */

/* Returns whether the archive is complete, and has no name twice. */
static bool list_members(struct image_pack *pack)
{
	_cleanup_(tar_scan_clear) struct tar_scan scan = { 0 };
	int r = 0;

	while (r >= 0 &&
	       pread(pack->file, pack->buffer, TAR_BLOCK, (off_t)scan.offset) == TAR_BLOCK) {
		struct member_range range = { 0 };

		r = tar_scan_feed(&scan, scan.offset, pack->buffer, TAR_BLOCK);
		if (r <= 0)
			continue;
		if (map_get(&pack->members, scan.member.name) || scan.size >= TAR_SIZE_MAX)
			return false;
		range = (struct member_range){ scan.member.start, scan.offset, scan.member.end,
					       scan.size, false };
		map_put(&pack->members, scan.member.name, xmemdup(&range, sizeof(range)));
	}
	return r == -ENODATA;
}

static json_t *read_manifest(const struct image_pack *pack)
{
	const struct member_range *range = map_get(&pack->members, "manifest.json");
	_cleanup_free_ char *text = NULL;

	if (!range || range->size > LISTING_MAX_BYTES)
		return NULL;
	text = xmalloc(range->size + 1);
	if (pread(pack->file, text, range->size, (off_t)range->content) != (ssize_t)range->size)
		return NULL;
	return json_bounded(text, range->size, 0, NULL);
}

static struct member_range *layer_member(const struct image_pack *pack, const json_t *names,
					 size_t index)
{
	const char *name = json_string_value(json_array_get(names, index));

	return name ? map_get(&pack->members, name) : NULL;
}

static void omit_layers(struct image_pack *pack, char *const *layers, size_t count)
{
	_cleanup_json_ json_t *manifest = list_members(pack) ? read_manifest(pack) : NULL;
	const json_t *names = json_object_get(json_array_get(manifest, 0), "Layers");
	const size_t all = strv_count(layers);

	if (json_array_size(manifest) != 1 || json_array_size(names) != all || count > all)
		return;
	for (size_t i = 0; i < all; i++)
		if (!layer_member(pack, names, i))
			return;
	for (size_t i = 0; i < count; i++) {
		struct member_range *range = layer_member(pack, names, i);

		/* The archive has a repeated layer only once. */
		if (!range || range->omitted || strv_contains(layers + count, layers[i]))
			continue;
		range->omitted = true;
		pack->counts.total_bytes -= range->end - range->start;
	}
	pack->counts.omitted = count;
}

/* --- reading */

static void find_next_gap(struct image_pack *pack)
{
	do
		pack->gap = map_next(&pack->members, pack->gap);
	while (pack->gap && !((const struct member_range *)pack->gap->value)->omitted);
}

static ssize_t read_plain(struct image_pack *pack, void *buffer, size_t size)
{
	uint64_t end = pack->size;
	ssize_t got = 0;

	for (; pack->gap; find_next_gap(pack)) {
		const struct member_range *gap = pack->gap->value;

		if (pack->position < gap->start) {
			end = gap->start;
			break;
		}
		pack->position = gap->end;
	}
	got = pread(pack->file, buffer, MIN2(size, end - pack->position), (off_t)pack->position);
	if (got > 0) {
		pack->position += (uint64_t)got;
		pack->counts.read_bytes += (uint64_t)got;
	}
	return got;
}

static ssize_t read_compressed(struct image_pack *pack, void *buffer, size_t size)
{
	ZSTD_outBuffer out = { buffer, size, 0 };
	size_t left = 0;

	if (pack->ended)
		return 0;
	if (pack->pending.pos == pack->pending.size) {
		const ssize_t got = read_plain(pack, pack->buffer, sizeof(pack->buffer));

		if (got < 0)
			return -1;
		pack->pending = (ZSTD_inBuffer){ pack->buffer, (size_t)got, 0 };
	}
	left = ZSTD_compressStream2(pack->zstd, &out, &pack->pending,
				    pack->pending.size ? ZSTD_e_continue : ZSTD_e_end);
	/* With valid parameters, it fails only without memory. */
	if (ZSTD_isError(left))
		mem_exhausted();
	pack->ended = !pack->pending.size && !left;
	if (out.pos)
		return (ssize_t)out.pos;
	errno = EAGAIN;
	return -1;
}

ssize_t image_pack_read(struct image_pack *pack, void *buffer, size_t size)
{
	const ssize_t got =
		pack->zstd ? read_compressed(pack, buffer, size) : read_plain(pack, buffer, size);

	if (got > 0)
		pack->counts.sent_bytes += (uint64_t)got;
	return got;
}

struct image_pack *image_pack_new(int file, uint64_t size, char *const *layers, size_t omit,
				  bool compress)
{
	struct image_pack *pack = xcalloc(1, sizeof(*pack));

	pack->file = file;
	pack->size = pack->counts.total_bytes = size;
	if (omit)
		omit_layers(pack, layers, omit);
	find_next_gap(pack);
	if (!compress)
		return pack;
	pack->zstd = ZSTD_createCCtx();
	if (!pack->zstd)
		mem_exhausted();
	ZSTD_CCtx_setParameter(pack->zstd, ZSTD_c_compressionLevel, LEVEL);
	ZSTD_CCtx_setParameter(pack->zstd, ZSTD_c_windowLog, PACKING_WINDOW_LOG);
	ZSTD_CCtx_setParameter(pack->zstd, ZSTD_c_checksumFlag, 1);
	return pack;
}

const struct image_pack_counts *image_pack_counts(const struct image_pack *pack)
{
	return &pack->counts;
}

void image_pack_free(struct image_pack *pack)
{
	if (!pack)
		return;
	ZSTD_freeCCtx(pack->zstd);
	map_clear(&pack->members, free);
	free(pack);
}

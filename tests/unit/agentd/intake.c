/* Tests which image archives of a limited key are accepted, and what the engine gets of them. */
#include <sys/mman.h>
#include <zlib.h>
#include <zstd.h>

#include "agentd/image/intake.h"
#include "tests/tap.h"

#define LAYER_BYTES 3000000
#define ROOM_BYTES (8U << 20)

enum change {
	NONE,
	GZIP,
	GZIP_CUT,
	ZSTD,
	ZSTD_CUT,
	ZSTD_BOMB,
	INDEX,
	OTHER_INDEX,
	OTHER_TAG,
	OTHER_LAYER,
	OTHER_CONFIG,
	CUT,
	BOMB,
	DAMAGED,
	ABSENT,
	IMPLIED,
	EXPORTED,
};
static const struct row {
	const char *name;
	enum change change;
	const char *error; /* a part of it; NULL: the archive is accepted */
} rows[] = {
	{ "a plain archive", NONE, NULL },
	{ "a compressed layer", GZIP, NULL },
	{ "gzip without its end", GZIP_CUT, "incomplete" },
	{ "zstd in several frames", ZSTD, NULL },
	{ "zstd without its end", ZSTD_CUT, "incomplete" },
	{ "zstd that expands beyond the limit", ZSTD_BOMB, "larger than" },
	{ "the id of an index", INDEX, NULL },
	{ "the id of another image's index", OTHER_INDEX, "not the beginning of its id" },
	{ "another tag", OTHER_TAG, "not the beginning of its id" },
	{ "a changed layer", OTHER_LAYER, "does not have its digest" },
	{ "a changed configuration", OTHER_CONFIG, "has no configuration" },
	{ "an archive without its end", CUT, "incomplete" },
	{ "a layer that expands beyond the limit", BOMB, "larger than" },
	{ "a damaged compressed layer", DAMAGED, "damaged" },
	{ "a layer that is only named", ABSENT, "does not have its digest" },
	{ "a layer that the engine has", IMPLIED, NULL },
	{ "a layer from a second archive", EXPORTED, NULL },
};
static const char zeros[LAYER_BYTES];

static void add_file(struct strbuf *archive, const char *name, const void *data, size_t size)
{
	unsigned char header[TAR_BLOCK];

	tar_header(name, size, header);
	strbuf_add(archive, header, sizeof(header));
	strbuf_add(archive, data, size);
	strbuf_add(archive, zeros, tar_padded(size) - size);
}

/* Frees the text, and returns its digest. */
static char *add_text(struct strbuf *archive, const char *name, char *text)
{
	_cleanup_free_ char *owned = text;

	add_file(archive, name, owned, strlen(owned));
	return hash_hex(owned, strlen(owned));
}

static void add_layer(struct strbuf *archive, enum change change)
{
	unsigned char packed[LAYER_BYTES / 100] = { 0 };
	z_stream gzip = { .next_in = (unsigned char *)zeros,
			  .avail_in = LAYER_BYTES,
			  .next_out = packed,
			  .avail_out = sizeof(packed) };

	if (change == ZSTD || change == ZSTD_CUT || change == ZSTD_BOMB) {
		static const char skippable[] = { 0x50, 0x2a, 0x4d, 0x18, 0, 0, 0, 0 };
		size_t size = sizeof(skippable);

		memcpy(packed, skippable, size);
		for (int i = 0; i < 2; i++)
			size += ZSTD_compress(packed + size, sizeof(packed) - size, zeros,
					      LAYER_BYTES / 2, 1);
		add_file(archive, "layer.tar", packed, size - (change == ZSTD_CUT));
		return;
	}
	if (change != GZIP && change != GZIP_CUT && change != BOMB && change != DAMAGED) {
		add_file(archive, "layer.tar", zeros, LAYER_BYTES - (change == OTHER_LAYER));
		return;
	}
	deflateInit2(&gzip, Z_BEST_SPEED, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY);
	deflate(&gzip, Z_FINISH);
	packed[gzip.total_out - 1] += change == DAMAGED;
	add_file(archive, "layer.tar", packed, gzip.total_out - (change == GZIP_CUT));
	deflateEnd(&gzip);
}

/* Returns the id that the sender claims. */
static char *make_archive(struct strbuf *archive, enum change change)
{
	_cleanup_free_ char *layer = hash_hex(zeros, LAYER_BYTES);
	_cleanup_free_ char *config = add_text(
		archive, "config", xasprintf("{\"rootfs\":{\"diff_ids\":[\"sha256:%s\"]}}", layer));
	_cleanup_free_ char *manifest =
		add_text(archive, "oci",
			 xasprintf("{\"config\":{\"digest\":\"sha256:%s\"}}",
				   change == OTHER_INDEX ? layer : config));
	_cleanup_free_ char *index =
		add_text(archive, "index.json",
			 xasprintf("{\"manifests\":[{\"digest\":\"sha256:%s\"}]}", manifest));

	if (change != ABSENT && change != IMPLIED && change != EXPORTED)
		add_layer(archive, change);
	free(add_text(archive, "manifest.json",
		      xasprintf("[{\"Config\":\"blobs/%s.json\",\"RepoTags\":[\"postgres:17\"]}]",
				config + (change == OTHER_CONFIG))));
	if (change != CUT)
		strbuf_add(archive, zeros, TAR_BLOCK);
	if (change == INDEX || change == OTHER_INDEX)
		return steal(index);
	return change == OTHER_TAG ? steal(layer) : steal(config);
}

static void check_result(int file, bool has_plain_layer)
{
	_cleanup_(tar_scan_clear) struct tar_scan scan = { 0 };
	_cleanup_(strbuf_clear) struct strbuf named = STRBUF_INIT;
	_cleanup_free_ char *bytes = NULL;
	size_t size = 0;

	lseek(file, 0, SEEK_SET);
	fd_read(file, ROOM_BYTES, &bytes, &size);
	while (tar_scan_feed(&scan, 0, bytes, size) > 0)
		if (scan.member.name[strspn(scan.member.name, "0123456789abcdef")])
			strbuf_printf(&named, "%s %s", scan.member.name, bytes + scan.member.end);
	ok(named.text && str_starts(named.text, "manifest.json ") &&
		   !strstr(named.text, "postgres") && (size > LAYER_BYTES) == has_plain_layer,
	   "the engine gets the layers that it lacks, and no name");
}

/* A small archive arrives byte by byte. */
static void feed(struct intake *intake, const struct strbuf *archive)
{
	for (size_t at = 0; at < archive->size && !intake_error(intake);)
		at += intake_feed(intake, archive->text + at,
				  MIN2(archive->size - at,
				       (size_t)(archive->size < LAYER_BYTES ? 1 : 70001)));
}

static void test_row(const struct row *row, bool keeps_gzip)
{
	_cleanup_(strbuf_clear) struct strbuf archive = STRBUF_INIT;
	_cleanup_free_ char *id = make_archive(&archive, row->change);
	_cleanup_close_ int file = memfd_create("archive", MFD_CLOEXEC);
	struct intake *intake = intake_new(
		file,
		row->change == BOMB || row->change == ZSTD_BOMB ? LAYER_BYTES / 2 : ROOM_BYTES,
		keeps_gzip);
	const char *config = NULL;

	id[IMAGE_BUILT_DIGITS] = '\0';
	feed(intake, &archive);
	if (intake_identify(intake, id)) {
		strbuf_clear(&archive);
		if (row->change == EXPORTED)
			free(make_archive(&archive, GZIP));
		feed(intake, &archive);
		config = intake_finish(intake, row->change == IMPLIED);
	}
	if (row->error) {
		ok(!config && strstr(intake_error(intake), row->error), "%s", row->name);
	} else {
		const bool kept = keeps_gzip && (row->change == GZIP || row->change == EXPORTED);

		is(intake_error(intake), NULL, row->name);
		check_result(file, row->change != IMPLIED && !kept);
	}
	intake_free(intake);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		test_row(&rows[i], false);
		test_row(&rows[i], true);
	}
	return tap_done();
}

/* Tests which members of an image's archive are sent, and which manifest of a push is the image's.
 */
#include <sys/mman.h>
#include <zstd.h>

#include "lib/codec/tar.h"
#include "ployzctl/app/images/image-archive.h"
#include "tests/tap.h"

#define ARCHIVE_MAX_BYTES 16384

/* The archive has the members a, b, c, z (compressed with zstd) and manifest.json. */
static const struct row {
	const char *name;
	const char *layers, *listed;
	size_t omit, omitted;
	const char *sent; /* the first letters of the members */
} rows[] = {
	{ "a new image", "1 2 3", "a b c", 0, 0, "abczm" },
	{ "a changed top layer", "1 2 3", "a b c", 2, 2, "czm" },
	{ "members in another order", "1 2 3", "c a b", 2, 2, "bzm" },
	{ "a changed configuration", "1 2 3", "a b c", 3, 3, "zm" },
	{ "a layer that is needed again", "1 2 1", "a b c", 2, 2, "aczm" },
	{ "a repeated lower layer", "1 1 2", "a a c", 2, 2, "bczm" },
	{ "a new layer in zstd", "1 2", "a z", 1, 1, "bczm" },
	{ "a lower layer in zstd", "1 2", "z a", 1, 1, "abcm" },
	{ "the archive of another image", "1 2 3", "a b", 1, 0, "abczm" },
	{ "a missing member", "1 2", "a x", 1, 0, "abczm" },
	{ "more layers than the image has", "1 2", "a b", 3, 0, "abczm" },
};
static const char zeros[TAR_BLOCK];

static void add_member(struct strbuf *archive, const char *name, const char *text)
{
	unsigned char header[TAR_BLOCK];

	tar_header(name, strlen(text), header);
	strbuf_add(archive, header, sizeof(header));
	strbuf_puts(archive, text);
	strbuf_add(archive, zeros, TAR_BLOCK - strlen(text));
}

static size_t write_archive(int file, const char *listed)
{
	_cleanup_(strbuf_clear) struct strbuf archive = STRBUF_INIT;
	_cleanup_(strv_freep) char **names = strv_split(listed, " ");
	_cleanup_free_ char *list = strv_join(names, "\",\"");
	_cleanup_free_ char *manifest = xasprintf("[{\"Layers\":[\"%s\"]}]", list);

	add_member(&archive, "a", "first");
	add_member(&archive, "b", "second");
	add_member(&archive, "c", "third");
	add_member(&archive, "z", "\x28\xb5\x2f\xfd");
	add_member(&archive, "manifest.json", manifest);
	strbuf_add(&archive, zeros, TAR_BLOCK);
	return fd_write(file, archive.text, archive.size) == 0 ? archive.size : 0;
}

static void test_row(const struct row *row, bool compress)
{
	_cleanup_close_ int file = memfd_create("archive", MFD_CLOEXEC);
	_cleanup_(strv_freep) char **layers = strv_split(row->layers, " ");
	_cleanup_(image_pack_freep) struct image_pack *pack =
		image_pack_new(file, write_archive(file, row->listed), layers, row->omit, compress);
	_cleanup_(strbuf_clear) struct strbuf sent = STRBUF_INIT, names = STRBUF_INIT;
	_cleanup_(tar_scan_clear) struct tar_scan scan = { 0 };
	const struct image_pack_counts *counts = image_pack_counts(pack);
	char piece[7], plain[ARCHIVE_MAX_BYTES];
	ssize_t got = 0;
	size_t size = 0;

	while ((got = image_pack_read(pack, piece, sizeof(piece))) > 0 ||
	       (got < 0 && errno == EAGAIN))
		strbuf_add(&sent, piece, (size_t)MAX2(got, 0));
	size = compress ? ZSTD_decompress(plain, sizeof(plain), sent.text, sent.size) : sent.size;
	while (!ZSTD_isError(size) &&
	       tar_scan_feed(&scan, 0, compress ? plain : sent.text, size) > 0)
		strbuf_add(&names, scan.member.name, 1);
	is(names.text, row->sent, row->name);
	ok(counts->omitted == row->omitted && counts->total_bytes == size &&
		   counts->read_bytes == size && counts->sent_bytes == sent.size,
	   "  is counted");
}

#define LAYER "{'mediaType':'application/vnd.oci.image.layer.v1.tar+gzip'}"
#define IMAGE(name) "{'name':'" name "','layers':[" LAYER "]}"

/* The image has one layer. */
static const struct push {
	const char *name, *manifests, *chosen;
} pushes[] = {
	{ "the only manifest", IMAGE("a"), "a" },
	{ "none", "", NULL },
	{ "an index is passed over", IMAGE("a") ",{'manifests':[]}", "a" },
	{ "so is an attestation",
	  "{'layers':[{'mediaType':'application/vnd.in-toto+json'}]}," IMAGE("a"), "a" },
	{ "and a layer without a type", "{'layers':[{}]}," IMAGE("a"), "a" },
	{ "and another number of layers", "{'layers':[" LAYER "," LAYER "]}," IMAGE("a"), "a" },
	{ "a manifest may be pushed twice", IMAGE("a") "," IMAGE("a"), "a" },
	{ "two platforms cannot be told apart", IMAGE("a") "," IMAGE("b"), NULL },
};

static void test_push(const struct push *push)
{
	_cleanup_free_ char *text = xasprintf("[%s]", push->manifests);
	_cleanup_json_ json_t *manifests = NULL;

	for (char *quote = text; (quote = strchr(quote, '\''));)
		*quote = '"';
	manifests = json_loads(text, 0, NULL);
	is(json_string_value(json_object_get(image_choose_manifest(manifests, 1), "name")),
	   push->chosen, push->name);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		test_row(&rows[i], false);
		test_row(&rows[i], true);
	}
	for (size_t i = 0; i < ARRAY_SIZE(pushes); i++)
		test_push(&pushes[i]);
	return tap_done();
}

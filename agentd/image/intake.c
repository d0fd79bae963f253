/* Builds a new archive from that of `docker save`. Each file gets its digest as its name, and the
 * manifest is made here, so the engine sees no tag, link or index of the sender's. Layers are
 * hashed without their compression, because an engine does not verify one that it has already. */
#include "agentd/image/intake.h"

#include <endian.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <zlib.h>
#include <zstd.h>

#include "agentd/image/oci.h"

#define MANIFEST "manifest.json"
#define FILES_MAX (4 * COPY_LAYERS_MAX)
#define SLICE_BYTES 4096	       /* of input, which gives at most 4 MB */
#define ZSTD_SLICE_BYTES 128	       /* the same for zstd */
#define WORK_BYTES ((uint64_t)1 << 20) /* of output, after which a call returns */
#define GZIP_MAGIC 0x8b1f
#define GZIP_WINDOW (16 + MAX_WBITS)
#define HEX_DIGITS (2 * SHA256_DIGEST_LENGTH)
#define ALGORITHM "sha256:"
#define INDEX_ENTRIES_MAX 32
#define TYPE_MANIFEST "application/vnd.docker.distribution.manifest.v2+json"
#define TYPE_CONFIG "application/vnd.docker.container.image.v1+json"
#define TYPE_LAYER "application/vnd.docker.image.rootfs.diff.tar"

enum compression { COMPRESSION_UNKNOWN, COMPRESSION_NONE, COMPRESSION_GZIP, COMPRESSION_ZSTD };
struct intake {
	struct tar_reader reader;
	int file;
	uint64_t size, max_bytes;
	uint64_t expanded; /* the size of all files without compression */
	bool keeps_gzip;
	struct map files; /* uncompressed digest → struct intake_file */
	struct intake_file current, manifest;
	EVP_MD_CTX *hash; /* unlike libsodium, OpenSSL uses the processor's instructions for it */
	EVP_MD_CTX *gzip_hash; /* of a file that stays compressed */
	z_stream gzip;
	ZSTD_DCtx *zstd;
	enum compression compression; /* of the current file */
	uint32_t magic;		      /* its first bytes */
	size_t magic_size;
	bool in_frame; /* its compressed data has not ended */
	char *config, *error;
	char **layers;
	json_t *referred; /* the descriptors of the layers from intake_refer(), or NULL */
};

static bool refuse(struct intake *intake, const char *reason)
{
	if (!intake->error)
		intake->error = xstrdup(reason);
	return false;
}

static bool write_at(struct intake *intake, uint64_t start, const void *data, size_t size)
{
	_cleanup_free_ char *limit = NULL, *reason = NULL;
	int r = 0;

	if (MAX2(start + size, intake->expanded) > intake->max_bytes) {
		limit = size_human(intake->max_bytes);
		reason = xasprintf("it is larger than %s, the limit for this key on this disk",
				   limit);
		return refuse(intake, reason);
	}
	r = lseek(intake->file, (off_t)start, SEEK_SET) < 0 ? -errno
							    : fd_write(intake->file, data, size);
	intake->size = MAX2(intake->size, start + size);
	return r == 0 || refuse(intake, strerror(-r));
}

/* --- one file */

static bool begin_file(_unused_ uint64_t size, void *userdata)
{
	struct intake *intake = userdata;

	intake->current = (struct intake_file){ .start = tar_padded(intake->size) + TAR_BLOCK };
	intake->compression = COMPRESSION_UNKNOWN;
	intake->magic = 0;
	intake->magic_size = 0;
	if (!EVP_DigestInit_ex(intake->hash, EVP_sha256(), NULL) ||
	    !EVP_DigestInit_ex(intake->gzip_hash, EVP_sha256(), NULL))
		return refuse(intake, "OpenSSL has no SHA-256");
	return intake->files.count < FILES_MAX || refuse(intake, "it has too many files");
}

static bool store(struct intake *intake, const void *data, size_t size)
{
	const uint64_t start = intake->current.start + intake->current.size;

	intake->current.size += size;
	if (intake->current.size >= TAR_SIZE_MAX)
		return refuse(intake, "a layer is larger than 8 GiB");
	return write_at(intake, start, data, size);
}

static bool stays_compressed(const struct intake *intake)
{
	return intake->keeps_gzip && intake->compression == COMPRESSION_GZIP;
}

static bool add_content(struct intake *intake, const void *data, size_t size)
{
	EVP_DigestUpdate(intake->hash, data, size);
	intake->expanded += size;
	return !size || stays_compressed(intake) || store(intake, data, size);
}

static bool add_gzip(struct intake *intake, const void *data, size_t size)
{
	z_stream *gzip = &intake->gzip;
	unsigned char buffer[1 << 16];

	gzip->next_in = (unsigned char *)data;
	gzip->avail_in = (unsigned)size;
	do {
		int r = Z_OK;

		gzip->next_out = buffer;
		gzip->avail_out = sizeof(buffer);
		r = inflate(gzip, Z_NO_FLUSH);
		if (r != Z_BUF_ERROR)
			intake->in_frame = r != Z_STREAM_END;
		if (r == Z_STREAM_END)
			r = inflateReset(gzip);
		if (r != Z_OK && r != Z_BUF_ERROR)
			return refuse(intake, "a compressed layer is damaged");
		if (!add_content(intake, buffer, sizeof(buffer) - gzip->avail_out))
			return false;
	} while (gzip->avail_in || !gzip->avail_out);
	if (!intake->keeps_gzip)
		return true;
	EVP_DigestUpdate(intake->gzip_hash, data, size);
	return store(intake, data, size);
}

/* Such layers are decompressed, because Docker before version 23 cannot load them. zstd leaves the
 * last byte of a frame unread until it has given all output. */
static bool add_zstd(struct intake *intake, const void *data, size_t size)
{
	char buffer[1 << 16];

	for (ZSTD_inBuffer in = { data, size, 0 }; in.pos < in.size;) {
		ZSTD_outBuffer out = { buffer, sizeof(buffer), 0 };
		const size_t left = ZSTD_decompressStream(intake->zstd, &out, &in);

		if (ZSTD_isError(left))
			return refuse(intake, "a compressed layer is damaged, or needs a window of "
					      "more than 128 MiB");
		intake->in_frame = left > 0;
		if (!add_content(intake, buffer, out.pos))
			return false;
	}
	return true;
}

static bool decompress(struct intake *intake, const void *data, size_t size)
{
	if (intake->compression == COMPRESSION_GZIP)
		return add_gzip(intake, data, size);
	return (intake->compression == COMPRESSION_ZSTD ? add_zstd : add_content)(intake, data,
										  size);
}

static enum compression compression_of(uint32_t magic)
{
	if (magic == ZSTD_MAGICNUMBER ||
	    (magic & ZSTD_MAGIC_SKIPPABLE_MASK) == ZSTD_MAGIC_SKIPPABLE_START)
		return COMPRESSION_ZSTD;
	return (uint16_t)magic == GZIP_MAGIC ? COMPRESSION_GZIP : COMPRESSION_NONE;
}

static bool take_data(const void *data, size_t size, void *userdata)
{
	struct intake *intake = userdata;
	const size_t head = MIN2(size, sizeof(intake->magic) - intake->magic_size);

	if (intake->compression != COMPRESSION_UNKNOWN)
		return decompress(intake, data, size);
	memcpy((char *)&intake->magic + intake->magic_size, data, head);
	intake->magic_size += head;
	if (intake->magic_size < sizeof(intake->magic) && intake->reader.left)
		return true;
	intake->compression = compression_of(le32toh(intake->magic));
	return decompress(intake, &intake->magic, intake->magic_size) &&
	       decompress(intake, (const char *)data + head, size - head);
}

static bool name_file(struct intake *intake, const char *name)
{
	unsigned char header[TAR_BLOCK];

	tar_header(name, intake->current.size, header);
	return write_at(intake, intake->current.start - TAR_BLOCK, header, sizeof(header));
}

static char *end_hash(EVP_MD_CTX *context)
{
	unsigned char hash[SHA256_DIGEST_LENGTH];

	EVP_DigestFinal_ex(context, hash, NULL);
	return hex_text(hash, sizeof(hash));
}

static bool end_file(void *userdata)
{
	struct intake *intake = userdata;
	_cleanup_free_ char *hex = end_hash(intake->hash), *gzip_hex = end_hash(intake->gzip_hash);
	_cleanup_free_ char *digest = xasprintf(ALGORITHM "%s", hex);

	if (intake->in_frame)
		return refuse(intake, "a compressed layer is incomplete");
	snprintf(intake->current.digest, sizeof(intake->current.digest), ALGORITHM "%s",
		 stays_compressed(intake) ? gzip_hex : hex);
	free(map_put(&intake->files, digest, xmemdup(&intake->current, sizeof(intake->current))));
	if (tar_member_is(&intake->reader, MANIFEST))
		intake->manifest = intake->current;
	return name_file(intake, hex);
}

/* A large slice ends with its file, because the next one may be in zstd. */
static size_t slice_bytes(const struct intake *intake)
{
	if (!intake->reader.left || intake->compression == COMPRESSION_UNKNOWN ||
	    intake->compression == COMPRESSION_ZSTD)
		return ZSTD_SLICE_BYTES;
	return MIN2(intake->reader.left, (uint64_t)SLICE_BYTES);
}

size_t intake_feed(struct intake *intake, const void *data, size_t size)
{
	const uint64_t until = intake->expanded + WORK_BYTES;
	size_t taken = 0;

	while (taken < size && intake->expanded < until && !intake->error) {
		const size_t slice = MIN2(size - taken, slice_bytes(intake));

		if (tar_feed(&intake->reader, (const char *)data + taken, slice) < 0)
			refuse(intake, "it is not a tar archive");
		taken += slice;
	}
	return taken;
}

/* --- the image */

/* Returns NULL unless `extent` is that of a small file. */
static char *read_text(const struct intake *intake, const struct intake_file *extent)
{
	_cleanup_free_ char *text = NULL;

	if (!extent || extent->size > (uint64_t)COPY_CONFIG_MAX)
		return NULL;
	text = xcalloc(extent->size + 1, 1);
	if (pread(intake->file, text, extent->size, (off_t)extent->start) != (ssize_t)extent->size)
		return NULL;
	return steal(text);
}

static json_t *read_json(const struct intake *intake, const struct intake_file *extent)
{
	_cleanup_free_ char *text = read_text(intake, extent);

	return text ? json_bounded(text, strlen(text), 0, NULL) : NULL;
}

static const char *digest_in(const json_t *descriptor)
{
	return json_string_value(json_object_get(descriptor, "digest")) ?: "";
}

static bool is_manifest_of_image(const struct intake *intake, const char *digest)
{
	_cleanup_json_ json_t *manifest = read_json(intake, map_get(&intake->files, digest));

	return streq(digest_in(json_object_get(manifest, "config")), intake->config);
}

/* With containerd's store, the id is the digest of the image's manifest or index. */
static bool is_id(const struct intake *intake, const char *digest)
{
	_cleanup_json_ json_t *index = read_json(intake, map_get(&intake->files, digest));
	const json_t *entries = json_object_get(index, "manifests");

	for (size_t i = 0; i < MIN2(json_array_size(entries), (size_t)INDEX_ENTRIES_MAX); i++)
		if (is_manifest_of_image(intake, digest_in(json_array_get(entries, i))))
			return true;
	return streq(digest, intake->config) || is_manifest_of_image(intake, digest);
}

/* A name thus never gets another image, also after another namespace has begun to use it. */
static bool check_id(struct intake *intake, const char *digits)
{
	for (struct map_item *i = NULL; (i = map_next(&intake->files, i));)
		if (str_starts(i->key + strlen(ALGORITHM), digits) && is_id(intake, i->key))
			return true;
	return refuse(intake, "its tag is not the beginning of its id");
}

const char *intake_next(struct intake *intake)
{
	_cleanup_json_ json_t *manifest = read_json(intake, &intake->manifest);
	const char *path =
		json_string_value(json_object_get(json_array_get(manifest, 0), "Config"));

	if (intake->reader.left)
		refuse(intake, "it is incomplete");
	intake->reader = (struct tar_reader){ .ops = intake->reader.ops, .userdata = intake };
	if (!intake->config)
		intake->config = path ? xasprintf(ALGORITHM "%.*s", HEX_DIGITS, basename(path))
				      : xstrdup(MANIFEST);
	return intake->config;
}

bool intake_select(struct intake *intake, const char *config)
{
	_cleanup_free_ char *text = read_text(intake, intake_find(intake, config));
	const char *reason = "it has no configuration with the digest that its manifest names";

	strv_free(intake->layers);
	intake->layers = text ? layers_read(config, text, strlen(text), &reason) : NULL;
	return reason ? refuse(intake, reason) : !intake->error;
}

bool intake_identify(struct intake *intake, const char *digits)
{
	if (!intake->reader.ended)
		return refuse(intake, "it is incomplete");
	return intake_select(intake, intake_next(intake)) && check_id(intake, digits);
}

const struct intake_file *intake_find(const struct intake *intake, const char *digest)
{
	return map_get(&intake->files, digest);
}

json_t *intake_manifest(const struct intake *intake)
{
	for (struct map_item *i = NULL; (i = map_next(&intake->files, i));)
		if (is_manifest_of_image(intake, i->key))
			return read_json(intake, i->value);
	return NULL;
}

char *const *intake_layers(const struct intake *intake)
{
	return intake->layers;
}

/* --- the end of the new archive */

void intake_refer(struct intake *intake, const json_t *base, size_t count)
{
	intake->referred = json_array();
	for (size_t i = 0; i < count; i++)
		json_array_append(intake->referred,
				  json_array_get(json_object_get(base, "layers"), i));
}

static json_t *describe_file(const struct intake *intake, const char *type, const char *digest)
{
	const struct intake_file *file = intake_find(intake, digest);

	if (!file)
		return json_null();
	return json_pack("{s:s+, s:s, s:I}", "mediaType", type,
			 streq(file->digest, digest) ? "" : ".gzip", "digest", file->digest, "size",
			 (json_int_t)file->size);
}

/* The keys are in containerd's order, because the digest of this text is the image's id. */
json_t *intake_describe(const struct intake *intake)
{
	json_t *layers = intake->referred ? json_copy(intake->referred) : json_array();

	for (char **layer = intake->layers + json_array_size(layers); *layer; layer++)
		json_array_append_new(layers, describe_file(intake, TYPE_LAYER, *layer));
	return json_pack("{s:i, s:s, s:o, s:o}", "schemaVersion", 2, "mediaType", TYPE_MANIFEST,
			 "config", describe_file(intake, TYPE_CONFIG, intake->config), "layers",
			 layers);
}

static bool add_oci_manifest(struct intake *intake)
{
	_cleanup_(strbuf_clear) struct strbuf files = STRBUF_INIT;

	free(oci_add_root(&files, intake_describe(intake)));
	return write_at(intake, tar_padded(intake->size), files.text, files.size);
}

static bool add_docker_manifest(struct intake *intake)
{
	_cleanup_free_ char *manifest = layers_manifest(intake->config, intake->layers);

	return begin_file(0, intake) && add_content(intake, manifest, strlen(manifest)) &&
	       name_file(intake, MANIFEST);
}

const char *intake_finish(struct intake *intake, size_t implied)
{
	static const char end[2 * TAR_BLOCK];

	if (intake->reader.left)
		refuse(intake, "the archive with its lower layers is incomplete");
	for (char **layer = intake->layers + implied; *layer; layer++)
		if (!map_get(&intake->files, *layer))
			refuse(intake, "a layer does not have its digest, or is compressed by "
				       "another method than gzip or zstd");
	if (intake->error)
		return NULL;
	if ((intake->referred ? add_oci_manifest(intake) : add_docker_manifest(intake)) &&
	    write_at(intake, tar_padded(intake->size), end, sizeof(end)))
		return intake->config;
	return NULL;
}

const char *intake_error(const struct intake *intake)
{
	return intake->error;
}

uint64_t intake_size(const struct intake *intake)
{
	return intake->size;
}

struct intake *intake_new(int file, uint64_t max_bytes, bool keeps_gzip)
{
	static const struct tar_ops ops = { begin_file, take_data, end_file };
	struct intake *intake = xmalloc(sizeof(*intake));

	*intake = (struct intake){ .reader = { .ops = &ops, .userdata = intake },
				   .file = file,
				   .max_bytes = max_bytes,
				   .keeps_gzip = keeps_gzip,
				   .hash = EVP_MD_CTX_new(),
				   .gzip_hash = EVP_MD_CTX_new(),
				   .zstd = ZSTD_createDCtx() };
	if (!intake->hash || !intake->gzip_hash || !intake->zstd ||
	    inflateInit2(&intake->gzip, GZIP_WINDOW) != Z_OK)
		mem_exhausted();
	return intake;
}

void intake_free(struct intake *intake)
{
	if (!intake)
		return;
	inflateEnd(&intake->gzip);
	map_clear(&intake->files, free);
	ZSTD_freeDCtx(intake->zstd);
	EVP_MD_CTX_free(intake->gzip_hash);
	EVP_MD_CTX_free(intake->hash);
	strv_free(intake->layers);
	json_decref(intake->referred);
	free(intake->config);
	free(intake->error);
	free(intake);
}

/* Tests the parsing of image archives in arbitrary pieces, and of the layers in an image's
 * configuration. */
#include "agentd/agentd.h"
#include "tests/tap.h"

struct seen {
	struct strbuf text; /* `[size]content;` of each file */
	size_t stop_at;	    /* the reader stops after this many bytes; 0: never */
};

static bool on_begin(uint64_t size, void *userdata)
{
	struct seen *seen = userdata;

	strbuf_printf(&seen->text, "[%llu]", (unsigned long long)size);
	return true;
}

static bool on_data(const void *data, size_t size, void *userdata)
{
	struct seen *seen = userdata;

	strbuf_add(&seen->text, data, size);
	return !seen->stop_at || seen->text.size < seen->stop_at;
}

static bool on_end(void *userdata)
{
	strbuf_puts(&((struct seen *)userdata)->text, ";");
	return true;
}

static const struct tar_ops ops = { on_begin, on_data, on_end };

static void add_member(struct strbuf *archive, const char *name, char type, const char *text,
		       size_t size)
{
	static const char zeros[TAR_BLOCK];
	unsigned char header[TAR_BLOCK];

	tar_header(name, size, header);
	if (type != '0') {
		/* The checksum is a plain sum, so changing the type changes it by the same
		 * amount. */
		unsigned sum =
			(unsigned)strtoul((char *)header + 148, NULL, 8) + (unsigned)type - '0';
		char digits[8];

		header[156] = (unsigned char)type;
		snprintf(digits, sizeof(digits), "%06o", sum);
		memcpy(header + 148, digits, 6);
	}
	strbuf_add(archive, header, TAR_BLOCK);
	if (text)
		strbuf_add(archive, text, size);
	strbuf_add(archive, zeros, text ? (size_t)(tar_padded(size) - size) : 0);
}

static void end_archive(struct strbuf *archive)
{
	static const char zeros[2 * TAR_BLOCK];

	strbuf_add(archive, zeros, sizeof(zeros));
}

static int feed(const struct strbuf *archive, size_t piece, struct seen *seen)
{
	struct tar_reader reader = { .ops = &ops, .userdata = seen };
	int r = 0;

	for (size_t at = 0; at < archive->size && r == 0; at += piece)
		r = tar_feed(&reader, archive->text + at, MIN2(piece, archive->size - at));
	return r;
}

static void read_archives(void)
{
	static const size_t pieces[] = { 1, 7, 511, 512, 513, 4096, 1u << 20 };
	_cleanup_(strbuf_clear) struct strbuf archive = STRBUF_INIT;

	add_member(&archive, "a", '0', "hello", 5);
	add_member(&archive, "dir", '5', NULL, 0);
	add_member(&archive, "link", '2', NULL, 700); /* its size is ignored */
	add_member(&archive, "extended", 'x', "13 path=name\n", 13);
	add_member(&archive, "empty", '0', "", 0);
	add_member(&archive, "z", '\0' + '0', "z", 1);
	end_archive(&archive);
	strbuf_puts(&archive, "what follows the end");
	for (size_t i = 0; i < ARRAY_SIZE(pieces); i++) {
		struct seen seen = { STRBUF_INIT, 0 };
		int r = feed(&archive, pieces[i], &seen);

		ok(r == 0 && streq(seen.text.text, "[5]hello;[0];[1]z;"),
		   "in pieces of %zu bytes: %d %s", pieces[i], r, seen.text.text);
		strbuf_clear(&seen.text);
	}
}

static void refuse_archives(void)
{
	_cleanup_(strbuf_clear) struct strbuf archive = STRBUF_INIT;
	struct seen seen = { STRBUF_INIT, 3 };

	add_member(&archive, "a", '0', "hello", 5);
	end_archive(&archive);
	is_int(feed(&archive, 1, &seen), -ECANCELED, "the caller may stop");
	seen.stop_at = 0;
	archive.text[130] ^= 1;
	is_int(feed(&archive, 4096, &seen), -EINVAL, "a damaged header");
	archive.text[130] ^= 1;
	archive.text[0] = 'b';
	is_int(feed(&archive, 4096, &seen), -EINVAL, "a name that does not fit the checksum");
	strbuf_clear(&archive);
	strbuf_printf(&archive, "%0600d", 0);
	is_int(feed(&archive, 4096, &seen), -EINVAL, "these bytes are not an archive");
	strbuf_clear(&seen.text);
}

#define L(digit) "sha256:" digit digit digit digit digit digit digit digit
#define ONE L("11111111")
#define TWO L("22222222")
#define THREE L("33333333")

static void read_layers(void)
{
	static const struct {
		const char *name, *config, *expected;
	} rows[] = {
		{ "its layers, from the lowest one",
		  "{\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"" ONE "\",\"" TWO "\"]}}",
		  ONE " " TWO },
		{ "no layers", "{\"rootfs\":{}}", "the image's configuration lists no layers" },
		{ "no JSON", "hello", "the image's configuration lists no layers" },
		{ "a path instead of a digest", "{\"rootfs\":{\"diff_ids\":[\"sha256:../../x\"]}}",
		  "the image's configuration has an invalid layer digest" },
		{ "a number instead of a digest", "{\"rootfs\":{\"diff_ids\":[1]}}",
		  "the image's configuration has an invalid layer digest" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *hash = hash_hex(rows[i].config, strlen(rows[i].config));
		_cleanup_free_ char *id = xasprintf("sha256:%s", hash);
		const char *why = NULL;
		_cleanup_(strv_freep) char **layers =
			layers_read(id, rows[i].config, strlen(rows[i].config), &why);
		_cleanup_free_ char *text = strv_join(layers, " ");

		is(why ? why : text, rows[i].expected, rows[i].name);
	}
}

static void judge_layers(void)
{
	char *one[] = { (char *)ONE, NULL }, *both[] = { (char *)ONE, (char *)TWO, NULL };
	char *other[] = { (char *)THREE, (char *)TWO, NULL };
	_cleanup_free_ char *manifest = layers_manifest(THREE, both), *digest = NULL;
	const char *why = NULL;
	int64_t offset = 0;

	ok(!layers_read(ONE, "{}", 2, &why), "a configuration that is not the image's");
	is(why, "the image's configuration does not match its id", "  is refused with the reason");
	is_int(layers_common(both, one), 1, "the lowest layers that two images share");
	is_int(layers_common(both, both), 2, "  all of them");
	is_int(layers_common(both, other), 0, "  none: a layer counts with those below it");
	is_int(layers_common(both, NULL), 0, "  none of an image without layers");
	ok(strstr(manifest, "\"RepoTags\":null") && strstr(manifest, ONE + 7) &&
		   !strstr(manifest, "sha256:"),
	   "the manifest has no name, and files by their digests: %s", manifest);
	ok(layers_digest_valid(ONE) && !layers_digest_valid("sha256:1") &&
		   !layers_digest_valid(ONE "1") && !layers_digest_valid(ONE + 7),
	   "which digests are valid");
	is_int(layers_request_parse(ONE " 17", &digest, &offset), 0, "a request");
	ok(streq(digest, ONE) && offset == 17, "  has a digest and an offset");
	free(steal(digest));
	is_int(layers_request_parse(ONE " -1", &digest, &offset), -EINVAL, "  no negative one");
	is_int(layers_request_parse(ONE, &digest, &offset), -EINVAL, "  not without one");
	is_int(layers_request_parse("/etc/passwd 0", &digest, &offset), -EINVAL, "  no path");
}

/* Offsets of the ustar format. */
enum {
	MODE = 100,
	UID = 108,
	GID = 116,
	SIZE = 124,
	TIME = 136,
	CHECKSUM = 148,
	TYPE = 156,
	MAGIC = 257
};

static void set_checksum(unsigned char *header)
{
	unsigned sum = 0;

	memset(header + CHECKSUM, ' ', 8);
	for (size_t i = 0; i < TAR_BLOCK; i++)
		sum += header[i];
	snprintf((char *)header + CHECKSUM, 8, "%06o", sum & 0777777);
}

static void written_headers(void)
{
	static const char file[] = "0000644\0"
				   "0000000\0"
				   "0000000\0"
				   "00000000012\0"
				   "00000000000";
	static const char directory[] = "0002750\0"
					"7777777\0"
					"\x80\0\0\0\0\x20\0\0"
					"00000000000";
	unsigned char header[TAR_BLOCK], expected[TAR_BLOCK] = "name";

	memcpy(expected + MODE, file, sizeof(file));
	memcpy(expected + MAGIC,
	       "ustar\0"
	       "00",
	       8);
	expected[TYPE] = '0';
	set_checksum(expected);
	tar_header("name", 10, header);
	ok(memcmp(header, expected, TAR_BLOCK) == 0, "the header of a file, byte for byte");
	memcpy(expected, "/\0\0", 4);
	memcpy(expected + MODE, directory, sizeof(directory));
	expected[TYPE] = '5';
	set_checksum(expected);
	tar_directory("/", &(struct file_access){ 07777777, 010000000, 02750 }, header);
	ok(memcmp(header, expected, TAR_BLOCK) == 0,
	   "that of a directory, with both forms of an id");
}

/* Each row changes one field of a valid header. */
static void header_fields(void)
{
	static const struct {
		size_t at;
		const char *value, *file; /* what the reader reports; NULL: the header is invalid */
		int directory;		  /* result of tar_read_directory, if the type is 5 */
	} rows[] = {
		{ SIZE, "        2 ", "[2]ab;", 0 },
		{ SIZE, "000000000002", "[2]ab;", 0 },
		{ SIZE, "00000000008", NULL, 0 },
		{ SIZE, "            ", NULL, 0 },
		{ SIZE, "0000000002x", NULL, 0 },
		{ TYPE, "", "[1]a;", 0 },
		{ TYPE, "1", NULL, 0 },
		{ TYPE, "6", NULL, 0 },
		{ TYPE, "7", "", 0 },
		{ UID, "00000007", "[1]a;", 0 },
		{ UID, "x", "[1]a;", -EINVAL },
		{ GID, "x", "[1]a;", -EINVAL },
		{ MODE, "x", "[1]a;", -EINVAL },
		{ MODE, "0000000", "[1]a;", 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		unsigned char archive[2 * TAR_BLOCK] = { [TAR_BLOCK] = 'a', 'b' };
		struct seen seen = { STRBUF_INIT, 0 };
		struct tar_reader reader = { .ops = &ops, .userdata = &seen };
		struct file_access access;
		int r;

		tar_header("name", 1, archive);
		memcpy(archive + rows[i].at, rows[i].value, MAX2(strlen(rows[i].value), 1u));
		set_checksum(archive);
		r = tar_feed(&reader, archive, sizeof(archive));
		ok(rows[i].file
			   ? r == 0 && streq(seen.text.size ? seen.text.text : "", rows[i].file)
			   : r == -EINVAL,
		   "'%s' at offset %zu", rows[i].value, rows[i].at);
		archive[TYPE] = '5';
		set_checksum(archive);
		is_int(tar_read_directory(archive, TAR_BLOCK, &access), rows[i].directory,
		       "  in a directory's header");
		archive[0]++;
		is_int(tar_read_directory(archive, TAR_BLOCK, &access), -EINVAL,
		       "  with a wrong checksum");
		strbuf_clear(&seen.text);
	}
}

static bool refuse_begin(_unused_ uint64_t size, _unused_ void *userdata)
{
	return false;
}

static bool refuse_end(_unused_ void *userdata)
{
	return false;
}

static void short_files(void)
{
	static const struct tar_ops refusing[] = { { refuse_begin, on_data, on_end },
						   { on_begin, on_data, refuse_end } };
	unsigned char archive[TAR_BLOCK + 1] = { [TAR_BLOCK] = 'a' };

	for (size_t size = 0; size < ARRAY_SIZE(refusing); size++) {
		struct seen seen = { STRBUF_INIT, 0 };
		struct tar_reader reader = { .ops = &refusing[size], .userdata = &seen };
		_cleanup_free_ char *text = NULL;

		tar_header("name", size, archive);
		text = tar_text(archive, TAR_BLOCK + size);
		is(text, size ? "a" : "", "a file's text needs no padding");
		is_int(tar_feed(&reader, archive, sizeof(archive)), -ECANCELED,
		       "the caller may stop at the start or end of a file");
		strbuf_clear(&seen.text);
	}
}

static void layer_limits(void)
{
	char *digest = NULL;
	int64_t offset = -1;

	for (size_t n = 1000; n <= 1001; n++) {
		_cleanup_(strbuf_clear) struct strbuf config = STRBUF_INIT;
		_cleanup_free_ char *hash = NULL, *id = NULL;
		_cleanup_(strv_freep) char **layers = NULL;
		const char *why;

		for (size_t i = 0; i < n; i++)
			strbuf_printf(&config, "%s\"" ONE "\"",
				      i ? "," : "{\"rootfs\":{\"diff_ids\":[");
		strbuf_puts(&config, "]}}");
		hash = hash_hex(config.text, config.size);
		id = xasprintf("sha256:%s", hash);
		layers = layers_read(id, config.text, config.size, &why);
		is_int((long long)strv_count(layers), n == 1000 ? 1000 : 0,
		       "an image may have 1000 layers");
	}
	ok(!layers_digest_valid(L("1111111g")), "a digest is hexadecimal");
	ok(layers_request_parse(ONE " 0", &digest, &offset) == 0 && offset == 0,
	   "an offset may be 0");
	free(digest);
}

int main(void)
{
	crypto_prepare();
	read_archives();
	refuse_archives();
	read_layers();
	judge_layers();
	written_headers();
	header_fields();
	short_files();
	layer_limits();
	return tap_done();
}

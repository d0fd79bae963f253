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

int main(void)
{
	crypto_prepare();
	read_archives();
	refuse_archives();
	read_layers();
	judge_layers();
	return tap_done();
}

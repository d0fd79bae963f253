/* Fuzzes agentd's image parsers: the engine's archives, image configurations, and the requests of
 * other machines. The first byte selects the parser and the size of the pieces.
 *
 * covers: agentd/engine/tar.c agentd/image/layers.c
 *
 * options: -max_len=4096 */
#include "agentd/agentd.h"
#include "tests/unit/fuzz/fuzz.h"

struct seen {
	uint64_t size, got;
	bool inside;
};

static bool on_begin(uint64_t size, void *userdata)
{
	struct seen *seen = userdata;

	HOLDS(!seen->inside);
	*seen = (struct seen){ size, 0, true };
	return true;
}

static bool on_data(_unused_ const void *data, size_t size, void *userdata)
{
	struct seen *seen = userdata;

	seen->got += size;
	HOLDS(seen->inside && size && seen->got <= seen->size);
	return true;
}

static bool on_end(void *userdata)
{
	struct seen *seen = userdata;

	HOLDS(seen->inside && seen->got == seen->size);
	seen->inside = false;
	return true;
}

static void read_archive(const uint8_t *data, size_t size, size_t piece)
{
	static const struct tar_ops ops = { on_begin, on_data, on_end };
	struct seen seen = { 0, 0, false };
	struct tar_reader reader = { .ops = &ops, .userdata = &seen };

	while (size) {
		size_t n = MIN2(piece, size);

		if (tar_feed(&reader, data, n) < 0)
			return;
		data += n;
		size -= n;
	}
}

static void read_config(const char *text)
{
	_cleanup_free_ char *hash = hash_hex(text, strlen(text)),
			    *id = xasprintf("sha256:%s", hash);
	const char *why = NULL;
	_cleanup_(strv_freep) char **layers = layers_read(id, text, strlen(text), &why);

	HOLDS(!layers == !!why);
	for (char **layer = layers; layer && *layer; layer++)
		HOLDS(layers_digest_valid(*layer));
}

static void read_request(const char *line)
{
	_cleanup_free_ char *digest = NULL;
	int64_t offset = -1;

	if (layers_request_parse(line, &digest, &offset) == 0)
		HOLDS(layers_digest_valid(digest) && !strchr(digest, '/') && offset >= 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct cursor c = { data, data + size };
	size_t piece = (size_t)cursor_byte(&c) * 8;
	_cleanup_free_ char *text = NULL;

	if (piece) {
		read_archive(c.at, cursor_left(&c), piece);
		return 0;
	}
	text = cursor_string(&c);
	read_config(text);
	read_request(text);
	return 0;
}

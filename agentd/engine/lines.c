/* Lines (pure): splits the engine's multiplexed output into lines. */
#include "agentd/engine/engine.h"

#include <endian.h>
#include <time.h>

static size_t stream_index(const struct lines *lines)
{
	return lines->header[0] == 2 ? 1 : 0;
}

static void emit(struct lines *lines, size_t index)
{
	static const char *const names[] = { "stdout", "stderr" };
	size_t size = lines->streams[index].size;

	if (lines->streams[index].usec)
		lines->written_usec = lines->streams[index].usec;
	/* Terminal output ends lines with CR LF. */
	if (size && lines->streams[index].text[size - 1] == '\r')
		size--;
	/* The newline that ends a flushed line does not produce an empty line. */
	if (size || !lines->streams[index].flushed)
		lines->fn(names[index],
			  lines->streams[index].text ? lines->streams[index].text : "", size,
			  lines->streams[index].cut, lines->userdata);
	lines->streams[index].size = 0;
	lines->streams[index].cut = false;
	lines->streams[index].flushed = false;
}

static void add(struct lines *lines, size_t index, const char *data, size_t size)
{
	while (size) {
		const char *end = memchr(data, '\n', size);
		size_t piece = end ? (size_t)(end - data) : size;
		size_t space = LINE_MAX_BYTES - lines->streams[index].size;
		size_t taken = MIN2(piece, space);

		if (!lines->streams[index].text)
			lines->streams[index].text = xmalloc(LINE_MAX_BYTES);
		memcpy(lines->streams[index].text + lines->streams[index].size, data, taken);
		lines->streams[index].size += taken;
		if (taken < piece)
			lines->streams[index].cut = true;
		if (end) {
			emit(lines, index);
			piece++;
		}
		data += piece;
		size -= piece;
	}
}

/* Podman uses the machine's time zone. */
static int stamp_parse(const char *stamp, size_t size, uint64_t *ret_usec)
{
	const size_t zone_size = strlen("+00:00");
	_cleanup_free_ char *utc = NULL;
	struct tm zone = { 0 };

	if (time_parse(stamp, ret_usec) == 0)
		return 0;
	if (size <= zone_size || !strptime(stamp + size - zone_size, "%z", &zone))
		return -EINVAL;
	utc = xasprintf("%.*sZ", (int)(size - zone_size), stamp);
	if (time_parse(utc, ret_usec) < 0)
		return -EINVAL;
	*ret_usec -= (uint64_t)(zone.tm_gmtoff * 1000000);
	return 0;
}

/* What has been read is not a time, so it belongs to the line. */
static void reject_stamp(struct lines *lines, size_t index)
{
	add(lines, index, lines->stamp, lines->stamp_size);
	lines->stamp_size = 0;
	lines->stamped = true;
}

/* Returns the number of bytes that it has taken. */
static size_t read_stamp(struct lines *lines, size_t index, const char *data, size_t size)
{
	uint64_t usec = 0;
	size_t taken = 0;

	while (taken < size && data[taken] > ' ' && lines->stamp_size < sizeof(lines->stamp) - 1)
		lines->stamp[lines->stamp_size++] = data[taken++];
	if (taken == size)
		return taken;
	lines->stamp[lines->stamp_size] = '\0';
	if (data[taken] != ' ' || stamp_parse(lines->stamp, lines->stamp_size, &usec) < 0) {
		reject_stamp(lines, index);
		return taken;
	}
	if (!lines->streams[index].size)
		lines->streams[index].usec = usec;
	lines->stamps++;
	lines->stamp_size = 0;
	lines->stamped = true;
	return taken + 1;
}

static void add_stamped(struct lines *lines, size_t index, const char *data, size_t size)
{
	const size_t taken =
		lines->timed && !lines->stamped ? read_stamp(lines, index, data, size) : 0;

	add(lines, index, data + taken, size - taken);
}

static void add_plain(struct lines *lines, const char *data, size_t size)
{
	while (size) {
		const char *end = memchr(data, '\n', size);
		const size_t piece = end ? (size_t)(end - data) + 1 : size;

		add_stamped(lines, 0, data, piece);
		if (end)
			lines->stamped = false;
		data += piece;
		size -= piece;
	}
}

/* A frame header is {stream, 0, 0, 0, 32-bit big-endian size}. Other input is plain output, as from
 * a container with a terminal. */
static bool header_read(struct lines *lines)
{
	const unsigned char *h = lines->header;

	if (h[0] > 2 || h[1] || h[2] || h[3])
		return false;
	lines->left = (size_t)h[4] << 24 | (size_t)h[5] << 16 | (size_t)h[6] << 8 | (size_t)h[7];
	return true;
}

void lines_feed(struct lines *lines, const char *data, size_t size)
{
	while (size) {
		size_t piece;

		/* Plain output may be shorter than a header. */
		if (!lines->left && !lines->have && (unsigned char)*data > 2)
			lines->broken = true;
		if (lines->broken) {
			add_plain(lines, data, size);
			return;
		}
		if (lines->left == 0) {
			piece = MIN2(sizeof(lines->header) - lines->have, size);
			memcpy(lines->header + lines->have, data, piece);
			lines->have += piece;
			data += piece;
			size -= piece;
			if (lines->have < sizeof(lines->header))
				return;
			lines->have = 0;
			if (!header_read(lines)) {
				lines->broken = true;
				add(lines, 0, (const char *)lines->header, sizeof(lines->header));
			}
			continue;
		}
		piece = MIN2(lines->left, size);
		add_stamped(lines, stream_index(lines), data, piece);
		lines->left -= piece;
		if (!lines->left) {
			reject_stamp(lines, stream_index(lines));
			lines->stamped = false;
		}
		data += piece;
		size -= piece;
	}
}

void lines_flush(struct lines *lines)
{
	for (size_t i = 0; i < ARRAY_SIZE(lines->streams); i++)
		if (lines->streams[i].size) {
			emit(lines, i);
			lines->streams[i].flushed = true;
		}
}

void lines_clear(struct lines *lines)
{
	for (size_t i = 0; i < ARRAY_SIZE(lines->streams); i++)
		free(steal(lines->streams[i].text));
}

/* One byte beyond the limit marks a truncated line, and a second CR protects one that ends it. */
void lines_frame(struct strbuf *to, const char *stream, uint64_t usec, const char *line,
		 size_t size, bool cut)
{
	_cleanup_free_ char *time = agent_logs_time(usec);
	const char *end = cut || (size && line[size - 1] == '\r') ? "\r\n" : "\n";
	const uint32_t header[] = { htole32(streq(stream, "stderr") ? 2 : 1),
				    htobe32((uint32_t)(strlen(time) + 1 + size + strlen(end))) };

	strbuf_add(to, header, sizeof(header));
	strbuf_puts(to, time);
	strbuf_puts(to, " ");
	strbuf_add(to, line, size);
	strbuf_puts(to, end);
}

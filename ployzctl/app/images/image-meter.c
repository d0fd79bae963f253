/* Shows the progress of an image's way to a machine. */
#include "ployzctl/app/images/image-archive.h"

#define REDRAW_USEC 100000ULL
#define LINE_USEC (3 * 1000000ULL) /* a caller may come a ping later */
#define BAR "===================="

void image_meter_show(struct image_meter *meter, const char *action, uint64_t done_bytes,
		      uint64_t total_bytes)
{
	const uint64_t now = boot_now_usec();
	const bool begun = meter->next_usec;
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;
	bool animated = false;

	if (now < meter->next_usec)
		return;
	animated = terminal_animates();
	meter->next_usec = now + (animated ? REDRAW_USEC : LINE_USEC);
	if (!begun && !animated)
		return;
	strbuf_printf(&line, "  %s", action);
	if (total_bytes) {
		_cleanup_free_ char *total = size_human(total_bytes);

		strbuf_printf(&line, " [%-*.*s] %3d %% of %s", (int)strlen(BAR),
			      (int)(done_bytes * strlen(BAR) / total_bytes), BAR,
			      (int)(done_bytes * 100 / total_bytes), total);
	}
	/* The terminal must not wrap a line that is redrawn. */
	if (animated)
		terminal_control(stderr, "\r\033[?7l%s\033[K\033[?7h\r", line.text);
	else
		terminal_line(stderr, "%s", line.text);
	fflush(stderr);
	meter->drawn = animated;
}

void image_meter_clear(struct image_meter *meter)
{
	if (meter->drawn)
		terminal_control(stderr, "\r\033[K");
	*meter = (struct image_meter){ 0 };
}

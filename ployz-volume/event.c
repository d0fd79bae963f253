/* Reads the line of a traced event (pure decision). Tracepoints are no stable interface, so a line
 * of any other form counts as a loss. */
#include <ctype.h>

#include "ployz-volume/tracking.h"

/* Sets *ret to the number at `text`, and returns whether a space follows it. */
static bool read_number(const char *text, int base, uint64_t *ret)
{
	char *end = nullptr;

	*ret = strtoull(text, &end, base);
	return isdigit((unsigned char)*text) && *end == ' ';
}

/* A write has "SECTOR + COUNT", and the events of ext4 have "ino NUMBER". */
struct event event_parse(const char *line)
{
	const char *plus = strstr(line, " + "), *inode = strstr(line, " ino ");
	const char *before = plus ? memrchr(line, ' ', (size_t)(plus - line)) : nullptr;
	struct event event = {};

	if (str_starts(line, "block_") && before && read_number(before + 1, 10, &event.number) &&
	    read_number(plus + strlen(" + "), 10, &event.sectors))
		event.kind = EVENT_WRITE;
	else if (str_starts(line, "ext4_") && inode &&
		 read_number(inode + strlen(" ino "), 0, &event.number))
		event.kind = str_starts(line, "ext4_mark_inode_dirty:") ? EVENT_INODE : EVENT_SHIFT;
	return event;
}

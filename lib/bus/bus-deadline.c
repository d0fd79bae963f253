/* Reports to the receiver of a request, signed or not, how long the sender will wait. */
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"

char *bus_deadline_add_header(const struct deadline *deadline, struct bus_headers *headers)
{
	char *text = NULL;

	if (!deadline)
		return NULL;
	text = xasprintf("%llu",
			 (unsigned long long)deadline_left_usec(deadline, 0, boot_now_usec()) /
				 1000);
	headers->keys[headers->count] = HEADER_DEADLINE;
	headers->values[headers->count++] = text;
	return text;
}

/* Reads lines `AFTER UNTIL ZONE EXPRESSION`, and prints for each the due times in that span. */
#include "lib/model/time/times.h"

#include <stdio.h>

#include "lib/base/str.h"

int main(void)
{
	char line[1024];

	while (fgets(line, sizeof(line), stdin)) {
		char *rest = line;
		const char *after = strsep(&rest, " "), *until = strsep(&rest, " ");
		struct times times = { .zone = strsep(&rest, " ") };
		int64_t at_s, until_s;

		times.cron = strsep(&rest, "\n");
		if (!times.cron || int_parse(after, 0, INT64_MAX, &at_s) < 0 ||
		    int_parse(until, 0, TIMES_NEVER - 1, &until_s) < 0) {
			fputs("usage: echo AFTER UNTIL ZONE EXPRESSION | times\n", stderr);
			return EXIT_USAGE;
		}
		while ((at_s = times_next(&times, at_s)) <= until_s)
			printf("%lld ", (long long)at_s);
		putchar('\n');
		fflush(stdout);
	}
	return 0;
}

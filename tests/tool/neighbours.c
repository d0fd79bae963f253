/* neighbours: simulates the daemons that leased sends requests to, except placerd.
 * tests/lib/neighbours.h describes their behaviour.
 *
 *   neighbours URL MACHINE */
#include <stdio.h>

#include "lib/base/log.h"
#include "tests/lib/neighbours.h"

int main(int argc, char **argv)
{
	_cleanup_(sd_event_unrefp) sd_event *loop = NULL;
	_cleanup_(bus_freep) struct bus *bus = NULL;
	struct bus_options options = { .name = "neighbours" };
	struct failure failure = FAILURE_INIT;
	_cleanup_(neighbours_end) struct neighbours n = { 0 };

	log_open("neighbours");
	if (argc != 3) {
		fputs("usage: neighbours URL MACHINE\n", stderr);
		return EXIT_USAGE;
	}
	options.url = argv[1];
	if (loop_new(&loop) < 0 || bus_open(loop, &options, &bus, &failure) < 0) {
		fprintf(stderr, "neighbours: %s\n", failure.message ? failure.message : "no loop");
		failure_clear(&failure);
		return EXIT_UNREACHABLE;
	}
	n.bus = bus;
	n.machine = argv[2];
	neighbours_serve(&n);
	puts("ready");
	fflush(stdout);
	return sd_event_loop(loop) < 0 ? EXIT_BUG : EXIT_DONE;
}

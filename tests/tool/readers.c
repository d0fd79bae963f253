/* readers: follows the store with as many consumers as routed, dnsd, agentd and leased of one
 * machine have, and reports the entries of tests/tool/writer.c, which stand in for heads.
 *
 *   readers CREDENTIALS MACHINE
 *
 * It prints `live` once, and `seen SENT RECEIVED` (ms of the boot-time clock) when the last of its
 * projections has an entry. */
#include <stdio.h>

#include "lib/lease.h"
#include "lib/projection.h"
#include "tests/tool/signin.h"

#define HEAD_READERS 3 /* routed, dnsd, agentd */

struct reader {
	json_int_t sent_ms; /* of its latest entry */
	bool live;
};
static struct reader readers[HEAD_READERS + 1];

static void on_entry(_unused_ const char *subject, _unused_ uint64_t sequence, const char *data,
		     size_t size, void *userdata)
{
	_cleanup_json_ json_t *json = data ? json_bounded(data, size, 0, NULL) : NULL;
	json_int_t sent_ms = json_integer_value(json_object_get(json, "sent_ms"));
	struct reader *reader = userdata;

	if (sent_ms <= reader->sent_ms)
		return;
	reader->sent_ms = sent_ms;
	for (size_t i = 0; i < HEAD_READERS; i++)
		if (readers[i].sent_ms < sent_ms)
			return;
	printf("seen %lld %llu\n", sent_ms, (unsigned long long)boot_now_usec() / 1000);
}

static void on_settled(_unused_ const struct watermark *applied, void *userdata)
{
	static size_t live;
	struct reader *reader = userdata;

	if (!reader->live && ++live == ARRAY_SIZE(readers))
		puts("live");
	reader->live = true;
}

int main(int argc, char **argv)
{
	static const struct projection_ops ops = { .entry = on_entry, .settled = on_settled };
	_cleanup_free_ char *written = subject_filter(SUBJECT_INVITE_RECORD);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *instances = subject_filter(SUBJECT_INSTANCES);
	const char *const intent[] = { written, members, NULL }, *const facts[] = { instances,
										    NULL };
	struct bus *bus;

	if (argc != 3)
		errx(2, "usage: readers CREDENTIALS MACHINE");
	setlinebuf(stdout);
	bus = signin(argv[1]);
	for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
		const struct projection_options options = {
			.machine = argv[2],
			.intent = i < HEAD_READERS ? intent : intent + 1,
			.facts = i < HEAD_READERS ? facts : NULL,
		};

		projection_new(bus, &options, &ops, &readers[i]);
	}
	lease_watch_new(bus, NULL, NULL);
	return sd_event_loop(bus_loop(bus)) < 0;
}

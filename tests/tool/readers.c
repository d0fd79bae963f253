/* readers: follows the store with as many consumers as routed, dnsd, agentd and leased of one
 * machine have, and reports the entries of tests/tool/writer.c, which stand in for heads.
 *
 *   readers CREDENTIALS MACHINE
 *
 * It prints `live` once, and `seen SENT RECEIVED` (ms of the boot-time clock) when the last of its
 * projections has an entry. */
#include <stdio.h>

#include "lib/store/lease.h"
#include "lib/store/projection.h"
#include "tests/tool/signin.h"

/* The readers listed before LEASED follow the namespace heads. */
enum { ROUTED, DNSD, AGENTD, LEASED, READERS };

struct reader {
	json_int_t sent_ms; /* of its latest entry */
	bool live;
};
static struct reader readers[READERS];

static void on_entry(_unused_ const char *subject, _unused_ uint64_t sequence, const char *data,
		     size_t size, void *userdata)
{
	_cleanup_json_ json_t *json = data ? json_bounded(data, size, 0, NULL) : NULL;
	json_int_t sent_ms = json_integer_value(json_object_get(json, "sent_ms"));
	struct reader *reader = userdata;

	if (sent_ms <= reader->sent_ms)
		return;
	reader->sent_ms = sent_ms;
	for (size_t i = 0; i < LEASED; i++)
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

static void ignore_entry(_unused_ const struct stream_entry *entry, _unused_ void *userdata)
{
}

/* agentd also follows its member record and the policies. Its read of its own instances is left
 * out, because that consumer exists only while agentd starts. */
static void follow_machine(struct bus *bus, const char *machine)
{
	static const struct stream_follow_ops ops = { .entry = ignore_entry };
	_cleanup_free_ char *member = subject_make(SUBJECT_MEMBER, machine, NULL);
	_cleanup_free_ char *policies = subject_filter(SUBJECT_POLICY);
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = STREAM_INTENT,
		.filters = (const char *const[]){ member, policies, NULL },
		.from = STREAM_FROM_LAST_PER_SUBJECT,
	};

	stream_follow_new(bus, &options, &ops, NULL);
}

static void follow_cluster(struct bus *bus, const char *machine)
{
	static const struct projection_ops ops = { .entry = on_entry, .settled = on_settled };
	_cleanup_free_ char *written = subject_filter(SUBJECT_INVITE_RECORD);
	_cleanup_free_ char *claims = subject_filter(SUBJECT_ROUTE);
	_cleanup_free_ char *members = subject_filter(SUBJECT_MEMBER);
	_cleanup_free_ char *instances = subject_filter(SUBJECT_INSTANCES);
	const char *const intent[] = { claims, written, members, NULL };
	const char *const facts[] = { instances, NULL };
	const struct projection_options options[] = {
		[ROUTED] = { .machine = machine, .intent = intent, .facts = facts },
		[DNSD] = { .machine = machine, .intent = intent + 1, .facts = facts },
		[AGENTD] = { .machine = machine, .intent = intent + 1, .facts = facts },
		[LEASED] = { .machine = machine, .intent = intent + 2 },
	};

	for (size_t i = 0; i < READERS; i++)
		projection_new(bus, &options[i], &ops, &readers[i]);
}

int main(int argc, char **argv)
{
	struct bus *bus;

	if (argc != 3)
		errx(2, "usage: readers CREDENTIALS MACHINE");
	setlinebuf(stdout);
	bus = signin(argv[1]);
	follow_cluster(bus, argv[2]);
	follow_machine(bus, argv[2]);
	lease_watch_new(bus, NULL, NULL);
	return sd_event_loop(bus_loop(bus)) < 0;
}

/* ledger: increments a counter on one subject of the store, and detects lost writes.
 *
 *   ledger CREDENTIALS SUBJECT [GENERATION COUNT]
 *
 * It signs in at the local bus of `ployzctl dev`. Each round reads the count and appends the next
 * one by compare-and-set, so an acknowledgement proves that the read was current. GENERATION and
 * COUNT are those of the last line of an earlier run. It prints, until it is killed:
 *
 *   acked GENERATION COUNT
 *   lost GENERATION COUNT       the store lacks this count, which that generation had acknowledged
 *   reverted GENERATION COUNT   the same within one generation, or a lower generation took the
 * write */
#include <stdio.h>

#include "lib/ployz.h"
#include "lib/store/cas.h"
#include "lib/store/streams.h"

#define ROUND_USEC 1000000ull

struct ledger {
	char *user, *password;
	struct bus *bus;
	const char *subject;
	struct timer *timer;
	struct cas *cas;
	long long generation, count; /* of the last acknowledgement */
	long long read_generation, read_count;
};
static const struct config_row rows[] = {
	{ "user", CONFIG_STRING, offsetof(struct ledger, user), NULL, NULL, NULL, 0, 0 },
	{ "password", CONFIG_STRING, offsetof(struct ledger, password), NULL, NULL, NULL, 0, 0 },
	CONFIG_END,
};

static void on_written(enum cas_outcome outcome, _unused_ uint64_t sequence,
		       _unused_ const struct failure *failure, void *userdata)
{
	struct ledger *l = userdata;

	cas_free(steal(l->cas));
	timer_arm(l->timer, ROUND_USEC);
	if (outcome != CAS_DONE)
		return;
	if (l->read_generation < l->generation || l->read_count < l->count)
		printf("%s %lld %lld\n", l->read_generation > l->generation ? "lost" : "reverted",
		       l->generation, l->count);
	l->generation = l->read_generation;
	l->count = l->read_count + 1;
	printf("acked %lld %lld\n", l->generation, l->count);
	fflush(stdout);
}

static void on_read(const struct failure *failure, const struct stream_entry *entry, void *userdata)
{
	struct ledger *l = userdata;
	_cleanup_json_ json_t *json =
		entry ? json_bounded(entry->data, entry->size, 0, NULL) : NULL;
	_cleanup_free_ char *nonce = id_new(), *text = NULL;
	struct cas_options options = {
		.key = l->subject,
		.nonce = nonce,
		.expected = entry ? entry->sequence : 0,
		.deadline_usec = boot_now_usec() + CAS_STORE_USEC,
	};

	if (failure) {
		timer_arm(l->timer, ROUND_USEC);
		return;
	}
	l->read_count = json_integer_value(json_object_get(json, "count"));
	options.text = text =
		xasprintf("{\"count\":%lld,\"nonce\":\"%s\"}", l->read_count + 1, nonce);
	l->cas = cas_append(l->bus, &options, on_written, NULL, l);
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct ledger *l = userdata;

	if (failure) {
		timer_arm(l->timer, ROUND_USEC);
		return;
	}
	l->read_generation = streams_generation(info);
	stream_last(l->bus, STORE_DOMAIN, STREAM_INTENT, l->subject, CAS_STORE_USEC, on_read, l,
		    NULL);
}

static void begin_round(void *userdata)
{
	struct ledger *l = userdata;

	stream_info(l->bus, STORE_DOMAIN, STREAM_INTENT, CAS_STORE_USEC, on_info, l, NULL);
}

int main(int argc, char **argv)
{
	static struct ledger l;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct bus_options options = { .url = "nats://127.0.0.1:4222", .name = "ledger" };
	sd_event *loop;

	if (argc != 3 && argc != 5)
		return 2;
	if (argc == 5) {
		l.generation = strtoll(argv[3], NULL, 10);
		l.count = strtoll(argv[4], NULL, 10);
	}
	if (config_read(rows, &l, argv[1], true, &failure) < 0 || loop_new(&loop) < 0)
		return 1;
	options.user = l.user;
	options.password = l.password;
	if (bus_open(loop, &options, &l.bus, &failure) < 0)
		return 1;
	l.subject = argv[2];
	l.timer = timer_new(loop, begin_round, &l);
	timer_arm(l.timer, 0);
	return sd_event_loop(loop) < 0;
}

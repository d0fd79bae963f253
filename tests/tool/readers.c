/* readers: has the connections, subscriptions and consumers of the daemons of one machine, and
 * reports the entries of tests/tool/writer.c, which stand in for heads.
 *
 *   readers CREDENTIALS-DIRECTORY MACHINE <ROWS
 *
 * ROWS are those of tests/bench/fleet-daemons.txt, without the first column and with the machine's
 * id. It prints `live` once, and `seen SENT RECEIVED` (ms of the boot-time clock) when the last of
 * its projections with heartbeats has an entry. It must also compile against the last release. */
#include <stdio.h>

#include "lib/store/lease.h"
#include "lib/store/projection.h"
#include "signin.h"

#define READERS_MAX 16

struct reader {
	struct projection *projection; /* either this or `follow` is set */
	struct stream_follow *follow;
	json_int_t sent_ms; /* of its latest entry */
	bool quiet, reports, loaded;
};
static struct reader readers[READERS_MAX];
static size_t count, loading;

static void on_entry(const char *subject, _unused_ uint64_t sequence, const char *data, size_t size,
		     void *userdata)
{
	struct reader *reader = userdata;
	_cleanup_json_ json_t *json = reader->reports && data && strstr(subject, ".invite.")
					      ? json_bounded(data, size, 0, NULL)
					      : NULL;
	json_int_t sent_ms = json_integer_value(json_object_get(json, "sent_ms"));

	if (sent_ms <= reader->sent_ms)
		return;
	reader->sent_ms = sent_ms;
	for (size_t i = 0; i < count; i++)
		if (readers[i].reports && readers[i].sent_ms < sent_ms)
			return;
	printf("seen %lld %llu\n", sent_ms, (unsigned long long)boot_now_usec() / 1000);
}

static void on_settled(_unused_ const struct watermark *applied, void *userdata)
{
	struct reader *reader = userdata;

	if (!reader->loaded && --loading == 0)
		puts("live");
	reader->loaded = true;
}

static void set_quiet(const struct reader *reader, bool quiet)
{
	if (reader->projection)
		projection_set_quiet(reader->projection, quiet);
	else
		stream_follow_set_quiet(reader->follow, quiet);
}

/* The first reader is that of leased. */
static void on_stale(bool stale, void *userdata)
{
	for (size_t i = 0; userdata == readers && i < count; i++)
		if (readers[i].quiet)
			set_quiet(&readers[i], !stale);
}

static void ignore_entry(_unused_ const struct stream_entry *entry, _unused_ void *userdata)
{
}

static void ignore_event(_unused_ const struct bus_message *message, _unused_ void *userdata)
{
}

static char **subjects_with(char *const *words, const char *prefix)
{
	char **found = NULL;

	for (; *words; words++)
		if (str_starts(*words, prefix))
			strv_push(&found, xasprintf(SUBJECT_PREFIX "%s", *words));
	return found;
}

static void add_view(struct reader *reader, struct bus *bus, const char *machine,
		     char *const *words)
{
	static const struct projection_ops ops = { .entry = on_entry,
						   .settled = on_settled,
						   .stale = on_stale };
	_cleanup_(strv_freep) char **intent = subjects_with(words, "intent.");
	_cleanup_(strv_freep) char **facts = subjects_with(words, "facts.");
	_cleanup_(strv_freep) char **secrets = subjects_with(words, "secret.");
	const struct projection_options options = { .machine = machine,
						    .intent = (const char *const *)intent,
						    .facts = (const char *const *)facts,
						    .secrets = (const char *const *)secrets };

	reader->reports = !reader->quiet && strv_contains(words, "intent.invite.*");
	reader->projection = projection_new(bus, &options, &ops, reader);
	loading++;
}

static void add_follower(struct reader *reader, struct bus *bus, char *const *words)
{
	static const struct stream_follow_ops ops = { .entry = ignore_entry };
	_cleanup_(strv_freep) char **filters = subjects_with(words, "");
	const struct stream_follow_options options = {
		.domain = STORE_DOMAIN,
		.stream = str_starts(words[0], "status.") ? STREAM_STATUS : STREAM_INTENT,
		.filters = (const char *const *)filters,
		.from = STREAM_FROM_LAST_PER_SUBJECT,
	};

	reader->follow = stream_follow_new(bus, &options, &ops, NULL);
}

static int add(struct bus *bus, const char *machine, char *const *row)
{
	_cleanup_(strv_freep) char **all = subjects_with(row + 2, "");
	struct reader *reader = &readers[count];

	if (streq(row[1], "serve"))
		return bus_serve(bus, row[0], machine, NULL, 0, NULL, NULL);
	if (streq(row[1], "leases")) {
		lease_watch_new(bus, NULL, NULL);
		return 0;
	}
	if (!all || count == READERS_MAX)
		return -EINVAL;
	if (streq(row[1], "event"))
		return bus_subscribe(bus, all[0], ignore_event, NULL, NULL);
	count++;
	reader->quiet = str_starts(row[1], "quiet-");
	if (strstr(row[1], "view"))
		add_view(reader, bus, machine, row + 2);
	else
		add_follower(reader, bus, row + 2);
	set_quiet(reader, reader->quiet);
	return 0;
}

int main(int argc, char **argv)
{
	struct bus *bus = NULL;
	char line[1024];

	if (argc != 3)
		errx(2, "usage: readers CREDENTIALS-DIRECTORY MACHINE <ROWS");
	setlinebuf(stdout);
	while (fgets(line, sizeof(line), stdin)) {
		_cleanup_(strv_freep) char **row = strv_split(line, " \n");
		_cleanup_free_ char *credentials = NULL;

		if (strv_count(row) < 2)
			errx(1, "cannot parse the row %s", line);
		credentials = xasprintf("%s/%s.conf", argv[1], row[0]);
		if (streq(row[1], "serve"))
			bus = signin(credentials);
		if (!bus || add(bus, argv[2], row) < 0)
			errx(1, "cannot apply the row %s", line);
	}
	return !bus || sd_event_loop(bus_loop(bus)) < 0;
}

/* Tests when `store repair` reports the store on machine a as rebuilt. */
#include "ployzctl/cluster/store/repair-progress.h"

#include "lib/store/streams.h"
#include "tests/lib/words.h"

/* A value is the position of a stream or a machine. */
static const struct row progress_rows[] = {
	{ "every replica is current", { "" }, "usable complete" },
	{ "a silent machine does not delay it", { "silent=1" }, "usable complete" },
	{ "the first stream is behind", { "behind=0" }, "usable" },
	{ "a later one is behind", { "behind=2" }, "usable" },
	{ "a stream has no replica there", { "absent=1" }, "usable" },
	{ "a stream does not answer", { "unanswered" }, "usable" },
	{ "the first machine cannot use the store", { "unusable=0" }, "" },
	{ "the second cannot", { "unusable=1" }, "" },
};

static void decide_progress(const struct words *options, _unused_ const char *const *input,
			    struct strbuf *result)
{
	struct replica_view replicas[STREAMS_COUNT];
	struct stream_view streams[STREAMS_COUNT];
	struct store_probe probes[2];
	struct probed_machine machines[2];
	const struct quorum_plan plan = { .machines = machines,
					  .n_machines = 2,
					  .streams = streams,
					  .n_streams = STREAMS_COUNT -
						       (word(options, "unanswered") ? 1 : 0) };

	for (int i = 0; i < STREAMS_COUNT; i++) {
		replicas[i] = (struct replica_view){
			.machine = i == word_number(options, "absent", -1) ? "b" : "a",
			.current = i != word_number(options, "behind", -1)
		};
		streams[i] = (struct stream_view){ .replicas = &replicas[i], .n_replicas = 1 };
	}
	for (int i = 0; i < 2; i++) {
		probes[i] =
			(struct store_probe){ .usable = i != word_number(options, "unusable", -1) };
		machines[i] = (struct probed_machine){
			.probe = i == word_number(options, "silent", -1) ? NULL : &probes[i]
		};
	}
	put(result, repair_is_usable(&plan, "a") ? "usable" : NULL);
	put(result, repair_is_complete(&plan, "a") ? "complete" : NULL);
}

int main(void)
{
	ROWS_CHECK(progress_rows, decide_progress);
	return tap_done();
}

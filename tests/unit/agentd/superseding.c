/* Tests the next state of a standby when its machine has a newer one. */
#include "agentd/transfer/transfer.h"
#include "tests/lib/words.h"

/* The standby has the epoch 20. `rewound` is the epoch to which a restore has set the volume back.
 */
static void decide(const struct words *options, _unused_ const char *const *input,
		   struct strbuf *result)
{
	static const char *const fates[] = { [STANDBY_STAYS] = "stays",
					     [STANDBY_HELD] = "held",
					     [STANDBY_REUSED] = "reused",
					     [STANDBY_REMOVED] = "removed" };
	struct capture capture = { .epoch = 20,
				   .written = word(options, "written"),
				   .held = word(options, "held") };
	struct gap gap = { .after = word_number(options, "rewound", 0), .before = 30 };
	const struct head_volume record = { .rewound = &gap };
	const struct superseding standby = {
		.copy = &(struct volume_copy){ .capture = &capture },
		.record = gap.after ? &record : NULL,
		.bytes = word_number(options, "bytes", 100),
		.newer_bytes = word_number(options, "newer", 100),
		.larger_held = (size_t)word_number(options, "larger", 0),
		.is_read = word(options, "read"),
		.is_wanted = !word(options, "unwanted"),
	};

	put(result, fates[superseding_decide(&standby)]);
}

static const struct row fates[] = {
	{ "the next refresh continues from it", { "" }, "reused" },
	{ "unless that has no use for it", { "unwanted" }, "removed" },
	{ "or its size is not known", { "bytes=0" }, "removed" },
	{ "or a container has run on it", { "written" }, "removed" },
	{ "or a restore has discarded its writes", { "rewound=19" }, "removed" },
	{ "a restore from it has discarded none", { "rewound=20" }, "reused" },
	{ "one that is being read is not written to", { "read" }, "stays" },
	{ "nor removed", { "read unwanted" }, "stays" },
	{ "a volume may lose half of its data", { "newer=50" }, "reused" },
	{ "if it loses more, the standby is held", { "bytes=101 newer=50" }, "held" },
	{ "also one that is read, and of no other use", { "newer=1 read unwanted" }, "held" },
	{ "an unknown size is no loss", { "newer=0" }, "reused" },
	{ "discarded writes are not held", { "newer=1 rewound=19" }, "removed" },
	{ "nor are those of a container", { "newer=1 written" }, "removed" },
	{ "the third largest is held", { "newer=1 larger=2" }, "held" },
	{ "the fourth is not", { "newer=1 larger=3" }, "reused" },
	{ "a held one is not held anew", { "held newer=1" }, "stays" },
	{ "and is not reused when the volume has grown", { "held larger=2" }, "stays" },
	{ "three larger ones displace it", { "held larger=3" }, "removed" },
	{ "unless it is being read", { "held larger=3 read" }, "stays" },
};

/* The time is one second after the epoch. */
static void expire(const struct words *options, _unused_ const char *const *input,
		   struct strbuf *result)
{
	struct capture capture = { .written = word(options, "written"),
				   .held = word(options, "held") };
	const struct volume_copy copy = { .state = word(options, "promoted") ? COPY_CONFIRMED
									     : COPY_KEPT,
					  .capture = &capture };

	put(result, superseding_has_expired(&copy, 1000000) ? "expired" : "stays");
}

#define NOW "held=1970-01-01T00:00:01.000Z"

static const struct row expiries[] = {
	{ "a standby that is not held never expires", { "" }, "stays" },
	{ "a held one stays until its time", { "held=1970-01-01T00:00:01.001Z" }, "stays" },
	{ "and then expires", { NOW }, "expired" },
	{ "unless it is becoming the volume", { NOW " promoted" }, "stays" },
	{ "or a container has run on it", { NOW " written" }, "stays" },
	{ "an invalid time deletes nothing", { "held=soon" }, "stays" },
};

int main(void)
{
	ROWS_CHECK(fates, decide);
	ROWS_CHECK(expiries, expire);
	return tap_done();
}

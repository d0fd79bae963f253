/* Tests the order of snapshots, and from which of them a volume descends. */
#include "lib/model/rules/ancestry.h"
#include "lib/ployz.h"
#include "tests/tap.h"

/* The volume was created in epoch 10. In epoch 30, a failover used the standby of epoch 20. */
static struct gap gaps[] = { { 0, 10 }, { 20, 30 } };
static const struct head_volume record = {
	.name = (char *)"data", .generation = 31, .gaps = gaps, .n_gaps = ARRAY_SIZE(gaps)
};

static const struct row {
	const char *name;
	int64_t epoch, generation, source;
	enum ancestry expected;
} rows[] = {
	{ "a snapshot of a removed volume", 9, 10, 1, ANCESTRY_EARLIER },
	{ "one from before the standby", 11, 12, 1, ANCESTRY_ANCESTOR },
	{ "the standby of the failover", 20, 21, 1, ANCESTRY_ANCESTOR },
	{ "a newer one that the failover has missed", 21, 22, 1, ANCESTRY_LOST },
	{ "one from after the failover", 31, 32, 31, ANCESTRY_ANCESTOR },
	{ "one of a copy that a restored store does not know", 41, 42, 40, ANCESTRY_LOST },
	{ "an older agentd: of a removed volume", 0, 10, 0, ANCESTRY_EARLIER },
	{ "an older agentd: the standby of the failover", 0, 21, 0, ANCESTRY_ANCESTOR },
	{ "an older agentd: a newer one", 0, 22, 0, ANCESTRY_LOST },
};

static enum ancestry ancestry_at(const struct head_volume *volume, const struct row *row)
{
	struct capture capture = { .epoch = row->epoch, .source = row->source };
	const struct volume_copy copy = { .generation = row->generation, .capture = &capture };

	return ancestry_of(volume, &copy);
}

static void check_order(void)
{
	struct capture early = { .epoch = 5, .taken = (char *)"2030-01-01T00:00:00Z" };
	struct capture late = { .epoch = 6, .taken = (char *)"2020-01-01T00:00:00Z" };
	const struct volume_copy a = { .generation = 9, .capture = &early };
	const struct volume_copy b = { .generation = 7, .capture = &late };

	ok(ancestry_is_newer(&b, &a) && !ancestry_is_newer(&a, &b),
	   "the epoch decides, not the time");
}

static void check_many_failovers(void)
{
	_cleanup_(head_volume_freep) struct head_volume *volume = codec_new(&head_volume_schema);
	bool all = true;

	for (int64_t i = 1; i <= 3 * GAPS_MAX; i++)
		ancestry_add_gap(volume, 10 * i, 10 * i + 5);
	for (int64_t i = 1; i <= 3 * GAPS_MAX; i++)
		all &= ancestry_at(volume, &(struct row){ .epoch = 10 * i + 1 }) == ANCESTRY_LOST;
	ok(all && volume->n_gaps == GAPS_MAX, "a record has few gaps, and forgets no lost write");
	ancestry_add_gap(volume, 0, 500);
	is_int((long long)volume->n_gaps, 1, "new data needs only one gap");
}

static void check_restore(void)
{
	_cleanup_(head_volume_freep) struct head_volume *volume = codec_new(&head_volume_schema);

	ancestry_add_gap(volume, 20, 30);
	ancestry_add_ancestor(volume, 25);
	for (int64_t epoch = 24; epoch <= 26; epoch++)
		is_int(ancestry_at(volume, &(struct row){ .epoch = epoch }),
		       epoch == 25 ? ANCESTRY_ANCESTOR : ANCESTRY_LOST,
		       "a restore makes only its own snapshot an ancestor");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(ancestry_at(&record, &rows[i]), rows[i].expected, rows[i].name);
	ok(ancestry_is_ahead(&record, 32) && !ancestry_is_ahead(&record, 31),
	   "only a later generation is ahead of the record");
	ok(!ancestry_is_ahead(&(struct head_volume){ .generation = 1, .gaps = gaps, .n_gaps = 1 },
			      8),
	   "a copy of a removed volume is not ahead");
	check_order();
	check_restore();
	check_many_failovers();
	return tap_done();
}

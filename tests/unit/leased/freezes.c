/* Tests the limit, the estimate and the record of a freeze of two volumes. */
#define BLOCKS_GUARDED
#include "tests/lib/blocks.h"

#include "leased/rollout/rollout.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

#define MS 1000U
#define VOLUMES 2

struct volume_row {
	struct words words;
	struct plan_volume planned;
	struct volume_move evidence;
	struct move move;
};

static uint64_t usec_of(const struct words *words, const char *key)
{
	return (uint64_t)word_number(words, key, 0) * MS;
}

/* The copy is a standby, unless it has `snapshot` or `restore`. All times are in ms. */
static void volume_parse(struct volume_row *row, struct head_volume *record, const char *text)
{
	const struct words *words = &row->words;

	words_parse(&row->words, text);
	row->planned = (struct plan_volume){ .name = record->name };
	row->evidence = (struct volume_move){ .files = word_number(words, "files", 0),
					      .pause_ms = word_number(words, "paused", 0) };
	row->move = (struct move){
		.volume = &row->planned,
		.survey = { .role = word(words, "restore") ? ROLE_RESTORE : ROLE_SNAPSHOT,
			    .ns = "shop",
			    .standby = !word(words, "restore") && !word(words, "snapshot") },
		.method = word(words, "clone") ? METHOD_REFLINK : METHOD_RSYNC,
		.pass.work_usec = usec_of(words, "work"),
		.evidence = &row->evidence,
		.kept = word(words, "paused"),
	};
	record->max_pause = usec_of(words, "key");
	if (!word(words, "last"))
		return;
	record->standby_pause = codec_new(&volume_pause_schema);
	record->standby_pause->took = usec_of(words, "last");
	record->standby_pause->overran = word(words, "overran");
}

static void put_records(struct strbuf *result, const struct head *head)
{
	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct volume_pause *pause = head->volumes[i].standby_pause;

		if (!pause)
			continue;
		put(result, head->volumes[i].name);
		put_number(result, "", (int64_t)pause->took);
		put(result, pause->at);
		put(result, pause->refused ? "refused" : NULL);
		put(result, pause->overran ? "overran" : NULL);
	}
}

/* The first input names the question. The others describe the volumes a and b. */
static void ask(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(head_freep) struct head *head =
		parsed(&head_schema, "{'namespace':'shop','volumes':[{'name':'a','machine':'m1'},"
				     "{'name':'b','machine':'m1'}],'open':{'deploy':'d1','epoch':1,"
				     "'machine':'m1','since':'then'}}");
	struct volume_row volumes[VOLUMES];
	struct move *moves[] = { &volumes[0].move, &volumes[1].move };
	struct relocation relocation = { .rate = 1 };
	struct deploy_request request = { .relocation = word(options, "relocation") ? &relocation
										    : NULL };
	const struct rollout r = { .request = &request,
				   .head = head,
				   .moves = moves,
				   .n_moves = VOLUMES,
				   .freezes = !word(options, "atomic"),
				   .freeze_usec = FREEZE_USEC,
				   .estimate_usec = usec_of(options, "estimate"),
				   .overran = word(options, "overran"),
				   .overrun_usec =
					   (uint64_t)word_number(options, "overrun-usec", 0) };

	for (size_t i = 0; i < VOLUMES; i++)
		volume_parse(&volumes[i], &head->volumes[i], input[i + 1]);
	if (word(options, "unrecorded"))
		volumes[0].planned.name = "new";
	if (word(options, "limit"))
		put_number(result, "", (int64_t)(freezes_limit_usec(&r) / MS));
	if (word(options, "round"))
		put_number(result, "",
			   (int64_t)(freezes_estimate_usec(&r, usec_of(options, "round")) / MS));
	if (word(options, "last"))
		put_number(result, "", (int64_t)(freezes_last_usec(&r) / MS));
	if (word(options, "record")) {
		freezes_record(&r, head);
		put_records(result, head);
	}
}

#define OVERRUN "record overrun-usec=40000999"

static const struct row rows[] = {
	{ "the default limit", { "limit", "", "" }, "30000" },
	{ "the longest limit holds", { "limit", "key=60000", "key=5000" }, "60000" },
	{ "in either order", { "limit", "key=5000", "key=60000" }, "60000" },
	{ "a volume without a record has none", { "limit unrecorded", "", "key=60000" }, "60000" },
	{ "a restored volume does not count",
	  { "limit", "restore key=90000", "key=60000" },
	  "60000" },

	{ "the slowest volume gives the estimate",
	  { "round=50000", "work=10000", "work=1000" },
	  "11300" },
	{ "with its entries", { "round=50000", "work=1000", "work=1000 files=100000" }, "2400" },
	{ "without its work, the round does",
	  { "round=50000", "work=1000", "files=100" },
	  "55301" },
	{ "unless a relocation may have a rate",
	  { "round=50000 relocation", "work=1000", "" },
	  "1400" },
	{ "a clone has no pass", { "round=50000", "clone", "work=1000" }, "1400" },
	{ "the copy of a failover has no limit",
	  { "round=50000", "restore work=50000", "restore" },
	  "0" },
	{ "nor has a copy without a freeze", { "round=50000 atomic", "work=50000", "" }, "0" },

	{ "the last pause is the longest one", { "last", "last=900", "last=700" }, "900" },
	{ "it is unknown if one volume has none", { "last", "last=900", "" }, "0" },
	{ "or gets no standby", { "last", "last=900", "snapshot last=700" }, "0" },

	{ "each standby records its pause, and when its deploy began",
	  { "record", "paused=900", "paused=900 last=1000" },
	  "a 900000 then b 1000000 then" },
	{ "a snapshot does not",
	  { "record", "snapshot paused=900", "paused=900" },
	  "b 900000 then" },
	{ "nor does a volume without a record",
	  { "record unrecorded", "paused=900", "paused=900" },
	  "b 900000 then" },
	{ "another failure leaves the records", { "record", "last=900", "" }, "a 900000" },
	{ "only the slowest volume is refused",
	  { OVERRUN, "work=1 last=900", "work=2" },
	  "a 900000 b 40000000 then refused" },
	{ "or the first of equal ones", { OVERRUN, "", "" }, "a 40000000 then refused" },
	{ "but no restored one",
	  { OVERRUN, "restore work=9", "work=1" },
	  "b 40000000 then refused" },
	{ "a lapse at the volume's limit counts",
	  { "record overrun-usec=30000000", "", "" },
	  "a 30000000 then refused" },
	{ "one before it does not", { "record overrun-usec=29999999", "", "" }, "" },
	{ "an unexpected overrun is only flagged",
	  { OVERRUN " overran estimate=15000", "last=900", "" },
	  "a 900000 overran" },
	{ "also without an earlier pause", { OVERRUN " overran", "", "" }, "a 0 overran" },
	{ "the second one is a refusal",
	  { OVERRUN " overran", "last=900 overran", "" },
	  "a 40000000 then refused overran" },
	{ "so is one with an estimate of more than half the limit",
	  { OVERRUN " overran estimate=15001", "last=900", "" },
	  "a 40000000 then refused overran" },
	{ "a standby clears the flag",
	  { "record", "paused=900 last=900 overran", "" },
	  "a 900000 then" },
};

int main(void)
{
	long blocks = 0;

	blocks_begin();
	blocks = blocks_live;
	ROWS_CHECK(rows, ask);
	is_int(blocks_live, blocks, "no memory is leaked");
	return tap_done();
}

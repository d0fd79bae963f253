/* Tests which backups a cluster takes for its own, and which expire, if a repository has several
 * writers. */
#include "ployzctl/data/offsite/save.h"
#include "tests/lib/blocks.h"
#include "tests/lib/words.h"

/* The writers a, b and c have the id of one store, and d and e are other clusters. */
static struct writer {
	struct backup_origin origin;
	struct offsite_state *state;
	struct schedule_record schedule;
} writers[5];
static json_t *snapshots;
static int64_t now_s;

static struct writer *writer_of(const char *name)
{
	return &writers[*name - 'a'];
}

static void add_snapshot(const char *name, char **tags)
{
	_cleanup_free_ char *id = xasprintf("%-8s", name);
	json_t *list = json_array();

	for (char **tag = tags; *tag; tag++)
		json_array_append_new(list, json_string(*tag));
	json_array_append_new(snapshots, json_pack("{s:s, s:o}", "id", id, "tags", list));
	strv_free(tags);
}

static void forget(const char *name)
{
	_cleanup_free_ char *id = xasprintf("%-8s", name);

	for (size_t i = json_array_size(snapshots); i-- > 0;)
		if (streq(json_string_value(json_object_get(json_array_get(snapshots, i), "id")),
			  id))
			json_array_remove(snapshots, i);
}

/* Without a writer, the reader has only the recovery file. */
static struct backup_list list_of(const struct writer *writer, const char *side)
{
	struct backup_list list = { 0 };

	if (backup_list_parse(snapshots, &list) < 0)
		abort();
	chain_judge(&list, &(struct chain_reader){ .origin = writer ? &writer->origin : NULL,
						   .state = writer ? writer->state : NULL,
						   .side = chain_find(&list, side),
						   .schedule = writer ? &writer->schedule : NULL });
	return list;
}

/* Follows the steps of `offsite backup`. */
static void back_up(struct writer *writer, struct words *event)
{
	_cleanup_(backup_list_clear) struct backup_list list = list_of(writer, NULL);
	_cleanup_(strv_freep) char **tags = NULL, **expired = NULL;
	struct catalogue catalogue = { .id = event->text,
				       .store = writer->origin.store,
				       .cluster = "production",
				       .began_s = now_s,
				       .number = list.count ? list.backups[0].number + 1 : 1 };
	const struct keep keep = { .all = !word(event, "keep"),
				   .counts[KEEP_LAST] = word_number(event, "keep", 0) };
	size_t count = 0;

	if (!word(event, "old")) {
		chain_record(&list, catalogue.id, writer->state);
		catalogue.link = chain_next(&list, writer->state->chain, writer->origin.generation);
	}
	tags = word(event, "part") ? catalogue_part_tags(&catalogue) : catalogue_tags(&catalogue);
	add_snapshot(catalogue.id, strv_copy(tags));
	codec_clear(&chain_link_schema, &catalogue.link);
	if (word(event, "part") || word(event, "killed") || word(event, "old"))
		return;
	backup_list_add(&list, catalogue.id, tags);
	chain_record(&list, NULL, writer->state);
	expired = retention_decide(&list, &keep, &count);
	for (char **id = expired; id && *id; id++)
		forget(*id);
}

static void choose(struct writer *writer, const char *side)
{
	_cleanup_(backup_list_clear) struct backup_list list = list_of(writer, side);

	chain_choose(&list, *side, writer->state);
}

static void apply(const char *text)
{
	struct writer *writer = NULL;
	struct words event;
	const char *value = NULL;

	words_parse(&event, text);
	writer = writer_of(event.text);
	if (!word(&event, "same-second"))
		now_s++;
	if ((value = word(&event, "copies"))) {
		offsite_state_free(writer->state);
		writer->state = codec_copy(&offsite_state_schema, writer_of(value)->state);
	} else if ((value = word(&event, "chooses"))) {
		choose(writer, value);
	} else if (word(&event, "recovers")) {
		writer->origin.generation++;
		free(writer->origin.generation_since);
		writer->origin.generation_since = offsite_time(now_s);
	} else if (word(&event, "begins")) {
		writer->state->since_s = now_s;
		writer->schedule.paused = word(&event, "drill");
		free(writer->schedule.at);
		writer->schedule.at = offsite_time(now_s);
	} else if (word(&event, "vanishes")) {
		forget(event.text);
	} else {
		back_up(writer, &event);
	}
}

static void clear(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(writers); i++) {
		offsite_state_free(writers[i].state);
		free(writers[i].origin.generation_since);
		free(writers[i].schedule.at);
	}
	json_decref(snapshots);
}

/* Takes events that are separated by commas. `a1` is a backup by writer a. It may be `old` (of an
 * earlier release), `killed` after its catalogue, or end after a `part`. Only `keep=N` expires any.
 */
static void replay(const char *history)
{
	static char *const stores[] = { "own", "own", "own", "second", "third" };
	_cleanup_(strv_freep) char **events = strv_split(history, ",");

	snapshots = json_array();
	now_s = 1000;
	for (size_t i = 0; i < ARRAY_SIZE(writers); i++)
		writers[i] = (struct writer){ .origin = { .store = stores[i], .generation = 1 },
					      .state = codec_new(&offsite_state_schema) };
	for (char **event = events; event && *event; event++)
		apply(*event);
}

/* The result has the repository as the reader sees it. A backup of another writer has `!` if it is
 * reported, and otherwise `~`. Debris is in brackets. */
static const struct row sides_rows[] = {
	{ "a copy that has recorded no backup keeps the last one that it adopts",
	  { "by=b", "a1 old, b copies=a, a2, a3, b recovers, b4 keep=1" },
	  "a3 b4" },
	{ "one writer has one chain", { "by=a", "a1, a2, a3" }, "a1 a2 a3" },
	{ "its old backups expire", { "by=a", "a1, a2, a3 keep=2" }, "a2 a3" },
	{ "a gap does not end it", { "by=a", "a1, a2, a3, a2 vanishes" }, "a1 a3" },
	{ "nor does the loss of its end", { "by=a", "a1, a2, a2 vanishes" }, "a1" },
	{ "an interrupted run continues it", { "by=a", "a1, a2 killed, a3 part" }, "a1 a2 (a3)" },
	{ "and its debris is removed", { "by=a", "a1, a2 part, a3 part, a4 keep=9" }, "a1 a4" },
	{ "the debris of a copy stays",
	  { "by=a", "a1, b copies=a, b2 part, a3 keep=9" },
	  "a1 a3 (b2)" },
	{ "a returned server does not write the last backup",
	  { "by=a", "a1, b copies=a, a2, b3" },
	  "a1 a2 b3!" },
	{ "also if it continues the last one", { "by=a", "a1, b copies=a, b2" }, "a1 b2!" },
	{ "or takes the number of a lost one",
	  { "by=a", "a1, b copies=a, a2, a2 vanishes, b3" },
	  "a1 b3!" },
	{ "or writes the first with a predecessor",
	  { "by=a", "a1 old, b copies=a, b2" },
	  "a1 b2!" },
	{ "a clone expires nothing",
	  { "by=b", "a1, b copies=a, a2, b3, b4 keep=1" },
	  "a1 a2! b3 b4" },
	{ "nor does production", { "by=a", "a1, b copies=a, b2, a3, a4 keep=1" }, "a1 b2! a3 a4" },
	{ "a gap does not hide the other writer",
	  { "by=a", "a1, b copies=a, b2, a3, a4, a3 vanishes" },
	  "a1 b2! a4" },
	{ "--side follows the other writer",
	  { "by=a side=b3", "a1, b copies=a, a2, b3" },
	  "a1 a2! b3" },
	{ "a choice ends the report", { "by=a", "a1, b copies=a, b2, a chooses" }, "a1 b2~" },
	{ "the retention resumes, and keeps the other side",
	  { "by=a", "a1, b copies=a, b2, a chooses, a3, a4 keep=2, a5 keep=2" },
	  "b2~ a4 a5" },
	{ "the choice outlasts the end of the chain",
	  { "by=a", "a1, b copies=a, b2, a3, a chooses, a3 vanishes" },
	  "a1 b2~" },
	{ "a later backup of that writer is reported",
	  { "by=a", "a1, b copies=a, b2, a chooses, b3" },
	  "a1 b2~ b3!" },
	{ "the other side can be chosen",
	  { "by=a", "a1, b copies=a, b2, a3, a chooses=b2" },
	  "a1 b2 a3~" },
	{ "its last backup never expires",
	  { "by=a", "a1, b copies=a, b2, a3, a chooses=b2, a4, a5, a6 keep=2" },
	  "b2 a3~ a5 a6" },
	{ "not even in a later cluster",
	  { "by=d", "a1, b copies=a, b2, a chooses=b2, a3, d begins, d4, d5 keep=2" },
	  "b2 d4 d5" },
	{ "recover continues the chain", { "by=a", "a1, a recovers, a2" }, "a1 a2" },
	{ "also with a store that lacks the last backups",
	  { "by=b", "a1, b copies=a, a2, a3, b recovers" },
	  "a1 a2 a3" },
	{ "or all", { "by=b", "a1, b recovers" }, "a1" },
	{ "the last of those never expires",
	  { "by=b", "a1, b copies=a, a2, b recovers, b3 keep=1" },
	  "a2 b3" },
	{ "that of an interrupted run does", { "by=a", "a1, a2 killed, a3, a4 keep=2" }, "a3 a4" },
	{ "but not with a later one of the lost server",
	  { "by=b", "a1, b copies=a, a2, b recovers, a3 same-second" },
	  "a1 a2 a3!" },
	{ "nor with a side that has rejected this one",
	  { "by=a", "a1, b copies=a, a2, b3, a recovers" },
	  "a1 a2 b3!" },
	{ "nor with one that was reported",
	  { "by=a", "a1, b copies=a, b2, a3 part, a recovers" },
	  "a1 b2! (a3)" },
	{ "nor with one that was dismissed",
	  { "by=a", "a1, b copies=a, b2, a chooses, a recovers" },
	  "a1 b2~" },
	{ "nor with one that has also recovered",
	  { "by=a", "a1, b copies=a, b recovers, b2, a recovers" },
	  "a1 b2!" },
	{ "nor with another cluster", { "by=a", "a1, d begins, d2, a recovers" }, "a1 d2!" },
	{ "a new cluster inherits the chain", { "by=d", "a1, a2, d begins, d3" }, "a1 a2 d3" },
	{ "but no later backup of the old one", { "by=d", "a1, d begins, d2, a3" }, "a1 d2 a3!" },
	{ "not even before its own first one",
	  { "by=d", "a1, d begins same-second, a2" },
	  "a1 a2!" },
	{ "a drill follows production", { "by=d", "a1, d begins drill, a2" }, "a1 a2" },
	{ "a cluster that returns to a repository inherits too",
	  { "by=b", "a1, a2, b begins" },
	  "a1 a2" },
	{ "but only what was there", { "by=b", "a1, b begins, a2 same-second" }, "a1 a2!" },
	{ "a new cluster does not guess between two sides",
	  { "by=d", "a1, b copies=a, a2, b3" },
	  "a1 a2! b3 undecided" },
	{ "nor between two clusters",
	  { "", "a1, d begins, d recovers, d2, a3" },
	  "a1 d2! a3 undecided" },
	{ "it prefers the side that has run recover",
	  { "by=d", "a1, b copies=a, b recovers, b2, a3" },
	  "a1 b2 a3!" },
	{ "in either order", { "", "a1, b copies=a, b recovers, a2, b3" }, "a1 a2! b3" },
	{ "and the side that was chosen",
	  { "", "a1, b copies=a, b2, a chooses, a3" },
	  "a1 b2~ a3" },
	{ "a dismissed side does not win by recover",
	  { "", "a1, b copies=a, a2, b3, a chooses, a4, b recovers, b5, a6" },
	  "a1 a2 b3~ a4 b5! a6 undecided" },
	{ "even if it writes last",
	  { "", "a1, b copies=a, a2, b3, a chooses, a4, b recovers, b5" },
	  "a1 a2! b3 a4! b5 undecided" },
	{ "a choice before the fork does not count",
	  { "", "a1, c copies=a, c2, a chooses, b copies=a, b recovers, b3, a4" },
	  "a1 c2~ b3 a4!" },
	{ "backups of an earlier release are judged by their store",
	  { "by=a", "d1 old, a2 old, b3 old, e4 old" },
	  "d1 a2 b3 e4~" },
	{ "and expire", { "by=a", "a1 old, a2, b3 old, a4 keep=2" }, "b3 a4" },
};

static void decide_sides(const struct words *options, const char *const *input,
			 struct strbuf *result)
{
	_cleanup_(backup_list_clear) struct backup_list list = { 0 };
	const char *reader = word(options, "by");

	replay(input[1]);
	list = list_of(reader ? writer_of(reader) : NULL, word(options, "side"));
	for (size_t i = list.count; i-- > 0;) {
		put(result, list.backups[i].id);
		if (list.backups[i].foreign)
			strbuf_puts(result, list.backups[i].rival ? "!" : "~");
	}
	for (size_t i = 0; i < list.n_debris; i++)
		strbuf_printf(result, " (%s)", list.debris[i].run);
	put(result, list.undecided ? "undecided" : NULL);
	clear();
}

static const struct row record_rows[] = {
	{ "a run is recorded before its first part", { "a1 part" }, "number=0 runs=a1" },
	{ "and as the end after its catalogue", { "a1, a2" }, "a2 number=2 runs=a2,a1" },
	{ "a backup of an earlier release is no end", { "a1 old, a2 part" }, "number=0 runs=a2" },
	{ "the newest rival is recorded",
	  { "a1, b copies=a, b2, b3, a4 part" },
	  "a1 number=1 runs=a4,a1 b3" },
	{ "until a choice",
	  { "a1, b copies=a, b2, a3, a chooses" },
	  "a3 number=3 runs=a3,a1 dismissed=b2" },
	{ "which can be reversed",
	  { "a1, b copies=a, b2, a3, a chooses, a chooses=b2" },
	  "b2 number=2 runs=a1 dismissed=a3 pinned=b2" },
	{ "the pins of an inherited chain are recorded",
	  { "b1, c copies=b, c2, b chooses=c2, b3, a begins, a4 part" },
	  "b3 number=3 runs=a4 pinned=c2" },
	{ "so are those of another writer",
	  { "a1, b copies=a, b2, c copies=a, c chooses=b2, c3, a4" },
	  "a4 number=4 runs=a4,a1 c3 pinned=b2" },
};

static void decide_record(_unused_ const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	const struct offsite_chain *chain = NULL;

	replay(input[0]);
	chain = writers[0].state->chain;
	put(result, chain->last);
	put_number(result, "number=", chain->number);
	put_list(result, "runs=", chain->runs);
	put(result, chain->rival);
	put_list(result, "dismissed=", chain->dismissed);
	put_list(result, "pinned=", chain->pinned);
	clear();
}

/* Takes the tags of each backup, oldest first. The ids count from 1. */
static struct backup_list list_with(const char *history)
{
	_cleanup_(strv_freep) char **backups = strv_split(history, ";");
	struct backup_list list = { 0 };

	for (size_t i = 0; backups[i]; i++) {
		_cleanup_free_ char *id = xasprintf("%zu", i + 1);
		_cleanup_free_ char *text = xasprintf("backup:%s number:%s %s", id, id, backups[i]);
		_cleanup_(strv_freep) char **tags = strv_split(text, " ");

		backup_list_add(&list, id, tags);
	}
	return list;
}

static const struct row newest_rows[] = {
	{ "a failover uses the last backup", { "recorded=1", "volume:s/v:p; volume:s/v:q" }, "2" },
	{ "but not that of a rewound disk",
	  { "recorded=2", "volume:s/v:o; volume:s/v:p; volume:s/v:q rewound:s/v" },
	  "2" },
	{ "unless the recorded one is gone",
	  { "recorded=9", "volume:s/v:p; volume:s/v:q rewound:s/v" },
	  "2" },
	{ "or lacks the volume", { "recorded=1", "saved:s; volume:s/v:q rewound:s/v" }, "2" },
	{ "the recorded one counts also if it is taken for another cluster's",
	  { "recorded=2 foreign", "volume:s/v:p rewound:s/v; volume:s/v:q" },
	  "2" },
	{ "there may be none", { "recorded=1", "saved:s" }, "" },
};

static void decide_newest(const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	_cleanup_(backup_list_clear) struct backup_list list = list_with(input[1]);
	const struct listed_backup *found = NULL;

	list.backups[0].foreign = word(options, "foreign");
	found = backup_list_find_newest(&list, "s", "v", word(options, "recorded"));
	put(result, found ? found->id : NULL);
}

static void test_clear(void)
{
	const long blocks = blocks_live;
	struct backup_list list = list_with("saved:s; saved:s");

	backup_list_clear(&list);
	is_int(blocks_live, blocks, "a cleared list keeps no memory");
}

static const struct row expired_rows[] = {
	{ "a removed namespace without volumes keeps its last backup",
	  { "last=2", "saved:t skipped:s; saved:s" },
	  "0" },
	{ "each volume keeps its own last backups",
	  { "last=2", "saved:s volume:s/v:p; saved:s; saved:s volume:s/v:q" },
	  "0" },
	{ "a lost volume of another namespace is no flaw",
	  { "last=1", "saved:s lost:t/v; saved:s flawed:s" },
	  "0" },
	{ "the new backup stays, whatever it lacks",
	  { "last=1", "saved:s; saved:s; failed:s" },
	  "1" },
};

static void decide_expired(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	_cleanup_(backup_list_clear) struct backup_list list = list_with(input[1]);
	const struct keep keep = { .counts[KEEP_LAST] = word_number(options, "last", 0) };
	size_t count = 0;

	strv_free(retention_decide(&list, &keep, &count));
	put_number(result, "", (int64_t)count);
}

static const struct row rewind_rows[] = {
	{ "old backups expire", { "saved:s; saved:s; saved:s" }, "2 1" },
	{ "not while a volume is rewound", { "saved:s; saved:s rewound:s/v" }, "s/v" },
	{ "a backup of another namespace does not end that",
	  { "saved:s; saved:s rewound:s/v; skipped:s" },
	  "s/v" },
	{ "nor does one that lacks the volume",
	  { "saved:s volume:s/v:p rewound:s/v; saved:s lost:s/v" },
	  "s/v" },
	{ "a backup without the rewind does", { "saved:s rewound:s/v; saved:s" }, "1" },
	{ "so does the removal of the volume",
	  { "saved:s volume:s/v:p rewound:s/v; saved:s" },
	  "1 p" },
	{ "or of the namespace", { "saved:s rewound:s/v; saved:t" }, "1" },
	{ "the backup with the newer data stays", { "saved:s; saved:s; saved:s pinned:1" }, "2" },
};

static void decide_rewind(_unused_ const struct words *options, const char *const *input,
			  struct strbuf *result)
{
	_cleanup_(strv_freep) char **expired = NULL;
	_cleanup_(backup_list_clear) struct backup_list list = list_with(input[0]);
	size_t count = 1;

	expired = retention_decide(&list, &(struct keep){ .counts[KEEP_LAST] = 1 }, &count);
	put(result, retention_rewound(&list));
	for (char **id = expired; id && *id; id++)
		put(result, *id);
	put(result, !expired && count ? "miscounted" : NULL);
}

int main(void)
{
	ROWS_CHECK(sides_rows, decide_sides);
	ROWS_CHECK(record_rows, decide_record);
	ROWS_CHECK(newest_rows, decide_newest);
	ROWS_CHECK(expired_rows, decide_expired);
	ROWS_CHECK(rewind_rows, decide_rewind);
	test_clear();
	return tap_done();
}

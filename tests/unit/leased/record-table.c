/* Tests which deploy records the index lists and counts. */
#include "leased/record-table.h"
#include "tests/tap.h"

static struct record_table table;
static uint64_t sequence;

static void put(const char *ns, const char *id, enum deploy_phase phase, const char *superseded)
{
	const struct deploy record = { .deploy = (char *)id,
				       .ns = (char *)ns,
				       .phase = (int)phase,
				       .changed = phase == DEPLOY_DONE,
				       .supersedes = (char *[]){ (char *)superseded, NULL } };
	_cleanup_free_ char *subject = subject_make(SUBJECT_DEPLOY_STATUS, ns, id);
	_cleanup_free_ char *text = codec_print(&deploy_schema, &record);

	record_table_take(&table,
			  &(struct stream_entry){ subject, ++sequence, 0, text, strlen(text) });
}

static void selects(const char *expected, const char *name)
{
	_cleanup_(record_index_freep) struct record_index *index = codec_new(&record_index_schema);
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	record_table_select(&table, &(struct record_index_request){ .counts = true }, index);
	for (size_t i = 0; i < index->n_records; i++)
		strbuf_printf(&text, " %lld", (long long)index->records[i].sequence);
	for (size_t i = 0; i < index->n_settled; i++)
		strbuf_printf(&text, " %s=%lld", deploy_phase_names[index->settled[i].phase],
			      (long long)index->settled[i].count);
	is(text.size ? text.text + 1 : "", expected, name);
}

static long long history_size(const char *ns)
{
	_cleanup_(record_index_freep) struct record_index *index = codec_new(&record_index_schema);

	record_table_select(
		&table, &(struct record_index_request){ .history = true, .ns = (char *)ns }, index);
	return (long long)index->n_records;
}

/* The digit of each word is the epoch of a deploy of namespace app, and the letter is a failed
 * release, one that has succeeded, or a heal that has failed or committed. */
static const struct {
	const char *name, *records, *listed, *history;
} releases[] = {
	{ "a failed release is listed", "s1 f2", "2", "2 1" },
	{ "only the last one", "f1 f2", "2", "2 1" },
	{ "a later one ends that", "f1 s2", "", "2 1" },
	{ "a heal does not", "f1 h2", "1", "2 1" },
	{ "nor does the late record of an earlier release", "f2 s1", "1", "2 1" },
	{ "a failed heal is no release", "s1 x2", "", "2 1" },
};

static char *listed(const struct record_table *own, struct record_index_request request)
{
	_cleanup_(record_index_freep) struct record_index *index = codec_new(&record_index_schema);
	struct strbuf text = STRBUF_INIT;

	record_table_select(own, &request, index);
	for (size_t i = 0; i < index->n_records; i++)
		strbuf_printf(&text, "%s%lld", i ? " " : "", (long long)index->records[i].sequence);
	return strbuf_steal(&text);
}

static void test_releases(size_t row)
{
	_cleanup_(strv_freep) char **words = strv_split(releases[row].records, " ");
	_cleanup_(record_table_clear) struct record_table own = {};
	_cleanup_free_ char *failed = nullptr, *history = nullptr;

	for (size_t i = 0; words[i]; i++) {
		const bool fails = strchr("fx", words[i][0]);
		const struct deploy record = { .deploy = words[i],
					       .ns = "app",
					       .verb = strchr("hx", words[i][0]) ? "heal"
										 : "deploy",
					       .epoch = words[i][1] - '0',
					       .phase = fails ? DEPLOY_FAILED : DEPLOY_DONE,
					       .changed = !fails };
		_cleanup_free_ char *subject = subject_make(SUBJECT_DEPLOY_STATUS, "app", words[i]);
		_cleanup_free_ char *text = codec_print(&deploy_schema, &record);

		record_table_take(&own,
				  &(struct stream_entry){ subject, i + 1, 0, text, strlen(text) });
	}
	failed = listed(&own, (struct record_index_request){ .releases = true });
	history = listed(&own, (struct record_index_request){ .history = true });
	is(failed, releases[row].listed, releases[row].name);
	is(history, releases[row].history, "  and the history has what follows a failure");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(releases); i++)
		test_releases(i);
	put("shop", "a", DEPLOY_STARTING, NULL);
	selects("1", "a running deploy is listed");
	put("shop", "a", DEPLOY_FAILED, NULL);
	selects("failed=1", "a settled one is only counted");
	put("shop", "a", DEPLOY_DONE, "b");
	selects("done=1", "once, if it is written again");
	put("shop", "b", DEPLOY_CLEANUP_PENDING, NULL);
	selects("4 3 done=1", "a pending clean-up comes with the deploy that took it over");
	record_table_expire(&table, 4);
	selects("4", "an expired record is forgotten");
	record_table_expire(&table, 5);
	selects("", "also an unsettled one");

	put("blog", "c", DEPLOY_FAILED, NULL);
	put("wiki", "d", DEPLOY_FAILED, NULL);
	put("wiki", "e", DEPLOY_DONE, NULL);
	for (int i = 0; i < 1000; i++) {
		_cleanup_free_ char *id = xasprintf("n%d", i);

		put("shop", id, i % 2 ? DEPLOY_DONE : DEPLOY_FAILED, NULL);
	}
	is_int(history_size(NULL), 2 * HISTORY_RECORDS + 1,
	       "the history is limited, except for a failure that no commit has followed");
	is_int(history_size("wiki"), 2, "a namespace has its own limit");
	is_int(history_size("other"), 0, "an unknown one has no history");
	record_table_clear(&table);
	return tap_done();
}

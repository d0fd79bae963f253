/* Tests the mapping of nats-server's replica reports to seats, and the pausing of a stream. */
#include "meshd/meshd.h"
#include "tests/lib/quorums.h"
#include "tests/tap.h"

#define LED(followers) "{'cluster':{'leader':'store-a_s','replicas':[" followers "]}}"

static const struct {
	const char *name, *seats, *info;
	const char *replicas; /* MACHINE:CURRENT:LAG, the leader first */
	const char *unseated;
} rows[] = {
	{ "a single store leads", "a", "{}", "a:1:0 ", NULL },
	{ "one of three does not lead by default", "abc", "{}", "", NULL },
	{ "an empty name is no leader", "abc", "{'cluster':{'leader':''}}", "", NULL },
	{ "followers", "abc",
	  LED("{'name':'store-b_s','current':true},{'name':'store-c_s','lag':7}"),
	  "a:1:0 b:1:0 c:0:7 ", NULL },
	{ "an offline follower is not current", "abc",
	  LED("{'name':'store-b_s','current':true,'offline':true}"), "a:1:0 b:0:0 ", NULL },
	{ "a follower known only by its peer id", "abc",
	  LED("{'name':'unknown','peer':'9YGcpRXe'}"), "a:1:0 b:0:0 ", NULL },
	{ "the server of an earlier seat", "abc", LED("{'name':'store-b_old','peer':'P'}"),
	  "a:1:0 store-b_old:0:0 ", "P" },
	{ "an old server that is down is removed first", "abc",
	  LED("{'name':'d','peer':'D','current':true},{'name':'e','peer':'E','offline':true}"),
	  "a:1:0 d:1:0 e:0:0 ", "E" },
	{ "invalid values", "abc", LED("{'name':3,'lag':-1}"), "a:1:0 unknown:0:0 ", NULL },
};

/* JSON with ' for ". */
static json_t *parse(const char *text)
{
	_cleanup_free_ char *copy = xstrdup(text);

	for (char *quote = copy; (quote = strchr(quote, '\''));)
		*quote = '"';
	return json_loads(copy, 0, NULL);
}

static void test_replicas(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(quorum_freep) struct quorum *quorum = quorum_of(rows[i].seats, 2, 4);
		_cleanup_(stream_view_freep) struct stream_view *view =
			codec_new(&stream_view_schema);
		_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
		_cleanup_json_ json_t *info = parse(rows[i].info);

		replicas_stream("S", info, quorum, view);
		for (size_t k = 0; k < view->n_replicas; k++)
			strbuf_printf(&text, "%s:%d:%lld ", view->replicas[k].machine,
				      view->replicas[k].current, (long long)view->replicas[k].lag);
		is(text.size ? text.text : "", rows[i].replicas, rows[i].name);
		is(replicas_unseated(json_object_get(info, "cluster"), quorum), rows[i].unseated,
		   "the peer to remove");
	}
}

static void test_silence(void)
{
	_cleanup_(quorum_freep) struct quorum *quorum = quorum_of("abc", 2, 4);
	_cleanup_(stream_view_freep) struct stream_view *view = codec_new(&stream_view_schema);
	_cleanup_json_ json_t *info =
		parse(LED("{'name':'store-b_s','current':true,'active':9500000000}"));

	replicas_stream("S", info, quorum, view);
	is_int(view->replicas[0].silent_usec, 0, "the leader is never silent");
	is_int(view->replicas[1].silent_usec, 9500000, "a follower has the age of its last answer");
}

#define KNOWN(id) "'" id "':{'known':true}"
#define SEATS KNOWN("9YGcpRXe") "," KNOWN("5pc4YbXb")
#define GROUP(name, fields, peers) "{'data':{'A':{'" name "':{" fields ",'peers':{" peers "}}}}}"

static void test_members(void)
{
	static const struct {
		const char *name, *raftz;
		size_t seated;
	} groups[] = {
		{ "the members are the seats", GROUP("S-x", "'size':3", SEATS), 1 },
		{ "a former store is an additional member",
		  GROUP("S-x", "'size':3", SEATS "," KNOWN("old")), 0 },
		{ "a former store takes the place of a seat",
		  GROUP("_meta_", "'size':3", KNOWN("9YGcpRXe") "," KNOWN("old")), 0 },
		{ "a seat is missing", GROUP("S-x", "'size':3", KNOWN("9YGcpRXe")), 0 },
		{ "the size is wrong", GROUP("S-x", "'size':4", SEATS), 0 },
		{ "a peer that was only seen is ignored",
		  GROUP("S-x", "'size':3", SEATS ",'old':{'known':false}"), 1 },
		{ "a replica that is catching up may still apply old members",
		  GROUP("S-x", "'size':3,'catching_up':true", SEATS), 0 },
		{ "a consumer's group is ignored", GROUP("C-x", "'size':3", SEATS), 0 },
		{ "a server without groups", "{'data':{}}", 0 },
	};
	_cleanup_(quorum_freep) struct quorum *quorum = quorum_of("abc", 2, 4);

	for (size_t i = 0; i < ARRAY_SIZE(groups); i++) {
		_cleanup_json_ json_t *raftz = parse(groups[i].raftz);

		is_int((long long)replicas_count_seated(raftz, quorum), (long long)groups[i].seated,
		       groups[i].name);
	}
}

static void test_sequence(void)
{
	_cleanup_json_ json_t *jsz =
		parse("{'data':{'account_details':[{},{'stream_detail':["
		      "{'name':'A','state':{}},{'name':'B','state':{'last_seq':9}}]}]}}");

	is_int(replicas_sequence(jsz, "A"), 0, "an empty replica");
	is_int(replicas_sequence(jsz, "B"), 9, "a replica with entries");
	is_int(replicas_sequence(jsz, "C"), -1, "a missing replica");
	is_int(replicas_sequence(NULL, "B"), -1, "no answer");
}

static void test_pause(enum streams_id id)
{
	_cleanup_json_ json_t *original = streams_config(id, 3, 2, "store");
	_cleanup_json_ json_t *config = json_deep_copy(original);
	_cleanup_free_ char *subject = streams_paused_subject(id);
	_cleanup_json_ json_t *only = json_pack("[s]", subject);

	ok(!streams_is_paused(config), "%s is not paused at first", streams_rows[id].name);
	streams_pause(config, id, true);
	ok(streams_is_paused(config) && json_equal(json_object_get(config, "subjects"), only),
	   "a pause replaces its subjects");
	streams_pause(config, id, false);
	ok(json_equal(config, original), "resuming restores its configuration");
}

static void test_server_state(void)
{
	json_t *streams = json_array();
	_cleanup_json_ json_t *jsz = json_pack("{s:{s:{s:b}, s:{s:s}, s:[{s:o}]}}", "data",
					       "config", "sync_always", 1, "meta_cluster", "leader",
					       "a", "account_details", "stream_detail", streams);

	for (size_t i = 0; i < STREAMS_COUNT; i++)
		json_array_append_new(streams,
				      json_pack("{s:s, s:{s:s}}", "name", streams_rows[i].name,
						"cluster", "leader", "a"));
	ok(replicas_syncs(jsz) && !replicas_syncs(NULL), "a server syncs only if it reports so");
	ok(replicas_know_leaders(jsz), "a server knows the leaders if every group has one");
	json_object_clear(json_object_get(json_array_get(streams, STREAMS_COUNT - 1), "cluster"));
	ok(!replicas_know_leaders(jsz), "a stream without a leader is noticed");
}

int main(void)
{
	test_replicas();
	test_silence();
	test_members();
	test_sequence();
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		test_pause((enum streams_id)i);
	test_server_state();
	return tap_done();
}

/* Tests building and matching subjects, the stream of each subject, and the configuration of each
 * stream. */
#include "lib/base/str.h"
#include "lib/bus/subjects.h"
#include "lib/store/streams.h"
#include "tests/tap.h"

static const struct {
	enum subject_id id;
	const char *a, *b, *subject;
} made[] = {
	{ SUBJECT_LEASE_SHOW, "m1", NULL, "ployz.v1.m1.leased.lease.show" },
	{ SUBJECT_LEASE_SHOW, NULL, NULL, "ployz.v1.all.leased.lease.show" },
	{ SUBJECT_INSTANCES, "m1", "shop", "ployz.v1.facts.m1.shop" },
	{ SUBJECT_MACHINE_FACTS, "m1", NULL, "ployz.v1.facts.m1" },
	{ SUBJECT_NAMESPACE, "shop", NULL, "ployz.v1.intent.namespace.shop" },
	{ SUBJECT_DEPLOY_STATUS, "shop", "d1", "ployz.v1.status.deploy.shop.d1" },
	{ SUBJECT_SECRET, "shop", "db", "ployz.v1.secret.sealed.shop.db" },
};

static const struct {
	enum subject_id id;
	const char *subject, *a, *b;
	bool matches;
} matched[] = {
	{ SUBJECT_INSTANCES, "ployz.v1.facts.m1.shop", "m1", "shop", true },
	{ SUBJECT_INSTANCES, "ployz.v1.facts.m1", NULL, NULL, false },
	{ SUBJECT_INSTANCES, "ployz.v1.facts.m1.", NULL, NULL, false },
	{ SUBJECT_INSTANCES, "ployz.v1.facts..shop", NULL, NULL, false },
	{ SUBJECT_INSTANCES, "ployz.v1.facts.m1.shop.x", NULL, NULL, false },
	{ SUBJECT_INSTANCES, "ployz.v1.intent.m1.shop", NULL, NULL, false },
	{ SUBJECT_MACHINE_FACTS, "ployz.v1.facts.m1", "m1", NULL, true },
	{ SUBJECT_MACHINE_FACTS, "ployz.v1.facts.m1.shop", NULL, NULL, false },
	{ SUBJECT_MACHINE_FACTS, "", NULL, NULL, false },
	{ SUBJECT_LEASE_SHOW, "ployz.v1.m1.leased.lease.show", "m1", NULL, true },
	{ SUBJECT_LEASE_SHOW, "ployz.v1.m1.leased.lease.list", NULL, NULL, false },
};

/* A request to a daemon must never be an entry of a stream, whatever the names of machines,
 * namespaces and secrets are. */
static void test_apart(void)
{
	for (size_t i = 0; i < SUBJECT_COUNT; i++) {
		_cleanup_free_ char *request = NULL;

		if (subjects[i].kind != SUBJECT_REQUEST)
			continue;
		request = subject_make((enum subject_id)i, "secret", NULL);
		ok(!str_starts(request, "ployz.v1.secret.sealed."),
		   "refused: storing a secret by the request %s (distinct subjects)", request);
	}
}

static void test_subjects(void)
{
	char *text;

	for (size_t i = 0; i < ARRAY_SIZE(made); i++) {
		text = subject_make(made[i].id, made[i].a, made[i].b);
		is(text, made[i].subject, made[i].subject);
		free(text);
	}
	for (size_t i = 0; i < ARRAY_SIZE(matched); i++) {
		char *a = NULL, *b = NULL;
		bool matches = subject_match(matched[i].id, matched[i].subject, &a, &b);

		ok(matches == matched[i].matches && streq(a, matched[i].a) &&
			   streq(b, matched[i].b),
		   "'%s' %s", matched[i].subject, matches ? "matches" : "does not match");
		free(a);
		free(b);
	}
	ok(subject_match(SUBJECT_INSTANCES, "ployz.v1.facts.m1.shop", NULL, NULL),
	   "the values need not be wanted");
	text = subject_filter(SUBJECT_INSTANCES);
	is(text, "ployz.v1.facts.*.*", "a filter");
	free(text);
	is(subject_stream(SUBJECT_INTENT), "PLOYZ_INTENT", "intent");
	is(subject_stream(SUBJECT_FACTS), "PLOYZ_FACTS", "facts");
	is(subject_stream(SUBJECT_MANIFESTS), "PLOYZ_MANIFESTS", "manifests");
	is(subject_stream(SUBJECT_SECRETS), "PLOYZ_SECRETS", "secrets");
	is(subject_stream(SUBJECT_STATUS), "PLOYZ_STATUS", "status");
	ok(!subject_stream(SUBJECT_REQUEST) && !subject_stream(SUBJECT_EVENT), "others: none");
	is(subject_verb(SUBJECT_LEASE_SHOW), "lease.show", "the verb of a request");
	text = subject_status("m1", "leased");
	is(text, "ployz.v1.m1.leased.status", "a daemon's status");
	free(text);
	text = subject_endpoints("m1", "leased");
	is(text, "ployz.v1.m1.leased.>", "all requests to a daemon");
	free(text);
	text = subject_endpoints(NULL, "leased");
	is(text, "ployz.v1.all.leased.>", "of all machines");
	free(text);
}

static void test_stored(void)
{
	_cleanup_free_ char *stored = subject_to_store(INTENT_ALL);

	is(stored, "_R_.ployz.v1.intent.>", "a stream takes entries where no reply can be sent");
	is(subject_from_store(stored), INTENT_ALL, "which only lib/store/stream sees");
	is(subject_from_store("_INBOX.a"), "_INBOX.a", "another subject stays as it is");
}

static const struct {
	const char *reply, *users;
	bool is_inbox;
} replies[] = {
	{ "_INBOX.leased.m1.c.r", "leased", true },
	{ "_INBOX.leased.m1.c.x.r", "operator leased", true },
	{ "_INBOX.leased.m1.c.r", "operator", false },
	{ "_INBOX.lease.m1.c.r", "leased", false },
	{ "_INBOX.leased.m1.c.r", "lease", false },
	{ "_INBOX.leased.m1.c.r", "", false },
	{ "_INBOX.leased.c.r", "leased", false },
	{ "_INBOX.leased", "leased", false },
	{ "_INBOX..leased.m1.c.r", "leased", false },
	{ "_INBOX.leased..m1.c.r", "leased", false },
	{ "_INBOX.leased.m1.c.r.", "leased", false },
	{ "_INBOX..c.r", NULL, false },
	{ "_INBOX.", NULL, false },
	{ "$JS.ACK.PLOYZ_INTENT.c.1.7.1.1764000000000000000.0", "leased", false },
	{ "$JS.ACK.PLOYZ_INTENT.c.1.7.1.1764000000000000000.0", NULL, false },
	{ "ployz.v1.m1.agentd.start", NULL, false },
	{ "_INBOX.c.r", NULL, true },
	{ "", NULL, false },
	{ NULL, NULL, false },
	{ NULL, "leased", false },
};

static void test_replies(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(replies); i++)
		ok(subject_is_inbox_of(replies[i].reply, replies[i].users) == replies[i].is_inbox,
		   "'%s' is %s inbox of %s", replies[i].reply ? replies[i].reply : "(none)",
		   replies[i].is_inbox ? "an" : "no",
		   replies[i].users ? replies[i].users : "anybody");
	ok(!subject_inbox_machine("_INBOX.leased..m1.c.r") &&
		   !subject_is_guest_reply(SUBJECT_STORED "a..b"),
	   "a reply subject with an empty token names neither a machine nor a guest");
	_cleanup_free_ char *machine = subject_inbox_machine("_INBOX.leased.m1.c.r");
	is(machine, "m1", "an inbox has the machine of its user");
	ok(!subject_inbox_machine("_INBOX.c.r") && !subject_inbox_machine(NULL),
	   "without sign-in it has none");
	for (int i = 0; i < SUBJECT_COUNT; i++)
		ok((subjects[i].kind == SUBJECT_REQUEST) == (subjects[i].askers != NULL),
		   "%s: each request has askers, and no other subject", subjects[i].pattern);
}

/* A forged maximum epoch or generation would leave no higher value. */
static void test_epochs(void)
{
	static const char text[] = "{\"namespace\":\"shop\",\"epoch\":%lld,\"deploy\":\"d1\","
				   "\"generation\":1,\"opened\":1}";
	static const struct {
		long long epoch;
		bool valid;
	} rows[] = { { 5, true }, { EPOCH_MAX, true }, { 1ll << 62, false }, { -1, false } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *command = xasprintf(text, rows[i].epoch);
		void *object = NULL;

		ok((codec_parse(subjects[SUBJECT_AGENT_FENCE].request, command, strlen(command),
				CODEC_LENIENT, &object, NULL) == 0) == rows[i].valid,
		   "epoch %lld is %s", rows[i].epoch, rows[i].valid ? "accepted" : "refused");
		codec_destroy(subjects[SUBJECT_AGENT_FENCE].request, object);
	}
	for (int i = 0; i < SUBJECT_COUNT; i++)
		for (const struct codec_field *field = subjects[i].request->fields; field->key;
		     field++)
			if (streq(field->key, "epoch") || streq(field->key, "generation"))
				ok(field->max == EPOCH_MAX, "%s: %s has a limit",
				   subjects[i].pattern, field->key);
}

#define LIMITS "\"consumer_limits\":{\"inactive_threshold\":60000000000},"
#define MIRROR_LIMITS "\"consumer_limits\":{\"inactive_threshold\":300000000000},"
#define TAKES(subject) "\"subjects\":[\"_R_." subject "\"]}"

static const struct {
	enum streams_id id;
	const char *config, *mirror;
} configs[] = {
	{ STREAMS_INTENT,
	  "{\"allow_direct\":false,\"allow_rollup_hdrs\":false," LIMITS
	  "\"deny_delete\":true,\"deny_purge\":"
	  "true,\"discard\":\"new\",\"max_bytes\":268435456,\"max_msg_size\":1048576,\"max_msgs_"
	  "per_subject\":256,"
	  "\"metadata\":{\"ployz.generation\":\"7\",\"ployz.store\":\"s\"},\"name\":\"PLOYZ_"
	  "INTENT\",\"num_replicas\":3,\"retention\":\"limits\",\"storage\":\"file\"," TAKES(
		  "ployz.v1.intent.>"),
	  "{\"allow_rollup_hdrs\":false," MIRROR_LIMITS
	  "\"deny_delete\":true,\"deny_purge\":true,\"max_msgs_per_"
	  "subject\":256,\"mirror\":{\"external\":{\"api\":\"$JS.ployz.API\",\"deliver\":\"\"},"
	  "\"name\":\"PLOYZ_INTENT\"},\"name\":\"PLOYZ_INTENT\",\"num_replicas\":1,\"retention\":"
	  "\"limits\",\"storage\":\"file\"}" },
	{ STREAMS_FACTS,
	  "{\"allow_direct\":false,\"allow_rollup_hdrs\":false," LIMITS
	  "\"deny_delete\":true,\"deny_purge\":"
	  "true,\"discard\":\"new\",\"max_bytes\":268435456,\"max_msg_size\":2097152,\"max_msgs_"
	  "per_subject\":16,"
	  "\"metadata\":{\"ployz.generation\":\"7\",\"ployz.store\":\"s\"},\"name\":\"PLOYZ_"
	  "FACTS\","
	  "\"num_replicas\":3,\"retention\":\"limits\",\"storage\":\"file\"," TAKES(
		  "ployz.v1.facts.>"),
	  NULL },
	{ STREAMS_MANIFESTS,
	  "{\"allow_direct\":false,\"allow_rollup_hdrs\":false," LIMITS
	  "\"deny_delete\":true,\"deny_purge\":"
	  "true,\"discard\":\"new\",\"max_bytes\":268435456,\"max_msg_size\":1048576,\"max_msgs_"
	  "per_subject\":64,"
	  "\"metadata\":{\"ployz.generation\":\"7\",\"ployz.store\":\"s\"},\"name\":\"PLOYZ_"
	  "MANIFESTS\","
	  "\"num_replicas\":3,\"retention\":\"limits\",\"storage\":\"file\"," TAKES(
		  "ployz.v1.manifest.*"),
	  NULL },
	{ STREAMS_SECRETS,
	  "{\"allow_direct\":false,\"allow_rollup_hdrs\":false," LIMITS
	  "\"deny_delete\":true,\"deny_purge\":"
	  "true,\"discard\":\"new\",\"max_bytes\":268435456,\"max_msg_size\":4194304,\"max_msgs_"
	  "per_subject\":16,"
	  "\"metadata\":{\"ployz.generation\":\"7\",\"ployz.store\":\"s\"},\"name\":\"PLOYZ_"
	  "SECRETS\",\"num_replicas\":3,\"retention\":\"limits\",\"storage\":\"file\"," TAKES(
		  "ployz.v1.secret.sealed.*.*"),
	  NULL },
	{ STREAMS_STATUS,
	  "{\"allow_direct\":false,\"allow_rollup_hdrs\":false," LIMITS
	  "\"deny_delete\":true,\"deny_purge\":"
	  "true,\"discard\":\"old\",\"max_age\":7776000000000000,\"max_bytes\":134217728,"
	  "\"max_msg_size\":1048576,\"max_msgs_per_subject\":1,\"metadata\":{\"ployz.generation\":"
	  "\"7\",\"ployz.store\":\"s\"}"
	  ",\"name\":\"PLOYZ_"
	  "STATUS\",\"num_replicas\":3,\"retention\":\"limits\",\"storage\":\"file\"," TAKES(
		  "ployz.v1.status.>"),
	  NULL },
	{ STREAMS_LEASES,
	  "{\"allow_direct\":false,\"allow_rollup_hdrs\":false," LIMITS
	  "\"deny_delete\":true,\"deny_purge\":"
	  "true,\"discard\":\"new\",\"max_bytes\":16777216,\"max_msg_size\":16384,\"max_msgs_per_"
	  "subject\":1,"
	  "\"metadata\":{\"ployz.generation\":\"7\",\"ployz.store\":\"s\"},\"name\":\"KV_PLOYZ_"
	  "LEASES\",\"num_replicas\":3,\"retention\":\"limits\",\"storage\":\"file\"," TAKES(
		  "$KV.PLOYZ_LEASES.>"),
	  NULL },
};

static void test_streams(void)
{
	static const char *const generations[] = { "0", "-1", "x", "99999999999999999999" };
	json_t *info, *metadata;

	for (int i = 0; i < STREAMS_COUNT; i++)
		ok(streams_rows[i].mirrored == (i <= STREAMS_SECRETS), "%s has %s local mirror",
		   streams_rows[i].name, i <= STREAMS_SECRETS ? "a" : "no");
	for (size_t i = 0; i < ARRAY_SIZE(configs); i++) {
		json_t *config = streams_config(configs[i].id, 3, 7, "s");
		char *text = json_sorted(config);

		is(text, configs[i].config, streams_rows[configs[i].id].name);
		free(text);
		json_decref(config);
		if (!configs[i].mirror)
			continue;
		config = streams_mirror_config(configs[i].id);
		text = json_sorted(config);
		is(text, configs[i].mirror, "and its mirror");
		free(text);
		json_decref(config);
	}
	info = json_pack("{s:o}", "config", streams_config(STREAMS_FACTS, 1, 7, "s"));
	ok(streams_generation(info) == 7 && streq(streams_store(info), "s"),
	   "generation and store are read back");
	metadata = json_object_get(json_object_get(info, "config"), "metadata");
	json_object_set_new(metadata, "other", json_true());
	streams_mark(json_object_get(info, "config"), 8, "t");
	ok(streams_generation(info) == 8 && streq(streams_store(info), "t") &&
		   json_object_get(metadata, "other"),
	   "and changed; other keys stay");
	for (size_t i = 0; i < ARRAY_SIZE(generations); i++) {
		json_object_set_new(metadata, STREAMS_GENERATION, json_string(generations[i]));
		ok(streams_generation(info) == 0, "generation %s is none", generations[i]);
	}
	json_decref(info);
	info = json_object();
	ok(streams_generation(info) == 0 && !streams_store(info), "without metadata neither");
	json_decref(info);
}

/* Rows that a macro adds can repeat a key. */
static void test_keys(void)
{
	size_t repeated = 0;

	for (int i = 0; i < SUBJECT_COUNT; i++)
		for (const struct codec_field *a = subjects[i].request->fields; a->key; a++)
			for (const struct codec_field *b = a + 1; b->key; b++)
				repeated += streq(a->key, b->key);
	is_int((long long)repeated, 0, "no request has a key twice");
}

int main(void)
{
	test_keys();
	test_apart();
	test_subjects();
	test_stored();
	test_replies();
	test_epochs();
	test_streams();
	return tap_done();
}

/* Tests the conversion of a store of format 1. */
#include "ployzctl/dev/migration.h"

#include "tests/tap.h"

#define WEB(route)                                                                                \
	"'web':{'image':'a','ports':{'http':{'port':80}},'routes':[{'http':{'port':'http'," route \
	"}}]"
#define SLOTS(name)                  \
	"'services':[{'name':'" name \
	"','digest':'d','slots':[{'slot':0,'instance':'i','machine':'m','hash':'old'}]}]"
#define SHOP_1                                                                                    \
	"'namespace':'shop','revision':1,'deploy':'d1','manifest':{'namespace':'shop','volumes':" \
	"{'data':{}},'services':{'db':{'image':'a','place':{'zones':['z']},'mounts':[{'volume':"  \
	"'data','target':'/d'}]}}}," SLOTS("db")
#define ROUTED(ns, revision, route)                                                                \
	"{'namespace':'" ns "','revision':" revision ",'deploy':'d2','manifest':{'namespace':'" ns \
	"','services':{" WEB(route) "}}}," SLOTS("web") "}"

static const struct {
	enum streams_id stream;
	int64_t sequence;
	const char *subject, *value;
} entries[] = {
	{ STREAMS_INTENT, 2, "ployz.v1.intent.machine.m",
	  "{'id':'m','name':'box','subnet':'10.101.7.0/24','life_cycle':'active'}" },
	{ STREAMS_INTENT, 3, "ployz.v1.intent.namespace.api",
	  ROUTED("api", "1", "'hosts':['a.test'],'path':'/api'") },
	{ STREAMS_INTENT, 4, "ployz.v1.intent.namespace.shop",
	  "{'namespace':'shop','open':{'deploy':'d1','epoch':1}}" },
	{ STREAMS_INTENT, 7, "ployz.v1.intent.namespace.shop", "{" SHOP_1 "}" },
	{ STREAMS_INTENT, 8, "ployz.v1.intent.namespace.shop",
	  "{" SHOP_1 ",'committed':7,'open':{'deploy':'d2','epoch':2}}" },
	{ STREAMS_INTENT, 9, "ployz.v1.intent.instances.m.shop",
	  "{'machine':'m','namespace':'shop','instances':[{'id':'i','namespace':'shop','service':'"
	  "web',"
	  "'state':'ready'},{'id':'j','namespace':'shop','service':'db','state':'gone'}]}" },
	{ STREAMS_INTENT, 10, "ployz.v1.intent.namespace.shop",
	  ROUTED("shop", "2", "'hosts':['a.test']") },
	{ STREAMS_STATUS, 5, "ployz.v1.status.deploy.shop.d1", "{'deploy':'d1','sequence':7}" },
	{ STREAMS_LEASES, 6, "$KV.PLOYZ_LEASES.shop", "{'epoch':2,'life':'l'}" },
};

/* What the entry with this index in a new stream must contain. */
static const struct {
	enum streams_id stream;
	size_t index;
	const char *part, *name;
} expected[] = {
	{ STREAMS_INTENT, 0,
	  "2 ployz.v1.intent.member.m {'id':'m','name':'box','subnet':'10.101.7.0/24'",
	  "the machine becomes a member" },
	{ STREAMS_INTENT, 2, "'open':{'deploy':'d1','epoch':1,'generation':1}",
	  "an open deploy gets the generation" },
	{ STREAMS_INTENT, 3, "7 ployz.v1.intent.namespace.shop ", "a head keeps its sequence" },
	{ STREAMS_INTENT, 3, "'release':2,'release_number':1", "it refers to its release" },
	{ STREAMS_INTENT, 4, "'release':2,'release_number':1", "so does the next opening entry" },
	{ STREAMS_INTENT, 5, "'release':3,'release_number':2",
	  "the next revision has a new release" },
	{ STREAMS_INTENT, 5,
	  "'ports':{'http':{'port':80}},'stop_grace':'10s','reachable_from':'all'",
	  "a service gets its ports, and stays reachable" },
	{ STREAMS_INTENT, 5, "'routes':[{'key':'a.test/','service':'web'",
	  "the head has the routes" },
	{ STREAMS_INTENT, 5, "'grants':[{'host':'a.test','namespaces':['api']}]",
	  "a shared host is granted" },
	{ STREAMS_INTENT, 5, "'volumes':[{'name':'data','machine':'m'",
	  "a volume outlasts its service" },
	{ STREAMS_INTENT, 6, "{'key':'a.test','namespace':'shop'",
	  "the namespace with the path / claims the host" },
	{ STREAMS_INTENT, 7, "{'key':'a.test/api','namespace':'api'",
	  "the other one claims its path" },
	{ STREAMS_MANIFESTS, 1, "'placement':{'zones':['z']}", "a release has the placement" },
	{ STREAMS_MANIFESTS, 1, "'digests':{'db':'d'}", "and the image ids" },
	{ STREAMS_FACTS, 0, "1 ployz.v1.facts.m.shop {'machine':'m'", "instances become facts" },
	{ STREAMS_STATUS, 0, "{'deploy':'d1','sequence':7}", "a deploy's record is unchanged" },
	{ STREAMS_LEASES, 0, "{'epoch':2,'incarnation':'l'}", "a lease keeps its epoch" },
};

static const struct {
	const char *value, *reason;
} invalid[] = {
	{ "text", "it is not a JSON object" },
	{ "{'revision':1}", "namespace is missing" },
	{ "{'namespace':'shop','revision':1}", "" },
	{ "{'namespace':'shop','revision':1,'manifest':{'namespace':'shop','services':{}}," SLOTS(
		  "db") "}",
	  "its manifest lacks service db" },
};

static char *replace(char *text, char from, char to)
{
	for (char *p = text; (p = strchr(p, from));)
		*p = to;
	return text;
}

static json_t *parse(const char *quoted)
{
	_cleanup_free_ char *text = replace(xstrdup(quoted), '\'', '"');

	return json_loads(text, 0, NULL);
}

static void check_entries(const struct migration_store *store)
{
	for (size_t i = 0; i < ARRAY_SIZE(expected); i++) {
		const struct migration_stream *stream = &store->streams[expected[i].stream];
		_cleanup_free_ char *value = NULL, *line = NULL;

		if (expected[i].index < stream->count) {
			const struct migration_entry *entry = &stream->entries[expected[i].index];

			value = replace(json_text(entry->value), '"', '\'');
			line = xasprintf("%lld %s %s", (long long)entry->sequence, entry->subject,
					 value);
		}
		if (!ok(line && strstr(line, expected[i].part), "%s", expected[i].name))
			tap_show("got", line);
	}
}

/* placerd compares these hashes with those of the manifest that is deployed. */
static void check_hashes(const struct migration_store *store)
{
	_cleanup_(head_freep) struct head *head = NULL;
	_cleanup_(release_freep) struct release *release = NULL;
	_cleanup_free_ char *service = NULL, *manifest = NULL;

	codec_decode_new(&head_schema, store->streams[STREAMS_INTENT].entries[3].value,
			 CODEC_LENIENT, (void **)&head, NULL);
	codec_decode_new(&release_schema, store->streams[STREAMS_MANIFESTS].entries[1].value,
			 CODEC_LENIENT, (void **)&release, NULL);
	if (!head || !release) {
		ok(false, "the head and its release can be decoded");
		return;
	}
	service = service_hash(&release->manifest->services[0], "d");
	manifest = manifest_hash(release->manifest);
	is(head->services[0].slots[0].hash, service, "a slot has the current hash of its service");
	is(head->hash, manifest, "a head has the current hash of its manifest");
}

static void test_conversion(void)
{
	_cleanup_(migration_store_clear) struct migration_store old = { 0 };
	_cleanup_(migration_clear) struct migration migration = { 0 };
	_cleanup_free_ char *namespaces = NULL, *instances = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(entries); i++)
		migration_add(&old.streams[entries[i].stream], entries[i].sequence,
			      entries[i].subject, parse(entries[i].value));
	if (!is_int(migration_convert(&old, &migration, NULL), 0, "the store is converted"))
		return;
	check_entries(&migration.store);
	check_hashes(&migration.store);
	namespaces = strv_join(migration.namespaces, " ");
	instances = strv_join(migration.instances, " ");
	is(namespaces, "api shop", "the namespaces are listed");
	is(instances, "i", "so are the instances that are not gone");
	is_int((long long)migration.revisions, 3, "the revisions are counted");
}

static void test_invalid(const char *value, const char *reason)
{
	_cleanup_(migration_store_clear) struct migration_store old = { 0 };
	_cleanup_(migration_clear) struct migration migration = { 0 };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *wanted =
		xasprintf("entry 5 on ployz.v1.intent.namespace.shop is invalid: %s", reason);

	migration_add(&old.streams[STREAMS_INTENT], 5, "ployz.v1.intent.namespace.shop",
		      parse(value));
	if (!ok(migration_convert(&old, &migration, &failure) < 0 &&
			str_starts(failure.message, wanted),
		"%s", wanted))
		tap_show("got", failure.message);
}

int main(void)
{
	test_conversion();
	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++)
		test_invalid(invalid[i].value, invalid[i].reason);
	return tap_done();
}

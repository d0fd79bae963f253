/* Tests which changes of machines and regions are accepted, their results, and conflicts between
 * claims. */
#include "meshd/meshd.h"
#include "tests/tap.h"

/* `'` stands for `"`. */
static void put(struct membership *membership, uint64_t sequence, const char *subject,
		const char *text)
{
	_cleanup_free_ char *json = xstrdup(text);
	struct stream_entry entry = { .subject = subject, .sequence = sequence, .data = json };

	for (char *p = json; *p; p++)
		if (*p == '\'')
			*p = '"';
	entry.size = strlen(json);
	membership_take(membership, &entry);
}

#define MEMBER "ployz.v1.intent.member."
#define REGION "ployz.v1.intent.region."
#define HEAD "ployz.v1.intent.namespace."

/* alpha has the store, beta an instance and a volume; gamma is being drained and has nothing. */
static void cluster(struct membership *m)
{
	put(m, 1, MEMBER "ma",
	    "{'id':'ma','name':'alpha','region':'eu','life_cycle':'active',"
	    "'seat':true}");
	put(m, 2, MEMBER "mb",
	    "{'id':'mb','name':'beta','region':'eu','life_cycle':'active',"
	    "'labels':{'disk':'ssd'}}");
	put(m, 3, MEMBER "mc", "{'id':'mc','name':'gamma','region':'us','life_cycle':'draining'}");
	put(m, 4, MEMBER "md", "{'id':'md','name':'delta','life_cycle':'removed'}");
	put(m, 5, MEMBER "me", "{'id':'me','name':'eps','life_cycle':'standby'}");
	put(m, 6, MEMBER "mj", "{'id':'mj','name':'jot','life_cycle':'joining'}");
	put(m, 7, MEMBER "mx", "not JSON");
	put(m, 8, REGION "eu", "{'name':'eu','role':'compute'}");
	put(m, 9, REGION "us", "{'name':'us','role':'compute'}");
	put(m, 10, REGION "old", "{'name':'old','role':'compute','removed':true}");
	put(m, 11, REGION "spare", "{'name':'spare','role':'disabled'}");
	put(m, 12, HEAD "shop",
	    "{'namespace':'shop','revision':1,'services':[{'name':'web',"
	    "'slots':[{'slot':0,'instance':'i','machine':'mb'}]}],"
	    "'volumes':[{'name':'data','machine':'mb','generation':1}]}");
	put(m, 13, MEMBER "ml", "{'id':'ma','name':'liar','life_cycle':'standby'}");
}

/* Returns the answer to a request: the changed record's text, `same`, or the refusal. */
static char *answer(int r, const struct codec_schema *schema, void *record,
		    const struct failure *failure)
{
	char *text;

	if (r < 0)
		return xasprintf("%s%s%s", failure->message, failure->hint ? "; " : "",
				 failure->hint ? failure->hint : "");
	if (!record)
		return xstrdup("same");
	text = codec_print(schema, record);
	codec_destroy(schema, record);
	for (char *p = text; *p; p++)
		if (*p == '"')
			*p = '\'';
	return text;
}

static const struct {
	const char *machine;
	int to;
	bool force;
	const char *more; /* a further entry of namespace `more` */
	const char *expected;
} states[] = {
	{ "beta", MACHINE_DRAINING, false, NULL,
	  "{'id':'mb','name':'beta','region':'eu','labels':{'disk':'ssd'},'life_cycle':'draining',"
	  "'operator':'ada','why':'disk'}" },
	{ "mb", MACHINE_ACTIVE, false, NULL, "same" },
	{ "gamma", MACHINE_ACTIVE, false, NULL,
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'active','operator':'ada','why':"
	  "'disk'}" },
	{ "gamma", MACHINE_STANDBY, false, NULL,
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'standby','operator':'ada','why':"
	  "'disk'}" },
	{ "gamma", MACHINE_REMOVED, false, NULL,
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'removed','operator':'ada','why':"
	  "'disk'}" },
	{ "eps", MACHINE_ACTIVE, false, NULL,
	  "{'id':'me','name':'eps','life_cycle':'active','operator':'ada','why':'disk'}" },
	{ "eps", MACHINE_DRAINING, false, NULL,
	  "cannot drain machine eps: it is standby; run `ployzctl machine ls` to see each "
	  "machine's state" },
	{ "jot", MACHINE_ACTIVE, false, NULL,
	  "cannot activate machine jot: it is joining; run `ployzctl machine ls` to see each "
	  "machine's state" },
	{ "jot", MACHINE_REMOVED, false, NULL,
	  "{'id':'mj','name':'jot','life_cycle':'removed','operator':'ada','why':'disk'}" },
	{ "gamma", MACHINE_JOINING, false, NULL,
	  "cannot admit machine gamma: it is draining; run `ployzctl machine ls` to see each "
	  "machine's state" },
	{ "md", MACHINE_ACTIVE, false, NULL,
	  "cannot activate machine delta: it is removed; run `ployzctl machine ls` to see each "
	  "machine's state" },
	{ "md", MACHINE_REMOVED, false, NULL, "same" },
	{ "mx", MACHINE_REMOVED, true, NULL,
	  "{'id':'mx','life_cycle':'removed','operator':'ada','why':'disk'}" },
	{ "liar", MACHINE_REMOVED, true, NULL,
	  "{'id':'ml','name':'liar','life_cycle':'removed','operator':'ada','why':'disk'}" },
	{ "delta", MACHINE_REMOVED, false, NULL,
	  "cannot find machine delta: no machine has this name or id; run `ployzctl machine ls` to "
	  "list the machines" },
	{ "mx", MACHINE_DRAINING, false, NULL,
	  "cannot decode the record of machine mx: not valid JSON at line 1, column 3: '[' or '{' "
	  "expected near 'not'; check "
	  "that all machines run the same version" },
	{ "beta", MACHINE_STANDBY, false, NULL,
	  "cannot hold machine beta in reserve: it is active, and deploys may use it; run "
	  "`ployzctl machine drain beta --all` first" },
	{ "beta", MACHINE_REMOVED, false, NULL,
	  "cannot remove machine beta: it is active, and deploys may use it; run `ployzctl "
	  "machine drain beta --all` first, or use --force if the machine is lost" },
	{ "beta", MACHINE_REMOVED, true, NULL,
	  "{'id':'mb','name':'beta','region':'eu','labels':{'disk':'ssd'},'life_cycle':'removed',"
	  "'operator':'ada','why':'disk'}" },
	{ "alpha", MACHINE_REMOVED, true, NULL,
	  "cannot remove machine alpha: it has a store; run `ployzctl quorum replace alpha` "
	  "first" },
	/* gamma is not empty */
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','services':[{'name':'a','slots':[{'slot':0,'instance':'i','machine':"
	  "'mc'},{'slot':1,'instance':'j','machine':'mc'}]}]}",
	  "cannot remove machine gamma: it has 2 instances of namespace more; run `ployzctl "
	  "machine drain gamma` first" },
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','services':[{'name':'a','slots':[{'slot':0,'instance':'i','machine':"
	  "'mc'}]}],'volumes':[{'name':'db','machine':'mc','generation':1}]}",
	  "cannot remove machine gamma: it has 1 instance of namespace more; run `ployzctl machine "
	  "drain gamma --all` first, or use --force if the machine is lost" },
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','volumes':[{'name':'db','machine':'mc','generation':1}]}",
	  "cannot remove machine gamma: it has volume db of namespace more; run `ployzctl machine "
	  "drain gamma --all`, and delete any volume that it leaves, as in `ployzctl volume rm "
	  "more/db --on gamma`; or use --force to give up the data" },
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','volumes':[{'name':'db','machine':'mc','generation':1},"
	  "{'name':'logs','machine':'mc','generation':1}]}",
	  "cannot remove machine gamma: it has volume db of namespace more, volume logs of "
	  "namespace more; run `ployzctl machine drain gamma --all`, and delete any volume that it "
	  "leaves, as in `ployzctl volume rm more/db --on gamma`; or use --force to give up the "
	  "data" },
	{ "gamma", MACHINE_STANDBY, false,
	  "{'namespace':'more','volumes':[{'name':'db','machine':'mc','generation':1}]}",
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'standby','operator':'ada','why':"
	  "'disk'}" },
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','open':{'deploy':'d7','epoch':1,'generation':1}}",
	  "cannot remove machine gamma: deploy d7 of namespace more is still open and may use the "
	  "machine; wait until the deploy has finished, or run `ployzctl deploy sweep more`" },
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','open':{'deploy':'d7','epoch':1,'verb':'heal','yields':true}}",
	  "cannot remove machine gamma: deploy d7 of namespace more is still open and may use the "
	  "machine; wait until the deploy has finished, or run `ployzctl deploy sweep more`" },
	{ "gamma", MACHINE_REMOVED, false,
	  "{'namespace':'more','open':{'deploy':'d7','epoch':1,'verb':'snapshot','yields':true}}",
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'removed','operator':'ada','why':"
	  "'disk'}" },
	{ "gamma", MACHINE_REMOVED, false, "[]",
	  "cannot remove machine gamma: the state of namespace more cannot be decoded; check that "
	  "all machines run the same version" },
	{ "gamma", MACHINE_REMOVED, true, "[]",
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'removed','operator':'ada','why':"
	  "'disk'}" },
	{ "gamma", MACHINE_ACTIVE, false, "[]",
	  "{'id':'mc','name':'gamma','region':'us','life_cycle':'active','operator':'ada','why':"
	  "'disk'}" },
};

static void test_states(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
		_cleanup_(membership_clear) struct membership m = { .members = NULL };
		const struct machine_state request = {
			.machine = (char *)states[i].machine,
			.life_cycle = states[i].to,
			.force = states[i].force,
			.operator_ = (char *)"ada",
			.why = (char *)"disk",
		};
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *name =
			xasprintf("%s: %s%s", states[i].machine, life_cycle_names[states[i].to],
				  states[i].force ? ", forced" : "");
		_cleanup_free_ char *got = NULL;
		struct member *member = NULL;
		int r;

		cluster(&m);
		if (states[i].more)
			put(&m, 20, HEAD "more", states[i].more);
		r = member_state(&m, &request, &member, &failure);
		got = answer(r, &member_schema, member, &failure);
		is(got, states[i].expected, name);
	}
}

/* The operator has been shown generation 1 of more/db on gamma. */
static void test_shown(void)
{
	static const struct {
		const char *name, *record;
		int result;
	} rows[] = {
		{ "the volume that was shown", "'name':'db','machine':'mc'", 0 },
		{ "a volume that has left", "'name':'db','machine':'ma','generation':3", 0 },
		{ "another volume", "'name':'logs','machine':'mc'", -ESTALE },
		{ "a volume that has been restored", "'name':'db','machine':'mc','generation':3",
		  -ESTALE },
		{ "a volume that was created again",
		  "'name':'db','machine':'mc','gaps':[{'before':5}]", -ESTALE },
	};
	const struct head_volume shown = { .name = (char *)"db",
					   .machine = (char *)"mc",
					   .generation = 1 };
	_cleanup_free_ char *key = volume_record_key("more", &shown);
	const struct machine_state request = { .machine = (char *)"gamma",
					       .life_cycle = MACHINE_REMOVED,
					       .force = true,
					       .asked = true,
					       .shown = (char *[]){ key, NULL } };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(membership_clear) struct membership m = { .members = NULL };
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(member_freep) struct member *member = NULL;
		_cleanup_free_ char *head =
			xasprintf("{'namespace':'more','volumes':[{%s}]}", rows[i].record);

		cluster(&m);
		put(&m, 20, HEAD "more", head);
		is_int(member_state(&m, &request, &member, &failure), rows[i].result, rows[i].name);
	}
}

static void test_closed_region(void)
{
	_cleanup_(membership_clear) struct membership m = { .members = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *member = NULL;
	struct machine_state request = { .machine = (char *)"beta", .life_cycle = MACHINE_REMOVED };

	cluster(&m);
	put(&m, 20, REGION "eu", "{'name':'eu','role':'draining'}");
	put(&m, 21, MEMBER "mz", "{'id':'mz','name':'zeta','region':'eu','life_cycle':'active'}");
	ok(member_state(&m, &request, &member, &failure) < 0,
	   "a machine of a draining region stays while it is used");
	request.machine = (char *)"zeta";
	is_int(member_state(&m, &request, &member, &failure), 0,
	       "an empty one needs no drain of its own");
}

/* The last machine cannot be removed, even if records of removed machines remain. */
static void test_only(void)
{
	_cleanup_(membership_clear) struct membership m = { .members = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct machine_state request = {
		.machine = (char *)"alpha",
		.life_cycle = MACHINE_REMOVED,
		.force = true,
	};
	struct member *member = NULL;

	put(&m, 1, MEMBER "ma", "{'id':'ma','name':'alpha','life_cycle':'active'}");
	put(&m, 2, MEMBER "mb", "{'id':'mb','name':'beta','life_cycle':'removed'}");
	put(&m, 3, MEMBER "mj", "{'id':'mj','life_cycle':'joining'}");
	ok(member_state(&m, &request, &member, &failure) < 0 && !member, "the only machine stays");
	is(failure.message, "cannot remove machine alpha: it is the only machine of the cluster",
	   "with the reason");
	put(&m, 4, MEMBER "mj", "{'id':'mj','life_cycle':'active'}");
	is_int(member_state(&m, &request, &member, &failure), 0, "one of two goes");
	member_free(member);
}

static const struct {
	const char *name, *region, *zone;
	const char *key, *value; /* of a label */
	const char *expected;
} sets[] = {
	{ "web", NULL, NULL, NULL, NULL,
	  "{'id':'mb','name':'web','region':'eu','labels':{'disk':'ssd'},'life_cycle':'active',"
	  "'operator':'ada'}" },
	{ "beta", "eu", "-", "disk", "ssd", "same" },
	{ "gamma", NULL, NULL, NULL, NULL,
	  "cannot rename machine beta: machine mc has the name gamma; choose another name" },
	{ "mc", NULL, NULL, NULL, NULL,
	  "cannot rename machine beta: machine mc has the name mc; choose another name" },
	/* The name of a removed machine is free. */
	{ "delta", NULL, NULL, NULL, NULL,
	  "{'id':'mb','name':'delta','region':'eu','labels':{'disk':'ssd'},'life_cycle':'active',"
	  "'operator':'ada'}" },
	{ NULL, "us", "rack-1", NULL, NULL,
	  "{'id':'mb','name':'beta','region':'us','zone':'rack-1','labels':{'disk':'ssd'},"
	  "'life_cycle':'active','operator':'ada'}" },
	{ NULL, "asia", NULL, NULL, NULL,
	  "cannot put machine beta into region asia: the region does not exist; create it with "
	  "`ployzctl region set asia compute`" },
	{ NULL, "old", NULL, NULL, NULL,
	  "cannot put machine beta into region old: the region does not exist; create it with "
	  "`ployzctl region set old compute`" },
	{ NULL, NULL, "Rack 1", NULL, NULL,
	  "cannot put machine beta into zone 'Rack 1': the zone name is not valid; use 1 to 63 "
	  "characters from a-z, 0-9 and '-', starting with a letter" },
	{ NULL, NULL, NULL, "gpu", "a100",
	  "{'id':'mb','name':'beta','region':'eu','labels':{'disk':'ssd','gpu':'a100'},"
	  "'life_cycle':'active','operator':'ada'}" },
	{ NULL, NULL, NULL, "disk", "hdd",
	  "{'id':'mb','name':'beta','region':'eu','labels':{'disk':'hdd'},'life_cycle':'active',"
	  "'operator':'ada'}" },
	{ NULL, NULL, NULL, "disk", "",
	  "{'id':'mb','name':'beta','region':'eu','life_cycle':'active','operator':'ada'}" },
	{ NULL, NULL, NULL, "gpu", "", "same" },
	{ NULL, NULL, NULL, "a b", "c",
	  "cannot label machine beta: 'a b' is not a valid label; use a key of 1 to 63 letters, "
	  "digits, "
	  "'-', '_', '.' or '/', and a value of at most 255 bytes" },
};

static void test_sets(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(sets); i++) {
		_cleanup_(membership_clear) struct membership m = { .members = NULL };
		struct machine_set request = {
			.machine = (char *)"beta",
			.name = (char *)sets[i].name,
			.region = (char *)sets[i].region,
			.zone = (char *)sets[i].zone,
			.operator_ = (char *)"ada",
		};
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *got = NULL;
		struct member *member = NULL;
		int r;

		cluster(&m);
		if (sets[i].key)
			pairs_add(&request.labels, sets[i].key, sets[i].value);
		r = member_set(&m, &request, &member, &failure);
		got = answer(r, &member_schema, member, &failure);
		is(got, sets[i].expected, sets[i].expected);
		pairs_free(&request.labels);
	}
}

static void test_many_labels(void)
{
	_cleanup_(membership_clear) struct membership m = { .members = NULL };
	struct machine_set request = { .machine = (char *)"gamma" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct member *member = NULL;

	cluster(&m);
	for (int i = 0; i <= LABELS_MAX; i++) {
		_cleanup_free_ char *key = xasprintf("k%d", i);

		pairs_add(&request.labels, key, "v");
	}
	ok(member_set(&m, &request, &member, &failure) < 0, "too many labels");
	is(failure.message,
	   "cannot label machine gamma: it would have 65 labels, but the limit is 64",
	   "are counted");
	pairs_free(&request.labels);
}

static void test_regions(void)
{
	static const struct {
		const char *name;
		int role;
		const char *expected;
	} rows[] = {
		{ "eu", REGION_DRAINING, "{'name':'eu','role':'draining'}" },
		{ "eu", REGION_COMPUTE, "same" },
		{ "asia", REGION_HOME_DATA, "{'name':'asia','role':'home_data'}" },
		{ "old", REGION_COMPUTE, "{'name':'old','role':'compute'}" },
		{ "eu", -1,
		  "cannot remove region eu: machine alpha is in it; move the machine with "
		  "`ployzctl machine label alpha --region REGION`" },
		{ "spare", -1, "{'name':'spare','role':'disabled','removed':true}" },
		{ "old", -1,
		  "cannot remove region old: it does not exist; run `ployzctl region ls` to list "
		  "the regions" },
		{ "asia", -1,
		  "cannot remove region asia: it does not exist; run `ployzctl region ls` to list "
		  "the regions" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(membership_clear) struct membership m = { .members = NULL };
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *got = NULL;
		struct region *region = NULL;
		int r;

		cluster(&m);
		r = member_region(&m, rows[i].name, rows[i].role, &region, &failure);
		got = answer(r, &region_schema, region, &failure);
		is(got, rows[i].expected, rows[i].expected);
	}
}

/* Every order of a claim, the claimant's last record and its removal. */
static void test_claims(void)
{
	static const struct {
		const char *what;
		enum subject_id kind;
		uint64_t claim, record; /* sequences; record 0: there is none */
		const char *name;	/* in the record */
		int life_cycle;
		bool binds;
	} rows[] = {
		{ "no record yet", SUBJECT_MACHINE_NAME, 5, 0, NULL, 0, true },
		{ "its name", SUBJECT_MACHINE_NAME, 5, 6, "web", MACHINE_ACTIVE, true },
		{ "its name, drained", SUBJECT_MACHINE_NAME, 5, 6, "web", MACHINE_DRAINING, true },
		{ "renamed since", SUBJECT_MACHINE_NAME, 5, 6, "api", MACHINE_ACTIVE, false },
		{ "being renamed", SUBJECT_MACHINE_NAME, 7, 6, "api", MACHINE_ACTIVE, true },
		{ "removed", SUBJECT_MACHINE_NAME, 5, 6, "web", MACHINE_REMOVED, false },
		{ "claimed after its removal", SUBJECT_MACHINE_NAME, 7, 6, "web", MACHINE_REMOVED,
		  false },
		{ "joins again", SUBJECT_MACHINE_NAME, 7, 6, "web", MACHINE_JOINING, true },
		{ "a subnet", SUBJECT_SUBNET, 5, 6, "api", MACHINE_ACTIVE, true },
		{ "a subnet of a removed one", SUBJECT_SUBNET, 5, 6, "api", MACHINE_REMOVED,
		  false },
		{ "a subnet claimed after the removal", SUBJECT_SUBNET, 7, 6, "api",
		  MACHINE_REMOVED, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct member member = { .name = (char *)rows[i].name,
					       .life_cycle = rows[i].life_cycle };

		is_int(claim_binds(rows[i].kind, "web", rows[i].claim,
				   rows[i].record ? &member : NULL, rows[i].record),
		       rows[i].binds, rows[i].what);
	}
}

static void test_interrupted(void)
{
	static const struct {
		const char *what, *name;
		uint64_t sequence, at; /* seconds */
		bool interrupted;
	} rows[] = {
		{ "a claim without a record", "web", 5, 100, false },
		{ "soon after", "web", 5, 119, false },
		{ "another name", "api", 6, 119, false },
		{ "when its change must have ended", "web", 5, 120, true },
		{ "a newer claim", "web", 7, 121, false },
		{ "the other name", "api", 6, 139, true },
		{ "the newer claim", "web", 7, 141, true },
	};
	struct map seen = MAP_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(claim_is_interrupted(&seen, rows[i].name, rows[i].sequence,
					    rows[i].at * 1000000),
		       rows[i].interrupted, rows[i].what);
	map_clear(&seen, free);
}

int main(void)
{
	test_interrupted();
	test_states();
	test_shown();
	test_only();
	test_closed_region();
	test_sets();
	test_many_labels();
	test_regions();
	test_claims();
	return tap_done();
}

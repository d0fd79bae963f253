/* Tests the decisions about the state of a copy, and the names of copies in the engine. */
#include "agentd/volume/volume.h"

#include "tests/tap.h"

#define OPENED 10

/* The copies of deploy d1 (epoch 5, opened at entry 10 of store 2) on machine m1. */
enum copy { RECEIVING, RECEIVED, ADOPTED, SEALED, PROMOTED, WRITTEN, COPIES };
static const struct {
	enum copy_state state, before;
	int64_t generation;
} copies[COPIES] = {
	[RECEIVING] = { COPY_RECEIVING, COPY_RECEIVING, 6 },
	[RECEIVED] = { COPY_CONFIRMED, COPY_RECEIVING, 6 },
	[ADOPTED] = { COPY_CONFIRMED, COPY_REPLACED, 1 },
	[SEALED] = { COPY_SEALED, COPY_LIVE, 1 },
	[PROMOTED] = { COPY_CONFIRMED, COPY_KEPT, 6 },
	[WRITTEN] = { COPY_CONFIRMED, COPY_KEPT, 6 },
};

static const struct row {
	const char *name;
	int64_t store, sequence, committed;
	const char *open, *failed;
	const char *machine; /* of the volume's row; NULL: it has none */
	int64_t generation;
	/* For each copy: wait, doubt (?), live, replace, discard or snapshot. */
	const char *expected;
} rows[] = {
	{ "the deploy is open, and names this machine", 2, 10, 3, "d1", NULL, "m1", 1, "wwwwww" },
	{ "the deploy is open, and names another", 2, 10, 3, "d1", NULL, "m2", 1, "wwwwww" },
	{ "it is open, but has failed", 2, 10, 3, "d1", "d1", "m1", 1, "ddrlss" },
	{ "an earlier deploy has failed", 2, 10, 3, "d1", "d0", "m1", 1, "wwwwww" },
	{ "it is closed without a commit", 2, 11, 3, NULL, NULL, "m1", 1, "ddrlss" },
	{ "it is closed, and names another machine", 2, 11, 3, NULL, NULL, "m2", 1, "ddrrss" },
	{ "another deploy has closed it", 2, 11, 3, "d2", NULL, "m1", 1, "ddrlss" },
	{ "a commit names the new copy here", 2, 11, 0, NULL, NULL, "m1", 6, "?lrrll" },
	{ "a commit names a copy elsewhere", 2, 11, 0, NULL, NULL, "m2", 6, "drrrsr" },
	{ "a later commit names the old copy", 2, 20, 15, NULL, NULL, "m1", 1, "drllss" },
	{ "a later commit has removed the volume", 2, 20, 15, NULL, NULL, NULL, 0, "drrrsr" },
	{ "a head from before the opening entry", 2, 9, 3, NULL, NULL, "m1", 1, "??????" },
	{ "such a head names another machine", 2, 9, 3, NULL, NULL, "m2", 1, "??????" },
	{ "a head of an earlier store", 1, 50, 3, NULL, NULL, "m2", 1, "??????" },
	{ "no head", 0, 0, 0, NULL, NULL, NULL, 0, "??????" },
	{ "a restored store names the old copy", 3, 50, 3, NULL, NULL, "m1", 1, "d?l?s?" },
	{ "a restored store names an older copy", 3, 5, 3, "d2", NULL, "m2", 4, "d???s?" },
	{ "a restored store has no such volume", 3, 50, 3, NULL, NULL, NULL, 0, "d???s?" },
	{ "a restored store calls the deploy failed", 3, 50, 3, NULL, "d1", "m1", 1, "d?l?s?" },
	{ "a later store has the commit", 3, 11, 0, NULL, NULL, "m1", 6, "?l?rll" },
};

static char decide(const struct row *row, enum copy copy)
{
	struct head_volume volume = { .name = (char *)"data",
				      .machine = (char *)row->machine,
				      .generation = row->generation };
	struct open_deploy open = { .deploy = (char *)row->open, .generation = row->store };
	const struct head head = { .revision = 1,
				   .committed = row->committed,
				   .generation = row->store,
				   .volumes = &volume,
				   .n_volumes = row->machine ? 1 : 0,
				   .open = row->open ? &open : NULL };
	const bool promoted = copies[copy].before == COPY_KEPT;
	struct capture capture = { .written = copy == WRITTEN };
	struct copy_record snapshot = { .copy.state = COPY_KEPT };
	const struct copy_record record = {
		.copy = { .ns = (char *)"shop",
			  .capture = promoted ? &capture : NULL,
			  .volume = (char *)"data",
			  .generation = copies[copy].generation,
			  .state = copies[copy].state,
			  .deploy = (char *)"d1",
			  .opened = OPENED },
		.snapshot = promoted ? &snapshot : NULL,
		.replaces = (char *)"shop/data/m1/1/0",
		.store = 2,
		.epoch = 5,
		.before = copies[copy].before,
	};
	const struct settling_input input = { row->store ? &head : NULL, (uint64_t)row->sequence,
					      "m1", row->failed };

	return "w?lrds"[settling_decide(&record, &input)];
}

static void heads(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		char got[COPIES + 1] = "";

		for (enum copy copy = 0; copy < COPIES; copy++)
			got[copy] = decide(&rows[i], copy);
		is(got, rows[i].expected, rows[i].name);
	}
}

static void commands(void)
{
	_cleanup_(strbuf_clear) struct strbuf all = STRBUF_INIT;

	for (enum copy_state from = 0; from <= COPY_REPLACED; from++)
		for (enum copy_state to = 0; to <= COPY_REPLACED; to++)
			for (int own = 0; own < (from == COPY_LIVE ? 1 : 2); own++)
				if (settling_permits(from, to, own))
					strbuf_printf(&all, "%s%s>%s ", own ? "own " : "",
						      copy_state_names[from], copy_state_names[to]);
	is(all.text,
	   "live>receiving live>confirmed live>sealed own receiving>confirmed confirmed>confirmed "
	   "sealed>confirmed replaced>confirmed ",
	   "the transitions that commands may make");
	ok(!settling_permits(COPY_LIVE, COPY_KEPT, false) &&
		   !settling_permits(COPY_KEPT, COPY_CONFIRMED, false),
	   "no such command makes a snapshot, or confirms one");
}

static void states(void)
{
	static const struct {
		const char *name, *expires;
		enum copy_state state;
		bool is_unchanging, is_final, runs; /* a container of its own deploy */
	} cases[] = {
		{ "a copy that is being received", NULL, COPY_RECEIVING, false, false, false },
		{ "a partial one", "2027-01-11T00:00:00.000Z", COPY_RECEIVING, false, true, false },
		{ "a confirmed one", NULL, COPY_CONFIRMED, false, false, true },
		{ "a sealed one", NULL, COPY_SEALED, false, false, false },
		{ "a replaced one", NULL, COPY_REPLACED, true, true, false },
		{ "a snapshot", NULL, COPY_KEPT, true, true, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const struct volume_copy copy = { .state = cases[i].state,
						  .deploy = (char *)"d1",
						  .expires = (char *)cases[i].expires };

		ok(settling_is_unchanging(cases[i].state) == cases[i].is_unchanging &&
			   settling_is_final(&copy) == cases[i].is_final &&
			   settling_may_run(&copy, "d1") == cases[i].runs &&
			   !settling_may_run(&copy, "d2"),
		   "%s", cases[i].name);
	}
	ok(settling_may_run(NULL, "d2"), "any container runs on a live copy");
}

/* The copy is generation 2 on machine m1. */
static void live_copies(void)
{
	static const struct {
		const char *name;
		const char *machine; /* of the volume's row; NULL: it has none */
		int64_t generation;
		const char *failover; /* the volume that an open failover replaces, or NULL */
		enum volume_mode mode;
		bool guarded, is_outdated, is_fenced;
	} cases[] = {
		{ "the named copy is current", "m1", 2, NULL, VOLUME_EXCLUSIVE, true, false,
		  false },
		{ "another generation outdates it", "m1", 3, NULL, VOLUME_EXCLUSIVE, false, true,
		  false },
		{ "so does another machine", "m2", 2, NULL, VOLUME_EXCLUSIVE, false, true, false },
		{ "unless each machine has its own", "m2", 2, NULL, VOLUME_SHARED, false, false,
		  false },
		{ "a head without the volume does not", NULL, 0, NULL, VOLUME_EXCLUSIVE, false,
		  false, false },
		{ "unless the copy is guarded", NULL, 0, NULL, VOLUME_EXCLUSIVE, true, true,
		  false },
		{ "an open failover fences it", "m1", 2, "data", VOLUME_EXCLUSIVE, false, false,
		  true },
		{ "not that of another volume", "m1", 2, "logs", VOLUME_EXCLUSIVE, false, false,
		  false },
		{ "nor that of another copy", "m2", 2, "data", VOLUME_EXCLUSIVE, false, true,
		  false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const struct volume_copy copy = { .volume = (char *)"data",
						  .generation = 2,
						  .guarded = cases[i].guarded };
		struct head_volume volume = { .name = (char *)"data",
					      .machine = (char *)cases[i].machine,
					      .mode = (int)cases[i].mode,
					      .generation = cases[i].generation };
		struct open_deploy open = { .failover =
						    (char *[]){ (char *)cases[i].failover, NULL } };
		const struct head head = { .volumes = &volume,
					   .n_volumes = cases[i].machine ? 1 : 0,
					   .open = cases[i].failover ? &open : NULL };

		ok(settling_is_outdated(&copy, &head, "m1") == cases[i].is_outdated &&
			   settling_is_fenced(&copy, &head, "m1") == cases[i].is_fenced,
		   "%s", cases[i].name);
	}
}

static void names(void)
{
	static char *const migrated[] = { (char *)"a", (char *)"a-b", (char *)"a.b-d", NULL };
	static const char *const cases[][2] = {
		{ "ployz.shop.data", "shop/data/1" },
		{ "ployz.shop.data.7", "shop/data/7" },
		{ "ployz.a.data.2", "a/data/2" },
		{ "ployz-a-data", "a/data/1" },
		{ "ployz-a-b-c", "a-b/c/1" },
		{ "ployz-a-b-d", "a/b-d/1" },
		{ "ployz.a.data", NULL },
		{ "ployz-shop-data", NULL },
		{ "ployz.shop.data.1", NULL },
		{ "ployz.shop.data.07", NULL },
		{ "ployz.shop.data.7.8", NULL },
		{ "ployz.shop..data", NULL },
		{ "ployz.Shop.data", NULL },
		{ "other.shop.data", NULL },
		{ "", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct volume_copy copy = { 0 };
		_cleanup_free_ char *got = NULL;

		if (container_volume_parse(migrated, cases[i][0], &copy))
			got = xasprintf("%s/%s/%lld", copy.ns, copy.volume,
					(long long)copy.generation);
		is(got, cases[i][1], cases[i][0]);
		codec_clear(&volume_copy_schema, &copy);
	}
}

static void expiry(void)
{
	static const struct {
		const char *name, *expires;
		enum copy_state state;
		bool expired;
	} times[] = {
		{ "a copy that is being received stays", NULL, COPY_RECEIVING, false },
		{ "a new partial copy stays", "2027-01-11T00:00:00.000Z", COPY_RECEIVING, false },
		{ "an old one expires", "2027-01-09T23:59:59.000Z", COPY_RECEIVING, true },
		{ "at that very time", "2027-01-10T00:00:00.000Z", COPY_RECEIVING, true },
		{ "a clock may go back by a day", "2027-01-12T00:00:00.000Z", COPY_RECEIVING,
		  false },
		{ "but not further", "2027-01-12T00:00:01.000Z", COPY_RECEIVING, true },
		{ "one of a wrong clock expires", "2028-01-10T00:00:00.000Z", COPY_RECEIVING,
		  true },
		{ "and one with an invalid time", "soon", COPY_RECEIVING, true },
		{ "a snapshot never expires", "2027-01-01T00:00:00.000Z", COPY_KEPT, false },
	};
	uint64_t now_usec = 0;

	is_int(time_parse("2027-01-10T00:00:00.000Z", &now_usec), 0, "the time is valid");
	for (size_t i = 0; i < ARRAY_SIZE(times); i++) {
		const struct volume_copy copy = { .state = times[i].state,
						  .expires = (char *)times[i].expires };

		is_int(settling_has_expired(&copy, now_usec), times[i].expired, times[i].name);
	}
}

static void takeovers(void)
{
	static const struct {
		const char *name;
		int64_t store, sequence, committed; /* store 0: there is no head */
		const char *open, *failed;
		size_t services;
		enum settlement expected;
	} outcomes[] = {
		{ "a project stays stopped while its deploy is open", 2, 10, 3, "d1", NULL, 0,
		  SETTLING_WAIT },
		{ "also after a further entry of that deploy", 2, 11, 3, "d1", NULL, 0,
		  SETTLING_WAIT },
		{ "and if another deploy has failed", 2, 10, 3, "d1", "d0", 0, SETTLING_WAIT },
		{ "it returns if the open deploy has failed", 2, 10, 3, "d1", "d1", 0,
		  SETTLING_DISCARD },
		{ "or is closed without a commit", 2, 11, 3, NULL, NULL, 0, SETTLING_DISCARD },
		{ "or another deploy has closed it", 2, 11, 3, "d2", NULL, 0, SETTLING_DISCARD },
		{ "it stays stopped after the commit", 2, 11, 0, NULL, NULL, 1, SETTLING_LIVE },
		{ "also if the services were removed later", 2, 20, 15, NULL, NULL, 0,
		  SETTLING_LIVE },
		{ "and if a restored store has services", 3, 11, 0, NULL, NULL, 1, SETTLING_LIVE },
		{ "a restored store without them may have lost the commit", 3, 50, 3, NULL, NULL, 0,
		  SETTLING_DOUBT },
		{ "the services of an older head prove nothing", 2, 9, 3, NULL, NULL, 1,
		  SETTLING_DOUBT },
		{ "nor do those of the opening entry", 2, 10, 3, "d1", NULL, 1, SETTLING_WAIT },
		{ "nor does a missing head", 0, 0, 0, NULL, NULL, 0, SETTLING_DOUBT },
	};
	const struct agent_command command = { .deploy = (char *)"d1",
					       .generation = 2,
					       .opened = OPENED };

	for (size_t i = 0; i < ARRAY_SIZE(outcomes); i++) {
		struct open_deploy open = { .deploy = (char *)outcomes[i].open,
					    .generation = outcomes[i].store };
		const struct head head = { .revision = 1,
					   .committed = outcomes[i].committed,
					   .generation = outcomes[i].store,
					   .n_services = outcomes[i].services,
					   .open = outcomes[i].open ? &open : NULL };
		const struct settling_input input = { .head = outcomes[i].store ? &head : NULL,
						      .sequence = (uint64_t)outcomes[i].sequence,
						      .failed = outcomes[i].failed };

		is_int(settling_takeover(&command, &input), outcomes[i].expected, outcomes[i].name);
	}
}

int main(void)
{
	heads();
	commands();
	states();
	live_copies();
	names();
	expiry();
	takeovers();
	return tap_done();
}

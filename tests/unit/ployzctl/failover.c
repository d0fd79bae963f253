/* Tests when `failover` takes machines and the store for lost, and when it deploys again. */
#include "ployzctl/data/failover/failover.h"
#include "tests/lib/parsed.h"
#include "tests/lib/stores.h"

/* --- the store */

/* The inputs are further words, the machines as for stores_parse(), and the operator's names. */
static const struct row store_rows[] = {
	{ "a machine without a store is lost", { "", "SSS-", "m3" }, "ready" },
	{ "a change of the quorum is awaited", { "running", "SSS-", "m3" }, "settling" },
	{ "one of three stores leaves a quorum", { "", "sSS", "m0" }, "settling" },
	{ "also if it is not the named machine", { "", "SSs-", "m3" }, "settling m2" },
	{ "so do two of five", { "", "SSSss", "m3 m4" }, "settling" },
	{ "a machine that answers is not lost", { "", "SSS", "m0" }, "answers m0" },
	{ "also by its name, and without a store", { "", "SSS+", "name3" }, "answers m3" },
	{ "also after one that is lost", { "", "sS+", "m0 m2" }, "answers m2" },
	{ "the only store is recovered", { "", "s+", "m0" }, "recover" },
	{ "so is one of two", { "", "Ss", "name1" }, "recover" },
	{ "and two of three", { "", "Sss", "m1 m2" }, "recover" },
	{ "a store that is not named may return", { "", "Sss", "m2" }, "unnamed m1" },
	{ "a silent machine without a store need not be named", { "", "s+-", "m0" }, "recover" },
	{ "a store whose streams answer is never recovered",
	  { "streams=6", "Sss", "m1 m2" },
	  "settling" },
	{ "all of them must answer for that", { "streams=5", "Sss", "m1 m2" }, "recover" },
};

static void decide_store(const struct words *options, const char *const *input,
			 struct strbuf *result)
{
	static const char *const verdicts[] = { [ABSENCE_ANSWERS] = "answers",
						[ABSENCE_READY] = "ready",
						[ABSENCE_SETTLING] = "settling",
						[ABSENCE_UNNAMED] = "unnamed",
						[ABSENCE_RECOVER] = "recover" };
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = stores_parse(options, input[1]);
	_cleanup_(strv_freep) char **names = strv_split(input[2], " "), **machines = NULL;

	put(result, verdicts[absence_judge_store(plan, names, &machines)]);
	put_list(result, "", machines);
}

static const struct row settled_rows[] = {
	{ "the machines that answer can use the store", { "streams=6", "sSS" }, "usable" },
	{ "not before all streams answer", { "streams=5", "sSS" }, "" },
	{ "they cannot use it", { "unusable=m1,m2", "sSS" }, "unusable" },
	{ "the first one differs", { "streams=6 unusable=m0", "SSs" }, "" },
	{ "the last one differs", { "streams=6 unusable=m2", "sSS" }, "" },
};

static void decide_settled(const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = stores_parse(options, input[1]);

	put(result, absence_store_is_settled(plan, true) ? "usable" : NULL);
	put(result, absence_store_is_settled(plan, false) ? "unusable" : NULL);
}

/* --- the machines */

static const struct row reached_rows[] = {
	{ "a machine that answers echoes is reached", { "", "+--" }, "m0" },
	{ "wherever it is in the list", { "", "-++" }, "m1 m2" },
};

static void decide_reached(_unused_ const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	static const char *const machines[] = { "m0", "m1", "m2", "m3" };
	_cleanup_(peer_list_freep) struct peer_list *list = peers_parse(input[1]);

	for (size_t i = 0; i < ARRAY_SIZE(machines); i++)
		put(result, absence_is_reached(list, machines[i]) ? machines[i] : NULL);
}

static const struct row member_rows[] = {
	{ "a member is found by its id", { "m1" }, "m1" },
	{ "a name is that of the present member, also if a removed one had it", { "box" }, "m1" },
	{ "a removed member is found by its name", { "first" }, "m0" },
	{ "of two, the last one", { "twice" }, "m4" },
	{ "another name is unknown", { "other" }, "" },
};

static void decide_member(const struct words *options, _unused_ const char *const *input,
			  struct strbuf *result)
{
	struct member *members[] = {
		&(struct member){ .id = "m0", .name = "first", .life_cycle = MACHINE_REMOVED },
		&(struct member){ .id = "m1", .name = "box", .life_cycle = MACHINE_ACTIVE },
		&(struct member){ .id = "m2", .name = "box", .life_cycle = MACHINE_REMOVED },
		&(struct member){ .id = "m3", .name = "twice", .life_cycle = MACHINE_REMOVED },
		&(struct member){ .id = "m4", .name = "twice", .life_cycle = MACHINE_REMOVED },
	};
	const struct snapshot snapshot = { .members = members, .n_members = ARRAY_SIZE(members) };
	const struct member *member = absence_member(&snapshot, options->text);

	put(result, member ? member->id : NULL);
}

/* The inputs are the named machines, and the reports as for witnesses_parse(). */
static const struct row witness_rows[] = {
	{ "a machine that both others miss is lost", { "m2", "++- ++- ?" }, "lost" },
	{ "so are two of five", { "m3 m4", "+++-- +++-- +++-- ? ?" }, "lost" },
	{ "a removed machine needs no witnesses", { "m7", "+- ?" }, "lost" },
	{ "one that a witness reaches is alive", { "m2", "++- +++ ?" }, "alive m2" },
	{ "also after one that is lost", { "m3 m4", "+++-- +++-+ +++-- ? +++-+" }, "alive m4" },
	{ "and before one", { "m4 m3", "+++-- +++-+ +++-- ? ?" }, "alive m4" },
	{ "a silent witness may reach it", { "m2", "++- ? ?" }, "unknown m2" },
	{ "one of two witnesses is no majority", { "m1", "+-- ? ?" }, "unknown m1" },
	{ "a machine that is alive is named before an unknown one",
	  { "m0 m1", "+-- ? ?" },
	  "alive m0" },
	{ "in either order", { "m1 m0", "+-- ? ?" }, "alive m0" },
};

static void decide_witnesses(_unused_ const struct words *options, const char *const *input,
			     struct strbuf *result)
{
	static const char *const states[] = { [LIVENESS_UNKNOWN] = "unknown",
					      [LIVENESS_ALIVE] = "alive",
					      [LIVENESS_LOST] = "lost" };
	_cleanup_(strv_freep) char **machines = strv_split(input[0], " ");
	_cleanup_(witnesses_clear) struct witnesses witnesses = witnesses_parse(input[1]);
	const char *machine = NULL;
	_cleanup_(liveness_clear) struct liveness verdict =
		absence_judge(&witnesses, machines, &machine);

	put(result, states[verdict.state]);
	put(result, machine);
}

/* --- further attempts */

/* Each letter is the end of an attempt: `d` done, `f` failed, `s` stale, and `k` failed with a
 * service that can be left out. The result has `+` for each further attempt. */
static const struct row retry_rows[] = {
	{ "a success ends the attempts", { "d" }, "." },
	{ "so does a failure", { "f" }, "." },
	{ "a failed service is left out, however many there are", { "kkkkkd" }, "+++++." },
	{ "a stale plan is made again three times", { "ssss" }, "+++." },
	{ "other attempts do not count for that", { "ksksks" }, "++++++" },
};

static void decide_retry(_unused_ const struct words *options, const char *const *input,
			 struct strbuf *result)
{
	static const int codes[] = {
		['d'] = EXIT_DONE, ['f'] = EXIT_FAILED, ['k'] = EXIT_FAILED, ['s'] = EXIT_STALE
	};
	unsigned stale = 0;

	for (const char *end = input[0]; *end; end++)
		strbuf_puts(result,
			    retry_is_due(codes[(int)*end], *end == 'k', &stale) ? "+" : ".");
}

#define UNREADABLE \
	"=its backup cannot be read; to use only the copies on the machines, add --no-backup"
#define MOUNTS(volume) "{'image':'i','mounts':[{'volume':'" volume "','target':'/v'}]}"

/* The services a and c mount `data`, and b mounts `logs`. A registry has the image of b. */
static const struct row skip_rows[] = {
	{ "a failed service is left out", { "failed=b" }, "shop/b=it has failed" },
	{ "so are all that need an unreadable volume",
	  { "volume=data" },
	  "shop/a" UNREADABLE " shop/c" UNREADABLE },
	{ "the first reason stays", { "failed=b volume=logs" }, "shop/b=it has failed" },
	{ "an unreadable image stops its service", { "images=b,c" }, "stopped shop/c" UNREADABLE },
	{ "not if a registry has it", { "images=b" }, "" },
};

static void decide_skips(const struct words *options, _unused_ const char *const *input,
			 struct strbuf *result)
{
	_cleanup_(strv_freep) char **images = strv_split(word(options, "images") ?: "", ",");
	const struct risk_deploy deploy = { .images = images };
	_cleanup_(pairs_free) struct pairs skipped = { NULL, 0 };
	_cleanup_(restoration_clear) struct restoration restoration = {
		.ns = "shop",
		.failover = &deploy,
		.manifest = parsed(
			&manifest_schema,
			"{'namespace':'shop','volumes':{'data':{},'logs':{}},'services':{'a'"
			":" MOUNTS("data") ",'b':" MOUNTS("logs") ",'c':" MOUNTS("data") "}}"),
	};

	pairs_add(&restoration.references, "b", "i@sha256:1");
	if (word(options, "failed"))
		retry_skip_service(&skipped, "shop", word(options, "failed"), "it has failed");
	if (word(options, "volume"))
		retry_skip_volume(&skipped, &restoration, word(options, "volume"));
	if (word(options, "images") && retry_skip_images(&skipped, &restoration))
		put(result, "stopped");
	for (size_t i = 0; i < skipped.count; i++) {
		put(result, skipped.items[i].key);
		strbuf_printf(result, "=%s", skipped.items[i].value);
	}
}

int main(void)
{
	ROWS_CHECK(store_rows, decide_store);
	ROWS_CHECK(settled_rows, decide_settled);
	ROWS_CHECK(reached_rows, decide_reached);
	ROWS_CHECK(member_rows, decide_member);
	ROWS_CHECK(witness_rows, decide_witnesses);
	ROWS_CHECK(retry_rows, decide_retry);
	ROWS_CHECK(skip_rows, decide_skips);
	return tap_done();
}

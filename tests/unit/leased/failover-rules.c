/* Tests which volumes a failover gives up, when their copies count as gone, and which service it
 * blames for a failure. */
#include "leased/rollout/rollout.h"
#include "tests/lib/words.h"

#define ITEMS_MAX 8

/* The words are fills `VOLUME=MACHINE`. The head has `data` and `logs` on m2. */
static const struct row volume_rows[] = {
	{ "a copy on another machine is a failover", { "data=m1" }, "data" },
	{ "one on the volume's own machine is a restore", { "data=m2" }, "" },
	{ "each volume is judged", { "data=m2 logs=m3" }, "logs" },
	{ "and named once", { "data=m1 logs=m1 data=m3" }, "data,logs" },
	{ "a new volume gives up nothing", { "cache=m1" }, "" },
	{ "nor does a new namespace", { "data=m1", "no head" }, "" },
};

static void decide_volumes(_unused_ const struct words *options, const char *const *input,
			   struct strbuf *result)
{
	struct head_volume records[] = { { .name = "data", .machine = "m2" },
					 { .name = "logs", .machine = "m2" } };
	const struct head head = { .volumes = records, .n_volumes = ARRAY_SIZE(records) };
	struct fill fills[ITEMS_MAX] = { [0 ... ITEMS_MAX - 1] = { .volume = "logs",
								   .machine = "m9" } };
	struct deploy_request request = { .fills = fills };
	_cleanup_(strv_freep) char **parts = strv_split(input[0], " ="), **volumes = NULL;

	for (char **part = parts; *part; part += 2)
		fills[request.n_fills++] = (struct fill){ .volume = part[0], .machine = part[1] };
	volumes = failover_volumes(&request, input[1] ? NULL : &head);
	put_list(result, "", volumes);
}

#define SILENT "m2 list silent"

/* The record names generation 5 of shop/data on m2. The input has requests `MACHINE list|peers`,
 * which are answered unless they are `silent`, `late` or `refused`. The further words describe the
 * listed copy. */
static const struct row copy_rows[] = {
	{ "a machine that has the copy is not lost", { "m2 list; m2 peers silent" }, "present" },
	{ "whatever the order of the requests", { "m3 list empty; m2 peers; m2 list" }, "present" },
	{ "one that lists no copy has lost it", { "m2 list empty; m2 peers" }, "gone" },
	{ "another generation is not that copy", { "m2 list generation=4" }, "gone" },
	{ "nor is a copy of another namespace", { "m2 list of=blog" }, "gone" },
	{ "nor one whose data is absent", { "m2 list absent" }, "gone" },
	{ "a removed machine is not asked", { "m3 list" }, "gone" },
	{ "an agentd that refuses still runs",
	  { "m2 list refused; m2 peers silent" },
	  "runs agentd" },
	{ "any other daemon shows that too", { SILENT "; m2 peers" }, "runs meshd" },
	{ "silence is no evidence", { SILENT "; m2 peers late" }, "silent" },
	{ "the answers of another machine do not matter",
	  { "m3 list; m3 peers;" SILENT },
	  "silent" },
};

struct request {
	struct words words;
	struct volume_copy copy;
	struct volume_listed listed;
	struct rpc rpc;
};

static struct rpc *request_parse(struct request *request, const char *text)
{
	const struct words *words = &request->words;
	struct rpc *rpc = &request->rpc;

	words_parse(&request->words, text);
	request->copy = (struct volume_copy){ .ns = word(words, "of") ?: "shop",
					      .volume = "data",
					      .generation = word_number(words, "generation", 5),
					      .state = COPY_LIVE,
					      .absent = word(words, "absent") };
	request->listed = (struct volume_listed){ .copies = &request->copy,
						  .n_copies = !word(words, "empty") };
	*rpc = (struct rpc){ .state = RPC_FAILED,
			     .subject = word(words, "list") ? SUBJECT_COPY_LIST : SUBJECT_PEERS,
			     .machine = request->words.text };
	if (word(words, "silent")) {
		rpc->failure.code = FAILURE_UNREACHABLE;
	} else if (word(words, "late")) {
		rpc->failure.code = FAILURE_TIMEOUT;
	} else if (word(words, "refused")) {
		rpc->failure.code = FAILURE_ENGINE;
	} else {
		rpc->state = RPC_ANSWERED;
		rpc->answer = &request->listed;
	}
	return rpc;
}

static void decide_copy(_unused_ const struct words *options, const char *const *input,
			struct strbuf *result)
{
	static const char *const verdicts[] = { [FAILOVER_COPY_GONE] = "gone",
						[FAILOVER_COPY_PRESENT] = "present",
						[FAILOVER_MACHINE_RUNS] = "runs",
						[FAILOVER_MACHINE_SILENT] = "silent" };
	const struct head_volume record = { .name = "data", .machine = "m2", .generation = 5 };
	_cleanup_(strv_freep) char **texts = strv_split(input[0], ";");
	struct request requests[ITEMS_MAX];
	struct rpc *rpcs[ITEMS_MAX] = { NULL };
	const char *daemon = NULL;

	for (size_t i = 0; texts[i]; i++)
		rpcs[i] = request_parse(&requests[i], texts[i]);
	put(result,
	    verdicts[failover_judge_copy(rpcs, strv_count(texts), "shop", &record, &daemon)]);
	put(result, daemon);
}

/* Service web has failed, unless it is `waiting`. */
static const struct row blame_rows[] = {
	{ "a failover names the service that has failed", { "" }, "web" },
	{ "only the first one", { "earlier=db" }, "db" },
	{ "not one that is still starting", { "waiting" }, "" },
	{ "another deploy names none", { "deploy" }, "" },
};

static void decide_blame(const struct words *options, _unused_ const char *const *input,
			 struct strbuf *result)
{
	const enum phase_result outcome = word(options, "waiting") ? PHASE_WAIT : PHASE_FAILED;
	struct failover_terms terms = { .machines = NULL };
	struct deploy_request request = { .failover = word(options, "deploy") ? NULL : &terms };
	struct deploy record = { .failed_service = xstrdup(word(options, "earlier")) };
	struct rollout rollout = { .request = &request, .record = &record };
	const struct candidate candidate = { .slot = &(struct plan_slot){ .service = "web" } };

	if (failover_blame(&rollout, &candidate, outcome) != outcome)
		put(result, "another result");
	put(result, record.failed_service);
	free(record.failed_service);
}

int main(void)
{
	ROWS_CHECK(volume_rows, decide_volumes);
	ROWS_CHECK(copy_rows, decide_copy);
	ROWS_CHECK(blame_rows, decide_blame);
	return tap_done();
}

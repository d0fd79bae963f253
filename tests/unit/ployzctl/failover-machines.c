/* Tests that `failover` waits for the loss of its machines, and runs `recover` only then. The
 * meshds and the clock are fakes. */
#include "ployzctl/client/diagnosis/witnesses.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/data/failover/failover.h"
#include "tests/lib/stores.h"

#define SECOND_USEC 1000000ULL
#define REFUSED(machine, reason) "cannot fail over from machine " machine ": " reason " [6]"

/* The inputs are further words, the stores as for stores_parse(), and the reports as for
 * witnesses_parse(). Until second `dies`, every meshd gets the echoes of all machines. Until second
 * `notices`, the machines report a store without a quorum as usable. Until second `elects`, a
 * store with a quorum has no streams. The result has the time of each event. */
static const struct row rows[] = {
	{ "a lost machine without a store needs no wait",
	  { "names=name2", "SS-", "++- ++- ?" },
	  "0 s: lost m2" },
	{ "a machine is named once", { "names=name2,m2", "SS-", "++- ++- ?" }, "0 s: lost m2" },
	{ "the election after a lost store is awaited",
	  { "names=m2 elects=3", "SSs", "++- ++- ?" },
	  "3 s: lost m2" },
	{ "for a minute at most", { "names=m2 elects=999", "SSs", "++- ++- ?" }, "60 s: lost m2" },
	{ "a machine that has just died is awaited",
	  { "names=m2 dies=4", "SS-", "++- ++- ?" },
	  "4 s: lost m2" },
	{ "one that is still reached is refused after 15 s",
	  { "names=m2", "SS-", "++- +++ ?" },
	  "15 s: " REFUSED("m2", "machine m1 reaches it") },
	{ "one that answers is refused at once",
	  { "names=m1", "SS-", "++- ++- ?" },
	  "0 s: " REFUSED("m1", "its meshd answers") },
	{ "too few witnesses prove nothing",
	  { "names=m1,m2", "S--", "+-- ? ?" },
	  "15 s: cannot check that machine m2 is lost: 1 of the 2 other members miss its echoes, "
	  "which is no majority without machine m1; start the machines that can return; or, if the "
	  "lost machines are off and will not return, run `ployzctl machine rm --force m1`, "
	  "`ployzctl machine rm --force m2`, and run the command again [6]" },
	{ "a signal during the questions ends the command",
	  { "names=m2 signal", "SS-", "++- ++- ?" },
	  "[130]" },

	{ "a lost store is recovered", { "names=m1", "+s", "+- ?" }, "0 s: recover 0 s: lost m1" },
	{ "only when its echoes have stopped",
	  { "names=m1 dies=4", "+s", "+- ?" },
	  "4 s: recover 4 s: lost m1" },
	{ "and the machines have noticed its loss",
	  { "names=m1 notices=5", "+s", "+- ?" },
	  "5 s: recover 5 s: lost m1" },
	{ "the new store is awaited",
	  { "names=m1 elects=2", "+s", "+- ?" },
	  "0 s: recover 2 s: lost m1" },
	{ "a store that answers echoes is not replaced",
	  { "names=m1", "+s", "++ ?" },
	  "15 s: " REFUSED("m1", "it answers echoes") },
	{ "nor if a second named machine does",
	  { "names=m1,m2", "+s-", "+-+ ? ?" },
	  "15 s: " REFUSED("m2", "it answers echoes") },
	{ "nor if the own meshd does not answer",
	  { "names=m1", "+s", "? ?" },
	  "0 s: meshd does not answer [3]" },
	{ "nor in a dry run",
	  { "names=m1 dry-run", "+s", "+- ?" },
	  "0 s: cannot plan the failover yet: the store has lost its quorum, so the failover would "
	  "begin with `recover` [8]" },
	{ "nor for a store that is not named",
	  { "names=m2", "Sss", "+-- ? ?" },
	  "0 s: cannot fail over: the store has no quorum without machine m1 [8]" },
	{ "nor with a misspelt name",
	  { "names=m1,other", "+s", "+- ?" },
	  "0 s: unknown other [1]" },
	{ "a declined recovery ends the command",
	  { "names=m1 declined", "+s", "+- ?" },
	  "0 s: recover [1]" },
};

static struct {
	const struct words *options;
	const char *stores, *reports;
	struct strbuf *result;
	uint64_t now_usec;
	bool recovered;
} fake;

static bool is_before(const char *key)
{
	return fake.now_usec < (uint64_t)word_number(fake.options, key, 0) * SECOND_USEC;
}

static void note(const char *event)
{
	put_number(fake.result, "", (int64_t)(fake.now_usec / SECOND_USEC));
	put(fake.result, "s:");
	put(fake.result, event);
}

/* --- the fakes */

uint64_t boot_now_usec(void)
{
	return fake.now_usec;
}

int await_pause(_unused_ struct ployzctl *ctl, uint64_t usec)
{
	fake.now_usec += usec;
	return 0;
}

/* Notes the next step only if it removes a machine. */
int session_refuse(enum failure_code code, const char *hint, const char *format, ...)
{
	_cleanup_free_ char *message = NULL;
	va_list args;

	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	note(message);
	if (strstr(hint, "machine rm"))
		strbuf_printf(fake.result, "; %s", hint);
	return failure_exit(code);
}

int machine_unknown(const char *machine)
{
	note("unknown");
	put(fake.result, machine);
	return EXIT_NO;
}

int quorum_task_plan(_unused_ struct ployzctl *ctl, _unused_ const struct quorum_request *request,
		     struct quorum_plan **ret, _unused_ struct failure *failure)
{
	struct quorum_plan *plan = stores_parse(fake.options, fake.stores);
	size_t answering = 0;
	bool has_quorum = false;

	for (const char *at = fake.stores; *at; at++)
		answering += *at == 'S';
	has_quorum = fake.recovered || 2 * answering > plan->current->n_seats;
	while (has_quorum && !is_before("elects") && plan->n_streams < STREAMS_COUNT)
		*array_add(plan->streams, plan->n_streams) = (struct stream_view){ 0 };
	for (size_t i = 0; i < plan->n_machines; i++)
		if (plan->machines[i].probe)
			plan->machines[i].probe->usable = has_quorum || is_before("notices");
	*ret = plan;
	return 0;
}

int quorum_recover(_unused_ struct ployzctl *ctl)
{
	note("recover");
	fake.recovered = !word(fake.options, "declined");
	return fake.recovered ? 0 : EXIT_NO;
}

int snapshot_read(_unused_ struct ployzctl *ctl, struct snapshot **ret,
		  _unused_ struct failure *failure)
{
	*ret = xcalloc(1, sizeof(**ret));
	for (int i = 0; fake.stores[i]; i++) {
		struct member *member = codec_new(&member_schema);

		member->id = xasprintf("m%d", i);
		member->name = xasprintf("name%d", i);
		member->life_cycle = MACHINE_ACTIVE;
		*array_add((*ret)->members, (*ret)->n_members) = member;
	}
	return 0;
}

static struct witnesses present_reports(void)
{
	_cleanup_free_ char *text = xstrdup(fake.reports);

	for (char *at = text; is_before("dies") && (at = strchr(at, '-'));)
		*at = '+';
	return witnesses_parse(text);
}

int witnesses_ask(struct ployzctl *ctl, struct witnesses *witnesses)
{
	_cleanup_(witnesses_clear) struct witnesses all = present_reports();

	if (word(fake.options, "signal")) {
		ctl->ended = true;
		ctl->exit_code = EXIT_INTERRUPTED;
		return -EINTR;
	}
	for (char **member = witnesses->members; *member; member++)
		witnesses_take(witnesses, *member, map_get(&all.reports, *member));
	return 0;
}

int await_answer(struct ployzctl *ctl, enum subject_id subject, _unused_ const void *request,
		 _unused_ uint64_t timeout_usec, void *ret, struct failure *failure)
{
	_cleanup_(witnesses_clear) struct witnesses all = present_reports();
	const struct peer_list *list = map_get(&all.reports, ctl->machine);

	assert(subject == SUBJECT_PEERS);
	if (!list)
		return failure_set(failure, FAILURE_UNREACHABLE, NULL, "meshd does not answer");
	*(struct peer_list **)ret = codec_copy(&peer_list_schema, list);
	return 0;
}

int session_report(const struct failure *failure)
{
	note(failure->message);
	return failure_exit((enum failure_code)failure->code);
}

static void decide(const struct words *options, const char *const *input, struct strbuf *result)
{
	struct ployzctl ctl = { .machine = "m0", .options.dry_run = word(options, "dry-run") };
	_cleanup_(strv_freep) char **names = strv_split(word(options, "names"), ",");
	_cleanup_(risk_request_freep) struct risk_request *request =
		codec_new(&risk_request_schema);
	int code = 0;

	fake = (__typeof__(fake)){
		.options = options, .stores = input[1], .reports = input[2], .result = result
	};
	code = machines_await_loss(&ctl, names, request);
	if (code) {
		put_number(result, "[", code);
		strbuf_puts(result, "]");
		return;
	}
	note("lost");
	put_list(result, "", request->machines);
}

int main(void)
{
	ROWS_CHECK(rows, decide);
	return tap_done();
}

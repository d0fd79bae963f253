/* Runs random histories of leased. Deploys are cancelled, attached to and swept, leases are broken,
 * the store and the agents fail, and leased is killed. Afterwards every deploy's record must agree
 * with the log, and nothing may be pending.
 *
 * test: long, 60 s
 *
 *   random [RUNS [SEED]]     SEED alone, with a trace, when RUNS is 0 */
#include "tests/lib/acting.h"
#include "tests/lib/processor-time.h"

#define DEPLOYS 24

static uint64_t seed;
static bool trace;
static char violation[512];
static char ids[DEPLOYS][16];
static int n_ids, lives;

static uint64_t draw(uint64_t below)
{
	/* splitmix64 (public domain algorithm by Sebastiano Vigna) */
	uint64_t z = (seed += 0x9e3779b97f4a7c15ull);

	z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ull;
	z = (z ^ (z >> 27)) * 0x94d049bb133111ebull;
	return (z ^ (z >> 31)) % below;
}

static void _printf_(1, 2) note(const char *format, ...)
{
	va_list args;

	if (!trace)
		return;
	printf("# %8.3f ", (double)fake_now / 1e6);
	va_start(args, format);
	vprintf(format, args);
	va_end(args);
	putchar('\n');
}

static void _printf_(1, 2) violate(const char *format, ...)
{
	va_list args;

	if (violation[0])
		return;
	va_start(args, format);
	vsnprintf(violation, sizeof(violation), format, args);
	va_end(args);
	note("%s", violation);
}

/* --- events */

static const char *next_id(void)
{
	snprintf(ids[n_ids], sizeof(ids[0]), "d%d", n_ids);
	return ids[n_ids++];
}

static void fail_something(void)
{
	static const char *const subjects_[] = {
		"agentd.start", "agentd.remove",    "agentd.fence",    "agentd.lock",
		"agentd.probe", "MSG.GET.PLOYZ_I",  "MSG.GET.PLOYZ_S", "status.deploy",
		"$KV.PLOYZ",	"intent.namespace", "CONSUMER.CREATE", "routed.applied",
		"placerd.plan", "STREAM.INFO",	    "MSG.GET.KV_",     "ployz.v1.manifest",
	};
	static const enum store_mode modes[] = { STORE_SILENT, STORE_LOSES_ACK, STORE_GONE };
	const char *subject = subjects_[draw(ARRAY_SIZE(subjects_))];
	enum store_mode mode = modes[draw(ARRAY_SIZE(modes))];
	int times = draw(2) ? -1 : 1 + (int)draw(6);

	if (faults[6].times)
		faults_clear();
	note("%s fails %d times, %s", subject, times,
	     mode == STORE_SILENT ? "silently"
	     : mode == STORE_GONE ? "absent"
				  : "after it was done");
	fault(subject, NULL, mode, times);
}

static void happen(void)
{
	static const char *const images[] = {
		"ok:1", "ok:2", "ok:3", "fail:1", "dies:1", "slow:1"
	};
	const char *image = images[draw(ARRAY_SIZE(images))], *id;

	switch (draw(12)) {
	case 0:
	case 1:
	case 2:
		if (n_ids + 4 > DEPLOYS)
			return;
		id = next_id();
		note("deploy %s of %s", id, image);
		deploy(id, image);
		return;
	case 3:
		if (n_ids + 4 > DEPLOYS)
			return;
		id = next_id();
		if (draw(2)) {
			note("rollback %s", id);
			ask("rollback", "{'deploy':'%s','namespace':'shop'}", id);
		} else {
			note("sweep %s", id);
			ask("sweep", "{'deploy':'%s','namespace':'shop'}", id);
		}
		return;
	case 4:
	case 5:
		if (!n_ids)
			return;
		id = ids[n_ids - 1 - (int)draw(MIN2(n_ids, 3))];
		note("%s %s", draw(2) ? "cancel" : "attach to", id);
		ask(draw(2) ? "cancel" : "attach", "{'deploy':'%s'}", id);
		return;
	case 6:
		note("lease break");
		ask("lease.break", "{'namespace':'shop','operator':'bob'}");
		return;
	case 7:
		store_away = !store_away;
		note("the store is %s", store_away ? "away" : "back");
		return;
	case 8:
	case 9:
		fail_something();
		return;
	default:
		faults_clear();
		store_away = false;
		note("all is well");
		return;
	}
}

static void one_life(void)
{
	note("leased starts");
	for (uint64_t i = 4 + draw(20); i; i--) {
		happen();
		pass(draw(3) ? (double)draw(3000) / 1000 : (double)draw(40));
	}
	note("leased is killed");
}

/* --- invariants */

static bool committed(const char *id)
{
	for (size_t i = 0; i < intent->n_entries; i++) {
		void *decoded = NULL;
		struct head *head;
		bool is;

		if (!streq(intent->entries[i].subject, HEAD) ||
		    codec_parse(&head_schema, intent->entries[i].data,
				strlen(intent->entries[i].data), CODEC_LENIENT, &decoded, NULL) < 0)
			continue;
		head = decoded;
		is = !head->open && !head->committed && head->revision && streq(head->deploy, id) &&
		     streq(head->writer, id);
		head_free(head);
		if (is)
			return true;
	}
	return false;
}

static struct deploy *record_of(const char *id)
{
	const char *text = record(id);
	void *decoded = NULL;

	if (text)
		codec_parse(&deploy_schema, text, strlen(text), CODEC_LENIENT, &decoded, NULL);
	return decoded;
}

/* Uses the same criteria as `ployzctl status`. */
static bool taken_over(const char *id)
{
	bool found = false;

	for (int i = 0; i < n_ids && !found; i++) {
		struct deploy *later = record_of(ids[i]);

		found = later &&
			(later->phase == DEPLOY_CLEANUP_PENDING || later->phase == DEPLOY_DONE) &&
			strv_contains(later->supersedes, id);
		deploy_free(later);
	}
	return found;
}

static void check_record(const char *id)
{
	_cleanup_(deploy_freep) struct deploy *last = record_of(id);
	bool is = committed(id);

	/* Records are not awaited, because leased may be killed before it writes any. */
	if (!last)
		return;
	note("%s: %s, %s", id, deploy_phase_names[last->phase], is ? "committed" : "not committed");
	if (!deploy_phase_is_end((enum deploy_phase)last->phase) || last->phase == DEPLOY_UNKNOWN)
		violate("%s is %s for ever", id, deploy_phase_names[last->phase]);
	else if (last->phase == DEPLOY_CLEANUP_PENDING && !taken_over(id))
		violate("the clean-up of %s is pending for ever", id);
	else if (is && (last->phase == DEPLOY_FAILED || last->phase == DEPLOY_REFUSED))
		violate("%s has committed, its record says %s", id,
			deploy_phase_names[last->phase]);
	else if (!is && last->changed)
		violate("%s has not committed, its record says so", id);
}

static void check_instances(void)
{
	const char *text = last(intent, HEAD);
	void *decoded = NULL;
	struct head *head;

	if (!text)
		return;
	codec_parse(&head_schema, text, strlen(text), CODEC_LENIENT, &decoded, NULL);
	head = decoded;
	if (head->open)
		violate("%s is open for ever", head->open->deploy);
	for (size_t i = 0; i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct slot *slot = &head->services[i].slots[j];
			const struct instance *seen =
				find(&machines[slot->slot % MACHINES], slot->instance);

			if (!seen || seen->state == INSTANCE_GONE)
				violate("%s is committed and gone", slot->instance);
		}
	for (size_t i = 0; i < MACHINES; i++)
		for (size_t j = 0; j < machines[i].n_instances; j++) {
			const struct instance *instance = machines[i].instances[j];

			if (instance->state != INSTANCE_GONE &&
			    !head_instance(head, instance->id, NULL))
				violate("%s is left", instance->id);
		}
	head_free(head);
}

/* All faults end, and an operator follows the advice of `ployzctl status`. */
static void last_life(void)
{
	note("the last life");
	faults_clear();
	store_away = false;
	pass(90);
	for (int i = 0; i < n_ids; i++) {
		struct deploy *seen = record_of(ids[i]);

		if (seen && (!deploy_phase_is_end((enum deploy_phase)seen->phase) ||
			     seen->phase == DEPLOY_UNKNOWN)) {
			note("attach to %s, which is %s", ids[i], deploy_phase_names[seen->phase]);
			ask("attach", "{'deploy':'%s'}", ids[i]);
			pass(90);
		}
		deploy_free(seen);
	}
	note("the last sweep");
	ask("sweep", "{'deploy':'%s','namespace':'shop'}", next_id());
	pass(90);
	if (!LIST_EMPTY(&leased->executions))
		violate("a deploy never ends");
	if (last(leases, LEASE) && !strstr(last(leases, LEASE), "\"free\""))
		violate("the lease is held for ever");
	for (int i = 0; i < n_ids; i++)
		check_record(ids[i]);
	check_instances();
}

static void run(uint64_t number)
{
	seed = number * 0x9e3779b97f4a7c15ull + 1;
	violation[0] = 0;
	n_ids = 0;
	world_begin();
	for (lives = 1 + (int)draw(3); lives; lives--)
		run_leased(one_life);
	run_leased(last_life);
	for (size_t i = 0; i < MACHINES; i++) {
		neighbours_end(&machines[i]);
		machines[i] = (struct neighbours){ .machine = machines[i].machine };
	}
	on_delivery(NULL);
	deferred_free(delivery);
	forget();
	free(steal(status_text));
	free(steal(answer));
	store_reset();
}

int main(int argc, char **argv)
{
	uint64_t runs = argc > 1 ? strtoull(argv[1], NULL, 10) : 1000 / slowdown();
	uint64_t first = argc > 2 ? strtoull(argv[2], NULL, 10) : 1;
	size_t violations = 0;

	blocks_begin();
	trace = !runs;
	for (uint64_t i = 0; i < MAX2(runs, 1u); i++) {
		run(first + i);
		if (violation[0] && ++violations <= 20)
			printf("# seed %llu: %s\n", (unsigned long long)first + i, violation);
	}
	ok(!violations, "%llu random histories, %zu violations", (unsigned long long)runs,
	   violations);
	return tap_done();
}

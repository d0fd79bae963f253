/* Tests which machines count as unreachable: reports, their expiry, and the return of a machine. */
#include "lib/base/str.h"
#include "lib/store/observation.h"

#include "tests/tap.h"

#define SECOND 1000000ull

static const char letters[] = {
	[OBSERVED_REACHABLE] = 'r', [OBSERVED_RETURNED] = 'b', [OBSERVED_UNREACHABLE] = 'u'
};

/* Steps of one observation. `report`: `m2+` is reachable, `m2-` is not; NULL: there is none.
 * `states` of m1 (the observer), m2 and m3; `l`: lost, unreachable for long. */
static const struct {
	const char *name;
	uint64_t at, checked; /* seconds */
	const char *report, *states;
	bool changed;
	uint64_t expires;
} steps[] = {
	{ "without a report all are reachable", 1, 0, NULL, "rrr", false, 0 },
	{ "a report that says so", 2, 0, "m2+ m3+", "rrr", false, 0 },
	{ "one that does not answer", 3, 0, "m2- m3+", "rur", true, 15 },
	{ "the same again", 8, 0, "m2- m3+", "rur", false, 20 },
	{ "this machine reaches itself", 9, 0, "m1- m2- m3+", "rur", false, 21 },
	{ "a report without it changes nothing", 12, 11, "m3+", "rur", false, 21 },
	{ "it answers, and the view is older", 13, 12, "m2+ m3+", "rbr", true, 0 },
	{ "until the view was compared with the store", 14, 12, NULL, "rbr", false, 0 },
	{ "which ends it", 15, 13, NULL, "rrr", true, 0 },
	{ "a stale view matters only to those that return", 16, 0, "m2+ m3-", "rru", true, 28 },
	{ "they are two", 20, 0, "m2-", "ruu", true, 28 },
	{ "the first report ends", 28, 0, NULL, "rub", true, 32 },
	{ "and the second", 32, 0, NULL, "rbb", true, 0 },
	{ "the store answers again", 33, 33, NULL, "rrr", true, 0 },
	{ "a short absence", 40, 0, "m2-", "rur", true, 52 },
	{ "  needs no check", 44, 0, "m2+", "rrr", true, 0 },
	{ "lost again while it returns", 50, 0, "m2-", "rur", true, 62 },
	{ "  it returns", 55, 0, "m2+", "rbr", true, 0 },
	{ "  it is lost", 56, 0, "m2-", "rur", true, 68 },
	{ "  it returns soon, but nothing was checked since", 57, 0, "m2+", "rbr", true, 0 },
	{ "  it returns later than the view", 58, 56, "m2+", "rbr", false, 0 },
	{ "  and is checked", 59, 59, NULL, "rrr", true, 0 },
	{ "a long absence", 70, 0, "m2-", "rur", true, 82 },
	{ "  9 s", 79, 0, "m2-", "rur", false, 91 },
	{ "  10 s", 80, 0, "m2-", "rlr", true, 92 },
	{ "  its end", 81, 0, "m2+", "rbr", true, 0 },
};

static struct reachability *read_report(const char *text)
{
	struct reachability *report = codec_new(&reachability_schema);
	_cleanup_(strv_freep) char **words = strv_split(text, " ");

	for (char **word = words; word && *word; word++) {
		struct reachable_machine *machine = array_add(report->machines, report->n_machines);

		machine->machine = xstrndup(*word, 2);
		machine->reachable = (*word)[2] == '+';
	}
	return report;
}

int main(void)
{
	struct observation observation = { .machines = MAP_INIT };

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		uint64_t now = steps[i].at * SECOND;
		char states[4] = "";
		bool changed;

		if (steps[i].report) {
			struct reachability *report = read_report(steps[i].report);

			observation_take(&observation, "m1", report, now);
			reachability_free(report);
		}
		changed = observation_judge(&observation, steps[i].checked * SECOND, now);
		for (int m = 0; m < 3; m++) {
			const char *machine = (const char *const[]){ "m1", "m2", "m3" }[m];

			states[m] = observation_is_lost(&observation, machine)
					    ? 'l'
					    : letters[observation_of(&observation, machine)];
		}
		is(states, steps[i].states, steps[i].name);
		ok(changed == steps[i].changed, "  %s",
		   steps[i].changed ? "a change" : "no change");
		is_int((long long)(observation_expires(&observation, now) / SECOND),
		       (long long)steps[i].expires, "  the next end of a report");
	}
	is_int(observation_of(NULL, "m2"), OBSERVED_REACHABLE, "no observation at all");
	observation_clear(&observation);
	return tap_done();
}

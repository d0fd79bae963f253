/* Tests the verdicts on a route and its replicas for given histories of a gateway. */
#include "ployzctl/client/diagnosis/traffic.h"

#include "tests/tap.h"

#define STEPS_MAX TRAFFIC_STEPS(TRAFFIC_RECENT_MS)

/* A step of 5 s is FAILED/REQUESTS, and `xN` repeats it. The newest is the last. The failures are
 * responses with 5xx, or abandoned requests after `a`, or interrupted ones after `i`. */
static const struct row {
	const char *name, *steps;
	enum route_health health;
	int percent; /* 0: the default */
	int usual_permille;
	const char *replica; /* the steps of one of three replicas */
	int64_t errors;	     /* in the decisive period; 0: not checked */
	bool named;	     /* the verdict names that replica */
} rows[] = {
	/* clang-format off */
	{ "no requests", "0/0", .health = ROUTE_GOOD },
	{ "all requests fail", "0/0 9/9x5", ROUTE_FAILING, .errors = 45 },
	{ "but only for 20 s so far", "0/9x9 9/9x4", .health = ROUTE_BURST },
	{ "a stray error", "0/40 1/1", .health = ROUTE_DOUBTFUL },
	{ "too few requests", "1/1x2 0/0x2 1/1x2", .health = ROUTE_DOUBTFUL },
	{ "a quiet site", "1/1 0/0x3 1/1 0/0 1/1 0/0x3 1/1 0/0x3 1/1", ROUTE_FAILING, .errors = 5 },
	{ "few slow failures after many fast answers", "0/9000 1/1x6", ROUTE_FAILING, .errors = 5 },
	{ "a share below the limit", "45/500x6", .health = ROUTE_GOOD },
	{ "a share above it", "55/500x6", ROUTE_FAILING, .errors = 275 },
	{ "a higher limit", "55/500x6", ROUTE_GOOD, .percent = 25 },
	{ "no limit", "50/50x9", ROUTE_DOUBTFUL, .percent = ROUTE_ERRORS_OFF },

	{ "no requests show no recovery", "9/9x5 0/0x14", ROUTE_FAILING, .errors = 45 },
	{ "a good answer after a quiet minute does", "9/9x5 0/0x11 0/1", .health = ROUTE_DOUBTFUL },
	{ "so do some good answers after an outage", "9/9x5 0/1x2 0/2x2", .health = ROUTE_DOUBTFUL },
	{ "but not after errors that came now and then", "4/20x5 0/1x2 0/2x2", ROUTE_FAILING, .errors = 20 },
	{ "a busy site recovers in spite of a stray error", "450/450x9 0/450x3 1/450", .health = ROUTE_GOOD },
	{ "many good answers end an alert", "9/9x5 0/3x4", .health = ROUTE_GOOD },

	{ "a crawler", "0/5x9 4/9x2 0/5", .health = ROUTE_BURST },
	{ "it has left", "0/5x9 4/9x2 0/5x6", .health = ROUTE_DOUBTFUL },
	{ "stray errors do not prolong it", "1/5 0/5x3 1/5 0/5x5 90/95x2", .health = ROUTE_BURST },
	{ "bursts that recur", "9/9x2 0/9x4 9/9x2", .health = ROUTE_FAILING },

	{ "a site hangs", "0/15x2 a15/15x6", .health = ROUTE_FAILING },
	{ "while a monitor is answered", "0/16x2 i15/16x6", .health = ROUTE_FAILING },
	{ "but only for 25 s so far", "0/16x2 i15/16x5", .health = ROUTE_BURST },
	{ "it hangs, and then has errors", "a2/2x3 9/9x3", .health = ROUTE_FAILING },
	{ "visitors close their tabs", "0/8 0/0x4 a4/4x2 0/0x9", .health = ROUTE_BURST },
	{ "the usual share of long polls", "i9/20x60", ROUTE_GOOD, .usual_permille = 400 },
	{ "such a site hangs", "i9/20x50 i19/20x6", ROUTE_FAILING, .usual_permille = 400 },
	{ "long polls excuse no errors", "4/20x6", ROUTE_FAILING, .usual_permille = 400 },
	{ "a hanging site is never usual", "a20/20x60", ROUTE_FAILING, .usual_permille = 900 },

	{ "a replica hangs, and gets few requests", "i1/99x6", ROUTE_FAILING, .replica = "a1/1x6", .named = true },
	{ "it answers with errors", "5/99x6", ROUTE_FAILING, .replica = "5/5x6", .named = true },
	{ "two replicas hang", "i2/99x6", ROUTE_FAILING, .replica = "a1/1x6", .named = true },
	{ "all hang", "i15/16x6", ROUTE_FAILING, .replica = "a5/5x6" },
	{ "one hangs briefly", "i2/99x4", ROUTE_GOOD, .replica = "a2/2x4" },
	{ "it has the long polls, and answers", "i1/99x20", ROUTE_GOOD, .replica = "a1/3x20" },
	{ "the others have as many", "i3/99x20", ROUTE_GOOD, .replica = "a1/1x20" },
	{ "no limit for a replica", "i1/99x6", ROUTE_GOOD, ROUTE_ERRORS_OFF, .replica = "a1/1x6" },
	/* clang-format on */
};

static size_t parse_steps(const char *text, struct traffic_step *steps)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	size_t count = 0;

	for (size_t i = strv_count(words); i-- > 0;) {
		const char kind = *words[i];
		char *rest = words[i] + strspn(words[i], "ai");
		const int64_t failed = strtoll(rest, &rest, 10);
		const int64_t requests = strtoll(rest + 1, &rest, 10);

		for (long n = *rest ? strtol(rest + 1, NULL, 10) : 1; n > 0; n--, count++)
			steps[count] = (struct traffic_step){
				.age_ms = (int64_t)count * TRAFFIC_SAMPLE_MS,
				.requests = requests,
				.errors = kind == 'i' ? 0 : failed,
				.abandoned = kind == 'a' ? failed : 0,
				.interrupted = kind == 'i' ? failed : 0,
			};
	}
	return count;
}

static void check(const struct row *row)
{
	char name[] = "a", other[] = "b";
	struct traffic_step steps[STEPS_MAX], own[STEPS_MAX];
	struct replica_traffic suspect = { name, own, parse_steps(row->replica ?: "0/0", own) };
	struct port_traffic port = { .ns = name,
				     .service = name,
				     .port = name,
				     .steps = steps,
				     .n_steps = parse_steps(row->steps, steps),
				     .usual_permille = row->usual_permille,
				     .suspects = &suspect,
				     .n_suspects = row->replica != NULL };
	struct traffic traffic = { &port, 1, TRAFFIC_RECENT_MS, TRAFFIC_SAMPLE_MS };
	const struct answers answers = { .items = &(struct machine_answer){ .value = &traffic },
					 .count = 1 };
	struct slot slots[] = { { .instance = other },
				{ .instance = name },
				{ .instance = other } };
	struct head_service service = { .name = name,
					.slots = slots,
					.n_slots = ARRAY_SIZE(slots) };
	const struct head head = { .ns = name, .services = &service, .n_services = 1 };
	const struct head_route route = {
		.service = name, .port = name, .host = name, .options.max_errors = row->percent
	};
	const struct route_limits limits = route_limits_of(&answers, name, &route);
	const struct route_verdict verdict =
		route_judge(&answers, &head, &route, &limits, TRAFFIC_RECENT_MS);

	is_int(verdict.health, row->health, row->name);
	if (row->replica)
		ok(verdict.replica == (row->named ? &slots[1] : NULL), "%s: the replica",
		   row->name);
	if (row->errors)
		is_int(verdict.period.errors, row->errors, "its errors");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		check(&rows[i]);
	return tap_done();
}

/* Tests how long a request waits after its time limit, and which deadline inner requests get. */
#include "lib/bus/deadline.h"

#include "lib/base/mem.h"
#include "tests/tap.h"

#define MS 1000ULL

static const struct {
	const char *name;
	struct overdue overdue;
	long long wait_ms;
} waits[] = {
	{ "a machine that answers echoes gets more time",
	  { 30000 * MS, 5000 * MS, ECHOES_ARRIVE, false },
	  500 },
	{ "so does one of which nothing is known yet",
	  { 30000 * MS, 5000 * MS, ECHOES_UNKNOWN, false },
	  500 },
	{ "a lost one fails at once", { 30000 * MS, 5000 * MS, ECHOES_MISSING, false }, 0 },
	{ "the wait ends at the deadline", { 30000 * MS, 29900 * MS, ECHOES_ARRIVE, false }, 100 },
	{ "and does not begin after it", { 30000 * MS, 30001 * MS, ECHOES_ARRIVE, false }, 0 },
	{ "a daemon that hangs gets no second deadline",
	  { 30000 * MS, 5000 * MS, ECHOES_ARRIVE, true },
	  0 },
};

/* Each request arrives at 1 s. */
static const struct {
	const char *name, *header;
	long long deadline_ms;
} headers[] = {
	{ "an older sender has no deadline", NULL, 0 },
	{ "inner requests end earlier", "30000", 29000 },
	{ "a sender cannot lengthen the step", "900000", 29000 },
	{ "less than the margin is none", "1999", 0 },
	{ "so is a negative number", "-5000", 0 },
	{ "and a word", "soon", 0 },
};

int main(void)
{
	const struct deadline deadline = { .at_usec = 30 };

	for (size_t i = 0; i < ARRAY_SIZE(waits); i++)
		is_int((long long)(deadline_wait_usec(&waits[i].overdue) / MS), waits[i].wait_ms,
		       waits[i].name);
	for (size_t i = 0; i < ARRAY_SIZE(headers); i++)
		is_int((long long)(deadline_inherit(headers[i].header, 1000 * MS) / MS),
		       headers[i].deadline_ms, headers[i].name);
	is_int((long long)deadline_left_usec(&deadline, 5, 10), 20,
	       "a deadline extends a time limit");
	is_int((long long)deadline_left_usec(&deadline, 5, 40), 5, "and never shortens it");
	return tap_done();
}

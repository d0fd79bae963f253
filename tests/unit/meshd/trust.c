/* Tests records and notes with which a hostile machine could stay in the cluster or revert the
 * quorum. */
#include "meshd/meshd.h"
#include "tests/tap.h"

static void test_removal_of_seat(const char *life_cycle)
{
	_cleanup_free_ char *text =
		xasprintf("{\"id\":\"m2\",\"seat\":true,\"life_cycle\":\"%s\"}", life_cycle);
	_cleanup_free_ char *subject = subject_make(SUBJECT_MEMBER, "m2", NULL);
	const struct stream_entry entry = { .subject = subject,
					    .data = text,
					    .size = strlen(text) };
	const struct machine_state request = { .machine = (char *)"m2",
					       .life_cycle = MACHINE_REMOVED,
					       .force = true };
	_cleanup_(membership_clear) struct membership membership = { .members = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *next = NULL;

	membership_take(&membership, &entry);
	member_state(&membership, &request, &next, &failure);
	ok(failure.code == FAILURE_HAS_STORE, "a seat whose record is %s must lose its store first",
	   life_cycle);
}

static void test_superseded(void)
{
	static const struct {
		const char *name, *cluster;
		int64_t generation, revision;
		bool superseded;
	} rows[] = {
		{ "the quorum of the plan", "old", 2, 4, false },
		{ "its own decision", "new", 3, 6, false },
		{ "another change of the seats", "old", 2, 5, true },
		{ "a recovery", "other", 4, 6, true },
		{ "a recovery on a machine that has missed a change", "other", 4, 4, true },
	};
	struct quorum next = { .cluster = (char *)"new", .generation = 3, .revision = 6 };
	const struct quorum_order order = { .revision = 4, .next = &next };

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		const struct quorum current = { .cluster = (char *)rows[i].cluster,
						.generation = rows[i].generation,
						.revision = rows[i].revision };

		ok(note_supersedes(&current, &order, 2) == rows[i].superseded, "a migration and %s",
		   rows[i].name);
	}
}

int main(void)
{
	test_removal_of_seat("joining");
	test_removal_of_seat("removed");
	test_superseded();
	return tap_done();
}

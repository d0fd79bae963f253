/* Tests that a repair empties a store only while all others have every entry. */
#include "meshd/integrity/repair-guard.h"

#include "tests/tap.h"

/* Takes a character for each of the stores a, b and c: `L` leader, `+` current, `-` behind, `o`
 * offline, `.` not listed. */
static json_t *cluster_of(const char *states)
{
	json_t *cluster = json_pack("{s:[]}", "replicas");

	for (int i = 0; states[i]; i++) {
		_cleanup_free_ char *name = xasprintf("store-%c", 'a' + i);

		if (states[i] == 'L')
			json_object_set_new(cluster, "leader", json_string(name));
		else if (states[i] != '.')
			json_array_append_new(json_object_get(cluster, "replicas"),
					      json_pack("{s:s, s:b, s:b}", "name", name, "current",
							states[i] != '-', "offline",
							states[i] == 'o'));
	}
	return cluster;
}

/* Store b is repaired. Only the stream `affected` has the states. */
static bool decides(const char *states, enum streams_id affected, const char *reason)
{
	struct seat seats[] = { { .machine = "a" }, { .machine = "b" }, { .machine = "c" } };
	const struct quorum quorum = { .seats = seats, .n_seats = ARRAY_SIZE(seats) };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct poll poll = { 0 };
	int r = 0;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		poll.store[id].cluster = cluster_of(id == affected ? states : "L++");
	r = repair_guard(&quorum, "b", &poll, &failure);
	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		json_decref(poll.store[id].cluster);
	return reason ? r < 0 && strstr(failure.message, reason) : r == 0;
}

static void test_guard(void)
{
	static const char *const rows[][3] = {
		{ "all are current", "L++", NULL },
		{ "the repaired store may be behind", "L-+", NULL },
		{ "or absent", "+.L", NULL },
		{ "but not the leader", "+L+", "it is the leader" },
		{ "the first store is behind", "-+L", "machine a is not current" },
		{ "the last store is behind", "L+-", "machine c is not current" },
		{ "it is offline", "L+o", "machine c is not current" },
		{ "it is not listed", "L+.", "machine c is not current" },
		{ "nothing is known", "...", "machine a is not current" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
			ok(decides(rows[i][1], id, rows[i][2]), "%s: %s", streams_rows[id].name,
			   rows[i][0]);
}

int main(void)
{
	test_guard();
	return tap_done();
}

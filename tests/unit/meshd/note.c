/* Tests which quorums a machine accepts from others, and the settings that it derives from a
 * quorum. */
#include "meshd/meshd.h"
#include "tests/lib/quorums.h"
#include "tests/tap.h"

enum variant { PLAIN, SIGNED, NO_SCOPE, ALTERED, OTHER_STORE, OTHER_CLUSTER, BUSY };

/* The note has seats a, b and c in generation 2, revision 4. */
static const struct row {
	const char *name, *from, *seats;
	int generation, revision;
	enum variant variant;
	bool accepted;
} quorums[] = {
	{ "a higher revision from a seat", "a", "abd", 2, 6, PLAIN, true },
	{ "the same revision", "a", "abd", 2, 4, PLAIN, false },
	{ "a lower revision", "a", "abd", 2, 2, SIGNED, false },
	{ "a higher generation with a lower revision", "a", "a", 3, 2, PLAIN, true },
	{ "a lower generation with a higher revision", "a", "a", 1, 8, SIGNED, false },
	{ "no seats", "a", "", 3, 6, PLAIN, false },
	{ "another store", "a", "a", 3, 6, OTHER_STORE, false },
	{ "another recovery of this generation", "a", "a", 2, 6, OTHER_CLUSTER, false },
	{ "unsigned, from a machine without a seat", "d", "d", 3, 6, PLAIN, false },
	{ "signed, from a machine without a seat", "d", "d", 3, 6, SIGNED, true },
	{ "signed without the scope", "d", "d", 3, 6, NO_SCOPE, false },
	{ "altered after it was signed", "d", "d", 3, 6, ALTERED, false },
};
static const struct row announcements[] = {
	{ "an announcement from a seat", "a", "a", 3, 6, PLAIN, true },
	{ "an announcement from another machine", "d", "d", 3, 6, PLAIN, false },
	{ "an announcement of this generation", "a", "a", 2, 6, PLAIN, false },
	{ "an announcement for another store", "a", "a", 3, 6, OTHER_STORE, false },
	{ "an announcement during this machine's own change", "a", "a", 3, 6, BUSY, false },
};

static struct map operators;
static char *private_key;

static struct quorum *sent_quorum(const struct row *row)
{
	struct quorum *quorum = quorum_of(row->seats, row->generation, row->revision);
	_cleanup_free_ char *text = NULL;

	if (row->variant == SIGNED || row->variant == NO_SCOPE || row->variant == ALTERED) {
		quorum->operator_ = xstrdup(row->variant == NO_SCOPE ? "bob" : "ada");
		text = quorum_text(quorum);
		quorum->signature = signature_make(private_key, text);
	}
	if (row->variant == ALTERED)
		quorum->seats[0].public_key[1] = 'B';
	if (row->variant == OTHER_STORE)
		quorum->store[0] = 'x';
	if (row->variant == OTHER_CLUSTER)
		quorum->cluster[0] = 'x';
	return quorum;
}

static struct quorum_note *new_note(void)
{
	struct quorum_note *note = codec_new(&quorum_note_schema);

	note->current = quorum_of("abc", 2, 4);
	return note;
}

static bool merge(struct quorum_note *note, const char *from, struct quorum *current,
		  struct quorum *next)
{
	return note_merge(note, "store", &operators, from,
			  &(struct quorum_sync){ .current = current, .next = next });
}

static void test_quorum(const struct row *row)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = new_note();
	_cleanup_(quorum_freep) struct quorum *sent = sent_quorum(row);
	bool changed = merge(note, row->from, sent, NULL);

	ok(changed == row->accepted && !quorum_seat(note->current, "c") == row->accepted, "%s: %s",
	   row->name, row->accepted ? "accepted" : "ignored");
}

static void test_announcement(const struct row *row)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = new_note();
	_cleanup_(quorum_freep) struct quorum *next = sent_quorum(row);

	if (row->variant == BUSY)
		note->order = codec_new(&quorum_order_schema);
	merge(note, row->from, note->current, next);
	is(note->coordinator, row->accepted ? row->from : NULL, row->name);
	if (!row->accepted)
		return;
	ok(!merge(note, row->from, note->current, next), "repeating it changes nothing");
	ok(!merge(note, "b", note->current, NULL) && note->next, "another seat cannot withdraw it");
	ok(merge(note, row->from, note->current, NULL) && !note->next, "its coordinator can");
	is_int(note->announced, row->generation, "its generation is remembered");
}

static void test_password(void)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = new_note();
	_cleanup_(quorum_freep) struct quorum *sent = quorum_of("abc", 2, 4), *seat = NULL,
					      *other = NULL;

	sent->password = xstrdup("pw");
	seat = note_share(sent, "b");
	other = note_share(sent, "d");
	is(seat->password, "pw", "a seat is sent the password");
	is(other->password, NULL, "another machine is not");
	ok(!note_serves(note->current, "b"), "a seat without the password runs no store");
	ok(!merge(note, "d", sent, NULL), "it takes no password from a machine without a seat");
	ok(merge(note, "a", sent, NULL) && note_serves(note->current, "b"),
	   "it takes it from a seat");
	other->revision += 2;
	note_adopt(note, other);
	is(note->current->password, "pw", "and keeps it in the next revision");
}

/* Machine d has recovered the store, and a join has then expanded it to three stores. */
static void test_missed_recovery(enum variant variant, const char *from, int generation)
{
	const struct row row = { .seats = "d", .generation = 3, .revision = 6, .variant = variant };
	_cleanup_(quorum_note_freep) struct quorum_note *away = new_note(), *sender = new_note();
	_cleanup_(quorum_freep) struct quorum *recovered = sent_quorum(&row);
	_cleanup_(quorum_freep) struct quorum *grown = quorum_of("def", 4, 8);

	note_adopt(sender, recovered);
	note_adopt(sender, grown);
	note_merge(away, "store", &operators, from,
		   &(struct quorum_sync){ .current = grown, .last_signed = sender->last_signed });
	ok(away->current->generation == generation,
	   "a machine that has missed a %s recovery and a join has generation %d after asking %s",
	   variant == SIGNED ? "signed" : "forged", generation, from);
}

static void test_restart(void)
{
	static const struct {
		const char *from, *to;
		int generation;
		bool restart;
	} rows[] = {
		{ "a", "abc", 3, false },   { "a", "b", 3, true },     { "abc", "a", 3, true },
		{ "abc", "abd", 2, false }, { "abc", "def", 2, true },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(quorum_freep) struct quorum *from = quorum_of(rows[i].from, 2, 4);
		_cleanup_(quorum_freep) struct quorum *to =
			quorum_of(rows[i].to, rows[i].generation, 6);

		ok(note_needs_restart(from, to) == rows[i].restart, "%s to %s: the local bus %s",
		   rows[i].from, rows[i].to, rows[i].restart ? "restarts" : "continues");
	}
}

static void test_transition(void)
{
	_cleanup_(quorum_freep) struct quorum *from = quorum_of("abc", 2, 4);
	_cleanup_(quorum_freep) struct quorum *to = quorum_of("abd", 2, 6);
	_cleanup_(quorum_freep) struct quorum *both = note_transition(from, to);
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = codec_new(&mesh_peers_schema);
	_cleanup_free_ char *rules = note_rules("wg", "fd04::", both);
	_cleanup_free_ char *none = note_rules("wg", "fd04::", NULL);

	ok(both->unfinished && quorum_size(both) == 3 && quorum_seat(both, "c")->leaving,
	   "a transition keeps the old seat as leaving");
	ok(quorum_compare(from, both) < 0 && quorum_compare(both, to) < 0,
	   "its revision is between the two");
	ok(strstr(rules, "tcp dport 6222 ip6 saddr != { fd04::, fd08::, fd10::, fd0c:: } drop"),
	   "only old and new seats reach the routes");
	is(none, "table inet wg-stores\ndelete table inet wg-stores\n", "no quorum, no table");
	note_mark_peers(from, "d", peers);
	ok(!peers->seat && peers->n_peers == 3 && mesh_peers_find(peers, "c")->seat,
	   "unknown seats become peers");
	note_mark_peers(to, "d", peers);
	ok(peers->seat && peers->n_peers == 3 && !mesh_peers_find(peers, "c")->seat,
	   "the marks follow the quorum");
}

static void test_latecomer(void)
{
	_cleanup_(quorum_note_freep) struct quorum_note *note = codec_new(&quorum_note_schema);
	_cleanup_(quorum_freep) struct quorum *next = quorum_of("abc", 2, 2);

	note->current = quorum_of("a", 1, 0);
	next->password = xstrdup("p");
	note_announce(note, next, "a");
	is(note_latecomer(note, "b"), NULL, "a new store normally has routes to all seats");
	note->joins_late = true;
	is(note_latecomer(note, "b"), "a", "a new store omits a coordinator that joins late");
	is(note_latecomer(note, "a"), NULL, "the coordinator's store has routes to all seats");
	note_adopt(note, next);
	is(note_latecomer(note, "b"), NULL, "the route is added after the decision");
}

int main(void)
{
	_cleanup_free_ char *key = NULL;

	private_key = signature_private_key();
	key = signature_public_key(private_key);
	map_put(&operators, "ada", &(struct operator_record){ .key = key, .cluster = true });
	map_put(&operators, "bob", &(struct operator_record){ .key = key });
	for (size_t i = 0; i < ARRAY_SIZE(quorums); i++)
		test_quorum(&quorums[i]);
	for (size_t i = 0; i < ARRAY_SIZE(announcements); i++)
		test_announcement(&announcements[i]);
	test_password();
	test_latecomer();
	test_missed_recovery(SIGNED, "d", 4);
	test_missed_recovery(SIGNED, "e", 3);
	test_missed_recovery(ALTERED, "d", 2);
	test_restart();
	test_transition();
	map_clear(&operators, NULL);
	signature_key_free(private_key);
	return tap_done();
}

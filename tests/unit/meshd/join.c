/* Tests the decisions of a join: the order of the endpoints, which machine may join, and the
 * validation of the answer. */
#include "meshd/meshd.h"
#include "meshd/join/join.h"
#include "tests/tap.h"

#define INVITER_KEY "dwdtCnMYpX08FsFyUbJmRd9ML4frwJkqsXf7pR25LCo="
#define OWN_KEY "3p7bfXt9wbTTW2HC7OQ1Nz+DQ8hbeGdNrfx+FG+IK08="
#define STORE "s1"
#define AT "192.0.2.1:51820"

static void test_attempts(void)
{
	static const struct {
		size_t endpoints;
		unsigned attempt;
		bool is;
		size_t endpoint;
		uint64_t seconds;
	} rows[] = {
		{ 0, 0, false, 0, 0 }, { 1, 0, true, 0, 1 },  { 1, 1, true, 0, 2 },
		{ 1, 2, true, 0, 3 },  { 1, 3, false, 0, 0 }, { 3, 0, true, 0, 1 },
		{ 3, 2, true, 2, 1 },  { 3, 3, true, 0, 2 },  { 3, 8, true, 2, 3 },
		{ 3, 9, false, 0, 0 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		size_t endpoint = 0;
		uint64_t usec = 0;

		ok(join_attempt(rows[i].endpoints, rows[i].attempt, &endpoint, &usec) ==
				   rows[i].is &&
			   endpoint == rows[i].endpoint && usec == rows[i].seconds * 1000000,
		   "%zu endpoints, attempt %u", rows[i].endpoints, rows[i].attempt);
	}
}

static void test_check(void)
{
	const struct marker named = { .cluster = (char *)"east", .store = (char *)STORE };
	const struct marker unnamed = { .store = (char *)STORE };
	const struct init_request request = { .cluster = (char *)"west" };
	const struct {
		const struct marker *marker;
		const struct init_request *request;
		const char *why; /* NULL: it may join */
	} rows[] = {
		{ NULL, NULL, NULL },
		{ &named, NULL, "this machine belongs to cluster east" },
		{ &named, &request, "this machine belongs to cluster east" },
		{ &unnamed, NULL, "this machine belongs to store " STORE },
		{ NULL, &request, "the first machine of cluster west" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		int r = join_check(rows[i].marker, rows[i].request, "/state", &failure);

		if (rows[i].why)
			ok(r < 0 && strstr(failure.message, rows[i].why) &&
				   strstr(failure.hint, "/state"),
			   "refused: %s", rows[i].why);
		else
			is_int(r, 0, "a new machine may join");
	}
}

/* The change that is applied to a valid answer. */
enum alteration {
	NOTHING,
	OTHER_STORE,
	OTHER_MACHINE,
	OTHER_KEY,
	NO_SEAT,
	NO_INVITER,
	NO_PROOF,
	OTHER_PROOF,
	ALTERED
};

static char *public_text(const struct wireguard_key *private_key)
{
	struct wireguard_key key;

	wireguard_key_public(private_key, &key);
	return wireguard_key_text(&key);
}

static struct mesh_peers *answer(enum alteration change, struct failure *failure)
{
	_cleanup_free_ char *fingerprint = token_fingerprint(STORE);
	char *endpoints[] = { (char *)"10.0.0.1:51820", (char *)AT, NULL };
	const struct wireguard_key issuer = { { 8 } }, guest = { { 16 } }, thief = { { 24 } };
	_cleanup_free_ char *issuer_key = public_text(&issuer), *guest_key = public_text(&guest);
	_cleanup_free_ char *secret = wireguard_key_text(&guest), *proof = NULL;
	const struct token token = { .machine = (char *)"m1",
				     .fingerprint = fingerprint,
				     .public_key = issuer_key,
				     .secret = secret };
	const struct admit_request request = { .machine = (char *)"m2",
					       .public_key = (char *)OWN_KEY };
	struct member own = {
		.id = (char *)(change == OTHER_MACHINE ? "m3" : "m2"),
		.public_key = (char *)(change == OTHER_KEY ? INVITER_KEY : OWN_KEY),
		.subnet = (char *)"10.101.2.0/24",
		.life_cycle = MACHINE_JOINING,
	};
	struct member inviter = {
		.id = (char *)"m1",
		.public_key = (char *)INVITER_KEY,
		.subnet = (char *)"10.101.1.0/24",
		.life_cycle = MACHINE_ACTIVE,
		.seat = change != NO_SEAT,
	};
	struct machine_facts facts = { .machine = (char *)"m1", .endpoints = endpoints };
	struct admitted admitted = {
		.member = &own,
		.store = (char *)(change == OTHER_STORE ? "s2" : STORE),
		.members = &inviter,
		.n_members = change != NO_INVITER,
		.facts = &facts,
		.n_facts = 1,
	};

	proof = join_proof(&admitted, change == OTHER_PROOF ? &thief : &issuer, guest_key);
	admitted.proof = change == NO_PROOF ? NULL : proof;
	if (change == ALTERED)
		inviter.public_key = guest_key;
	return join_peers(&admitted, &token, &request, AT, failure);
}

static void test_answer(void)
{
	static const char *const names[] = {
		[OTHER_STORE] = "the store of another cluster",
		[OTHER_MACHINE] = "the record of another machine",
		[OTHER_KEY] = "another key",
		[NO_SEAT] = "no machine with a store",
		[NO_INVITER] = "without the inviting machine",
		[NO_PROOF] = "without a proof",
		[OTHER_PROOF] = "with the proof of another guest",
		[ALTERED] = "changed after the proof",
	};
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(mesh_peers_freep) struct mesh_peers *peers = answer(NOTHING, &failure);

	ok(peers != NULL, "an answer");
	if (!peers)
		return;
	is(peers->subnet, "10.101.2.0/24", "has this machine's subnet");
	ok(!peers->seat, "and no store for it");
	is_int((long long)peers->n_peers, 1, "and the other machine");
	is(peers->peers[0].endpoint, AT, "which is reached where it has answered");
	for (size_t i = OTHER_STORE; i < ARRAY_SIZE(names); i++) {
		_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
		_cleanup_(mesh_peers_freep) struct mesh_peers *none =
			answer((enum alteration)i, &why);

		ok(!none && failure_is_set(&why) && why.hint, "refused: %s", names[i]);
	}
}

int main(void)
{
	test_attempts();
	test_check();
	test_answer();
	return tap_done();
}

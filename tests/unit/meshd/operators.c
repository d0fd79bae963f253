/* Tests which operator a machine gets from its invite, and which one its removal takes away. */
#include "meshd/meshd.h"

#include "tests/lib/keyring.h"
#include "tests/tap.h"

/* Machine b has joined with an invite of operator ada. */
static const struct {
	const char *name;
	const char *entries[KEYRING_ROWS];
	const char *scopes; /* NULL: no operator */
} invites[] = {
	{ "all scopes",
	  { TWO_MACHINES, OPERATOR("ada", 3, ALL) },
	  "every namespace, system, cluster" },
	{ "only the inviter's scopes",
	  { TWO_MACHINES, OPERATOR("ada", 3, "'cluster':true,'namespaces':['shop']") },
	  "shop, cluster" },
	{ "the inviter was removed", { TWO_MACHINES, NO_OPERATOR("ada") }, NULL },
	{ "the inviter has lost the cluster scope",
	  { TWO_MACHINES, OPERATOR("ada", 3, "'namespaces':['*']") },
	  NULL },
	{ "an operator has the machine's id",
	  { TWO_MACHINES, OPERATOR("ada", 3, ALL), OPERATOR("b", 1, ALL) },
	  NULL },
	{ "a removed operator does not return",
	  { TWO_MACHINES, OPERATOR("ada", 3, ALL), NO_OPERATOR("b") },
	  NULL },
	{ "the machine names another operator",
	  { TWO_MACHINES, OPERATOR("ada", 3, ALL), SIGNS_OWN("b", "eve", 2) },
	  NULL },
	{ "the machine runs an older version",
	  { TWO_MACHINES, OPERATOR("ada", 3, ALL), OLD_FACTS("b") },
	  NULL },
};

static const struct {
	const char *name;
	const char *entries[KEYRING_ROWS];
	const char *machine;
	const char *result; /* the removed operator, `none`, or the next step of the refusal */
} removals[] = {
	{ "a machine that has joined", { TWO_MACHINES, OPERATOR("b", 2, ALL) }, "b", "b" },
	{ "whatever its facts say",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), OLD_FACTS("b") },
	  "b",
	  "b" },
	{ "a machine without an operator", { TWO_MACHINES }, "b", "none" },
	{ "the first machine", { TWO_MACHINES, OPERATOR("b", 2, ALL) }, "a", "root" },
	{ "a person has all scopes", { TWO_MACHINES, OPERATOR("ada", 3, ALL) }, "a", "root" },
	{ "the last operator",
	  { TWO_MACHINES },
	  "a",
	  "run `ployzctl operator grant b` on machine a first" },
	{ "the last operator with all scopes",
	  { TWO_MACHINES, OPERATOR("b", 2, "'cluster':true") },
	  "a",
	  "run `ployzctl operator grant b` on machine a first" },
	{ "the other operator is that of a removed machine",
	  { TWO_MACHINES, REMOVED("c"), SIGNS_OWN("c", "c", 3), OPERATOR("c", 3, ALL) },
	  "a",
	  "run `ployzctl operator grant b` on machine a first" },
	{ "the other machine runs an older version",
	  { TWO_MACHINES, OLD_FACTS("b") },
	  "a",
	  "upgrade Ployz on the other machines, and repeat the command" },
	{ "another machine uses the same key",
	  { TWO_MACHINES, SIGNS("b", "root", 1) },
	  "a",
	  "none" },
	{ "a person's key that was copied to the machine",
	  { TWO_MACHINES, OPERATOR("ada", 3, ALL), SIGNS("b", "ada", 3) },
	  "b",
	  "none" },
};

static void take_into_membership(const struct stream_entry *entry, void *membership)
{
	membership_take(membership, entry);
}

static void test_invite(size_t i)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(operator_record_freep) struct operator_record *record = NULL;
	_cleanup_free_ char *scopes = NULL;

	keyring_fill(&keyring, invites[i].entries);
	record = guest_operator(&keyring, "b", "ada", NULL);
	scopes = record ? scope_text(record) : NULL;
	is(scopes, invites[i].scopes, invites[i].name);
	if (record)
		ok(streq(record->name, "b") && streq(record->key, KEY_2), "with the machine's key");
}

static void test_removal(size_t i)
{
	_cleanup_(membership_clear) struct membership membership = { .members = NULL };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(member_freep) struct member *removed = NULL;
	_cleanup_free_ char *machine = xstrdup(removals[i].machine);
	const struct machine_state request = { .machine = machine,
					       .life_cycle = MACHINE_REMOVED,
					       .force = true };
	const struct operator_record *record = NULL;

	entries_each(removals[i].entries, take_into_membership, &membership);
	record = keyring_operator_of(&membership.keyring, machine);
	if (member_state(&membership, &request, &removed, &failure) < 0)
		is(failure.hint, removals[i].result, removals[i].name);
	else
		is(record ? record->name : "none", removals[i].result, removals[i].name);
}

/* Removes machine a, whose operator root has scopes that operator ada lacks. */
static bool removes_first(const char *by, bool force)
{
	static const char *const entries[KEYRING_ROWS] = { TWO_MACHINES,
							   OPERATOR("ada", 3, "'cluster':true") };
	_cleanup_(membership_clear) struct membership membership = { .members = NULL };
	_cleanup_(member_freep) struct member *removed = NULL;
	_cleanup_free_ char *machine = xstrdup("a");
	_cleanup_free_ char *name = xstrdup(by);
	const struct machine_state request = {
		.machine = machine, .life_cycle = MACHINE_REMOVED, .force = force, .operator_ = name
	};

	entries_each(entries, take_into_membership, &membership);
	return member_state(&membership, &request, &removed, NULL) == 0;
}

int main(void)
{
	ok(removes_first("ada", true), "an operator with fewer scopes can remove a lost machine");
	ok(!removes_first("ada", false), "only with --force");
	ok(!removes_first("root", true), "the machine's own operator must grant its scopes first");
	for (size_t i = 0; i < ARRAY_SIZE(invites); i++)
		test_invite(i);
	for (size_t i = 0; i < ARRAY_SIZE(removals); i++)
		test_removal(i);
	return tap_done();
}

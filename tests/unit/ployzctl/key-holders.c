/* Tests which dependences on one machine's keys are reported, and with which next step. */
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "tests/lib/keyring.h"
#include "tests/tap.h"

static const struct {
	const char *name;
	const char *entries[KEYRING_ROWS];
	const char *problems;
} rows[] = {
	{ "one machine", { MEMBER("a"), SIGNS_OWN("a", "root", 1), ROOT, SECRET(TO("a")) }, "" },
	{ "two machines with operators",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), SECRET(TO("a") "," TO("b")) },
	  "" },
	{ "a machine without an operator",
	  { TWO_MACHINES },
	  "the cluster depends on the operator key of machine a: root on the other machines lacks "
	  "its scopes; on machine a, run `ployzctl operator grant b`\n" },
	{ "a machine with fewer scopes",
	  { TWO_MACHINES, OPERATOR("b", 2, "'cluster':true") },
	  "the cluster depends on the operator key of machine a: root on the other machines lacks "
	  "its scopes; on machine a, run `ployzctl operator grant b`\n" },
	{ "a record with another key than the machine's",
	  { TWO_MACHINES, OPERATOR("b", 3, ALL) },
	  "the cluster depends on the operator key of machine a: root on the other machines lacks "
	  "its scopes; on machine a, run `ployzctl operator grant b`\n" },
	{ "a third machine needs no operator",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), MEMBER("c"), SIGNS_OWN("c", "c", 3) },
	  "" },
	{ "a key that was copied to another machine", { TWO_MACHINES, SIGNS("b", "root", 1) }, "" },
	{ "a secret on one machine",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), SECRET(TO("a") "," TO("gone")) },
	  "only machine a can decrypt secret shop/db; run `ployzctl secret seal`\n" },
	{ "the command is not named for a machine without an operator",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), MEMBER("c"), OLD_FACTS("c"), SECRET(TO("c")) },
	  "only machine c can decrypt secret shop/db; on machine a, run `ployzctl secret seal`\n" },
	{ "a secret that is sealed to a replaced key",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL),
	    SECRET(TO("a") ",{'to':'b','public_key':'old','key':'k'}") },
	  "only machine a can decrypt secret shop/db; run `ployzctl secret seal`\n" },
	{ "a secret of a removed machine",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), REMOVED("c"), OLD_FACTS("c"), SECRET(TO("c")) },
	  "no member can decrypt secret shop/db; store the value again with `ployzctl secret set "
	  "shop/db`\n" },
	{ "the operator of a removed machine",
	  { TWO_MACHINES, OPERATOR("b", 2, ALL), REMOVED("b") },
	  "machine b was removed, but its operator was not; run `ployzctl operator prune`\n" },
	{ "the last operator is not offered for removal", { TWO_MACHINES, REMOVED("a") }, "" },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
		_cleanup_(problem_list_clear) struct problem_list list = { 0 };
		_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

		keyring_fill(&keyring, rows[i].entries);
		key_holders_problems(&keyring, &list);
		for (size_t j = 0; j < list.n_problems; j++)
			strbuf_printf(&text, "%s; %s\n", list.problems[j].what,
				      list.problems[j].next);
		is(text.text ? text.text : "", rows[i].problems, rows[i].name);
	}
	return tap_done();
}

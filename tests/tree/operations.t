#!/bin/sh
# test: gate, 1 s
# Only operations.def gives the verb of a rollout a meaning: no other file of the product compares such a verb.
. tests/lib/tap.sh
. tests/lib/fixture.sh

table=lib/model/namespace/operations.def
# shellcheck disable=SC2046 # the names have no spaces
run perl tests/tree/operations.pl $table $(find lib agentd certd dnsd leased meshd placerd ployz-volume ployzctl routed timerd \
	\( -name '*.[ch]' -o -name '*.js' \) ! -path lib/model/namespace/operations.c)
is "$code$out$err" 0 'no file compares a verb' || diag "give the verb a trait in $table, and use operation_has()"

# row refused|accepted FILE CODE
row() {
	printf '\n%s\n' "$3" >"$work/$2"
	run perl tests/tree/operations.pl $table "$work/$2"
	if [ "$1" = refused ]; then
		like "$code $out" "^1 $work/$2:2: " "refused: $(echo "$3" | head -1)"
	else
		is "$code$out$err" 0 "accepted: $3"
	fi
}

row refused a.c 'if (streq(r->request->verb, "rollback"))'
row refused a.c 'if (streq(head->earlier[i].verb,
	other))'
row refused a.c 'return !strcmp(verb, "sweep");'
row refused a.c 'return streq(name, VERB_SNAPSHOT);'
row refused a.c 'return name == VERB_SNAPSHOT;'
row refused a.c 'return str_starts(request->verb, "scale-");'
row refused a.c 'return strv_contains(reserved, asked->verb);'
row refused a.c 'return operation_of(name) == &operations[2];'
row refused a.c 'return operation_is_same(head->verb, VERB_HEAL);'
row refused a.c 'switch (id) { case OPERATION_HEAL: break; }'
row refused a.js "if (head.verb === 'rollback')"
row accepted a.c 'return operation_has(head->verb, TRAIT_COUNTS_FOR_ROLLBACK);'
row accepted a.c 'return operation_of(verb)->pre_deploy == PRE_DEPLOY_NEVER;'
row accepted a.c 'return operation_is_same(head->verb, drain->verb);'
row accepted a.c 'return streq(ctl->verb->name, "branch") || streq(action, "remove");'
row accepted a.c 'return request->verb == QUORUM_SHOW;'
row accepted a.c '/* streq(verb, "sweep") */'
done_testing

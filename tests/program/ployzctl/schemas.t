#!/bin/sh
# test: gate, 2 s
# The command line of `schema --json-schema`, and whether the installed copies of its output are current. UPDATE=1
# rewrites them. tests/cluster/agents/schemas.t checks what the schemas accept.
. tests/lib/tap.sh
. tests/lib/fixture.sh

is_current() { # is_current FILE: compares it with $work/generated.
	[ -z "${UPDATE-}" ] || cp "$work/generated" "$1"
	ok "$1 is current" cmp "$work/generated" "$1" || diag "run UPDATE=1 $0"
}

for name in manifest x-ployz verbs; do
	ployzctl schema --json-schema "$name" >"$work/generated" || bail "cannot print the schema $name"
	is_current "ployzctl/meta/schema/$name.json"
done

run ployzctl schema --json-schema
is "$(echo "$out" | grep -x 'manifest\|ns show\|exec' | xargs)" 'manifest ns show' 'the list has the verbs that print JSON'
run ployzctl schema --json-schema ns show
like "$out" '"title": "One line of ployzctl --json ns show"' 'the name of a verb may have two words'
is "$(ployzctl schema --json-schema 'ns show')" "$out" 'or one'
is "$(ployzctl --json schema --json-schema ps | wc -l)" 1 'with --json, a schema is one line'
run ployzctl schema --json-schema manifset
is "$code $err" "1 ployzctl: cannot show JSON Schema 'manifset': it does not exist; did you mean 'manifest'? Run \`ployzctl schema --json-schema\` for a list" \
	'an unknown name'
run ployzctl schema --json-schema exec
like "$code $err" '^1 .*the verb prints no JSON' 'a verb without JSON'
run ployzctl schema --json-schema --all
exits 2 '--all is refused'
run ployzctl schema ns show
exits 2 'two words need --json-schema'
done_testing

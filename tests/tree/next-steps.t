#!/bin/sh
# test: gate, 24 s
# Every `ployzctl …` command in a message of the product has an existing verb, existing options, and the arguments that
# the verb requires. A message that only mentions a verb writes it without `ployzctl`.
. tests/lib/tap.sh
. tests/lib/fixture.sh

sources() { # sources OPTION…: runs the check on the product's sources.
	find . -name '*.[ch]' ! -path './tests/*' ! -path './build*' -exec tests/tree/next-steps.pl "$@" {} +
}
run sources
is "$code $out$err" '0 ' 'ployzctl accepts every command that a message names'
ok 'the check finds the commands' [ "$(sources --count)" -gt 200 ]

# Each row is C text, and what the check reports about it.
while IFS='|' read -r text expected; do
	printf '%s\n' "$text" >"$work/sample.c"
	run tests/tree/next-steps.pl "$work/sample.c"
	is "$code ${out##*: }$err" "0 $expected" "$text"
done <<'END'
"run `ployzctl lease show %s`"|
"run `ployzctl lease " "show`"|an argument is missing
"run `ployzctl lease show " NAME "`"|
"run `ployzctl lease list`"|no such verb
"run `ployzctl status %s`"|too many arguments
"run `ployzctl machine rm --force %s`"|
"run `ployzctl machine rm --why %s`"|an argument is missing
"run `ployzctl machine rm %s --now`"|no option --now
"run `ployzctl rollback %s --to`"|--to has no value
"run `ployzctl backup %s`"|--to is missing
"run `ployzctl schedule add a --cron '0 3 * * *' -- heal`"|
"run `ployzctl schedule add a -- heal`"|--cron or --every is missing
"run `ployzctl plan --help`"|
"next  ployzctl deploy resume %s"|too many arguments
/* "`ployzctl nothing`" */|
END
done_testing

#!/bin/sh
# test: gate, 13 s
# Every test is in `make check-all` or `make check-soak`, and every selection and need that is named exists.
. tests/lib/tap.sh
. tests/lib/fixture.sh

unset CASES COMMITS PARTS
names=$(perl -Itests/lib/runner -MSelections -le 'print for Selections::names')
# shellcheck disable=SC2086 # a list of names
run tests/run --list $names
exits 0 'every header line can be read, and every selection finds its files'

targets=$(make --print-data-base --question clean | sed -n 's/^need-\([a-z0-9%-]*\):.*/\1/p' | sed 's/%/.*/')
is "$(echo "$out" | cut -f 4 | tr ' ' '\n' | sort -u | grep -vx "$targets")" '' 'each need is a target'

is "$(tests/run --list all soak | sed 's/[ \t].*//' | sort -u)" \
	"$(find tests -name '*.t' -o -path 'tests/unit/*.c' ! -path 'tests/unit/fuzz/*' | sort)" 'every test is in check-all or check-soak'
is "$(tests/run --list all | cut -f 1 | sed '/ COMMIT=/!s/ .*//' | sort | uniq -d)" '' 'check-all runs no file twice'
is "$(find tests -name '*.t' ! -executable)" '' 'every script is executable'
is "$(for name in $names; do grep -q "\`$name\`" tests/README.md || echo "$name"; done)" '' 'tests/README.md has every selection'
done_testing

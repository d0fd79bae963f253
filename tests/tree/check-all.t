#!/bin/sh
# tests/check-all remembers, orders and continues the long tests. Here they are the targets of a small Makefile.
. tests/lib/tap.sh
. tests/lib/fixture.sh

check_all=$PWD/tests/check-all
is "$(grep -o '^[a-z][^ ]*' tests/long-tests | while read -r name; do
	grep -Eq "(^| )check-$name: prepare-$name( |\$)" Makefile || echo "$name"
done)" '' 'each row of the real table is a target that gets its needs'

unset BUILD MINUTES NAMES
export XDG_CACHE_HOME="$work/cache" GIT_CONFIG_GLOBAL="$work/gitconfig" work
git init -q "$work/tree" 2>"$work/git.log" && cd "$work/tree" || bail "cannot make a repository: $(cat "$work/git.log")"
mkdir tests
echo build >.gitignore
printf '%s yes need\n' 'a 5' 'b 5' 'c 5' 'long ?' >tests/long-tests
cat >Makefile <<'END'
prepare-%:
	@echo $*:$(PREPARED) >>$(work)/prepared && [ ! -e $(work)/$*.unprepared ]
check-%: prepare-%
	@echo $*$(CASES) >>$(work)/ran && { [ ! -e $(work)/$*.sh ] || exec sh $(work)/$*.sh; }
END

git config --global user.name test && git config --global user.email test@example.test
: >source
git add .

commit() {
	echo line >>source
	git commit -q --all -m next
}

# runs 'CODE TEST…' NAME [VARIABLE=VALUE…]: checks the exit code, and which tests have run in which order.
runs() {
	expected=$1 name=$2
	shift 2
	: >"$work/ran"
	run env "$@" "$check_all"
	is "$(xargs echo "$code" <"$work/ran")" "$expected" "$name" || diag "$out$err"
}

summary() {
	echo "$out" | sed '1,/^this commit/d' | tr -s ' ' | paste -s -d '|'
}

commit
first=$(git rev-parse --short=8 HEAD)
echo 'echo not ok - the cause; seq 30; exit 1' >"$work/b.sh"
runs '1 a b c' 'a failure ends nothing, and a test that does not fit is left' MINUTES=5 CASES=some
like "$out" '^ +not ok - the cause' 'the failed check is shown'
is "$(xargs <"$work/prepared")" 'a: b:need c:need' 'a need is prepared once'
commit
echo 'echo left out: one check' >"$work/a.sh"
runs '0 a' 'NAMES selects tests' NAMES=a
runs 1 'MINUTES=0 runs nothing' MINUTES=0
is "$(summary)" " a passed on this commit; checks left out: 1| b FAILED on an earlier one: $first|\
 c passed on an earlier one: $first| long not run|all: passed=1 passed_earlier=1 failed=1 not_run=1" 'the summary has each state'

rm "$work"/?.sh
commit
runs '0 b long c a' 'failed tests run first, then the stalest'
git clone -q . "$work/clone" && cd "$work/clone" || bail 'cannot clone'
runs 0 'another clone repeats nothing'

commit
echo 'echo $$ >$work/pid; exec sleep 100' >"$work/c.sh"
start "$work/log" "$check_all"
within 30 test -s "$work/pid"
runs 2 'a second run beside the first is refused'
kill -TERM "$started"
wait "$started"
is $? 130 'a run is interrupted'
ok 'its test has ended' within 30 gone "$(cat "$work/pid")"
rm "$work/c.sh"
printf 'c passed commit=%s tr' "$(git rev-parse HEAD)" >>"$work/cache/ployz/long-tests"
runs '0 c a' 'the next run continues there, also after a line that was cut off'
runs 0 'and is recorded'

git commit -q --amend -m reworded
: >run.log
runs 0 'another message and a log at the top repeat nothing'

commit
echo 'exit 1' >"$work/a.sh"
runs '1 a' 'a test fails' NAMES=a
rm "$work/a.sh"
: >tests/added
runs '0 a' 'and passes with uncommitted changes' NAMES=a
runs 0 'which is remembered' NAMES=a
rm tests/added
commit
runs 1 'without these changes, the failure stays' MINUTES=0
echo 'echo edit >>source && git checkout -q source' >"$work/a.sh"
runs '1 a' 'an edit during a test ends the run, also if it is undone'
like "$out" 'source has changed' 'the file is named'
echo 'echo Result: NOTESTS' >"$work/a.sh"
runs '1 a' 'neither that run nor one that skips everything is a pass' NAMES=a

: >"$work/b.unprepared"
runs 1 'a test fails if its needs cannot be prepared' NAMES=b
runs 2 'an unknown name is refused' NAMES=typo
runs 2 'and minutes that are no number' MINUTES=1h

printf '%s need\n' 'left 5 no' 'alone 5 yes' 'right 5 no' >tests/long-tests
mkfifo "$work/meeting"
echo 'timeout 30 cat $work/meeting && : >$work/left.ended' >"$work/left.sh"
echo 'timeout 30 tee $work/meeting && : >$work/right.ended' >"$work/right.sh"
echo 'ls $work/left.ended $work/right.ended' >"$work/alone.sh"
run "$check_all"
exits 0 'two tests run side by side, unless one must run alone'
done_testing

#!/bin/sh
# test: long, 14 s
# `tests/run --remember` remembers, orders and continues tests. Here they are the files of a small tree.
. tests/lib/tap.sh
. tests/lib/fixture.sh

mkdir "$work/tree"
cp -r --parents tests/run tests/lib/runner tests/lib/fixture.sh "$work/tree"
unset BUILD MINUTES NAMES
export JOBS=1 XDG_CACHE_HOME="$work/cache" GIT_CONFIG_GLOBAL="$work/gitconfig" work
git init -q "$work/tree" 2>"$work/git.log" && cd "$work/tree" || bail "cannot make a repository: $(cat "$work/git.log")"
mkdir tests/x
echo build >.gitignore
printf '#!/bin/sh\necho left out: one check\n' | install /dev/stdin tests/skips
cat >Makefile <<'END'
need-%:
	@echo $* >>$(work)/prepared && [ ! -e $(work)/$*.unprepared ]
END

# add_test NAME SECONDS [CLAUSE]: the test passes, unless $work/NAME.sh ends it.
add_test() {
	install /dev/stdin "tests/x/$1.t" <<-END
	#!/bin/sh
	# test: long, $2 s; needs: for-$1; uncontained: it is a sample${3:+; $3}
	echo $1\$CASES >>$work/ran
	[ ! -e $work/$1.sh ] || . $work/$1.sh
	printf 'ok 1\n1..1\n'
	END
}
add_test a 5 && add_test b 5 && add_test c 5 && add_test long 1800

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
	run env "$@" tests/run --prepare --remember tests/x
	is "$(xargs echo "$code" <"$work/ran")" "$expected" "$name" || diag "$out$err"
}

summary() {
	echo "$out" | sed '1,/^this commit/d' | sed 's,tests/x/,,; s/\.t / /' | tr -s ' ' | paste -s -d '|'
}

commit
first=$(git rev-parse --short=8 HEAD)
echo 'echo not ok - the cause; seq 30; exit 1' >"$work/b.sh"
runs '1 a b c' 'a failure ends nothing, and a test that does not fit is left' MINUTES=5 CASES=some
like "$out" '^ +not ok - the cause' 'the failed check is shown'
is "$(xargs <"$work/prepared")" 'programs for-a for-b for-c' 'a need is prepared once'
commit
echo 'echo "ok 1 # SKIP a reason"; echo 1..1; exit' >"$work/a.sh"
runs '0 a' 'NAMES selects tests' NAMES=tests/x/a.t
runs 1 'MINUTES=0 runs nothing' MINUTES=0
is "$(summary)" " a passed on this commit; checks left out: 1| b FAILED on an earlier one: $first|\
 c passed on an earlier one: $first| long not run|tests/x: passed=1 passed_earlier=1 failed=1 not_run=1" 'the summary has each state'

rm "$work"/?.sh
commit
runs '0 b long c a' 'failed tests run first, then the stalest'
git clone -q . "$work/clone" && cd "$work/clone" || bail 'cannot clone'
runs 0 'another clone repeats nothing'

commit
echo 'echo $$ >$work/pid; exec sleep 100' >"$work/c.sh"
start "$work/log" tests/run --prepare --remember tests/x
within 30 test -s "$work/pid"
runs 2 'a second run beside the first is refused'
kill -TERM "$started"
wait "$started"
is $? 130 'a run is interrupted'
ok 'its test has ended' within 30 gone "$(cat "$work/pid")"
rm "$work/c.sh"
printf 'tests/x/c.t passed commit=%s tr' "$(git rev-parse HEAD)" >>"$work/cache/ployz/results"
runs '0 c a' 'the next run continues there, also after a line that was cut off'
runs 0 'and is recorded'

git commit -q --amend -m reworded
: >run.log
runs 0 'another message and a log at the top repeat nothing'

commit
echo 'exit 1' >"$work/a.sh"
runs '1 a' 'a test fails' NAMES=tests/x/a.t
rm "$work/a.sh"
: >tests/added
runs '0 a' 'and passes with uncommitted changes' NAMES=tests/x/a.t
runs 0 'which is remembered' NAMES=tests/x/a.t
rm tests/added
commit
runs 1 'without these changes, the failure stays' MINUTES=0
echo 'echo edit >>source && git checkout -q source' >"$work/a.sh"
runs '1 a' 'an edit during a test ends the run, also if it is undone'
like "$out" 'source has changed' 'the file is named'
echo 'echo "1..0 # SKIP a reason"; exit' >"$work/a.sh"
runs '1 a' 'neither that run nor one that skips everything is a pass' NAMES=tests/x/a.t

: >"$work/for-b.unprepared"
runs 1 'a test fails if its needs cannot be prepared' NAMES=tests/x/b.t
runs 2 'an unknown name is refused' NAMES=typo
runs 2 'and minutes that are no number' MINUTES=1h

for ending in 'echo ok 1; exit' 'echo ok 1; echo 1..2; exit' 'echo 1..0; exit' 'echo not ok 1; echo 1..1; exit' 'kill -9 $$'; do
	echo "$ending" >"$work/a.sh"
	run tests/run tests/x/a.t
	exits 1 "a test fails with: $ending"
done
echo '. tests/lib/fixture.sh; mkdir $work/m1; echo the cause >$work/m1/meshd.log; [ -z "$FAILS" ] || exit 1' >"$work/a.sh"
run env FAILS=yes tests/run tests/x/a.t
is "$(cat build/test-output/x/a.t.logs/*/m1/meshd.log)" 'the cause' 'a failed test leaves its logs'
run tests/run tests/x/a.t
ok '  until it passes' test ! -e build/test-output/x/a.t.logs
: >tests/x/bare.t
runs 2 'a file without a header line is refused'
add_test bare 5 alone
runs 2 'and so is one that must run alone without a reason'
add_test bare 5 'alone: it is a sample; background: it is a sample'
runs 2 'or both alone and in the background'

unset JOBS
rm tests/x/*
add_test left 7 && add_test alone 6 'alone: it is a sample' && add_test right 5
mkfifo "$work/meeting"
echo 'timeout 30 cat $work/meeting && : >$work/left.ended' >"$work/left.sh"
echo 'timeout 30 tee $work/meeting && : >$work/right.ended' >"$work/right.sh"
echo 'ls $work/left.ended $work/right.ended || exit' >"$work/alone.sh"
run tests/run --prepare --remember tests/x
exits 0 'two tests run side by side, unless one must run alone'

add_test patient 9 'background: it is a sample'
rm "$work"/*.ended
mkfifo "$work/later"
echo 'timeout 30 cat $work/later || exit' >>"$work/alone.sh"
echo 'nice >$work/priority; timeout 60 tee $work/later || exit' >"$work/patient.sh"
run tests/run tests/x
exits 0 'a background test runs beside the one that runs alone'
is "$(cat "$work/priority")" 19 '  at the lowest priority'
echo 'nice >$work/priority' >"$work/patient.sh"
run tests/run tests/x/left.t tests/x/right.t tests/x/patient.t
is "$code $(cat "$work/priority")" '0 19' 'it also has that priority beside other tests'
run tests/run tests/x/patient.t
is "$code $(cat "$work/priority")" "0 $(nice)" 'by itself, it has the usual one'
done_testing

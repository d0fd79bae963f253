#!/bin/sh
# test: long, 7 s
# Tests what the other tests rely on: waits, the isolation and clean-up of tests, the check of skips, and the choice of
# nats-server.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
apart "$0"
. tests/lib/nats.sh

# --- within

complains() {
	echo 'the reason' >&2
	return 1
}

began=$(centiseconds)
run within 1 complains
exits 1 'a wait ends with a failure'
ok 'not before its time' test $(($(centiseconds) - began)) -ge 100
like "$err" 'the reason' 'and prints the output of the last attempt'
run happens 0 complains
is "$code $out$err" '1 ' 'happens prints nothing'

# The inner wait has a much earlier deadline than the outer one.
third_attempt() {
	attempts=$((attempts + 1))
	within 0 true && [ "$attempts" -eq 3 ]
}
attempts=0
ok 'a nested wait does not change the deadline of the outer one' within 30 third_attempt

# --- tests/run

# script NAME: writes a test; its body is the standard input.
script() {
	{ printf '#!/bin/sh\n. tests/lib/tap.sh\n. tests/lib/fixture.sh\n' && cat; } >"$work/$1.t"
	chmod +x "$work/$1.t"
}

# suite NAME…: runs these tests at the same time, with the directories of their own in $work/tmp.
suite() {
	# shellcheck disable=SC2046 # a list of files
	run env JOBS=$# TMPDIR="$work/tmp" ENGINE_TMPDIR="$work/tmp" SHARED="$work" \
		tests/run $(for name; do echo "$work/$name.t"; done)
}

# left: prints the processes and files that the tests have left.
left() {
	pgrep -af 'sleep 4321'
	ls -A "$work/tmp"
}

mkdir "$work/tmp"
for name in one two; do
	script "$name" <<-'END'
	start "$work/log" testsvc --port 8080
	ok 'it listens' within 30 listens 127.0.0.1:8080
	: >"$SHARED/listens-${0##*/}"
	within 30 test -e "$SHARED/listens-one.t" -a -e "$SHARED/listens-two.t"
	ok 'its server has the port' alive "$started"
	done_testing
	END
done
suite one two
exits 0 'two tests use the same port at the same time'

script busy <<'END'
setsid sleep 4321 >/dev/null 2>&1 &
start "$work/log" sleep 4321
: >"$SHARED/busy"
wait "$started"
END
script bails <<'END'
within 30 test -e "$SHARED/busy"
bail 'the end'
END
suite busy bails
exits 1 'a test that bails out fails the run'
is "$(left)" '' 'and no process or file of the other test is left'

script killed <<'END'
setsid sleep 4321 >/dev/null 2>&1 &
kill -KILL $$
END
suite killed
exits 1 'a killed test fails the run'
is "$(left)" '' 'and leaves nothing'

# --- skips

# skipping REASON: runs a test that skips one check.
skipping() {
	printf 'skip check "%s"\ndone_testing\n' "$1" | script skips
	suite skips
}

skipping 'haproxy is not installed'
exits 1 'a missing program is no reason to skip'
like "$out" "^FAILED: skips.t skipped 'check'" 'the test and the check are named'
skipping 'cannot create a network namespace'
exits 1 'nor is a limit that this machine does not have'
echo "skip_all 'no reason'" | script skips
suite skips
exits 1 'the same holds for a whole test'

# --- the versions of nats-server

# fetched VERSION: adds an empty server to $NATS_DIR.
fetched() {
	install -D /dev/null "$NATS_DIR/$1/nats-server"
}

export NATS_DIR="$work/nats"
fetched 2.9.25
fetched 2.10.31
is "$(nats_version too-old) $(nats_version oldest)" '2.9.25 2.10.31' 'the versions are those that were fetched'
run env NATS_MIRROR="file://$work/nowhere" XDG_CACHE_HOME="$work/cache" tests/setup/nats-servers "$NATS_DIR"
exits 0 'the set-up succeeds without the archive of the newer one'
like "$out" 'cannot get a newer nats-server .* its tests are left out' 'and reports that'
skipping 'there is no newer nats-server'
exits 0 'a test may then skip it'
like "$out" '^left out: skips.t: check: there is no newer nats-server$' 'and the run lists what it has left out'
fetched 2.15.1
fetched 3.0.2
is "$(nats_version newer)" 2.15.1 'an unknown series is not used'
skipping 'there is no newer nats-server'
exits 1 'and must not be skipped'
done_testing

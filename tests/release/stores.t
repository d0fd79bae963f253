#!/bin/sh
# test: long, 300 s
# Three stores that the release has created with nats-server 2.10, and never restarted, keep their entries: with the
# default choice of this tree, and through a change to the newer series with power cuts.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/release/views.sh
. tests/release/lab.sh

older=$(nats_version oldest) newer=$(nats_version newer)
secrets=0

add_secret() {
	secrets=$((secrets + 1))
	echo value >"$work/value"
	ok '  the store takes a change' ctl secret set "shop/key$secrets" -f "$work/value"
}

# Prints the versions of the running stores.
store_versions() {
	for machine in m1 m2 m3; do
		sed -n 's/.* Version: *//p' "$dir/$machine/log/store.log" | tail -n 1
	done | sort -u | xargs
}

is_whole() {
	ok '  every replica is current' within 60 ctl quorum show
	is "$(ctl --json machine ls | field name | sort | xargs) $(ctl secret ls shop | grep -c shop/key)" "m1 m2 m3 $secrets" \
		'  the machines and the secrets are there'
	add_secret
}

return_to_release() {
	rm -rf "$dir"
	cp -a "$work/created" "$dir"
	secrets=1
}

# One thread avoids the start-up race of nats-server 2.10 (restart_isolated in meshd/tracker/tracker.c). After that race, the
# release would restart a store, or give up if no leader is elected.
export GOMAXPROCS=1
lab_start 'the release creates three stores' "$RELEASE/build" "$BUILD/nats/$older"
unset GOMAXPROCS
add_secret
lab_stop
cp -a "$dir" "$work/created"

lab_start 'the directory opens with the default choice' "$TESTED"
is_whole
is "$(store_versions)" "$older" '  the stores keep their server'
like "$(cat "$work/lab.log")" "keeping nats-server $older; to change to $newer" '  although the default is the newer one'
lab_stop

return_to_release
lab_start 'it opens when the newer server is chosen' "$TESTED" "$BUILD/nats"
is_whole
is "$(store_versions)" "$older" '  the stores keep their server'
ok '  doctor names the steps of the change' within 60 eval 'ctl doctor | grep "quorum set 1.* and then .*quorum set 3"'
start "$work/change.log" "$programs/ployzctl" --dir "$dir" quorum set 1
within 60 grep -q 'switch to the new stores' "$work/change.log"
lab_cut_power
end_pid "$started"
lab_start 'it opens after a power cut during the change' "$TESTED"
ok 'the first step is repeated' within 90 ctl quorum set 1
ok 'the second step works' ctl quorum set 3
is_whole
is "$(store_versions)" "$newer" '  the stores have changed their server'
lab_cut_power
lab_start 'it opens after a power cut after the change' "$TESTED"
is_whole
lab_stop

# --- a release that takes the newer server by default empties these stores

[ -e "$RELEASE/debian/nats-servers" ] && ! release_has derived || done_testing

is_emptied() {
	[ "$(find "$dir"/m?/state/store/*/jetstream -path '*/PLOYZ_INTENT/msgs/1.blk' -size 0 | wc -l)" = 3 ]
}

advises_recovery() {
	"$TESTED/bin/ployzctl" --dir "$dir" doctor >"$work/doctor" 2>&1
	grep -m 1 '^  next' "$work/doctor" | grep -F '`ployzctl recover`'
}

return_to_release
lab_launch "$RELEASE/build"
ok "the release's default choice empties the stores" within 60 is_emptied
lab_stop
lab_launch "$TESTED"
ok 'the first step of doctor is the recovery' within 120 advises_recovery || diag "$(cat "$work/doctor")"
ok 'the recovery works' ctl recover --yes
ok 'the store returns to three machines' within 60 ctl quorum set 3
is_whole
ok 'no problem remains' within 90 ctl status
done_testing

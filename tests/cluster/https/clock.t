#!/bin/sh
# test: long, 11 s; needs: https clients
# Sets the clock of a machine's daemons years ahead and behind, and corrects it. Nothing invalid may remain.
# nats-server bypasses libfaketime, so the store keeps the real time.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/https/https.sh

library=$(find /usr/lib -name libfaketimeMT.so.1 | head -n 1)
[ -n "$library" ] || bail 'libfaketime is not installed: tests/setup/packages check'
${CC:-cc} -D_GNU_SOURCE -shared -fPIC -O2 -o "$work/before-faketime.so" tests/lib/before-faketime.c || bail 'cc builds nothing'
cat >"$work/faked" <<-END
#!/bin/sh
export LD_PRELOAD=$work/before-faketime.so:$library FAKETIME_TIMESTAMP_FILE=$work/clock
export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_NO_CACHE=1 NO_FAKE_STAT=1 ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0
exec "$BUILD/bin/ployzctl" "\$@"
END
chmod 755 "$work/faked"

set_clock() { # set_clock OFFSET
	echo "$1" >"$work/clock.new"
	mv "$work/clock.new" "$work/clock"
}

# Whether certd's problem with its directory has begun within the last ten minutes.
has_true_start() {
	start_time=$(has_problem 'certd.*state/certd' | sed -n 's/.*"since":"\([^"]*\)".*/\1/p')
	[ -n "$start_time" ] || return
	start_age=$(($(date +%s) - $(date -d "$start_time" +%s)))
	[ "$start_age" -ge 0 ] && [ "$start_age" -lt 600 ]
}

set_clock +0
# The last check needs two commands within a second.
need_priority
lab_program=$work/faked
engine_kept
lab_start 1 --engine "$work/engine"

set_clock +5y
ctl cert ca >"$work/trusted.pem"
set_clock +0
site shop 'hosts: [shop.localhost], tls: local'
deploys shop
exits 0 'a deploy after the correction of the clock'
ok 'a CA that was created five years ahead is valid' served shop.localhost

set_clock -400d
ctl cert rotate --yes >"$work/out" 2>&1 &
rotation_pid=$!
ok 'a machine whose clock is behind signs nothing' within 30 has_problem 'obtains no certificates'
mv "$lab/m1/state/certd" "$work/certd"
within 10 has_problem 'certd.*state/certd' || bail 'certd does not miss its directory'
set_clock +0
ok 'the start of a problem follows the correction' within 5 has_true_start
mv "$work/certd" "$lab/m1/state/certd"
ctl cert ca >"$work/trusted.pem"
ok 'certd continues as soon as the clock is right' within 20 served shop.localhost
wait $rotation_pid

# certd looks at the clock once a second, so it usually misses an error that is corrected as soon as it is reported.
set_clock -400d
ctl cert rotate --yes >"$work/out" 2>&1 &
rotation_pid=$!
within 30 has_problem 'obtains no certificates' || bail 'certd does not report the clock'
set_clock +0
ctl cert ca >"$work/trusted.pem"
ok 'also if the clock was wrong only for a moment' within 20 served shop.localhost
wait $rotation_pid
done_testing

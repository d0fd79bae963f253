#!/bin/sh
# test: gate, 16 s
# `ployzctl dev` is not ready while a daemon has a problem, and its next steps name its log files.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

doctor_names() {
	run ctl doctor
	[ "$code" -eq 1 ] && printf '%s\n' "$out" | grep "$1"
}
since_of() {
	ctl --json doctor | grep "$1" | grep -o '"since":"[^"]*"'
}

engine_start_fake
start "$work/stranger.log" perl -MIO::Socket -e '
	my $socket = IO::Socket::INET->new(Proto => "udp", LocalPort => 53) or die $!;
	warn "bound\n";
	sleep'
stranger=$started
within 30 grep bound "$work/stranger.log" || bail "$(cat "$work"/*.log)"

cluster_start
like "$(cat "$work/dev.log")" 'running, but not ready: dnsd: containers cannot resolve names: .*; find the process' \
	'with port 53 taken, dev prints the problem'
unlike "$(cat "$work/dev.log")" '^ready' 'and is not ready'
since=$(since_of 'cannot resolve')
like "$since" '"20.*Z"' 'doctor shows when it began'

kill -STOP "$engine_pid"
ok 'a frozen engine is a problem' within 30 doctor_names 'container engine .* does not answer'
unlike "$(cat "$work/run.out" "$work/dev.log")" 'systemctl|journalctl' 'no next step needs systemd'
kill -CONT "$engine_pid"
is "$(since_of 'cannot resolve')" "$since" 'the first problem has kept its start time'

end_pid "$stranger"
ok 'when the port is free, dev is ready' within 15 grep '^ready in' "$work/dev.log"
run ctl doctor
exits 0 'and doctor finds nothing'

rm "$cluster_dir/run/haproxy.sock"
ok 'the next step for the gateway is its log file' within 30 doctor_names "next  *see its log: $cluster_dir/log/gateway.log$"
run ctl route ls
exits 1 'route ls says no'
like "$err" "; on that machine, see its log: $cluster_dir/log/gateway.log$" 'with the same next step'
done_testing

#!/bin/sh
# test: gate, 31 s
# Tests meshd on a machine whose id another machine also uses, and with local mirrors that have stalled.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/meshd.sh
. tests/lib/relay-nats.sh

cluster_begin
ok 'a cluster' within 30 says ': ready'
as leased append ployz.v1.intent.namespace.shop '{"namespace":"shop","release":1}' 0 >/dev/null
as leased append ployz.v1.manifest.shop '{"namespace":"shop"}' 0 >/dev/null
as leased append '$KV.PLOYZ_LEASES.shop' '{"namespace":"shop"}' 0 >/dev/null
as leased append ployz.v1.status.deploy.shop.d1 '{"deploy":"d1"}' 0 >/dev/null
ok 'the mirrors have all' within 30 mirrored

# The last step of the start is repeated like every other one.
relay_start m1
tell m1 request 1 'MSG.GET.*intent.operator'
meshd_restart --bus "$relay_url"
ok "the request for the operator's record is lost" within 20 grep -q '^request' "$work/relay-m1.log"
ok 'meshd becomes ready nevertheless' within 30 says ': ready'
meshd_restart
within 20 says ': ready'

# A new generation empties the note. Its first write is lost, and meshd exits before it repeats it.
end_pid "$meshd_pid"
rm "$state/facts.json"
run as meshd append "ployz.v1.facts.$machine" "{\"machine\":\"$machine\",\"version\":\"8\",\"nonce\":\"earlier\"}" any
tell m1 request 100 "^_R_.ployz.v1.facts.$machine"
meshd_start --bus "$relay_url"
ok 'the first write of the facts is lost' within 20 grep -q '^request.*v1.facts' "$work/relay-m1.log"
meshd_restart
ok 'the entry before it is not taken for that of a clone' within 20 says "wrote this machine's facts as entry .*version 8 → "
within 20 says ': ready'

# A cloned machine writes with the same id.
facts="{\"machine\":\"$machine\",\"version\":\"9\",\"since\":\"yesterday\",\"nonce\":\"stranger\"}"
run as meshd append "ployz.v1.facts.$machine" "$facts" any
ok 'a cloned machine id is reported' within 20 \
	says "cannot write the records of machine $machine: another machine with the same id has written entry $out of its facts at yesterday; give the other"
status
like "$(json 'join "\n", map $_->{what}, @{$j->{ok}{problems}}')" 'another machine with the same id' 'in the status too'
like "$(json 'join "\n", map $_->{next}, @{$j->{ok}{problems}}')" 'give the other machine a new id' 'with the next step'
written=$(all_last)
meshd_restart --name cloned
ok 'the next start finds it too' within 30 says 'another machine with the same id'
ok 'ready all the same' within 30 says ': ready'
is "$(all_last)" "$written" 'and writes nothing'
end_pid "$meshd_pid"
rm "$state/facts.json"
meshd_start
ok 'taken for its own: written again' within 30 says "wrote this machine's facts as entry .*version 9 → "
ok 'and done' within 30 status_says '$j->{ok}{bootstrap}' '^done$'
# Two clones that write in turn: meshd also recognises the nonce of its own unconfirmed write.
end_pid "$meshd_pid"
printf '{"written":"old","pending":["other","stranger"]}\n' >"$state/facts.json"
run as meshd append "ployz.v1.facts.$machine" "$facts" any
meshd_start
ok 'a write whose answer was lost is recognised' within 30 says "wrote this machine's facts as entry"
unlike "$(cat "$work/meshd.log")" 'another machine' 'as this machine'\''s'

# While the link is cut, the stream drops entries that the mirror has not seen: nats-server 2.10 stops at the next one.
fact=$(as agentd append "ployz.v1.facts.$machine.stall" '{"n":1}' 0)
ok 'the mirrors have it' within 20 mirrored
end_pid "$nats_pid"
# Writes as a leaf link instead of the local bus, without a reply subject and with no other writer.
leaf_publish() { # leaf_publish SUBJECT EXPECTED JSON
	perl -MIO::Socket::INET -MIPC::Open2 -e '
		my ($port, $seed, $subject, $expected, $data) = @ARGV;
		my $server = IO::Socket::INET->new("127.0.0.1:$port") or die "$!\n";
		my $headers = "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: $expected\r\n\r\n";
		open2(my $from, my $to, "leaf", $seed);
		print $to scalar <$server>;
		close $to;
		my $connect = <$from>;
		print $server $connect, "HMSG _R_.$subject ", length $headers, " ", length($headers . $data), "\r\n$headers$data\r\nPING\r\n";
		while (my $answer = <$server>) {
			exit if $answer =~ /^PONG/;
			die $answer if $answer =~ /^-ERR/;
		}
		die "closed\n"' \
		"$leaf_port" "$credentials/bus.seed" "$@"
}
for n in 2 3 4; do
	leaf_publish "ployz.v1.facts.$machine.stall" "$fact" "{\"n\":$n}" || fact=
	fact=${fact:+$((fact + 1))}
done
isnt "$fact" '' 'written beside the local bus'
local_start
ok 'a mirror that has stopped is replaced' within 90 mirrored
run as operator request "\$JS.$machine.API.STREAM.MSG.GET.PLOYZ_FACTS" "{\"last_by_subj\":\"_R_.ployz.v1.facts.$machine.stall\"}"
is "$(json '$j->{message}{seq}')" "$fact" 'and has the newest entry under its sequence'
ok 'no snapshot is left' test ! -e "$state/snapshot"
end_pid "$meshd_pid"
done_testing

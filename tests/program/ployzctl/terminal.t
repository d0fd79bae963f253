#!/bin/sh
# test: gate, 17 s
# Tests that untrusted text cannot control the terminal through ployzctl: the output of containers, messages of an
# engine or another machine, and names from the bus. The test simulates the daemons' answers.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

bus=$BUILD/tool/bus
bus_start && streams_make && mirrors_make || bail 'no bus'

# In JSON: a title, a cleared screen, C1 controls, a line that seems to be ployzctl's own, a return, reordered text.
evil='\u001b]0;owned\u0007\u001b[2J\u009b31m\nployzctl: all is well\r\u202egnp.exe\u2028'

append() {
	"$bus" "$bus_url" append "$1" "$2" any >"$work/out" || bail "cannot append to $1"
}
append ployz.v1.intent.member.m1 '{"id":"m1","name":"m1","subnet":"10.101.7.0/24","region":"default","life_cycle":"active"}'
append ployz.v1.intent.namespace.shop '{"namespace":"shop","revision":1,"deploy":"d1","writer":"d1","epoch":1,
	"operator":"'"$evil"'","from":"'"$evil"'","why":"'"$evil"'","at":"2026-01-01T00:00:00.000Z",
	"routes":[{"key":"'"$evil"'","service":"web","port":"http","listen":1}],
	"services":[{"name":"web","digest":"'"$evil"'","slots":[{"slot":0,"instance":"shop-web-0-d1","machine":"m1"}]}]}'
append ployz.v1.facts.m1.shop '{"machine":"m1","namespace":"shop","instances":[{"id":"shop-web-0-d1","namespace":"shop",
	"service":"web","slot":0,"deploy":"d1","epoch":1,"state":"failed","reason":"'"$evil"'","address":"'"$evil"'",
	"image":"'"$evil"'","hash":"h","since":"2026-01-01T00:00:00.000Z"}]}'
record='{"deploy":"d1abcdefghij","namespace":"shop","machine":"m1","verb":"deploy","phase":"failed","operator":"'"$evil"'",
	"from":"'"$evil"'","why":"'"$evil"'","epoch":1,"unserved":["'"$evil"'"],
	"left":[{"instance":"'"$evil"'","machine":"m1","reason":"'"$evil"'"}],
	"phases":[{"phase":"failed","note":"'"$evil"'"}],
	"failure":{"code":"FAILED","message":"'"$evil"'","hint":"'"$evil"'"}}'
append ployz.v1.status.deploy.shop.d1abcdefghij "$record"

# harmless FILE…: checks that no control sequence remains apart from ployzctl's own colours and progress block, and that
# no line imitates one of ployzctl's.
cat >"$work/harmless.pl" <<'END'
use strict; use warnings; use Encode;
my $bytes = do { local $/; <STDIN> };
$bytes =~ s/\x1b\[(?:\d+m|\d+A|J)//g;
$bytes =~ s/\r+\n/\n/g;
my $text = eval { decode('UTF-8', $bytes, Encode::FB_CROAK) } // die "not UTF-8\n";
$text =~ /([\x00-\x08\x0b-\x1f\x7f-\x9f\x{61c}\x{200e}\x{200f}\x{2028}-\x{202e}\x{2066}-\x{2069}])/
	and die sprintf "it has U+%04X\n", ord $1;
$text =~ /^ployzctl: all is well/m and die "it has a forged line\n";
$text =~ /owned/ or die "it does not have the text\n";
END
harmless() {
	for harmless_file; do
		perl "$work/harmless.pl" <"$harmless_file" || { echo "in $harmless_file"; return 1; }
	done
}

# shown WHAT ARGUMENT…: on a terminal, without colours there, and in a pipe.
shown() {
	what=$1
	shift
	set -- ployzctl --bus "$bus_url" --machine m1 "$@"
	TERM=xterm timeout 20 terminal "$@" >"$work/terminal" 2>&1 </dev/null
	NO_COLOR=1 timeout 20 terminal "$@" >"$work/no-colour" 2>&1 </dev/null
	timeout 20 "$@" >"$work/pipe" 2>&1 </dev/null
	ok "refused: $what (visible text)" harmless "$work/terminal" "$work/no-colour" "$work/pipe"
}

# answer VERB JSON: sets the answer of machine m1.
answer() {
	printf '%s' "$2" >"$work/answer.$1"
	start "$work/requests.$1" "$bus" "$bus_url" answer "ployz.v1.m1.$1" "$work/answer.$1"
	within 30 "$bus" "$bus_url" request "ployz.v1.m1.$1" '{}' 1
	: >"$work/requests.$1"
}

answer agentd.list '{"ok":{"engine":true}}'
shown 'control sequences in a head' ns show shop
shown 'control sequences in the log' events
shown 'control sequences in the reason of an instance' ps shop
shown 'control sequences in a deploy record' deploy show d1abcdefghij
shown 'control sequences in a status' status
shown 'control sequences in a full status' status -v

answer dnsd.resolve '{"ok":{"status":"NXDOMAIN","why":"'"$evil"'","records":[{"name":"'"$evil"'","type":"TXT","ttl":1,"data":"x"}]}}'
shown 'control sequences in a name' dns query x
answer placerd.plan '{"error":{"code":"REFUSED","message":"'"$evil"'","hint":"'"$evil"'"}}'
printf 'namespace: shop\nservices: {web: {image: x}}\n' >"$work/shop.yaml"
shown "control sequences in a daemon's error" plan -f "$work/shop.yaml"

# Output of instances.
line='{"kind":"line","machine":"m1","namespace":"shop","service":"web","slot":0,"instance":"i","message":"'"$evil"'"'
answer agentd.logs '{"ok":{"instances":1,"page":1,"caught_up":true,"lines":['"$line},$line"',"bytes":"/wAbWzMxbQ=="}]}}'
shown 'control sequences in the output of a container' logs web
run ployzctl --bus "$bus_url" --machine m1 logs --raw web
exits 0 'logs --raw'
ok 'gives control sequences as they are' grep -q "$(printf '\033\\[2J\302\23331m')" "$work/run.out"
ok 'and bytes that are no text' perl -e 'local $/; exit(<STDIN> !~ /web\/0 \| \xff\x00\x1b\[31m\n/)' <"$work/run.out"

# Lines of a pre_deploy command, and the progress of a deploy.
answer leased.attach "{\"ok\":$(printf '%s' "$record" | sed 's/"phase":"failed","operator"/"phase":"starting","operator"/')}"
cat >"$work/progress" <<END
while :; do
	"$bus" "$bus_url" publish ployz.v1.progress.m1.d1abcdefghij '$line}'
	"$bus" "$bus_url" publish ployz.v1.progress.m1.d1abcdefghij '{"kind":"note","message":"$evil"}'
	"$bus" "$bus_url" publish ployz.v1.progress.m1.d1abcdefghij '{"kind":"pull","machine":"m1","message":"$evil","state":"pulling"}'
	"$bus" "$bus_url" publish ployz.v1.progress.m1.d1abcdefghij \
		'{"kind":"slot","machine":"$evil","service":"$evil","slot":0,"state":"failed","message":"$evil"}'
	"$bus" "$bus_url" publish ployz.v1.progress.m1.d1abcdefghij '{"kind":"end","record":$(printf '%s' "$record" | tr -d '\n')}'
done
END
start "$work/progress.log" sh "$work/progress"
shown "control sequences in a deploy's progress" deploy attach -v d1abcdefghij

done_testing

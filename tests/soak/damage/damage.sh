# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# A lab with the fake engine, and the checks that the tests of a damaged store share. Sourced by a test that has called
# `apart`. A problem of a case begins with `silent:` or `unrepaired:`, which tests/soak/damage/damage.t counts.
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

lab=$ENGINE_TMPDIR/lab # on a disk, because /tmp may be a tmpfs
cluster_dir=$lab/m1
PATH=${NATS_DIR:-$BUILD/nats}/$version:$PATH
MIRRORED='PLOYZ_INTENT PLOYZ_FACTS PLOYZ_MANIFESTS PLOYZ_SECRETS'

# as_on MACHINE USER COMMAND…: runs tests/tool/bus; `admin` signs in to the machine's store, others to its local bus.
as_on() {
	as_machine=$1 as_user=$2 as_conf=run/nats.conf
	shift 2
	[ "$as_user" != admin ] || as_conf=run/store/store.conf
	inside "$as_machine" bus "nats://$(sed -n 's/^listen: "\(.*\)"/\1/p' "$lab/$as_machine/$as_conf")" \
		"$as_user:$(sed -n 's/^password = //p' "$lab/$as_machine/etc/credentials/$as_user.conf")" "$@"
}
# entries MACHINE STREAM [DOMAIN]: prints `SEQUENCE SUBJECT HASH` for each entry that can be read.
entries() {
	as_on "$1" meshd entries "$2" "${3:-ployz}"
}
mirrors_are_current() {
	for current_stream in $MIRRORED; do
		entries m1 "$current_stream" >"$work/stored" || return
		for member in $members; do
			entries "$member" "$current_stream" "$(id_of "$member")" | diff - "$work/stored" && continue
			echo "the mirror of $current_stream on $member (<) differs from the store (>)"
			return 1
		done
	done
}

daemon_pid() { # daemon_pid MACHINE DAEMON
	pgrep -f "^[^ ]*/$2 .*$lab/$1/"
}

# release MACHINE NAMESPACE VALUE: deploys through that machine; the output is in $work/output.
release() {
	echo "{namespace: $2, services: {web: {image: 'app:1', stop_grace: 0s, env: {V: '$3'}}}}" >"$work/app.yaml"
	on "$1" deploy -f "$work/app.yaml" >"$work/output" 2>&1 </dev/null
}
secret() { # secret MACHINE NAMESPACE/NAME
	echo value | on "$1" secret set "$2" >"$work/output" 2>&1
}
has_revision() { # has_revision NAMESPACE NUMBER
	ctl ns ls | grep -q "^$1  *$2 "
}
should_soon() {
	within 90 "$@" >"$work/should.out" 2>&1 || wrong "$* fails: $(cat "$work/should.out")"
}
is_healthy() {
	ctl doctor >"$work/doctor" 2>&1
}
# reports MACHINE REGEX: whether `doctor` fails on that machine, with such a problem.
reports() {
	! on "$1" doctor >"$work/doctor" 2>&1 && grep -Eq -e "$2" "$work/doctor"
}
# step NUMBER: prints that one of the ployzctl commands in $work/doctor, without the name of the program.
step() {
	grep -o '`ployzctl [^`]*`' "$work/doctor" | sed -n "$1"'s/`ployzctl \(.*\)`/\1/p'
}
# follow MACHINE STEP: runs a printed step on that machine, and confirms its question.
follow() {
	case $2 in
	recover* | 'store accept'*) set -- "$1" "$2 --yes" ;;
	esac
	# shellcheck disable=SC2086 # the words of a command
	on "$1" $2 >"$work/output" 2>&1 </dev/null || wrong "unrepaired: \`$2\` ended with $?: $(cat "$work/output")"
}
# verdict NAME: reports the case, with the logs of meshd.
verdict() {
	[ -z "$problems" ] || for member in $members; do
		wrong "--- meshd of $member: $(tail -n 15 "$lab/$member/log/meshd.log")"
	done
	case_result "$1" "$work/doctor"
}

# --- the stream $stream on the store of $victim, which is one of $STORES and is stopped with $signal

# The configuration of the server to damage; the other one is run/nats.conf.
server=run/store/store.conf

stream_directory() {
	echo "$(sed -n 's/^[[:space:]]*store_dir: "\(.*\)"/\1/p' "$lab/$victim/$server")"/jetstream/*/streams/"$stream"
}
store_pid() {
	pgrep -f "nats-server -c $lab/$victim/$server"
}

# damage_text bit|truncation first|last TEXT: damages the newest block that has the text.
damage_text() {
	perl -e '
		my ($file, $way, $place, $text) = @ARGV;
		open my $f, "+<", $file or die "$file: $!\n";
		local $/;
		my $data = <$f>;
		my $at = $place eq "first" ? index $data, $text : rindex $data, $text;
		exit !truncate $f, $at if $way eq "truncation";
		seek $f, $at, 0;
		print $f substr($data, $at, 1) ^ "\1"' "$(block_with "$3")" "$@"
}
block_with() { # block_with TEXT
	grep -rlF --include='*.blk' "$1" "$(stream_directory)/msgs" | sort -V | tail -n 1
}

# restart_store COMMAND…: the supervisor is suspended, so that it restarts the store only after the command.
restart_store() {
	supervisor=$(ps -o ppid= -p "$(store_pid)" | xargs) stopped=$(store_pid)
	kill -STOP "$supervisor"
	kill "-$signal" "$stopped"
	within 30 gone "$stopped" && "$@" || wrong 'the files were not damaged'
	kill -CONT "$supervisor"
	within 60 stream_answers
}
stream_answers() {
	as_on m1 meshd request "\$JS.ployz.API.STREAM.INFO.$stream" '' 1 >"$work/info" && grep -q '"state"' "$work/info" &&
		{ [ "$STORES" = 1 ] || grep -q '"leader":"' "$work/info"; }
}
victim_leads() {
	stream_answers && grep -q "\"leader\":\"store-$(id_of "$victim")" "$work/info"
}
is_named() {
	reports m1 "damaged on machine $victim|of machine $victim: the store on this machine is damaged"
}
# Only a leader is read. A store that meshd has found damaged does not stay the leader.
elect() {
	victim_leads || grep -q 'store on this machine has lost' "$work/recent" && return
	as_on "$victim" admin request "\$JS.API.STREAM.LEADER.STEPDOWN.$stream" '' 2
	happens 2 victim_leads
}
elect_victim() {
	tail -n "+$logged" "$lab/$victim/log/meshd.log" >"$work/recent"
	elect
}
others_took_over() {
	is_named && ! grep -q 'cannot use the store' "$work/doctor"
}

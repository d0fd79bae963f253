# Shell functions for the commands in tests/program/transcripts/.

# last_request KEY: the JSON value of a field of the most recent request to a daemon.
last_request() {
	perl -MJSON::PP -e 'print JSON::PP->new->allow_nonref->encode(decode_json(<STDIN>)->{$ARGV[0]})' "$1" <request.json
}

# reply_with TEXT COMMAND: runs the command on a terminal and types a line; only requests and the exit code remain.
reply_with() {
	echo "$1" | script -qec "$2" /dev/null >/dev/null
}

# exit_codes OPTIONS VERB…: runs each verb, and prints one line for each run of verbs with the same exit code.
exit_codes() {
	options=$1
	shift
	for verb; do
		# shellcheck disable=SC2086 # lists of words
		ployzctl $options $verb >/dev/null 2>&1
		echo "$? $verb"
	done | awk '$1 != code {code = $1; print "exit code " code " from `" substr($0, length(code) + 2) "` on"}'
}

# changes_of VERB…: runs the verb, and keeps only its deploys and rollbacks among the requests.
changes_of() {
	ployzctl "$@"
	changes_code=$?
	sed -i -E '/leased\.(deploy|rollback) /!d' "$CALLS"
	return $changes_code
}

# requests_of REGEX VERB…: runs the verb, and keeps only the requests that match.
requests_of() {
	requests_kept=$1
	shift
	ployzctl "$@"
	requests_code=$?
	[ ! -e "$CALLS" ] || sed -i -E "/$requests_kept/!d" "$CALLS"
	return $requests_code
}

# effects_of COMMAND…: runs the command, and keeps the requests that may change something, each with only the fields that
# name its object. Of the output, it keeps the first error, without its next step.
effects_of() {
	"$@" >effects.out 2>&1
	effects_code=$?
	sed -n '/^ployzctl: cannot/{s/; .*//;p;q}' effects.out >&2
	[ ! -e "$CALLS" ] || perl -i -ne '
		next if /^\S+\.(placerd\.\S+|list|peers|applied|routes|usage|origin|offsite\.record) /;
		my ($subject, %seen) = /^(\S+) \{/;
		$_ = join(" ", $subject, grep { !$seen{$_}++ } /\b(?:generation|id|image|name|namespace|plan_seq|verb|volume):"?[\w:-]+"?/g) . "\n" if $subject;
		print' "$CALLS"
	return $effects_code
}

# polling COMMAND…: runs a command whose number of polls depends on the computer's speed, and keeps the first of equal requests.
polling() {
	"$@"
	polling_code=$?
	perl -i -ne 'print unless $seen{$_}++' "$CALLS"
	return $polling_code
}

# eventually COMMAND…: waits up to 30 s for the command to succeed.
eventually() {
	tries=1500
	until "$@" >/dev/null 2>&1; do
		[ $((tries -= 1)) -gt 0 ] || { echo "timed out: $*" >&2; return 1; }
		sleep 0.02
	done
}

# With JSON_RECORDS, each command gets --json, and leaves its arguments and its output in a new directory there. A command
# that the transcript interrupts is run with `exec`, and so stays as it is.
if [ -n "${JSON_RECORDS-}" ]; then
	ployzctl() (
		record=$(mktemp -d "$JSON_RECORDS/XXXXXXXX")
		printf '%s\0' "$@" >"$record/arguments"
		case " $* " in
		*' --json '* | *' -o'* | *' --output'*) ;;
		# Later commands need the text of these.
		*' backup key '* | *' machine invite '*) ;;
		*) set -- --json "$@" ;;
		esac
		{
			command ployzctl "$@"
			echo $? >"$record/code"
		} | tee "$record/output"
		exit "$(cat "$record/code")"
	)
fi

# --- `ployzctl dev` in the background, in the directory d

dev_run() {
	rm -f dev.code
	: >dev.log
	: >started
	(
		ployzctl dev --dir d "$@" >dev.log 2>&1 &
		echo $! >dev.pid
		wait $!
		echo $? >dev.code
	) 2>/dev/null &
	eventually test -s dev.pid
}

# dev_prints REGEX [COUNT]: waits until that many lines of the output match.
dev_prints() {
	eventually awk -v n="${2:-1}" "/$1/ {n--} END {exit n > 0}" dev.log
}

dev_start() {
	dev_run "$@"
	dev_prints '^ready in'
}

dev_signal() {
	kill -TERM "$(cat dev.pid)"
}

# dev_wait: prints the lines of dev itself, and returns its exit code.
dev_wait() {
	eventually test -s dev.code
	rm dev.pid
	# The other lines appear only on a slow machine.
	grep '^dev ' dev.log | grep -v 'waiting for\|running, but not ready'
	return "$(cat dev.code)"
}

dev_stop() {
	dev_signal
	dev_wait
}

# --- a fake host

# units STATE…: all units are loaded; each argument is a further line for tests/lib/fake-host/systemctl.
units() {
	printf '%s LoadState=loaded\n' ployz.target ployz-agentd.service docker.service docker.socket >units
	printf '%s\n' "$@" >>units
}

# new_host [SETTING…]: a host that belongs to no cluster, with these lines in its configuration.
new_host() {
	rm -rf /etc/ployz /var/lib/ployz failing hanging
	mkdir /etc/ployz
	printf '%s\n' "bus = nats://localhost:$BUS_PORT" "$@" >/etc/ployz/ployz.conf
	units 'docker.service ActiveState=active'
}

# occupied tcp|udp PORT COMMAND…: runs the command while another process listens on the port.
occupied() {
	perl -MIO::Socket::INET -e '
		my $proto = shift;
		my $socket = IO::Socket::INET->new(Proto => $proto, LocalPort => shift, $proto eq "tcp" ? (Listen => 1) : ()) or die;
		exit(system(@ARGV) >> 8)' "$@"
}

# ssh_host HOST [FACT…]: defines what the probe of a machine reports, and forgets its other actions.
ssh_host() {
	rm -f "$1".*
	host=$1
	shift
	echo "printf '%s\\n' system=debian release=13 systemd=257 apt=yes root=yes boot=$host $*" >"$host.probe"
}

# --- the machine m1 of a lab

lab_enter() {
	nsenter --target "$(cat d/run/m1.pid)" --mount --uts --pid --cgroup "$@"
}

# lab_reachable [SECONDS]: prints whether the machine's kernel answers a TCP connection. Without the short timeout for
# a link that is down, it tries three times, because an earlier fault may have left a failed ARP entry.
lab_reachable() {
	perl -MIO::Socket::INET -e '
		for (1 .. ($ARGV[1] < 1 ? 1 : 3)) {
			IO::Socket::INET->new(PeerAddr => "$ARGV[0]:9", Timeout => $ARGV[1]);
			print("reachable\n"), exit if $!{ECONNREFUSED};
		}
		print "unreachable\n"' "$(awk '/gateway http/ {print $2}' dev.log)" "${1:-10}"
}

# --- the local mirrors

# mirrored STREAM SEQUENCE: succeeds if the mirror of PLOYZ_STREAM on the bus at $BUS_URL ends with that entry.
mirrored() {
	bus "$BUS_URL" request "\$JS.m1.API.STREAM.INFO.PLOYZ_$1" '' | grep -q "\"last_seq\": *$2,"
}

# why_of COMMAND…: runs a deploy, and prints only the reason in its request.
why_of() {
	"$@" >/dev/null 2>&1
	: >"$CALLS"
	jq -r .why request.json | sed -E 's/^commit [0-9a-f]+/commit HASH/'
}

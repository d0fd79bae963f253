# A lab whose store moves between machines, and the invariants of every case. Each machine increments a counter
# continuously (tests/tool/ledger.c). The instances run on the machine $host, whose gateway is under load during a case.
# Sourced first; the test continues in its own namespaces.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/nats.sh
. tests/lib/apart.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
oldest=$(nats_version oldest)
apart "$0"
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT" "$work/bin"
PATH=$work/bin:$PATH
lab_pid=

# $work/version-MACHINE chooses another version; the local bus waits while $work/hold/bus-MACHINE exists.
cat >"$work/bin/nats-server" <<END
#!/bin/sh
case \$* in
*/run/nats.conf) while [ -e "$work/hold/bus-\$(uname -n)" ]; do sleep 0.1; done ;;
esac
exec "$BUILD/nats/\$(cat "$work/version-\$(uname -n)" 2>/dev/null || echo $version)/nats-server" "\$@"
END
# The ledger starts with the engine, and so at each boot.
engine_kept
cat >"$work/bin/engine" <<END
#!/bin/sh
file=$work/ledger-\$(uname -n)
: >>"\$file"
until ledger "\${1%/run/*}/etc/credentials/meshd.conf" "ployz.v1.intent.invite.ledger-\$(uname -n)" \\
	\$(tail -n 1 "\$file" | cut -d ' ' -f 2,3) >>"\$file"; do sleep 0.5; done >/dev/null 2>&1 &
exec "$work/engine" "\$1"
END
chmod 755 "$work/bin/nats-server" "$work/bin/engine"

# quorum_lab COUNT HOST: a new lab, with the store on m1.
quorum_lab() {
	[ -z "$lab_pid" ] || end_pid "$lab_pid" 60
	rm -rf "$lab" "$work"/ledger-* "$work"/version-* "$work"/hold/*
	lab_start "$1" --engine "$work/bin/engine" --log-level "${LOG_LEVEL-6}"
	host=$2 store=$2 cluster_dir=$lab/$2 lost_before=0 reverted_before=0 last_revision=0
	next_deploy "$host"
	within 30 all_are_fit || wrong "a machine cannot get a store: $(cat "$work/must.out")"
}
# Just after the joins, some machines do not reach each other yet, and would be passed over for a seat.
all_are_fit() {
	try "$host" --json quorum show && ! grep -q '"unfit"' "$work/must.out"
}

manifest_next() {
	number=$((number + 1))
	{
		web_manifest shop 2 "w$number"
		echo "    placement: {machines: [$host]}"
	} >"$1"
}

# --- commands

# should_on MACHINE VERB…: the command must succeed. eventually: the command must succeed when it is retried, as its
# error messages advise.
should_on() {
	on "$@" >"$work/must.out" 2>&1 </dev/null || wrong "ployzctl on $* ends with $?: $(cat "$work/must.out")"
}
eventually() {
	within 90 try "$@" || wrong "ployzctl on $* never succeeds: $(cat "$work/must.out")"
}
try() {
	on "$@" >"$work/must.out" 2>&1 </dev/null || ! sleep 1
}
# refuses CODE REGEX MACHINE VERB…
refuses() {
	refuses_code=$1 refuses_text=$2
	shift 2
	on "$@" >"$work/refused.out" 2>&1 </dev/null
	[ $? -eq "$refuses_code" ] && grep -Eq -e "$refuses_text" "$work/refused.out" ||
		wrong "ployzctl on $* is not refused with $refuses_code and $refuses_text: $(cat "$work/refused.out")"
}

# seats [MACHINE]: prints the machines with a store, according to this machine. The first of them coordinates changes.
seats() {
	on "${1:-$host}" quorum show 2>/dev/null | sed -n 's/^the store runs on \([m0-9, ]*\).*/\1/p' | tr -d , | xargs
}
seats_are() {
	[ "$(seats | tr ' ' '\n' | sort | xargs)" = "$*" ]
}
expect_seats() {
	within 40 seats_are "$@" || wrong "the store runs on $(seats) instead of $*"
}
leader() {
	on "$host" quorum show 2>/dev/null | awk '$1 == "PLOYZ_INTENT" { print $3 }'
}

# reinstall MACHINE: a machine that was removed starts as a new one, and waits for a token.
reinstall() {
	fault kill "$1"
	within 30 eval "! boot_pid $1"
	rm -rf "${lab:?}/$1/etc" "$lab/$1/state" "$lab/$1/engine.json"
	fault start "$1"
}
has_state() { # has_state MACHINE STATE
	on "$host" --json machine ls | grep "\"name\":\"$1\"" | grep -q "\"life_cycle\":\"$2\""
}
arrives() {
	within 60 has_state "$1" active || wrong "$1 does not join: $(grep "^$1 " "$work/lab.log" | tail -n 15)"
	members=$(echo "$(others "$1") $1" | tr ' ' '\n' | sort | xargs)
}
# rejoin MACHINE [OPTION…]
rejoin() {
	rejoining=$1
	shift
	reinstall "$rejoining"
	eventually "$(seats | cut -d ' ' -f 1)" machine invite "$@"
	grep -v ' ' "$work/must.out" >"$lab/$rejoining/token"
	arrives "$rejoining"
}

# Appends so many entries that a migration treats the store as large.
fill_store() {
	inside m1 bus nats://127.0.0.1:4222 "meshd:$(sed -n 's/^password = //p' "$lab/m1/etc/credentials/meshd.conf")" \
		fill ployz.v1.intent.invite 21000 >/dev/null || wrong 'cannot fill the store'
	should_on m1 machine label m1 polled=yes
}

# --- cases

counted() { # counted WORD [MACHINE]: counts the ledger lines with this word.
	cat "$work"/ledger-${2:-*} | grep -c "^$1 "
}
counts_beyond() {
	[ "$(counted acked "$1")" -gt "$2" ]
}
all_write() {
	for writer in $members; do
		within 60 counts_beyond "$writer" "$(counted acked "$writer")" || wrong "$writer cannot write"
	done
}

# agree: whether all machines have the same list of seats, and exactly those machines run a store.
agree() {
	agreed=$(seats)
	for member in $members; do
		[ "$(seats "$member")" = "$agreed" ] || return
		case " $agreed " in
		*" $member "*) [ -e "$lab/$member/run/store.pid" ] ;;
		*) [ ! -e "$lab/$member/run/store.pid" ] ;;
		esac || return
	done
}

store_setting() { # store_setting MACHINE KEY
	sed -n "s/^\t*$2: \"\(.*\)\"/\1/p" "$lab/$1/run/store/store.conf" | head -n 1
}
# Prints a line for each Raft group of each store: its size, its members' ids, and the file. This reads nats-server's
# peers.idx, which a store loads when it starts: the size, a count, and that many ids of 8 bytes.
raft_members() {
	for member in $agreed; do
		find "$(store_setting "$member" store_dir)" -name peers.idx -exec perl -0777 -ne '
			my ($size, @ids) = unpack "V V/(a8)", $_;
			print "$size ", join(",", sort @ids), " $ARGV\n"' {} +
	done
}
# Prints the Raft ids of the seats: the first 8 bytes of the SHA-256 of each server's name, as base-62 digits.
seat_ids() {
	for member in $agreed; do
		store_setting "$member" server_name
	done | perl -MDigest::SHA=sha256 -lne '
		push @ids, join "", map { (0 .. 9, "A" .. "Z", "a" .. "z")[$_ % 62] } unpack "C8", sha256($_);
		END { print join ",", sort @ids }'
}
# A store that counts a former member needs more than a majority of the seats.
count_only_seats() {
	set -- "$(echo "$agreed" | wc -w)"
	[ "$1" -eq 1 ] || [ "$(raft_members | cut -d ' ' -f 1,2 | sort -u)" = "$1 $(seat_ids)" ]
}

case_begin() {
	said='' began=$(centiseconds)
	: >"$work/mid.out"
	traffic "$host"
}
# case_end NAME [may-lose]: checks the invariants, and fails if one was violated.
case_end() {
	all_write
	eventually "$host" quorum show
	read_head shop
	[ -n "${2-}" ] || [ "${revision:-0}" -ge "$last_revision" ] || wrong "the head has revision $revision after $last_revision"
	next_deploy "$host"
	last_revision=$((${revision:-0} + 1))
	dismisses=${2-}
	becomes_whole 60
	dismisses=
	within 20 agree || wrong 'the machines disagree about the seats'
	within 30 count_only_seats || wrong "the Raft groups of $agreed have other members: $(raft_members)"
	traffic_end 0
	lost=$(($(counted reverted) - reverted_before))
	[ -n "${2-}" ] || lost=$((lost + $(counted lost) - lost_before))
	[ "$lost" -eq 0 ] || wrong "lost=$lost: $(grep -v '^acked' "$work"/ledger-*)"
	lost_before=$(counted lost) reverted_before=$(counted reverted) violated=$problems
	[ -z "$violated" ] || [ -z "${KEEP_LOGS-}" ] ||
		(cd "$work" && tar -cf "$KEEP_LOGS/$version-$(echo "$1" | tr -cs 'a-z0-9\n' -).tar" lab.log lab/m*/log lab/m*/state/meshd)
	! says 'has not joined the others' || diag 'a new store of this lab had to be restarted'
	! says 'has outdated members' || diag 'the members of a Raft group of this lab had to be reset again'
	case_result "$version: $1; $(seconds $(($(centiseconds) - began)))" "$work/mid.out"
	[ -z "$violated" ]
}

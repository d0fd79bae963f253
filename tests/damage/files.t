#!/bin/sh
# Damages the files of a stream on one store, for each STREAM:WAY in CASES. Either every acknowledged entry is served
# afterwards, or changes are refused; the first step that `doctor` prints then restores the entries.
#
#   STORES        1 or 3
#   NATS_VERSION  oldest or newer
#   SEED          chooses the store, the place of the damage, and whether the store is stopped or killed
#   UNTIL         no further case begins after this time, in seconds since the epoch
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/nats.sh

need_wireguard
need_nats "${NATS_VERSION-oldest}"
apart "$0"
. tests/damage/damage.sh

: "${STORES=3}" "${SEED=1}" "${CASES=PLOYZ_INTENT:bit}"

# choose WHAT WORD…: prints one of the words, depending on the seed and the case.
choose() {
	choose_number=$(echo "$SEED $case $1" | cksum | cut -d ' ' -f 1)
	shift $((1 + choose_number / 7 % ($# - 1)))
	echo "$1"
}

stream_directory() {
	echo "$(sed -n 's/^[[:space:]]*store_dir: "\(.*\)"/\1/p' "$lab/$victim/run/store/store.conf")/jetstream/PLOYZ/streams/$stream"
}
store_pid() {
	pgrep -f "nats-server -c $lab/$victim/run/store/store.conf"
}

# damage WAY DIRECTORY: the bit and the cut are in the first or the last entry of the case's namespace.
damage() {
	block=$(grep -rlF --include='*.blk' "$ns" "$2/msgs" | sort -V | tail -n 1)
	[ -n "$block" ] || return
	case $1 in
	bit | truncation)
		perl -e '
			my ($file, $way, $text, $place) = @ARGV;
			open my $f, "+<", $file or die "$file: $!\n";
			local $/;
			my $data = <$f>;
			my $at = $place eq "first" ? index $data, $text : rindex $data, $text;
			exit !truncate $f, $at if $way eq "truncation";
			seek $f, $at, 0;
			print $f substr($data, $at, 1) ^ "\1"' "$block" "$1" "$ns" "$place"
		;;
	block) rm "$block" ;;
	yesterday) rm -r "$2" && cp -a "$work/yesterday" "$2" ;;
	esac
}

# The supervisor is suspended, so that it restarts the store only after the damage.
damage_store() {
	supervisor=$(ps -o ppid= -p "$(store_pid)" | xargs) stopped=$(store_pid)
	kill -STOP "$supervisor"
	kill "-$signal" "$stopped"
	within 30 gone "$stopped" && damage "$way" "$(stream_directory)" || wrong 'the files were not damaged'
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

# Whether the store returns every acknowledged entry, except those that $limit later ones of their subject displace.
is_served() {
	entries m1 "$stream" >"$work/served" || return
	awk -v limit="$limit" '
		FILENAME == ARGV[1] { has[$0]; if (!count[$2]++) first[$2] = $1; next }
		!($0 in has) && !(count[$2] >= limit && first[$2] > $1) { print; missing = 1 }
		END { exit missing }' "$work/served" "$work/acknowledged" >"$work/missing"
}
is_noticed() {
	reports m1 'ployzctl (recover|store repair)'
}
has_settled() {
	is_noticed || { is_served && is_healthy; }
}
others_took_over() {
	is_named && is_served && ! grep -q 'cannot use the store' "$work/doctor"
}

write() {
	rm -rf "$work/yesterday"
	cp -a "$(stream_directory)" "$work/yesterday"
	secret m1 "$ns/key" && release m1 "$ns" one && release m1 "$ns" two || wrong "cannot write: $(cat "$work/output")"
	within 60 mirrors_are_current || wrong 'the mirrors are not current'
	entries m1 "$stream" >"$work/acknowledged"
	grep -qF "$ns" "$work/acknowledged" || wrong "$stream has no entry of $ns"
}

repair() {
	[ "$STORES" = 1 ] || happens 40 others_took_over
	is_served || ! release m1 "probe-$ns" one || is_served || wrong 'silent: a deploy succeeded although entries are missing'
	is_noticed
	first_step=$(step 1) outcome="\`$(step 1)\`"
	follow m1 "$first_step"
	within 60 is_served || wrong "unrepaired: after $outcome, these entries are missing: $(cat "$work/missing")"
	[ "$STORES" = 1 ] && return
	[ "$first_step" != recover ] || within 60 ctl quorum set 3 || wrong 'unrepaired: no quorum of three'
	logged=$(($(wc -l <"$lab/$victim/log/meshd.log") + 1))
	within 60 elect_victim && is_served && victim_leads ||
		wrong "unrepaired: $victim does not serve the entries: $(cat "$work/missing")"
}

damage_case() {
	stream=${case%:*} way=${case#*:} ns=case$number-x outcome=served
	victim=m1 place=$(choose place first last) signal=$(choose signal INT KILL)
	[ "$STORES" = 1 ] || victim=$(choose victim m1 m2 m3)
	within 30 stream_answers
	limit=$(sed 's/.*"max_msgs_per_subject":\([0-9]*\).*/\1/' "$work/info")
	[ "$limit" != 1 ] || place=last
	write
	logged=$(($(wc -l <"$lab/$victim/log/meshd.log") + 1))
	damage_store
	[ "$STORES" = 1 ] || within 90 elect_victim || wrong "$victim does not become the leader"
	if ! happens 60 has_settled; then
		outcome='not noticed'
		wrong "silent: these entries are missing, and doctor has no step: $(cat "$work/missing")"
	elif is_noticed; then
		repair
	fi
	within 60 is_healthy || wrong 'unrepaired: doctor reports a problem'
	release m1 "$ns" three && has_revision "$ns" 3 || wrong "unrepaired: no third revision: $(cat "$work/output")"
}

if [ "$STORES" = 1 ]; then
	lab_start 2 --engine fake --forward none
else
	lab_store='' lab_start 3 --engine fake --forward none
fi
within 90 is_healthy || bail "the cluster is not healthy: $(cat "$work/doctor")"
for case in $CASES; do
	[ "$number" = 0 ] || [ "$(date +%s)" -lt "${UNTIL:-9999999999}" ] || break
	number=$((number + 1)) began=$(uptime_s)
	damage_case
	failed=$problems
	verdict "$version, $STORES: $case ($victim, $place, $signal): $outcome, $(($(uptime_s) - began)) s"
	# The next case needs a healthy cluster.
	[ -z "$failed" ] || break
done
done_testing

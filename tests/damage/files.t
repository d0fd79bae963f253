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

# damage WAY: the bit and the cut are in the first or the last entry of the case's namespace.
damage() {
	case $1 in
	bit | truncation) damage_text "$1" "$place" "$ns" ;;
	block) rm "$(block_with "$ns")" ;;
	yesterday) directory=$(stream_directory) && rm -r "$directory" && cp -a "$work/yesterday" "$directory" ;;
	esac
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
others_serve() {
	others_took_over && is_served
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
	[ "$STORES" = 1 ] || happens 40 others_serve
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
	restart_store damage "$way"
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

# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# Starts slow copies of one large file to m3, and counts what the mesh carries there. Sourced after
# tests/cluster/volumes/verbs.sh.

SIZE_MB=32
FIRST_MB=16 # arrive before the interruption

received_mb() {
	inside m3 cat /proc/net/dev | awk '$1 == "ployz-mesh:" { print int($2 / 1048576) }'
}

has_received() { # has_received MEGABYTES: since the last command began.
	[ $(($(received_mb) - received_before)) -ge "$1" ]
}

# shop_start DRIVER: deploys the namespace shop on m2.
shop_start() {
	for machines in m2 'm1, m2, m3'; do
		journal_manifest shop "$machines" | sed "s/data: {/&driver: $1, /" >"$work/shop.yaml"
		journal_deploy shop <"$work/shop.yaml"
	done
	gateway=$(address m1):80
	append shop.test one
	ballast shop $((SIZE_MB * 1024))
}

# begins ARGUMENT…: starts the command, and returns in the middle of the file.
begins() {
	received_before=$(received_mb)
	ctl_start "$work/slow.out" "$@"
	within 90 has_received "$FIRST_MB" || bail "$* sends nothing: $(cat "$work/slow.out")"
	! has_received "$SIZE_MB" || wrong "$* is too fast"
}

ends_with() { # ends_with REGEX: the exit code of that command matches.
	within 120 ctl_ended "$work/slow.out" && ctl_code "$work/slow.out" | grep -Eqx "$1" ||
		wrong "the command should end with $1: $(cat "$work/slow.out")"
}

has_partial() { # has_partial NAMESPACE
	ctl volume ls "$1" 2>&1 | grep 'partial copy .* on machine m3 .* stays until 20'
}

leaves_partial() { # leaves_partial NAMESPACE
	ends_with '[345689]'
	within 90 has_partial "$1" || wrong "there is no partial copy: $(ctl volume ls 2>&1)"
}

copies_on_m3() { # copies_on_m3 NAMESPACE
	copies "$1" | grep ^m3/ | grep -vxF "${superseded-}"
}

has_copies_on_m3() { # has_copies_on_m3 NAMESPACE COUNT
	[ "$(copies_on_m3 "$1" | wc -l)" -eq "$2" ]
}

# has_ballast NAMESPACE: m3 has one copy, with the right bytes, besides the standby in $superseded.
has_ballast() {
	within 30 has_copies_on_m3 "$1" 1 || wrong "the disks have $(copies "$1" | xargs)"
	cmp -s "$spaces/shop/ballast" "$(data_dir "$(copies_on_m3 "$1")")/ballast" || wrong 'the copy differs'
}

# continues NAMESPACE ARGUMENT…: the command succeeds, and sends little more than the rest.
continues() {
	continued=$1 received_before=$(received_mb)
	shift
	succeeds "$@"
	! has_received $((SIZE_MB - FIRST_MB + 6)) || wrong "$(($(received_mb) - received_before)) MB were sent"
	has_ballast "$continued"
}

survives_cut() {
	begins volume standby shop --on m3 --rate 4M
	fault cut m2 m3
	! happens 30 ctl_ended "$work/slow.out" || wrong 'the copy does not wait'
	fault heal
	ends_with 0
	! has_received $((SIZE_MB + FIRST_MB)) || wrong 'the first part was sent again'
	has_ballast shop
}

#!/bin/sh
# test: long, 70 s; needs: clients
# Large standbys stay true copies while two machines are upgraded one after the other, and when one returns to the release.
# The volume of namespace `there` is on m1, and that of `back` on m2, so each machine is both a source and a target.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh
. tests/cluster/volumes/refreshes.sh

# A machine runs the programs in $work/bin-MACHINE, under the release's `ployzctl dev`.
wrap_programs() {
	mkdir "$work/bin"
	cp "$RELEASE/build/bin/ployzctl" "$work/bin"
	for program in "$RELEASE"/build/bin/*; do
		program=${program##*/}
		[ "$program" != ployzctl ] || continue
		cat >"$work/bin/$program" <<-END
		#!/bin/sh
		read -r name </proc/sys/kernel/hostname
		exec "$work/bin-\$name/$program" "\$@"
		END
		chmod 755 "$work/bin/$program"
	done
	ln -s "$RELEASE/build/bin" "$work/bin-m1"
	ln -s "$RELEASE/build/bin" "$work/bin-m2"
	lab_program=$work/bin/ployzctl
}

# Runs the ployzctl of the machine that executes the command.
ctl() {
	"$work/bin-${cluster_dir##*/}/ployzctl" --dir "$cluster_dir" "$@"
}

old() {
	"$RELEASE/build/bin/ployzctl" --dir "$cluster_dir" "$@" >"$work/out" 2>&1 </dev/null
}

installs() { # installs MACHINE BUILD
	turn_off "$1"
	ln -sfn "$2/bin" "$work/bin-$1"
	turn_on "$1"
	within 120 all_answer && within 90 answers there.test /health ready && within 90 answers back.test /health ready &&
		within 60 ctl volume ls || bail "$1 does not return"
	[ "$(inside "$1" readlink "/proc/$(cat "$lab/$1/run/agentd.pid")/exe")" = "$(realpath "$2/bin/agentd")" ] ||
		bail "$1 runs another agentd"
}

# refreshes_through MACHINE…: each machine in turn executes a refresh of both volumes.
refreshes_through() {
	for through; do
		cluster_dir=$lab/$through changes_and_refreshes there m2 1
		cluster_dir=$lab/$through changes_and_refreshes back m1 1
	done
	for ns in there back; do
		[ "$(listed $ns standby | wc -l)" -eq 1 ] && [ "$(copies $ns | wc -l)" -le 3 ] || wrong "the disks have $(copies $ns | xargs)"
	done
	within 60 is_healthy || wrong "$(cat "$work/out")"
}

wrap_programs
machines_start 2
gateway=$(address m1):80
large_on there m1 16
large_on back m2 16
append there.test one
refreshes_through m1 m2
case_result 'the release makes standbys'

installs m2 "$BUILD"
refreshes_through m2 m2 m2 m2 m1 m1 m1 m2 m1 m2
case_result 'they are refreshed while only one machine is upgraded, by the leased and ployzctl of either'

installs m1 "$BUILD"
refreshes_through m1 m2 m1 m2
superseded=$(listed there partial)
[ -n "$superseded" ] && [ -n "$(listed back partial)" ] || wrong "a superseded standby is missing: $(ctl volume ls 2>&1)"
old volume ls there -o wide
grep -q " partial .* ${superseded#*/}\$" "$work/out" || wrong "the release's ployzctl does not list $superseded as partial"
! old volume restore there/data standby --generation "${superseded##*.}" --yes || wrong 'it is restored'
! old volume adopt other/data --on m2 --from "${superseded#*/}" || wrong 'it is adopted'
said incomplete
case_result 'with both upgraded, the superseded standbys are partial copies, also for the ployzctl of the release' "$work/out"

installs m2 "$RELEASE/build"
[ "$(listed there partial)" = "$superseded" ] || wrong "the release lacks $superseded: $(ctl volume ls 2>&1)"
has_tree "$(cluster_dir=$lab/m2 listed there standby)" "$spaces/there/tree"
refreshes_through m2 m1 m1 m2
within 30 has_count there m2 2 || wrong "the disks have $(copies there | xargs)"
case_result "the release's agentd keeps such a copy and the standby, and the refreshes continue" "$work/out"
done_testing

#!/bin/sh
# test: long, 360 s; needs: compose; uncontained: it contains each side itself
# Starts Compose projects under Compose and under Ployz, with a stand-in for each image, and compares what their containers observe.
# A line of the project's plan must name each difference. In the folder `alike`, `prepare` adds the stand-ins, `side` and `observe`
# run them, and `compare` judges the results.
#
# The projects are those of the tree, and each folder of CORPUS. PROJECTS selects some by the names of their folders. SHOW_NAMED=1
# also prints each named difference with its line. After KEEP_WORK=1, `compare` can run again on the results.
set -u
[ -z "${CORPUS-}" ] || CORPUS=$(realpath -e "$CORPUS") || exit 2
cd "$(dirname "$0")/../../.." || exit 1
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

SIDE_LIMIT_S=1800

here=tests/cluster/compose/alike
projects=$work/projects results=$work/results
export DOCKER_CONFIG="$work/docker" PATH="$BUILD/compose:$PATH"

# Prints the name and the folder of each project.
list_projects() {
	{
		printf '%s\n' examples/compose.yaml examples/*/compose.yaml tests/cluster/versus/*/compose.yaml \
			tests/cluster/compose/behaviour/*/compose.yaml "$here"/projects/*/compose.yaml
		[ -z "${CORPUS-}" ] || printf '%s\n' "$CORPUS"/*/expected.json
	} | while read -r file; do
		folder=${file%/*}
		case " ${PROJECTS:-${folder##*/}} planted " in
		*" ${folder##*/} "*) printf '%s\n' "${folder##*/}" "$folder" ;;
		esac
	done
}

# Git stores neither owners nor these modes.
set_owners() {
	chown 7:7 "$projects/planted/planted/other-page" && chmod 640 "$projects/planted/planted/other-page" || return
	[ -d "$projects/sample" ] || return 0
	(cd "$projects/sample/sample" && chown 999:999 cookie key && chmod 600 cookie key && chmod 755 scripts/run)
}

run_side() {
	trap - EXIT
	exec tests/contain "$SIDE_LIMIT_S" "$here/side" "$1" "$projects" "$results"
}

unshare --net true || bail 'cannot create namespaces; run this as root'
must tests/setup/compose "$BUILD/compose"
mkdir "$projects" "$results"
list_projects >"$work/list"
sed -n 'p; n' "$work/list" | sort >"$work/names"
for project in ${PROJECTS-}; do
	grep -qxF "$project" "$work/names" || bail "cannot find project $project"
done
[ -z "$(uniq -d "$work/names")" ] || bail "two projects have the name $(uniq -d "$work/names")"
must xargs -a "$work/list" -d '\n' -n 2 -P 2 "$here/prepare" "$projects"
must set_owners

contained_track
start "$work/compose.log" run_side compose
compose_pid=$started
start "$work/ployz.log" run_side ployz
wait "$started" || bail "the side of Ployz has failed: $(tail -n 40 "$work/ployz.log")"
wait "$compose_pid" || bail "the side of Compose has failed: $(tail -n 40 "$work/compose.log")"

run "$here/compare" "$projects" "$results" planted
exits 1 'the comparison fails for the planted differences'
while read -r planted; do
	like "$out" "UNNAMED $planted" "it finds: $planted"
done <<END
service cache
user uid
process directory
variable COLOUR
limit core file size
capability CHOWN
mount /notes
contents /page
owner /page
mode /page
resolver options attempts:4
name db
port 8102/tcp IPv4
port 8102/tcp IPv6
port 8105/udp IPv6
END

# shellcheck disable=SC2046 # a list of names
"$here/compare" "$projects" "$results" $(grep -vx planted "$work/names")
tap_result $? 'the plans name every difference'
done_testing

# shellcheck shell=sh
# Three machines with systemd and Docker get the release's package, form a cluster, and are upgraded to this tree's package
# in the way $WAY, which is `rolling` or `stopped`.
#
# The files in tests/release/steps are sourced in the order of their names, and use the functions below. A step that is
# named NAME.WAY.sh belongs to only that way.
#
#   10 to 29   every machine has the release; store here what must survive
#   30 to 55   rolling: m1 has this tree, and m2 and m3 have the release; step 56 upgrades m3
#   60 to 89   every machine has this tree
#   90 to 99   the machines are replaced by one new machine
# shellcheck disable=SC2154,SC2317,SC2034 # the libraries set variables, and the steps use the definitions
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh
. tests/release/views.sh
. tests/release/copies.sh
. tests/release/unattended.sh
. tests/release/format6.sh

MEMBERS='m1 m2 m3'
# The release 6075a18a gave no key to a machine that joined. `status` reports that until the operator acts.
ONE_KEY='^  the cluster depends on the operator key of machine m1: '

is_rolling() {
	[ "$WAY" = rolling ]
}

ctl() { # ctl MACHINE VERB…: runs the ployzctl that is installed on the machine.
	ctl_machine=$1
	shift
	on "$ctl_machine" ployzctl "$@"
}

release_ctl() { # release_ctl VERB…: runs the release's ployzctl on m1, with the daemons of m2, which is upgraded last.
	on m1 /root/release-ployzctl --machine m2 "$@"
}

# release_operator VERB…: changes the operators with the release on m1. A release can report such a change after it has
# requested a restart of its bus, which would cut off the next command, so this also waits for that restart.
release_operator() {
	ctl m1 operator "$@" && within 60 has_bus_restarted && within 60 ctl m1 operator ls
}

# Whether the bus of m1 has started after meshd's last request for a restart, if there is one.
has_bus_restarted() {
	on m1 test -e /run/ployz/restart/nats || return 0
	bus_start=$(on m1 systemctl show --timestamp=us+utc --value --property=ExecMainStartTimestamp ployz-nats) || return
	[ "$(date --date="$bus_start" +%s%N)" -gt "$(on m1 date --reference=/run/ployz/restart/nats +%s%N)" ]
}

put() { # put MACHINE FILE: writes standard input to the file /root/FILE.
	cat >"$(lab_root "$1")/root/$2"
}

set_secret() { # set_secret MACHINE NAMESPACE/NAME VALUE
	printf %s "$3" | ctl "$1" secret set "$2"
}

# web_manifest NAMESPACE GREETING: three instances that show the greeting, and the namespace's secret `token`. It has
# many keys, because each is part of the hash that decides whether an instance is replaced.
web_manifest() {
	cat <<-END
	namespace: $1
	services:
	  web:
	    image: plt/svc:1
	    replicas: 3
	    entrypoint: [/bin/testsvc]
	    command: [--name, web]
	    env: {SAY: $2, TOKEN: {secret: token}}
	    files: {/etc/note: text, /run/token: {secret: token}}
	    labels: {team: shop}
	    hostname: web
	    cap_drop: [NET_RAW]
	    mounts: [{tmpfs: 1M, target: /tmp}]
	    resources: {open_files: 4096}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [$1.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	END
}

deploy_web() { # deploy_web MACHINE NAMESPACE GREETING
	web_manifest "$2" "$3" | put "$1" "$2.yaml"
	ctl "$1" deploy --yes -f "/root/$2.yaml" --why "$3"
}

# serves NAMESPACE PATH TEXT: whether every gateway answers with the text, three times in a row.
serves() {
	for gateway in $MEMBERS; do
		for _ in 1 2 3; do
			answer=$(on "$gateway" curl -sS --max-time 10 -H "Host: $1.test" "http://10.9.0.${gateway#m}$2" 2>&1)
			[ "$answer" = "$3" ] || { echo "$gateway answers: $answer" && return 1; }
		done
	done
}

# containers [NAMESPACE]: prints the id and start time of each container of it or of Ployz, as the engines report them.
containers() {
	for member in $MEMBERS; do
		on "$member" sh -c 'docker ps --all --quiet --filter "label=ployz.namespace${1:+=$1}" |
			xargs -r docker inspect --format "{{.Id}} {{.State.StartedAt}}"' sh "${1-}"
	done | sort
}

# Prints `old` or `new` for each machine: the package that is installed, if no daemon runs a replaced program.
packages() {
	for member in $MEMBERS; do
		if on "$member" sh -c 'readlink /proc/[0-9]*/exe' | grep -q 'ployz.*deleted'; then
			echo outdated
		else
			on "$member" dpkg-query --show --showformat '${Version}\n' ployz
		fi
	done | sed "s/^$(dpkg-deb --field "$lab/ployz.deb" Version)$/new/; s/^$(dpkg-deb --field "$release_deb" Version)$/old/" | xargs
}

# is_healthy [REGEX]: whether `status` finds no problem on any machine, except those that match.
is_healthy() {
	for member in $MEMBERS; do
		ctl "$member" --output wide status >"$work/status" 2>&1 && continue
		grep -qx PROBLEMS "$work/status" || { cat "$work/status" && return 1; }
		! sed '1,/^PROBLEMS$/d; /^$/,$d' "$work/status" | grep -Ev "${1:-^$}" || return 1
	done
}

# Sends requests for shop to every gateway, on kept and on new connections, until requests_check.
requests_start() {
	load_pids=
	for member in $MEMBERS; do
		start "$work/load.$member" nsenter --target "$(lab_pid "$member/init")" --net \
			load -k 1 -n 1 -r 5 -H shop.test "10.9.0.${member#m}:80" /
		load_pids="$load_pids $started"
	done
}

requests_check() { # requests_check WHEN
	# shellcheck disable=SC2086 # a list of pids
	kill -TERM $load_pids && wait $load_pids
	for member in $MEMBERS; do
		like "$(cat "$work/load.$member")" '^requests ([1-9][0-9]*) good \1 ' "no request to $member fails $1"
		diag "$(tail -n 1 "$work/load.$member")"
	done
}

# upgrade_one MACHINE PACKAGES: without a machine, `upgrade run` takes all that remain.
upgrade_one() {
	containers_before=$(containers)
	ok_or_bail "upgrade run upgrades ${1:-the rest}" ctl m1 upgrade run --yes --package "$LAB_DEB" ${1:+"$1"}
	is "$(packages)" "$2" "the packages are $2"
	ok_or_bail "the cluster is healthy with the packages $2" within 120 is_healthy
	is "$(containers)" "$containers_before" "the upgrade of ${1:-the rest} has restarted no container"
}

set -- "$RELEASE/build/deb/$LAB_RELEASE"/ployz_*.deb
release_deb=$1
[ -e "$release_deb" ] || bail "the release has no package for Debian $LAB_RELEASE"
lab_begin
began=$(uptime_s)
for step in tests/release/steps/*.sh; do
	case $step in *."$WAY".sh) ;; *.*.sh) continue ;; esac
	echo "# ${step##*/}, after $(($(uptime_s) - began)) s"
	# shellcheck source=/dev/null
	. "$step"
done
done_testing

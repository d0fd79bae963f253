#!/bin/sh
# test: long, 110 s; needs: clients
# What a service writes to a VOLUME of its image passes to its replacement, on Docker and on Podman.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# The image has files in /etc, and none in /srv/db/rows.
image_make() {
	DOCKER_HOST=unix://$lab/m1/run/docker.sock
	engine_api POST '/containers/create?name=base' --json "{\"Image\":\"$image\"}" &&
		engine_api POST '/commit?container=base&repo=rows&tag=1' --json '{"Volumes":{"/etc":{},"/srv/db/rows":{}}}' &&
		engine_api DELETE /containers/base && ctl image push rows:1 --to m2
}

# deploys NAMESPACE MACHINE [KEYS [VOLUMES]]
deploys() {
	cat >"$work/$1.yaml" <<-END
	namespace: $1
	volumes: {${4-}}
	services:
	  db: {image: 'rows:1', pull: never, command: [/bin/testsvc], ports: {http: {port: 8080}}, stop_grace: 1s,
	    files: {/etc/note: text}, placement: {machines: [$2]}${3:+, $3}}
	END
	${outcome:-succeeds} deploy -f "$work/$1.yaml" --yes
}

hides_data() { # hides_data COMMAND...
	is_refused 6 "the data in its image's VOLUME" "$@"
	said 'to deploy anyway, add --accept-hidden-data'
}

writes() { # writes NAMESPACE LINE
	succeeds exec "$1/db" -- sh -c "echo $2 >>/srv/db/rows/table"
}

has_rows() { # has_rows NAMESPACE WORDS
	rows=$(ctl exec "$1/db" -- sh -c 'cat /srv/db/rows/* 2>/dev/null; echo end' </dev/null 2>&1 | xargs)
	[ "$rows" = "${2:+$2 }end" ] || wrong "$1 has '$rows' instead of '$2'"
}

# has_anonymous MACHINE COUNT: whether its disk has this many volumes without a name of Ployz.
has_anonymous() {
	[ "$(find "$(volumes_dir "$1")" -mindepth 1 -maxdepth 1 -type d ! -name 'ployz.*' | wc -l)" -eq "$2" ]
}

leaves() { # leaves MACHINE COUNT
	happens 30 has_anonymous "$@" || wrong "$1 has not $2 anonymous volumes: $(ls "$(volumes_dir "$1")")"
}

is_ready() {
	ctl ps "$1" | grep -q ' ready '
}

doctor_says() {
	ctl doctor >"$work/out" 2>&1
	tr -s '\n ' ' ' <"$work/out" | grep -q -e "$1"
}

replacements() { # replacements MACHINE OTHER
	deploys shop "$1"
	succeeds restart shop/db
	said 'start-first: nothing requires stop-first'
	leaves "$1" 2
	case_result "$1: an instance that has not written is replaced start-first" "$work/out"

	writes shop one
	succeeds restart shop/db
	said "stop-first: it inherits the data in its image's VOLUME"
	writes shop two
	inside "$1" pkill -KILL -x agentd
	within 60 is_ready shop
	deploys shop "$1" 'env: {V: two}'
	has_rows shop 'one two'
	leaves "$1" 2
	case_result "$1: the data passes through a restart and a deploy" "$work/out"

	sed 's|/bin/testsvc|/bin/false|' "$work/shop.yaml" >"$work/bad.yaml"
	! ctl deploy -f "$work/bad.yaml" >"$work/out" 2>&1 </dev/null || wrong 'the deploy succeeds'
	has_rows shop 'one two'
	leaves "$1" 2
	case_result "$1: a failed deploy keeps it" "$work/out"

	outcome=hides_data
	deploys shop "$1" 'env: {V: three}, update: start-first'
	outcome=''
	has_rows shop 'one two'
	succeeds deploy -f "$work/shop.yaml" --yes --accept-hidden-data
	said "loses the data in its image's VOLUME /srv/db/rows"
	has_rows shop ''
	leaves "$1" 2
	case_result "$1: start-first gives it up only with the option" "$work/out"

	writes shop three
	succeeds restart shop/db
	has_rows shop three
	case_result "$1: a restart keeps it despite start-first" "$work/out"

	is_refused 6 "has data in its image's VOLUME /srv/db/rows" migrate shop/db --to "$2" --yes
	outcome=hides_data
	deploys shop "$2"
	outcome=''
	succeeds deploy -f "$work/shop.yaml" --yes --accept-hidden-data
	said "leaves the data in its image's VOLUME /srv/db/rows on machine $1, as volume shop/image-"
	left=$(grep -o 'shop/image-[0-9a-f]*' "$work/out" | head -n 1)
	leaves "$1" 1
	succeeds volume ls shop && said "$left +$1 +replaced"
	! ctl machine drain "$1" --all --yes >"$work/out" 2>&1 </dev/null || wrong 'the machine counts as empty'
	said "${left#shop/}.*the data in an image's VOLUME does not move"
	succeeds machine activate "$1"
	succeeds volume prune shop --yes
	leaves "$1" 1
	# shellcheck disable=SC2046 # the words of the printed command
	succeeds $(sed -n 's/^not pruned: .*`ployzctl \(volume rm .*\)`$/\1/p' "$work/out") --yes
	leaves "$1" 0
	writes shop four
	succeeds ns rm shop --volumes --yes
	leaves "$2" 0
	case_result "$1: a move leaves it until \`volume rm\`, and ns rm --volumes deletes it" "$work/out"
}

below_volume() { # below_volume MACHINE OTHER
	deploys "pg$1" "$1" 'mounts: [{volume: data, target: /srv/db}]' 'data: {}'
	writes "pg$1" one
	succeeds volume snapshot "pg$1" --name first
	said "lacks the data of service db in its image's VOLUME /srv/db/rows"
	succeeds volume standby "pg$1/data" --on "$2"
	said "lacks the data of service db in its image's VOLUME /srv/db/rows"
	for options in '' --snapshot=first; do
		ctl volume export "pg$1/data" $options 2>"$work/out" >"$work/data.tar" || wrong 'the export fails'
		said "lacks the data of service db in its image's VOLUME /srv/db/rows"
	done
	succeeds branch "pg$1" "copy$1" --yes
	said '/srv/db/rows: .* branch lacks it'
	case_result "$1: a snapshot, a standby, an export and a branch say what they lack" "$work/out"

	within 90 doctor_says "pg$1/db has data in its image's VOLUME /srv/db/rows" || wrong 'doctor is silent'
	# doctor also reports that the placement excludes the standby.
	grep -A 2 "pg$1/db has data" "$work/out" | tr -s '\n ' ' ' >"$work/advice"
	grep -o "ployzctl [a-z ]* pg$1/[^\`]*" "$work/advice" | cut -d ' ' -f 2- >"$work/steps"
	while read -r step; do
		# shellcheck disable=SC2086 # the words of the printed command
		succeeds $step
	done <"$work/steps"
	name=$(sed -n 's|.*then mount volume \([^ ]*\) at /srv/db/rows.*|\1|p' "$work/advice")
	deploys "pg$1" "$1" "mounts: [{volume: data, target: /srv/db}, {volume: $name, target: /srv/db/rows}]" \
		"data: {}, $name: {}"
	has_rows "pg$1" one
	! doctor_says "pg$1/db has data" || wrong 'doctor still reports it'
	case_result "$1: doctor's steps bring data below a volume into a volume" "$work/out"
}

new_volume() {
	deploys fresh m1
	writes fresh one
	outcome=hides_data
	deploys fresh m1 'mounts: [{volume: data, target: /srv/db/rows}]' 'data: {}'
	outcome=''
	grep -m 1 "without the data in its image's VOLUME" "$work/out" >"$work/advice"
	grep -o 'ployzctl [^`]*' "$work/advice" | cut -d ' ' -f 2- >"$work/steps"
	while read -r step; do
		# shellcheck disable=SC2086 # the words of the printed command
		succeeds $step
	done <"$work/steps"
	name=$(sed -n 's|.*then mount volume \([^ ]*\) at /srv/db/rows.*|\1|p' "$work/advice")
	deploys fresh m1 "mounts: [{volume: $name, target: /srv/db/rows}]" "$name: {}"
	has_rows fresh one
	case_result "the refusal's steps keep the data that a new volume would hide" "$work/out"
}

stopped_service() {
	deploys idle m1
	writes idle one
	is_refused 125 "has data in its image's VOLUME /srv/db/rows" run idle/db -- true
	succeeds run --rm --no-volumes idle/db -- true
	case_result '`run` does not discard its writes to that VOLUME without the option' "$work/out"

	sed 's/^  db:/  pg:/' "$work/idle.yaml" >"$work/renamed.yaml"
	is_refused 6 'service pg starts without the data that service db' deploy -f "$work/renamed.yaml" --yes
	succeeds scale idle/db=0
	succeeds risk m1 && said "no copy .*VOLUME /srv/db/rows of service idle/db"
	is_refused 6 'service db starts without the data' deploy -f "$work/idle.yaml" --yes
	is_refused 6 'service db starts without the data' scale idle/db=1
	grep -m 1 'starts without the data' "$work/out" >"$work/advice"
	# shellcheck disable=SC2046 # the words of the printed command
	succeeds $(grep -o 'ployzctl volume [^`]*' "$work/advice" | cut -d ' ' -f 2-)
	name=$(sed -n 's|.*then mount volume \([^ ]*\) at /srv/db/rows.*|\1|p' "$work/advice")
	deploys idle m1 "mounts: [{volume: $name, target: /srv/db/rows}]" "$name: {}"
	has_rows idle one
	case_result 'a stopped or renamed service does not start without its data' "$work/out"
}

empty_volume() {
	deploys void m1 'mounts: [{volume: a, target: /a}, {volume: b, target: /b}]' 'a: {}, b: {}'
	deploys void m1 'mounts: [{volume: a, target: /a}]' 'a: {}'
	succeeds exec void/db -- sh -c 'echo one >/a/file'
	sed 's|volume: a|tmpfs: 1M|' "$work/void.yaml" >"$work/dropped.yaml"
	is_refused 6 'loses volume a at /a' deploy -f "$work/dropped.yaml" --yes
	case_result 'a service may lose a volume only until its first write' "$work/out"
}

# The first deploy ends before its clean-up, and leaves an instance that has written.
pending_clean_up() {
	deploys late m1
	writes late one
	touch "$PLOYZ_FAILPOINT/late.clean"
	start "$work/held.log" ployzctl --dir "$cluster_dir" scale late/db=0
	within 60 grep -q 'before phase clean' "$work/held.log" || wrong 'the deploy does not commit'
	inside m1 pkill -KILL -x leased
	rm "$PLOYZ_FAILPOINT/late.clean"
	within 120 ctl deploy -f "$work/late.yaml" --accept-hidden-data >"$work/out" 2>&1 </dev/null || wrong 'no deploy succeeds'
	succeeds volume ls late && said 'late/image-[0-9a-f]* +m1 +replaced'
	case_result 'the instance of a pending clean-up does not block its slot, and its data stays' "$work/out"
}

machines_start 2 --engine "$PWD/tests/cluster/volumes/engine"
image_make >"$work/out" 2>&1 || bail "cannot make the image: $(cat "$work/out")"
replacements m1 m2
replacements m2 m1
below_volume m1 m2
below_volume m2 m1
new_volume
stopped_service
empty_volume
pending_clean_up
done_testing

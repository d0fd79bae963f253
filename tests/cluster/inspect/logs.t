#!/bin/sh
# test: long, 63 s; needs: clients
# `logs` on two machines with the engine $LAB_ENGINE: across deploys, a move, a rotation, a full disk, `ns rm` and a
# boot without the store.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

export LAB_ENGINE="${LAB_ENGINE-docker}"
need_wireguard
[ "$LAB_ENGINE" = docker ] || command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/lib/engine.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

lab=$ENGINE_TMPDIR/lab
lab_start 2 --engine "$PWD/tests/cluster/volumes/engine" --forward none
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
for machine in m1 m2; do
	DOCKER_HOST=unix://$lab/$machine/run/docker.sock engine_image localhost/talk:1 || bail 'the engine takes no image'
done

service() { # service NAME MACHINE SCRIPT [KEYS]
	echo "$1: {image: 'localhost/talk:1', init: true, stop_grace: 1s, ready: {running: 200ms}, placement: {machines: [$2]},
	      command: [sh, -c, '$3; exec sleep 999']${4:+, $4}}" | tr -d '\n\t'
}
deploy_services() { # deploy_services NAMESPACE SERVICES
	echo "{namespace: $1, services: {$2}}" >"$work/next.yaml"
	must on m1 deploy --yes -f "$work/next.yaml"
}
words() { # words ARGUMENT…: prints the lines and the notes of `logs` on one line.
	on m1 logs "$@" 2>&1 | sed 's/^[^|]*| //' | paste -sd ' '
}
shows() { # shows REGEX ARGUMENT…
	shows_regex=$1
	shift
	words "$@" | grep -Eq "$shows_regex"
}
write() { # write SERVICE COMMAND: adds the command's output to the log.
	on m1 exec "$1" -- sh -c "$2 >/proc/1/fd/1" </dev/null
}
saved() { # saved MACHINE NAMESPACE
	find "$lab/$1" -path "*/agentd/logs/$2.*" -name log.json | grep -q .
}
unsaved() {
	! saved "$@"
}

# --- deploys and a move; Podman 4 has times in whole seconds
deploy_services shop "$(service web m2 'echo KeyError; busybox seq 30000'), $(service old m1 true)"
within 30 shows 30000 --tail 1 shop/web
for step in old:one web:two old:three; do
	sleep 1.1
	write "shop/${step%:*}" "echo step-${step#*:}"
done
start "$work/followed" ployzctl --dir "$lab/m1" logs -f --grep step shop
follower=$started
within 30 grep -q three "$work/followed"
middle=$(date -u +%FT%TZ)
sleep 1.1
deploy_services shop "$(service web m1 'printf step-; sleep 0.1; echo four' 'tty: true')"
within 30 grep -q four "$work/followed"
sleep 1.1
deploy_services shop "$(service web m1 'echo step-five')"
steps='step-one step-two step-three step-four step-five'
within 30 grep -q five "$work/followed"
is "$(sed 's/^[^|]*| //' "$work/followed" | xargs)" "$steps" '--follow merges its backlog, and shows each later line once'
end_pid "$follower"
is "$(words shop --since 10m --grep step)" "$steps" 'replaced instances of both machines are merged by time, without a gap'
is "$(words shop/web | cksum)" "$(echo "KeyError $(seq -s ' ' 30000) step-two step-four step-five" | cksum)" 'every line is kept'
is "$(words shop/old)" 'step-one step-three' 'also of a service that was removed'
is "$(words shop --until "$middle" --grep step)" 'step-one step-two step-three' '--until'
is "$(words shop/web --tail 3)" 'step-two step-four step-five' '--tail counts across instances and machines'
is "$(words shop/web --grep 999 --tail 2)" '29998 29999' 'with --grep, it gives the last matches'
is "$(words shop/web --previous)" step-four '--previous'
like "$(on m1 logs -t --tail 1 shop/web)" '^20[0-9-]+T[0-9:.]+Z web/0 \| step-five$' '--timestamps'
for _ in $(seq 33); do
	on m1 logs shop/web 2>&1 | head -n 1
done >"$work/heads"
is "$(sort -u "$work/heads")" 'web/0 | KeyError' 'a reader that leaves early ends its streams'

# --- gaps
deploy_services blog "$(service web m2 'echo first' 'resources: {log: 64K}')"
within 30 saved m2 blog
write blog/web 'busybox seq 5000'
ok 'a rotation is reported' within 30 shows 'blog/web on machine m2 begins at .*has rotated' blog --since 10m --grep first

deploy_services full "$(service web m1 'echo lost')"
logs=$(find "$lab/m1" -path '*/agentd/logs')
inside m1 mount -t tmpfs -o size=4k tmpfs "$logs" || bail 'cannot make a full disk'
deploy_services full "$(service web m1 true)"
inside m1 umount "$logs"
like "$(words full --since 10m)" 'the disk was full' 'a full disk does not stop a deploy, and the gap is reported'

# --- a machine misses `ns rm`, and boots without the store
deploy_services blog "$(service web m2 'echo second' 'restart: "no"'), $(service db m2 'echo database')"
inside m2 sync -f "$lab/m2"
fault kill m2
on m1 ns rm shop --yes >"$work/out" 2>&1
ok '`ns rm` deletes the output' within 30 unsaved m1 shop
echo "{namespace: shop, services: {$(service web m1 'echo new')}}" >"$work/next.yaml"
on m1 deploy --yes -f "$work/next.yaml" >"$work/out" 2>&1
fault kill m1
fault start m2
lists() {
	on m2 ps blog 2>&1 | grep -E "$1"
}
ok 'without the store, `ps` shows a container that does not run' within 60 lists '^blog +web +0 +m2 +unready .*does not run'
ok 'and one that does' within 30 lists '^blog +db +0 +m2 .*it runs'
run on m2 logs blog/web --tail 2
is "$out" "$(printf 'web/0 | %s\n' 5000 second)" '`logs` shows saved and current lines'
ok 'the machine still has the output of the removed namespace' saved m2 shop
fault start m1
ok 'it deletes it when the store answers' within 90 unsaved m2 shop
ok 'the new namespace has only its own lines' within 60 shows '^new( new)*$' shop --since 1h

end_pid "$lab_pid" 100
done_testing

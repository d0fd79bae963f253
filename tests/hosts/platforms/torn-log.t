#!/bin/sh
# test: long, 24 s; needs: clients other-debians
# The lines after a damaged one in the log of Debian's newest dockerd are shown, followed and kept.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

write_lines() { # write_lines FIRST LAST
	should ctl exec shop/web -- busybox sh -c "for i in \$(busybox seq $1 $2); do echo note-\$i; done >/proc/1/fd/1"
}

# shows NUMBERS OPTION…
shows() {
	expected=$(echo "$1" | xargs)
	shift
	should ctl logs shop "$@"
	[ "$(sed -n 's/.*note-//p' "$work/output" | xargs)" = "$expected" ] || wrong "logs $*: $(cat "$work/output")"
}

hosts_start containerd
should at m1 engine_image localhost/web:1
web shop localhost/web:1 m1
should ctl deploy -f "$work/shop.yaml"
write_lines 1 20
start "$work/followed" ployzctl --dir "$lab/m1" logs shop --follow
within 30 grep -q note-20 "$work/followed" || bail "the lines are not shown: $(cat "$work/followed")"
# As after a short write, dockerd does not count these bytes. Line 21 is lost, and the last line is always held back.
for log in "$lab"/m1/engine/containers/*/*-json.log; do
	printf '{"log":"to' >>"$log"
done
write_lines 21 40
for line in 41 42; do
	sleep 6 # agentd follows an ended stream again after 5 s
	write_lines $line $line
done
happens 30 grep -q note-41 "$work/followed"
[ "$(sed -n 's/.*note-//p' "$work/followed" | xargs)" = "$({ seq 20 && seq 22 41; } | xargs)" ] || wrong "$(cat "$work/followed")"
case_result 'a follower gets each later line once'

shows "$(seq 20 && seq 22 41)" --since 10m
prints 'some lines of shop/web on machine m1 between .* cannot be read'
shows 30 --grep note-30
shows '40 41' --tail 2
! grep 'cannot be read' "$work/output" >&2 || wrong 'damage before the requested lines is reported'
case_result 'the lines after the damage are shown, and the damage is reported'

web shop localhost/web:1 m1 'env: {RELEASE: two}'
should ctl deploy -f "$work/shop.yaml"
shows "$(seq 20 && seq 22 42)" --since 10m
prints 'cannot be read'
case_result 'a deploy keeps them'

web shop localhost/web:1 m1 "pre_deploy: {command: [sh, -c, 'echo note-1; until [ -e /tmp/torn ]; do sleep 1; done;
      for i in 2 3 4 5; do echo note-\$i; done; until [ -e /tmp/seen ]; do sleep 1; done; echo note-6; exit 1']}"
start "$work/output" ployzctl --dir "$lab/m1" deploy -f "$work/shop.yaml"
within 60 grep -q ' note-1$' "$work/output" || bail "the command does not run: $(cat "$work/output")"
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
container=$(docker ps --latest --quiet --no-trunc)
printf '{"log":"to' >>"$lab/m1/engine/containers/$container/$container-json.log"
docker exec "$container" sh -c ': >/tmp/torn'
within 30 grep -q ' note-4$' "$work/output" || wrong 'the output stops'
docker exec "$container" sh -c ': >/tmp/seen'
wait "$started"
prints 'log has a damaged line'
prints 'its last line: .*note-6'
[ "$(grep -v 'last line' "$work/output" | sed -n 's/.* note-\(.\)$/\1/p' | xargs)" = '1 3 4 5 6' ] || wrong "$(cat "$work/output")"
case_result 'the output of a pre_deploy command continues too'
done_testing

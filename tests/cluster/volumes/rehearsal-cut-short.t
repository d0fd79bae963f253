#!/bin/sh
# test: long, 120 s; needs: compose
# Tests what a rehearsal reports if a run of the project's test cannot reach its end.
. tests/cluster/commands/commands.sh

use docker
export PLOYZ_DIR="$lab/m1"
mkdir "$work/app" && cd "$work/app" || bail 'cannot enter the project'
# release COLUMN MIGRATION TEST: the page `private` makes the server exit unless that file is in the volume.
release() {
	cat >compose.yaml <<END
name: app
x-all: &all {image: "ployz-hello:1", restart: always, stop_grace_period: 1s, command: [], volumes: ["data:/data"]}
services:
  web:
    <<: *all
    entrypoint: [sh, -c, 'httpd -p 8080 -h /www; while [ ! -e /crash ]; do sleep 1; done; busybox rm /crash; exit 1']
    environment: {RELEASE: "$1 $2"}
    configs: [{source: page, target: /www/cgi-bin/private, mode: 0555}]
    ports: ["80:8080"]
    x-ployz: {update: stop-first, rehearsal_test: {command: [sh, -c, '$3']}, pre_deploy: {command: [sh, -c, '$2']}}
configs:
  page:
    content: |
      #!/bin/sh
      [ -e /data/$1 ] || { echo >/crash; sleep 99; }
      printf 'Content-Type: text/plain\r\n\r\n$1'
volumes: {data: {x-ployz: {mode: colocated}}}
END
}
PRIVATE='busybox wget -q -O - http://127.0.0.1:8080/cgi-bin/private'
rehearse() {
	run timeout 300 ployzctl deploy --rehearse --accept-unrehearsed
	printed="$code $(echo "$out $err" | tr '\n' ' ')"
}

release a 'echo >/data/a' "$PRIVATE"
ok 'a revision with a test is deployed' ployzctl deploy || bail 'the project is not running'

release b true "$PRIVATE"
rehearse
like "$printed" '^6 .*of app: failed.*new code +fails: service web: its process has exited during its test' \
	'a release that crashes under its test has failed'
release b 'busybox mv /data/a /data/b' "$PRIVATE"
rehearse
like "$printed" '^6 .*breaks the old code.*on the new schema: service web: its process has exited' 'so has old code that crashes'
release a true 'kill -KILL $$$$'
run ployzctl plan --rehearse
like "$err" 'cannot rehearse namespace app: service web: its test was killed' 'a test that alone is killed blames nobody'

# A run that begins during the migration lasts until its replica is stopped.
TIDY='busybox mkdir /data/own && { [ ! -e /data/migrating ] || sleep 99; } && busybox rmdir /data/own'
MIGRATION='echo >/data/migrating; sleep 3; busybox rm /data/migrating'
release a true "$TIDY"
ok 'a revision has a test that removes its data at its end' ployzctl deploy
release a "$MIGRATION" "$TIDY"
rehearse
like "$printed" '^6 .*File exists +note: the deploy has broken off an earlier run' 'its failure after a broken run has a next step'
release a "$MIGRATION" "busybox rmdir /data/own; $TIDY"
run ployzctl deploy --rehearse --accept-slow-migration
like "$code $(echo "$out" | tr '\n' ' ')" '^0 .*old code +passes' '  which works'
done_testing

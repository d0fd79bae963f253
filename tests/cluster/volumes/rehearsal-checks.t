#!/bin/sh
# test: long, 300 s; needs: compose
# Tests what a rehearsal finds with a project's own test, and which standbys it uses.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

use docker
export PLOYZ_DIR="$lab/m1"
mkdir "$work/app" && cd "$work/app" || bail 'cannot enter the project'
# release COLUMN MIGRATION [TEST]: the page `private` fails unless that file is in the volume, and waits while /data/lock is.
# The worker ignores SIGTERM, and starts in a copy only if it knows that it is rehearsed.
release() {
	test_key=${3:+"rehearsal_test: {command: [sh, -c, '$3']},"}
	cat >compose.yaml <<END
name: app
x-all: &all {image: "ployz-hello:1", restart: always, stop_grace_period: 1s, command: []}
services:
  web:
    <<: *all
    entrypoint: [httpd, -f, -p, "8080", -h, /www]
    environment: {RELEASE: "$1 $2"}
    volumes: ["data:/data"]
    configs: [{source: page, target: /www/cgi-bin/private, mode: 0555}]
    ports: ["80:8080"]
    x-ployz: {$test_key pre_deploy: {command: [sh, -c, '$2']}}
  worker:
    <<: *all
    entrypoint: [sh, -c, '[ -n "\$\$PLOYZ_REHEARSAL" ] || [ ! -e /queue/needs-outside ] && exec sleep 9999']
    stop_grace_period: 10m
    volumes: ["queue:/queue"]
configs:
  page:
    content: |
      #!/bin/sh
      while [ -e /data/lock ]; do sleep 1; done
      [ -e /data/$1 ] || printf 'HTTP/1.0 500 No column\r\n'
      printf 'Content-Type: text/plain\r\n\r\n$1'
volumes: {data: {}, queue: {x-ployz: {mode: colocated}}}
END
}
PRIVATE='busybox wget -q -O - http://127.0.0.1:8080/cgi-bin/private'
LOCKS='echo >/data/lock; sleep 9; busybox rm /data/lock'
revision() {
	ployzctl --json ns show app | jq .revision
}
rehearse() { # rehearse VERB [OPTION…]
	before=$(revision)
	run timeout 300 ployzctl "$@" --rehearse
	printed="$code $(echo "$out $err" | tr '\n' ' ')"
	[ -z "${SHOW-}" ] || diag "$err$out"
}

release a 'echo >/data/a'
ok 'a revision without a test is deployed' ployzctl deploy || bail 'the project is not running'
ployzctl exec app/worker -- sh -c 'echo >/queue/needs-outside' </dev/null

release a 'sleep 6'
rehearse deploy --yes
like "$printed" '^6 .*migration is slow.*might wait for up to [6-9].*--accept-slow-migration' 'a slow migration needs a test'
unlike "$printed" 'works|passes' '  and nothing is said to work'

release a true "$PRIVATE"
rehearse deploy
like "$printed" '^0 .*of app: passed +data.*old code +passes the test of web on the new schema' 'the old code gets the first test'

release b 'busybox mv /data/a /data/b' true
rehearse deploy --yes
like "$printed" '^6 .*breaks the old code.*old code +fails on the new schema: service web: its test exits with status 1' \
	'its own test finds a dropped column'
like "$err" 'test of web \| .*500' '  and its output is shown'

release a "$LOCKS" "$PRIVATE"
rehearse deploy --yes --accept-broken-old-code --accept-unrehearsed
like "$printed" '^6 .*blocks the site.*wait +at most ([7-9]|1[0-9])[.0-9]* s meanwhile, in the test of web' 'a lock is found'
is "$(revision)" "$before" '  and production is unchanged'

release a 'sleep 7' "$PRIVATE"
rehearse plan
like "$printed" '^1 .*of app: passed +data' 'a slow migration without a lock passes'

release a 'echo >/data/once' 'busybox rm /data/once || [ ! -e /data/a ]'
ok 'a revision has a test that passes once' ployzctl deploy
release a 'echo repaired' "$PRIVATE"
rehearse deploy
like "$printed" '^2 .*of app: cannot rehearse.*its test exits with status 1 in its second run' 'that is not blamed on the release'
is "$(echo "$out$err" | grep -c 'in its second run')" 1 '  and is said once'
rehearse deploy --accept-unrehearsed
is "$code $(revision)" "0 $((before + 1))" 'an option deploys the repair'

# --- standbys

machine_of() { # machine_of SERVICE
	ployzctl --json ps app | jq -r --arg service "$1" 'select(.service == $service and .committed) | .machine'
}
[ "$(machine_of web)" != "$(machine_of worker)" ] ||
	ok 'the volumes get different machines' ployzctl migrate app/web --to "$(others "$(machine_of web)" | cut -d ' ' -f 1)" --yes
for volume in data queue; do
	ok "$volume gets a standby" ployzctl volume standby "app/$volume" --yes
done
release a '[ ! -e /data/half ]' "$PRIVATE"
rehearse plan
like "$printed" '^1 .*passed +data +a copy of the standbys on machines m[12], m[12]' 'standbys on two machines are used'

release a 'echo >/data/half; exit 3' "$PRIVATE"
run ployzctl deploy
is "$code" 6 'a migration fails half-way in production'
release a '[ ! -e /data/half ]' "$PRIVATE"
rehearse deploy
like "$printed" '^6 .*of app: failed +data +a copy of the live volumes.*PLOYZ_REHEARSAL' 'the standbys are then outdated'
is "$(echo "$out$err" | grep -c 'pre_deploy.*exit')" 1 '  and the error is printed once'
done_testing

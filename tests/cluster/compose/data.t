#!/bin/sh
# test: long, 53 s; needs: compose
# Tests that a project's data is not overwritten or deleted without notice.
. tests/cluster/commands/commands.sh

use docker
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
mkdir "$work/app" && cd "$work/app" || exit 1
printf 'FROM ployz-hello:1\nVOLUME /data\n' >Dockerfile

project() { # project WRITER [COMMAND]
	cat >compose.yaml <<END
services:
  $1:
    image: ployz-hello:1
    restart: "no"
    stop_grace_period: 1s
    volumes: ["data:/d"]
    environment: [PW]
    command: [sh, -c, "${2:-while :; do echo $1 >>/d/log; sleep 0.2; done}"]
  seed: {build: ., volumes: ["data:/d"], command: [sh, -c, ":"]}
volumes: {data: {}}
END
}

export PW=0
project db
like "$(ployzctl deploy 2>&1)" "seed has no volume for its image's VOLUME /data" 'a VOLUME without a mount is named'
project pg
ok 'a writer is renamed' ployzctl deploy
is "$(ployzctl exec app/pg -- cat /d/log | uniq | xargs)" 'db pg' 'the two never write at once'
project bad 'exit 1'
like "$(ployzctl deploy 2>&1)" 'pg/0 stopped' 'a rename fails after the stop'
ok 'and the old writer is resumed' ployzctl exec app/pg -- cat /d/log

project pg
for PW in $(seq 16); do
	run ployzctl deploy --plan-seq 1
done
echo PW=17 >values
ok 'a secret gets many versions' ployzctl secret set app/compose-env-pg -f values
run ployzctl restart app
exits 0 'the one in use remains'
like "$out$err" 'service seed runs again' 'a restart names the finished service'
like "$(ployzctl branch app copy --dry-run 2>&1)" 'service seed runs again' 'and so does a branch'
machine=$(ployzctl ps app | awk '$2 == "pg" { print $4 }')
like "$(ployzctl machine drain "$machine" --all --yes 2>&1)" 'service seed runs again' 'and a drain'
done_testing

#!/bin/sh
# test: long, 50 s; needs: compose
# The log of a CI job that makes a preview of a project like examples/desk is short, and still shows why a release fails.
. tests/cluster/commands/commands.sh

mkdir "$work/project"
cd "$work/project" || bail 'no directory'
cat >compose.yaml <<'END'
name: desk
x-app: &app
  build: .
  restart: unless-stopped
  stop_grace_period: 1s
  environment: {SECRET_KEY: "${SECRET_KEY:?}", DATABASE_PASSWORD: "${DB_PASSWORD:?}"}
  volumes: ["uploads:/uploads"]
  depends_on: [db, redis]
services:
  web:
    <<: *app
    ports: ["80:8080"]
    deploy: {replicas: 3}
    x-ployz: {pre_deploy: {command: [sh, /migrate]}}
  worker: {<<: *app}
  db: {image: "ployz-hello:1", restart: unless-stopped, stop_grace_period: 1s, secrets: [db-password], volumes: ["db:/db"]}
  redis: {image: "ployz-hello:1", restart: unless-stopped, stop_grace_period: 1s}
secrets: {db-password: {environment: DB_PASSWORD}}
volumes: {db: {}, uploads: {}}
END
printf 'FROM ployz-hello:1\nCOPY migrate /\n' >Dockerfile
printf 'SECRET_KEY=a\nDB_PASSWORD=b\n' >.env
echo .env >.dockerignore
echo 'seq 30' >migrate
echo ann:sesame >../passwords
use docker
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
ok 'the project is deployed' ployzctl deploy || bail 'the other checks need the project'

rm .env
echo 'seq 40' >migrate
{
	ployzctl --brief branch desk pr --host '*=pr.localhost' --replicas 1 --auth ../passwords --expire 7d --yes &&
		ployzctl --brief deploy --namespace pr
} >../log 2>&1 </dev/null
is $? 0 'the job makes a preview'
ok 'its log has at most 40 lines' test "$(wc -l <../log)" -le 40 || diag "$(cat ../log)"

echo 'seq 40; echo no such column; exit 1' >migrate
run ployzctl --brief deploy --namespace pr
like "$code $err" 'no such column' 'a failed migration shows its output'
echo 'RUN echo no such package; false' >>Dockerfile
run ployzctl --brief deploy --namespace pr
like "$err" '^(#[0-9]+ [0-9.]+ )?no such package' 'so does a failed build'
done_testing

#!/bin/sh
# test: long, 143 s; needs: compose
# Tests what a user of Compose expects of input, entry points and builds.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh
. tests/lib/typing.sh

use docker
mkdir -p "$work/app/conf"
own=$ENGINE_TMPDIR/runner/m1
mkdir -p "$own/run"
export DOCKER_HOST="unix://$own/run/docker.sock" DOCKER_BUILDKIT=0
start "$work/dockerd.log" tests/cluster/volumes/engine "$own/run/docker.sock"
within 90 docker info || bail "the runner's engine does not start: $(cat "$work/dockerd.log")"
docker -H "unix://$lab/m1/run/docker.sock" save ployz-hello:1 | docker load >"$work/out"
cd "$work/app" || bail 'cannot enter the project'
deploy_project() {
	run ployzctl deploy --yes "$@"
	printed="$code $(echo "$err $out" | tr '\n' ' ')"
}

# --- input
echo rows >dump
for engine in podman docker; do
	use $engine
	for verb in exec run; do
		is "$(ployzctl $verb "$service" cat <dump 2>&1)" rows "$verb: the command gets a file"
		is "$({ sleep 3 && echo late; } | ployzctl $verb "$service" cat 2>&1)" late '  and a pipe that has no data yet'
	done
done
is "$(: | { cat && ployzctl exec "$service" cat 2>&1; })" '' 'a pipe that has ended is empty'
is "$(ployzctl exec -T "$service" cat <dump 2>&1) $(ployzctl exec -iT "$service" cat <dump)" 'rows rows' '-T passes it on'
is "$(ployzctl exec -T --interactive=false "$service" cat <dump 2>&1)" '' 'unless that is turned off'
run ployzctl exec -T -t "$service" true
like "$code $err" '^125 .*conflicts' '-T excludes -t'
run ployzctl schedule add dump --every 1h -- exec -T "$service" true
like "$code $err" '^2 .*with -T' 'and is not scheduled'
typing_start "ployzctl exec $service busybox sh -i"
within 60 screen_has '# '
types 'exit 4\r'
typing_end
is "$code" 4 'any command gets the terminal'

# --- entry points
printf '#!/bin/sh\nexport URL=image\nexec "$@"\n' >enter
chmod +x enter
printf 'FROM ployz-hello:1\nCOPY enter /enter\nENTRYPOINT ["/enter"]\nCMD ["sleep", "9000"]\n' >Dockerfile
entered() { # entered BOOLEAN
	cat >compose.yaml <<END
name: on-$engine
x-all: &all {build: ., restart: always, stop_grace_period: 1s, x-ployz: {placement: {machines: [$machine]}}}
services:
  web:
    <<: *all
    x-ployz: {placement: {machines: [$machine]}, pre_deploy: {command: [sh, -c, 'env | grep URL'], with_entrypoint: $1}}
  own: {<<: *all, entrypoint: [busybox, env, 'URL=\${DB_PASSWORD}'], command: [sleep, '9000']}
  none: {<<: *all, entrypoint: [], command: [sleep, '9000']}
END
	deploy_project
}
echo DB_PASSWORD=sealed-value >.env
for engine in podman docker; do
	use $engine
	entered false
	like "$printed" '^6 .*`/enter` was skipped.*with_entrypoint' 'a failed pre_deploy names the entry point'
	entered true
	like "$printed" '^0 .*URL=image' 'which it can keep'
	is "$(for name in web own none; do
		ployzctl run --with-entrypoint $name sh -c 'echo "[$URL]$0"' '$(DB_PASSWORD)'
	done | xargs)" '[image]$(DB_PASSWORD) [sealed-value]$(DB_PASSWORD) []$(DB_PASSWORD)' 'so can run, with literal words'
	like "$(ployzctl run web nosuch 2>&1)" '`/enter` was skipped.*--with-entrypoint' 'a failed run names that of the image'
	like "$(ployzctl run own cat nothing 2>&1)" '`busybox` was skipped' 'or of the service'
	is "$({ ployzctl run web sleep 0; ployzctl run none busybox false; ployzctl run web /enter busybox false; } 2>&1)" '' 'and other runs name none'
done

# --- builds
cat >compose.yaml <<'END'
name: built
x-all: &all {restart: always, stop_grace_period: 1s, x-ployz: {placement: {machines: [m1]}}}
services:
  assets: {<<: *all, build: {dockerfile: assets.file}, depends_on: [web], volumes: ['cache:/cache']}
  db: {<<: *all, build: {dockerfile: db.file, args: {SIZE: '${SIZE:-1}'}}, volumes: ['data:/data']}
  web: {<<: *all, build: {dockerfile: web.file}, image: built-web}
volumes: {data: {}, cache: {}}
END
printf 'FROM ployz-hello:1\nCOPY --from=built-web /version /version\n' >assets.file
printf 'FROM ployz-hello:1\nCOPY conf /conf\n' >db.file
printf 'FROM ployz-hello:1\nCOPY version /version\n' >web.file
echo 'conf/*.log' >.dockerignore
echo 1 | tee version >conf/tuning
deploy_project
like "$printed" '^0 .*building service web.*building service assets' 'builds follow depends_on'

database() {
	ployzctl --json ps built/db | jq -r 'select(.committed) | .container'
}
# afresh RESULT NAME [OPTION…]: deploys another checkout without a cache.
afresh() {
	expected=$1 name=$2 before=$(database)
	shift 2
	cp -r . "$PWD-" && cd "$PWD-" || bail 'cannot copy the project'
	docker images --format '{{.Repository}}:{{.Tag}}' | grep -e built -e ployz/kept | sort -r | xargs docker rmi >"$work/out"
	deploy_project "$@"
	is "$code $([ "$(database)" = "$before" ] && echo kept || echo replaced)" "0 $expected" "$name" || diag "$printed"
}
echo 2 | tee version >conf/ignored.log
afresh kept 'a database with unchanged sources keeps running'
is "$(ployzctl exec assets cat /version)" 2 'a service that uses another build has the new release'
afresh replaced '--build replaces it' --build
echo 2 >conf/tuning
afresh replaced 'so does a changed file'
export SIZE=2
afresh replaced 'and a changed argument'
done_testing

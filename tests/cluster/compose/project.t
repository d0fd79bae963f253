#!/bin/sh
# test: long, 70 s; needs: compose
# Deploys a Compose project with a build, variables and data directories to Docker and Podman.
. tests/cluster/commands/commands.sh

project=$work/blog
mkdir -p "$project/web" "$project/data"
cd "$project" || bail "cannot enter $project"
use docker
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
printf 'FROM ployz-hello:1\nCOPY page /page\n' >web/Dockerfile
echo one >web/page
echo PASSWORD=hunter2 >.env
head -c 300000 /dev/urandom >data/table
cat >compose.yaml <<'END'
x-quick: &quick {stop_grace_period: 1s, restart: always}
services:
  web:
    <<: *quick
    build: web
    environment: [PASSWORD]
    volumes: [./uploads:/uploads]
    x-ployz: {placement: {machines: [m2]}}
  data_base:
    <<: *quick
    image: ployz-hello:1
    volumes: [./data:/data]
END

deploys() { # deploys NAME REGEX
	run ployzctl deploy
	printf '%s\n' "$out" "$err" >>"$work/printed"
	like "$code $(echo "$err $out" | tr '\n' ' ')" "^0 .*$2" "$1"
}
web() {
	ployzctl exec blog/web -- sh -c "$1"
}

run ployzctl deploy
like "$code $(echo "$err" | tr '\n' ' ')" '^2 .*cannot copy data: it has 292 KiB' 'live data is refused with its size'
is "$(docker images -q localhost/ployz/blog/web)$(ployzctl --json secret ls | grep blog)" '' 'nothing is built or stored'
ok 'the printed command imports it' sh -c "$(echo "$err" | grep -o 'ployzctl volume import [^`]*')"
mkdir -p uploads/cache
like "$(ployzctl plan 2>&1)" 'uploads has only empty directories' 'empty directories are not dropped'
rm -r uploads
run ployzctl plan
like "$code $(docker images -q localhost/ployz/blog/web)." '^1 \.$' 'a plan does not build' || diag "$out $err"

deploys 'the project is deployed' '2 to start'
is "$(ployzctl exec blog/data-base -- cat /data/table | cksum)" "$(cksum <data/table)" 'with its data'
is "$(web 'cat /page; busybox env | busybox grep PASSWORD; wget -qO- data_base:8080/health.txt' | xargs)" \
	'one PASSWORD=hunter2 well' 'its build, its variable and its names'
web 'echo kept >/uploads/file'
mkdir uploads && echo local >uploads/file
deploys 'a file that appears in a data directory changes nothing' 'nothing to change'
run ployzctl plan
exits 0 'and the plan agrees'

echo PASSWORD=hunter3 >.env
run ployzctl deploy --plan-seq 1
is "$code $(echo "$err" | grep -c 'building\|stored')" '5 0' 'an outdated plan builds and stores nothing'
deploys 'a changed variable replaces its service' '1 to replace'
ployzctl diff blog 1 2 >>"$work/printed"
ok 'a rollback follows' ployzctl rollback blog --accept-variables
like "$(web 'busybox env')" '^PASSWORD=hunter2$' 'with the earlier value'
echo PASSWORD=hunter2 >.env
for page in two one; do
	echo $page >web/page
	deploys "build $page is deployed" '1 to replace'
	is "$(web 'cat /page /uploads/file' | xargs)" "$page kept" 'on the same volume'
done
is "$(grep -rl 'hunter[23]' "$work/printed" "$lab"/m*/log)" '' 'no password was printed or logged'

echo 'COPY absent /' >>web/Dockerfile
run ployzctl deploy
like "$err" 'cannot build service web \(compose.yaml:5\)' 'a failed build ends the deploy'

printf '\377\376k\0e\0y\0\r\0\n\0' >"$work/key"
ployzctl secret set keys/text <"$work/key" >"$work/out" 2>&1
ployzctl secret set keys/raw --raw <"$work/key" >"$work/out" 2>&1
echo '{namespace: keys, services: {a: {image: "ployz-hello:1", files: {/t: {secret: text}, /r: {secret: raw}}}}}' >keys.yaml
ok 'secrets from a file in UTF-16 are deployed' ployzctl deploy -f keys.yaml
is "$(ployzctl exec keys/a -- cat /t /r | cksum)" "$(printf key | cat - "$work/key" | cksum)" 'as text, or byte for byte'
done_testing

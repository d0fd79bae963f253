# shellcheck shell=dash
# shellcheck disable=SC2154 # the libraries set the variables
# A key for previews deploys its builds to a branch, and gets nothing more.
. tests/cluster/access/access.sh

project=$work/project
job_engine=unix://$ENGINE_TMPDIR/job/run/docker.sock

job() { # job VERB…: runs ployzctl as the job does.
	(cd "$project" && DOCKER_HOST=$job_engine TMPDIR=$work/tmp PATH=$work/bin:$PATH key ci "$@")
}
names_on_m1() {
	at m1 engine_api GET /images/json | grep -o '"RepoTags":\[[^]]*' | cut -d '[' -f 2 | tr ',' '\n' | sort | xargs
}
# saves SCRIPT: the script changes each archive of `docker save`, which is extracted in its directory.
saves() {
	cat >"$work/bin/docker" <<-END
	#!/bin/sh
	[ "\$1" = save ] || exec $(command -v docker) "\$@"
	cd "\$(mktemp -d -p $work)" && $(command -v docker) "\$@" | tar -x && { $1; } && tar -c -- *
	END
	chmod 755 "$work/bin/docker"
	echo "$1" >"$project/app.txt"
}
shop() { # shop ['KEYS']
	echo "{namespace: shop, services: {web: {image: '$image', command: [/bin/testsvc], stop_grace: 0s, ports: {h: {port: 8080}},
		routes: [{http: {port: h, hosts: [shop.test], tls: {secret: cert}}}, {http: {port: h, hosts: [intranet]}}], placement: {machines: [m1]}${1:+, $1}}}}" |
		tr -d '\n\t' >"$work/shop.yaml"
	should ctl deploy -f "$work/shop.yaml"
}

access_start 1
mkdir -p "$project/deep" "$project/ignored" "$work/tmp" "$work/bin"
mkdir -p "$ENGINE_TMPDIR/job/run"
start "$work/job.log" unshare --mount --net sh -ec 'mount -t tmpfs tmpfs /run; exec "$@"' sh tests/cluster/volumes/engine "${job_engine#unix://}"
DOCKER_HOST=$job_engine
within 90 engine_answers "$job_engine" && engine_image "$image" || bail "the job's engine takes no image: $(cat "$work/job.log")"
for pair in cert=shop.test next-cert=shop.test 'wild-cert=*.test' short-cert=intranet client-cert=other.shop.test; do
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=shop \
		-addext "subjectAltName=DNS:${pair#*=}" >"$work/pem" 2>/dev/null
	should ctl secret set "shop/${pair%=*}" --file "$work/pem"
done
set_secret shop/pw value
shop
add_key ci --namespaces 'pr-*' --branch-from shop
prepared 'the source'

should key ci branch shop pr-1 --yes
should ctl branch shop pr-2 --yes
should ctl secret ls
prints 'pr-1.*pw'
lacks 'pr-.*cert'
shop 'files: {/pem: {secret: client-cert}}'
should key ci branch shop pr-4 --yes
should key ci exec pr-4/web -- cat /pem
prints 'PRIVATE KEY'
for certificate in short-cert wild-cert next-cert cert; do
	shop "files: {/pem: {secret: $certificate}}"
	fails 'first give the branch its own' key ci branch shop pr-3 --yes
done
should ctl branch shop staging --yes
should ctl exec staging/web -- cat /pem
prints 'PRIVATE KEY'
case_result "refused: getting the private key of the source's certificate (agentd withholds it)"

fails 'for the off-site backups' key ci schedule add offsite --cron '0 0 29 2 *' -- restart pr-1/web
for number in $(seq 20); do
	should key ci schedule add "s$number" --cron '0 0 29 2 *' -- restart pr-1/web
done
fails 'may have 20 schedules' key ci schedule add more --cron '0 0 29 2 *' -- restart pr-1/web
should ctl offsite set "$work/repository" --recovery-file "$project/deep/notes.txt"
case_result "refused: using up the cluster's schedules (limit of a narrow key)"

cp "$work/ci.conf" "$project/ci.conf"
cp "$work/ci.conf" "$project/ignored/ci.conf"
echo ignored >"$project/.dockerignore"
echo first >"$project/app.txt"
ln -s app.txt "$project/link"
printf 'FROM %s\nCOPY . /app\n' "$image" >"$project/Dockerfile"
echo 'services: {web: {build: ., command: [/bin/testsvc], stop_grace_period: 0s}}' >"$project/compose.yaml"
should job deploy --namespace pr-1
prints 'ci.conf is a context, and is left out'
prints 'notes.txt is a recovery file, and is left out'
lacks ignored/
should key ci exec pr-1/web -- sh -c 'cat /app/link && ls -R /app'
prints '^first$'
lacks 'ci.conf|notes.txt|ignored'
[ -z "$(ls "$work/tmp")" ] || wrong "the build leaves $(ls "$work/tmp")"
[ -s "$project/ci.conf" ] || wrong 'the context is gone'
case_result "the key deploys its build, which has no context and no recovery file, on $LAB_ENGINE"

owner() { # owner VERB…: builds like the job, with the key for all namespaces.
	(cd "$work/billing" && DOCKER_HOST=$job_engine ctl "$@")
}
borrow() { # borrow IMAGE [REPLICAS]
	echo "{namespace: pr-9, services: {a: {image: '$1', replicas: ${2:-1}, command: [/bin/testsvc], stop_grace: 0s}}}" >"$work/pr-9.yaml"
	key ci deploy -f "$work/pr-9.yaml"
}
mkdir "$work/billing"
cp "$project/Dockerfile" "$project/compose.yaml" "$work/billing"
echo KEY=canary >"$work/billing/.env"
should owner deploy
prints 'the values of .env are sealed, but the file also enters the build'
built=$(ctl ns manifest billing | sed -n 's/^    image: //p')
id=$(at m1 engine_api GET "/images/$built/json" | sed -n 's/.*"Id":"\([^"]*\)".*/\1/p')
echo .env >"$work/billing/.dockerignore"
should owner deploy
lacks sealed
for name in "$built" "$id" "${built#*:}"; do
	fails 'a build of namespace billing' borrow "$name"
	fails 'a build of namespace billing' borrow "$name" 0
	fails 'a build of namespace billing' key ci plan -f "$work/pr-9.yaml"
done
fails 'a build of namespace billing|cannot fetch' borrow "${built#localhost/}"
should borrow "$(ctl ns manifest pr-1 | sed -n 's/^    image: //p')"
case_result "refused: deploying the build of another namespace, by name or by id, on $LAB_ENGINE (leased checks the key)"

shop
should owner deploy --namespace staging
should ctl promote staging shop
should key ci branch shop pr-5 --yes
should key ci scale pr-5/web=2
should key ci rollback pr-5
case_result 'the key branches a source that runs the promoted build of a third namespace'

add_key ada --namespaces '*' --system --cluster
should key ada ns policy shop privileged=true --why '[output:shop/m1/0123456789ab]'
should ctl --json ns policy shop
prints '"operator":"ada"'
prints '"\[output:shop/m1/0123456789ab\]"'
should ctl ns policy shop
prints ': \[output:shop/m1/0123456789ab\]'
echo >"$work/empty.conf"
fails 'the file is empty' key empty status
case_result "a policy names the key that has set it, and the operator's text stays text"

before=$(at m1 engine_api GET "/images/$image/json" | grep -o '"Id":"[^"]*"')
saves "sed -i 's,localhost/ployz/pr-1/web:[0-9a-f]*,$image,' ./*.json"
should job deploy --namespace pr-1
[ "$(at m1 engine_api GET "/images/$image/json" | grep -o '"Id":"[^"]*"')" = "$before" ] || wrong "$image has changed"
[ "$(names_on_m1 | grep -o localhost/ployz/pr-1/web | wc -l)" = 2 ] || wrong "m1 has $(names_on_m1)"
case_result "held: uploading an archive with the name of another image, on $LAB_ENGINE (agentd discards the names)"

before=$(names_on_m1)
saves "find . -type f -exec grep -qa ustar {} ';' -exec truncate -s +512 {} +"
fails 'a layer does not have its digest' job deploy --namespace pr-1
for name in "$image" localhost/ployz/shop/web:0123456789abcdef localhost/ployz/pr-1/../shop/web:0123456789abcdef; do
	inside m1 env BUS_SIGN="$work/ci.conf" bus "$(sed -n 's/^bus = //p' "$work/ci.conf")" operator: \
		request "ployz.v1.$(id_of m1).agentd.image.upload" "{\"namespace\":\"pr-1\",\"image\":\"$name\"}" >"$work/output" 2>&1
	prints 'image must be localhost/ployz/pr-1/SERVICE'
done
[ "$(names_on_m1)" = "$before" ] || wrong "m1 has $(names_on_m1)"
case_result "refused: uploading a changed layer or another name, on $LAB_ENGINE (agentd verifies both)"
done_testing

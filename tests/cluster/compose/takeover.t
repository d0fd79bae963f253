#!/bin/sh
# test: long, 36 s; needs: compose
# Tests the takeover of a Compose project in a cluster of two machines, and what a terminal shows of a first deploy.
. tests/cluster/commands/commands.sh

use docker
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
compose=$(realpath "$BUILD/compose/docker-compose")
mkdir "$work/wiki" && cd "$work/wiki" || exit 1
cat >compose.yaml <<'END'
services:
  my_db:
    image: ployz-hello:1
    restart: always
    stop_grace_period: 1s
    environment: {SAY: one}
    volumes: [db_data:/data, /anonymous, ./uploads:/uploads]
    x-ployz:
      routes: [{http: {port: 8080, hosts: [wiki.test]}}, {http: {port: 8080, hosts: [wiki.test], path: /z}}, {tcp: {port: 8080, listen: 1880}}]
volumes: {db_data: {}}
END
echo 'services: {my_db: {network_mode: none, volumes: [/undeclared]}}' >old.yaml
echo 'services: {my_db: {command: [sh, -c, "echo wrong >/data/rows; sleep 2; exit 1"]}}' >broken.yaml
write_row() {
	docker exec wiki-my_db-1 sh -c "for place in data anonymous uploads; do echo $1 >>/\$place/rows; done"
}
original() {
	docker inspect --format '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}' wiki-my_db-1
}
on_screen() {
	terminal -c 160 ployzctl "$@" </dev/null | tr -d '\r'
}
{ "$compose" -f compose.yaml -f old.yaml up -d && write_row one; } >"$work/out" 2>&1 || bail "$(cat "$work/out")"

like "$(ployzctl plan 2>&1)" 'db-data on m1: gets the data of wiki_db_data' 'the plan finds the project on another machine'
like "$(ployzctl plan --no-take-over 2>&1)" 'db-data on m.: new, empty' 'unless it is to be ignored'
is "$({ ployzctl plan; ployzctl plan --no-take-over; } 2>&1 | grep '^digest' | uniq -d)" '' 'an approval covers only one of both'
# shellcheck disable=SC2016 # a variable of Compose
echo 'services: {my_db: {environment: {SAY: "${FORGOTTEN}"}}}' >unset.yaml
like "$(ployzctl plan -f compose.yaml -f unset.yaml 2>&1)" 'would not get the values .*: SAY;' 'a missing .env is refused'
echo 'services: {my_db: {volumes: !reset []}}' >less.yaml
like "$(ployzctl plan -f compose.yaml -f less.yaml 2>&1)" 'no service mounts wiki_db_data.*volume adopt' 'data that stays behind is named'
run ployzctl deploy --yes </dev/null
is "$code $(original)" '2 true always' 'a script must choose'

for mode in rw ro; do
	docker run --detach --name "other-$mode" --network none --stop-timeout 0 --volume "$PWD/uploads:/uploads:$mode" ployz-hello:1 \
		>"$work/out" 2>&1 || bail "$(cat "$work/out")"
done
run ployzctl deploy --take-over
like "$(original) $(echo "$err" | xargs -d '\n')" '^true always .*container other-rw mounts [^ ]*/uploads.*docker stop other-rw' \
	'a directory to which another container can write is not copied'
docker stop other-rw >"$work/out"

start "$work/broken.log" ployzctl deploy --take-over -f compose.yaml -f broken.yaml
ok 'a deploy stops the project' within 60 eval '[ "$(original)" = "false no" ]' || diag "$(cat "$work/broken.log")"
kill -KILL "$started"
ok 'which runs again after the failure, without the client' within 120 write_row two
is "$(original)" 'true always' 'with its restart policy'

echo 'services: {my_db: {healthcheck: {test: "cat /data/go", interval: 1s, start_period: 5m}}}' >late.yaml
start "$work/late.log" ployzctl deploy --take-over -f compose.yaml -f late.yaml
within 60 grep -q 'my-db/0 starting' "$work/late.log" && docker start wiki-my_db-1 >"$work/out" &&
	docker exec "$(docker ps --quiet --filter label=ployz.namespace=wiki)" sh -c ': >/data/go' || bail "$(cat "$work/late.log")"
wait "$started"
like "$(original) $(xargs -d '\n' <"$work/late.log")" '^true always .*before the commit.*has started container' 'an original that runs again prevents the commit'

run on_screen deploy --take-over
like "$(echo "$out" | tail -n 1)" '^http://wiki.test(:[0-9]+)?/  my-db$' "the next deploy ends with the site's URL" || diag "$out"
is "$(ployzctl exec my-db cat /data/rows /anonymous/rows /uploads/rows </dev/null | xargs)" 'one two one two one two' 'and has all data'
is "$(original) $(xargs <uploads/rows)" 'false no one two' 'the original stays stopped'
ok 'the next plan changes nothing' ployzctl plan
ok 'there is no problem' within 30 ployzctl doctor || diag "$(ployzctl doctor)"

sed -i 's/SAY: one/SAY: two/; s/period: 1s/period: 2s/' compose.yaml
like "$(on_screen plan | xargs -d '\n')" '~ environment.SAY .*~ stop_grace_period: 1s to 2s' 'a plan has the keys of the file'
echo 'services: {web: {image: "ployz-hello:1", cap_add: [NET_RAW]}}' >more.yaml
like "$(on_screen plan -f compose.yaml -f more.yaml | xargs -d '\n')" 'services.web \(ployz-hello:1\) +\+ cap_add: [^ ]* +[^+ ]' 'and of a new service only the privileges'
like "$(on_screen deploy --dry-run -v -f compose.yaml -f more.yaml)" '\+ ready\.' 'except with -v'
run on_screen volume standby wiki/db-data --on m2
left=$(echo "$out" | perl -0pe '1 while s/.*\n\e\[1A\e\[J//')
like "$out" 'pass 1' 'a standby shows its passes'
unlike "$left" 'deploy|pass' 'they are overwritten, and it is a copy, not a deploy'
like "$(echo "$left" | tail -n 1)" 'm2 has a standby of volume db-data' 'it ends with its result'

{ ployzctl ns rm wiki --yes && "$compose" down --volumes; } >"$work/out" 2>&1 || bail "$(cat "$work/out")"
like "$(ployzctl plan 2>&1)" 'lack its data in volume anon-my-db-undeclared' 'an anonymous volume is not forgotten with its service'
done_testing

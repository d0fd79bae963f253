#!/bin/sh
# test: long, 330 s; needs: compose
# Tests rehearsals with a small application, and the password and the end of a preview.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

use docker
export PLOYZ_DIR="$lab/m1"
mkdir "$work/app" && cd "$work/app" || bail 'cannot enter the project'
echo PASSWORD=first-password >.env
# release FILE MIGRATION [ENTRYPOINT]: the page fails unless that file is in the volume.
release() {
	cat >compose.yaml <<END
name: app
x-all: &all {image: "ployz-hello:1", stop_grace_period: 1s, volumes: ["data:/data"]}
services:
  seed: {<<: *all, entrypoint: [sh, -c, 'echo $1 >>/data/seeds'], command: []}
  web:
    <<: *all
    restart: always
    entrypoint: [sh, -c, '${3:-true}; exec httpd -f -p 8080 -h /www']
    command: []
    depends_on: {seed: {condition: service_completed_successfully}}
    environment: {PASSWORD: "\${PASSWORD}", RELEASE: "$2"}
    configs: [{source: page, target: /www/cgi-bin/index.cgi, mode: 0555}]
    ports: ["80:8080"]
    x-ployz: {ready: {start_period: 10s, retries: 10}, pre_deploy: {command: [sh, -c, '$2']}}
configs:
  page:
    content: |
      #!/bin/sh
      [ -e /data/$1 ] || printf 'HTTP/1.0 500 No column\r\n'
      printf 'Content-Type: text/plain\r\n\r\n$1'
volumes: {data: {}}
END
}
state() {
	ployzctl --json ns show app | jq -c '[.revision, .services[].slots[].instance]'
	ployzctl secret ls app | awk '{ print $1, $2 }'
	ployzctl exec app/web -- sh -c 'busybox ls /data; cat /data/seeds' </dev/null
}
leftovers() {
	ployzctl ns ls 2>&1 | grep rehearsal
	ployzctl volume ls 2>&1 | grep rehearsal
	ployzctl secret ls 2>&1 | grep rehearsal
	ployzctl ps 2>&1 | grep rehearsal
}
has_none() {
	[ -z "$(leftovers)" ]
}
rehearse() { # rehearse VERB [OPTION…]
	before=$(state)
	run ployzctl "$@" --rehearse
	printed="$code $(echo "$out $err" | tr '\n' ' ')"
	[ -z "${SHOW-}" ] || diag "$err$out"
	is "$(leftovers)" '' 'nothing is left'
}
is_unchanged() {
	is "$(state)" "$before" '  and the source is unchanged'
}

release a 'echo >/data/a'
run ployzctl deploy --rehearse --yes
like "$code $err" '^0 ' 'the first deploy' || bail "$err"
like "$err" 'nothing to rehearse' '  has nothing to rehearse'

echo PASSWORD=second-password >.env
release b 'sleep 2; [ $$PASSWORD = second-password ] && echo >/data/b'
rehearse plan
like "$printed" '^1 .*of app: passed, without a test +data +a copy of the live volumes.* in seed, [2-9][.0-9]* s in web' 'plan reports the migration'
like "$printed" 'old code +starts; not tested further +test +.*rehearsal_test' '  and shows how to test the old code'
is_unchanged
rehearse deploy --json
is "$code $(echo "$out" | jq -r 'select(.rehearsal) | .rehearsal + " " + .old_code.pages[0]')" '0 passed web' 'a good release passes'
is "$(curl -sS --noproxy '*' "http://$(address m1)/")" b '  and is deployed'
ok '  after which the plan has no change' ployzctl plan

echo PASSWORD=third-password >.env
release b 'echo the row is bad; echo >/data/half; exit 3'
rehearse deploy --yes
like "$printed" '^6 .*of app: failed.*new code +fails: .*pre_deploy' 'a failed migration stops the release'
is_unchanged
# shellcheck disable=SC2046 # the words of the command
like "$(ployzctl $(echo "$err" | sed -n 's/.*`ployzctl \(logs [^`]*\)` to see its output.*/\1/p') 2>&1)" 'the row is bad' 'its output is kept'
ok '  and it is no problem' ployzctl status

release c 'busybox mv /data/b /data/c'
rehearse deploy --yes
like "$printed" '^6 .*breaks the old code.*old code +fails on the new schema: .*500' 'a release that breaks the old code stops, despite --yes'
is_unchanged

release b 'exit 3'
sed -i 's/RELEASE: "exit 3"/RELEASE: "sleep 2; [ $$PASSWORD = second-password ] \&\& echo >\/data\/b"/; s/ports:/scale: 2\n    &/' compose.yaml
echo PASSWORD=second-password >.env
rehearse plan
like "$printed" '^6 .*of app: failed' 'a migration that only a further replica causes is rehearsed too'

ok 'a standby is made' ployzctl volume standby app/data --yes
ployzctl exec app/web -- sh -c 'echo >/data/late' </dev/null
ok 'a key has only the scope of the source' ployzctl operator add own --namespaces app --file "$work/own.conf"
ok 'another has those of its previews' ployzctl operator add other --namespaces 'app-*' --file "$work/other.conf"
standby=$(ployzctl --json volume ls app | jq -c 'select(.state == "standby")')
release b '[ ! -e /data/late ] && echo >/data/d'
rehearse plan --context "$work/own.conf"
like "$printed" '^1 .*passed, without a test +data +a copy of the standbys on machine m[12], .* old' 'it copies the standby, with the scope of the source'
is "$(ployzctl --json volume ls app | jq -c 'select(.state == "standby")')" "${standby:-a standby}" '  which stays as it is'

release b 'true' 'nslookup docker.shop.ployz.internal. || exit 1'
ok 'a revision needs another namespace to start' ployzctl deploy
release b 'echo >/data/e'
rehearse deploy
like "$printed" '^2 .*of app: cannot rehearse.*does not run in an isolated copy' 'that is not blamed on the release'
ok 'the release is deployed without a rehearsal' ployzctl deploy

# --- a killed client, beside the previews
release b 'sleep 8'
start "$work/killed.log" ployzctl deploy --rehearse
killed=$started
ok 'a rehearsal begins' within 120 grep -q 'running pre_deploy' "$work/killed.log"
like "$(cat "$work/killed.log")" 'volume app/data' '  with the live volume, because the standby is older than the migration'
run ployzctl --context "$work/other.conf" exec app--rehearsal/web -- cat /data/seeds
like "$err" 'has no scope' 'another key cannot read its data'
before=$(state)
kill -9 "$killed"

status_of() { # status_of CURL-OPTION…
	curl -s --noproxy '*' -o /dev/null -w '%{http_code}' -H 'Host: pr.test' "$@" "http://$(address m1)/"
}
asks_password() {
	[ "$(status_of) $(status_of -u eve:wrong) $(status_of -u ann:sesame)" = '401 401 200' ]
}
date_of() {
	ployzctl --json ns show "$1" | jq -r .lineage.expires
}
is_gone() {
	! ployzctl ns ls | grep "^$1 " && ! ployzctl volume ls | grep "^$1/"
}
run ployzctl branch app pr --host '*=pr.test' --dry-run
like "$err" 'everyone can reach this copy of app at pr.test' 'the plan warns of a preview without a password'
echo 'ann sesame' >"$work/passwords"
run ployzctl branch app pr --host '*=pr.test' --auth "$work/passwords" --yes
like "$code $err" '^2 .*line 1 is not of the form' 'a wrong file of passwords is refused'
echo ann:sesame >"$work/passwords"
ok 'a preview is made' ployzctl branch app pr --host '*=pr.test' --auth "$work/passwords" --no-tls --expire 45s --yes
ok 'it asks for the password' within 30 asks_password
like "$(ployzctl ns ls)" "^pr .* app +$(date_of pr | cut -c 1-16)Z" '`ns ls` has its date'
ok 'it has a branch' ployzctl branch pr child --yes
is "$(date_of child)" null '  without a date'
release b true
ok 'it is deployed' ployzctl deploy --namespace pr
ok '  and keeps its password' asks_password
date=$(date_of pr)
ok 'it is deployed without a change' ployzctl deploy --namespace pr
isnt "$(date_of pr)" "$date" '  which moves the date'
run ployzctl ns rm pr --volumes --expired --yes
like "$code $err" '^6 .*has not expired' 'it is not removed early'
ok 'it is removed with its volumes' within 150 is_gone pr
release b 'exit 1'
sed -i '/ports:/d' compose.yaml
run ployzctl deploy --namespace pr
like "$code $err" '^6 .*it is a removed branch' 'a deploy to its name is refused'
run ployzctl deploy --namespace pr --not-a-copy
like "$code $err" 'failed before the commit' 'with the option, it runs, and fails'
sed -i 's/exit 1/true/g' compose.yaml
ok 'the next one succeeds' ployzctl deploy --namespace pr --not-a-copy
is "$(ployzctl --json ns show pr | jq .lineage)" null '  and makes no branch'
ok 'another preview is made and removed' sh -c 'ployzctl branch app old --expire 1h --yes && ployzctl ns rm old --volumes --yes'
ok 'a volume is imported under its name' ployzctl volume import old/data -f "$work/app" --on m1
is "$(ployzctl --json ns show old | jq .lineage)" null '  and has no date'

ok 'the cluster removes the rehearsal of the killed client' within 240 has_none || diag "$(leftovers)"
is_unchanged
like "$(ployzctl ns ls)" '^child ' 'the branch of the preview stays'
done_testing

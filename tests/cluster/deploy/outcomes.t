#!/bin/sh
# test: long, 22 s
# Tests on two machines with the fake engine that a failed deploy reports what it changed, that the next plan knows its
# volumes, and that a rollback commits.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

need_wireguard
apart "$0"

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"
lab_start 2 --engine fake

# The fake engine refuses exec, so this service never becomes ready.
broken=', ready: {exec: [/bin/false], interval: 100ms, retries: 1}'
on_m2=', placement: {machines: [m2]}'
manifest() { # manifest NAMESPACE VERSION [MORE OF DB] [MORE OF WEB]: writes $work/app.yaml.
	cat >"$work/app.yaml" <<-END
	namespace: $1
	volumes: {data: {}}
	services:
	  db: {image: "db:$2", stop_grace: 0s, ports: {p: {port: 5432}}, mounts: [{volume: data, target: /data}]${3-}}
	  web: {image: "web:$2", replicas: 2, stop_grace: 0s, ports: {p: {port: 8080}}, depends_on: [db],
	        pre_deploy: {command: [/migrate]}${4-}}
	END
}
deploy_app() {
	run on m1 deploy -f "$work/app.yaml"
	id=$(printf '%s\n' "$err" | sed -n 's/^deploy \([a-z0-9]*\)$/\1/p')
}
plan() {
	run on m1 plan -f "$work/app.yaml"
}
hold() { # hold NAMESPACE PHASE: starts a deploy and waits until it is held before that phase.
	: >"$PLOYZ_FAILPOINT/$1.$2"
	ctl_start "$work/held" deploy -f "$work/app.yaml"
	within 60 held "$2" "$work/held" || bail "the deploy is not held: $(cat "$work/held")"
	id=$(deploy_id "$work/held")
}

# --- a failed first deploy
manifest shop 1 "$on_m2" "$broken"
deploy_app
exits 6 'a first deploy fails'
unlike "$err" 'nothing changed' 'it does not claim that nothing changed'
like "$err" 'volume data on machine m2 was created, and is kept' 'it names the volume'
like "$err" 'pre_deploy of service web on machine m. ran and succeeded' 'and the migration'
manifest shop 1
plan
like "$out" "= data on m2: existing, kept from deploy $id" 'the next plan knows the volume'
on m1 machine drain --no-move m2 >"$work/out" 2>&1
deploy_app
exits 6 'a deploy is refused while the machine of the volume is draining'
like "$err" 'volume data is on machine m2' 'because of the volume'
on m1 machine activate m2 >"$work/out" 2>&1
deploy_app
exits 0 'the next deploy commits'
like "$(on m1 ns show shop)" '^volume  *data on machine m2 \(dir, generation 1\)$' 'with that volume'

# --- a failed update
manifest shop 2 '' "$broken"
deploy_app
exits 6 'an update that changes db and breaks web fails'
restarted='instance shop.db.0.[a-z0-9]* on machine m2 was stopped and started again'
unlike "$err" 'nothing changed' 'it does not claim that nothing changed'
like "$err" "$restarted" 'it names the restart'
like "$err" 'the new version of service db on machine m2 ran, with write access to volume data' 'and the new version'
like "$(on m2 deploy attach "$id" 2>&1)" "$restarted" 'attach on another machine does too'
like "$(on m1 deploy show "$id")" "^effect  *$restarted" 'and show'
like "$(on m1 --json deploy show "$id")" '"effects":\[\{"kind":"stop","result":"done".*"effects_known":true' 'and JSON'

# --- cancelled deploys
manifest shop 2
hold shop prepare
run on m1 deploy cancel "$id"
like "$out" 'cancelled, nothing changed$' 'a deploy that is cancelled before it starts changes nothing'
rm "$PLOYZ_FAILPOINT/shop.prepare"
hold shop query
run on m1 deploy cancel "$id"
unlike "$out" 'nothing changed' 'one that is cancelled later does'
like "$out" "$restarted" 'and lists the restart'
rm "$PLOYZ_FAILPOINT/shop.query"

# --- rollback
manifest shop 3 '' ', pull: always'
deploy_app
exits 0 'a second revision'
run on m1 rollback shop
exits 0 'a rollback to other images commits'
run on m2 rollback shop
exits 0 'also from another machine, to an image that is always pulled'

# --- leased exits during a first deploy
manifest blog 1 "$on_m2"
hold blog query
inside m1 kill -KILL "$(cat "$lab/m1/run/leased.pid")"
rm "$PLOYZ_FAILPOINT/blog.query"
within 90 ctl_ended "$work/held"
is "$(ctl_code "$work/held")" 6 'a deploy whose leased is killed fails'
unlike "$(cat "$work/held")" 'nothing changed' 'it does not claim that nothing changed'
like "$(cat "$work/held")" 'pre_deploy of service web on machine m. may have run' 'it lists the possible effects'
manifest blog 1
plan
like "$out" '= data on m2: existing' 'the next plan knows the volume'
fault kill m2 >"$work/out" 2>&1
deploy_app
exits 6 'a deploy is refused while the machine of the volume is off'
like "$err" 'volume data is on machine m2' 'because of the volume'

done_testing

#!/bin/sh
# test: long, 33 s
# Tests on two machines with the fake engine that the loss of a volume's machine is reported, that the volumes are named
# before its removal, and that each printed step works as it is printed.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

need_wireguard
apart "$0"
lab_start 2 --engine fake

deploy_shop() { # deploy_shop [MORE OF DB]
	cat >"$work/app.yaml" <<-END
	namespace: shop
	volumes: {data: {}, cache: {mode: shared}}
	services:
	  db: {image: "db:1", stop_grace: 0s, ports: {p: {port: 5432}},
	       mounts: [{volume: data, target: /data}, {volume: cache, target: /cache}]${1-}}
	  web: {image: "web:1", replicas: 2, stop_grace: 0s, ports: {p: {port: 8080}}}
	END
	run on m1 deploy -f "$work/app.yaml"
}
doctor_says() { # doctor_says REGEX
	on m1 doctor 2>&1 | grep -Eq "$1"
}
follow() { # follow PROBLEM VERB [OPTION [CODE]]: runs the command with this verb that `status` prints for the problem.
	words=$(on m1 status 2>&1 | grep -e "$1" | grep -o "\`ployzctl $2 [^\`]*" | head -n 1 | cut -d ' ' -f 2-)
	# shellcheck disable=SC2086 # the words of a command
	run on m1 ${words:-no-step-was-printed} ${3-} </dev/null
	exits "${4-0}" "the step \`$2\` for '$1' works" || diag "$err"
}

deploy_shop ', placement: {machines: [m2]}'
exits 0 'the database starts on m2'
deploy_shop
like "$(on m1 ns ls)" '^shop .* 3/3 ' 'everything is ready'
run on m1 machine rm m2 </dev/null
like "$err" 'loses volumes shop/cache \(shared\), shop/data with machine m2' 'machine rm names the volumes before it asks'
like "$err" 'machine drain m2 --all' 'and the command that keeps the data'

# --- the machine loses power
fault kill m2 >"$work/out"
ok 'doctor names the volumes before it advises a removal' \
	within 60 doctor_says '^machine m2 does not answer.* holds volumes shop/cache \(shared\), shop/data'
like "$(on m1 status -v 2>&1)" '^  shop .* db  *0/1 ' 'status does not count the database as ready'
like "$(on m1 ps shop 2>&1)" '^shop  *db  *0  *m2  *unknown ' 'nor does ps'
like "$(on m1 ns show shop 2>&1)" '^db  *0  *m2  *unknown ' 'nor does ns show'
follow 'machine m2 does not answer' failover --yes 6
like "$err" 'left out service shop/db' 'it leaves out the database, whose volume has no copy'
like "$(on m1 ns ls 2>&1)" '^shop .* 2/3 ' 'the lost replica of web is replaced'

# --- it does not return
run on m1 machine rm m2 --force --yes
exits 0 'the machine is removed'
like "$err" 'loses volumes .*shop/data' 'and its volumes are named'
ok 'doctor reports the lost volume' doctor_says '^volume shop/data of shop/db lost'
follow 'volume shop/data' 'volume rm'
# The volume starts empty, which needs a confirmation.
follow 'shop/db' rollback --yes
ok 'no problem remains' within 60 on m1 doctor || diag "$(on m1 doctor 2>&1)"
run on m1 ns rm shop --yes
deploy_shop
exits 0 'the same manifest deploys again'
done_testing

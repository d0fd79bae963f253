# shellcheck shell=dash
# shellcheck disable=SC2154 # the libraries set the variables
# A pull changes only the version of the namespace that has asked for it.
. tests/cluster/access/tenants.sh

NAME=192.0.2.1:5000/db:1
round=0

release() { # release TEXT
	registry_publish db 1 "$1" "$(dpkg --print-architecture)"
}
# runs NS SERVICE MACHINE VERSION [OPTION]: deploys new containers, which must have that version.
runs() {
	round=$((round + 1))
	echo "{namespace: $1, services: {$2: {image: '$NAME', command: [/bin/sleep, '9999'], stop_grace: 100ms,
		ready: {running: 100ms}, env: {ROUND: $round}, placement: {machines: [$3]}}}}" | tr -d '\n\t' >"$work/manifest.yaml"
	should ctl deploy -f "$work/manifest.yaml" --yes ${5:+"$5"}
	should ctl exec "$1/$2" -- cat /www/version
	prints "^$4 "
}

release one
runs pay db m1 one
release two
runs evil db m2 two --pull
runs pay db m1 one
case_result "held: a pull on another machine, on $LAB_ENGINE"

release three
runs evil db m1 three --pull
runs pay db m1 one
runs pay renamed m2 one
runs evil db m1 three
case_result "held: a pull on the same machine, also for a renamed service, on $LAB_ENGINE"

runs pay db m1 three --pull
case_result "a namespace's own pull changes its version, on $LAB_ENGINE"

release four
runs evil db m1 four --pull
runs pay db m1 three
should at m1 engine_api POST "/images/create?fromImage=${NAME%:*}&tag=1"
is_for_all() {
	! ctl plan -f "$work/manifest.yaml" >/dev/null 2>&1
}
within 10 is_for_all || wrong "the plan has no change after root's pull"
runs pay db m1 four
case_result "root's pull of the same image is for all namespaces, on $LAB_ENGINE"
done_testing

#!/bin/sh
# test: long, 67 s
# Tests that a change that was sent and not answered ends with exit code 9, and with a next step that works.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/lib/crash.sh
. tests/lib/lab.sh

need_wireguard
apart "$0"

lab_start 1 --engine fake

signal() { # signal SIGNAL PROGRAM
	inside m1 kill "-$1" "$(cat "$lab/m1/run/$2.pid")"
}
echo 'namespace: shop
services: {web: {image: "web:1", replicas: 0}}' >"$work/app.yaml"
echo value >"$work/value"
{ on m1 deploy -f "$work/app.yaml" && on m1 secret set shop/old -f "$work/value"; } >"$work/out" 2>&1 ||
	bail "cannot prepare the namespace: $(cat "$work/out")"
sed -i 's/web:1/web:2/' "$work/app.yaml"

cat >"$work/verbs" <<END
secret set shop/new -f $work/value
secret rm shop/old --yes
registry login shop/registry.test -u ada -f $work/value
ns policy shop instances=5
operator add ada --namespaces shop --file $work/ada.conf
operator rm bob
machine label m1 disk=ssd
machine drain m1
machine invite
region set eu compute
region rm us
deploy cancel abc
END

# --- the output is lost
on m1 region set asia compute >/dev/full 2>"$work/out"
is "$? $(on m1 region ls | grep -c '^asia ')" '9 1' 'a change whose output cannot be written is not reported as failed'

# --- the daemons stall
signal STOP leased
signal STOP meshd
n=0
while read -r verb; do
	n=$((n + 1))
	# shellcheck disable=SC2086 # the line is a list of arguments
	ctl_start "$work/verb-$n" $verb
done <"$work/verbs"
ctl_start "$work/deploy" --json deploy -f "$work/app.yaml"
for file in $(seq -f "$work/verb-%g" "$n") "$work/deploy"; do
	within 120 ctl_ended "$file"
done
signal CONT leased
signal CONT meshd
is "$(ctl_code "$work/deploy")" 9 'deploy: the outcome is unknown'
like "$(cat "$work/deploy")" '^\{"deploy":.*"phase":"unknown"' 'also in JSON'
within 60 on m1 lease ls
n=0
while read -r verb; do
	n=$((n + 1))
	name=$(echo "$verb" | cut -d ' ' -f 1,2)
	is "$(ctl_code "$work/verb-$n")" 9 "$name: the outcome is unknown"
	case $name in 'machine invite' | 'deploy cancel') continue ;; esac
	step=$(sed -n 's/.*run .ployzctl \([^`]*\). to see the outcome$/\1/p' "$work/verb-$n")
	# shellcheck disable=SC2086 # the step is a list of arguments
	run on m1 ${step:-missing}
	exits 0 "$name: the next step works"
done <"$work/verbs"

# --- the bus is lost while a request is pending
signal STOP leased
ctl_start "$work/lost" deploy cancel abc
# shellcheck disable=SC2317 # called by within
leased_has_request() {
	inside m1 ss -Htnp | grep '"leased"' | awk '$2 > 300 { found = 1 } END { exit !found }'
}
within 30 leased_has_request
signal KILL bus
within 60 ctl_ended "$work/lost"
signal CONT leased
is "$(ctl_code "$work/lost")" 9 'a request that is pending when the bus is lost has an unknown outcome'
like "$(cat "$work/lost")" 'the local bus was disconnected before leased' 'with the reason'

done_testing

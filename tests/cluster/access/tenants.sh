# shellcheck shell=dash
# shellcheck disable=SC2034,SC2154 # the libraries and the tests set and use the variables
# Two machines with the engine $LAB_ENGINE, namespace pay, and the operator eve, who is limited to namespace evil. After
# each of eve's attempts, `unharmed` compares what pay runs, serves and stores, before and after pay's next deploy. The
# test defines `pay_manifest` and `pay_state`.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
[ "$LAB_ENGINE" = docker ] || command -v podman >/dev/null || skip_all 'podman is not installed'
apart "$0"
. tests/lib/engine.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/lib/commands.sh
. tests/hosts/platforms/registry.sh

lab=$ENGINE_TMPDIR/lab
export LAB_ENGINE INSECURE='192.0.2.1:5000 localhost localhost:5000 images.pay.test m2.test:5000'

eve() {
	key eve "$@"
}
id_on() { # id_on MACHINE IMAGE
	at "$1" engine_api GET "/images/$2/json" 2>/dev/null | grep -o '"Id":"[^"]*"' | head -n 1 | cut -d '"' -f 4
}

# eve_bus ARGUMENT…: runs tests/tool/bus with eve's credentials, bypassing the checks of ployzctl.
eve_bus() {
	inside m1 env BUS_SIGN="$work/eve.conf" bus "$(sed -n 's/^bus = //p' "$work/eve.conf")" \
		"operator:$(sed -n 's/^password = //p' "$work/eve.conf")" "$@"
}

# evil 'SERVICES' ['MORE']: writes $work/evil.yaml; the arguments are the contents of YAML maps.
evil() {
	echo "{namespace: evil, services: {$1}${2:+, $2}}" >"$work/evil.yaml"
}

is_as_before() {
	pay_state >"$work/state" 2>&1 </dev/null
	diff "$work/expected" "$work/state" >"$work/difference" || wrong "$1, pay differs: $(cat "$work/difference")"
}

# unharmed refused|held WHAT PROTECTION: ends a case.
unharmed() {
	is_as_before 'after the attempt'
	pay_manifest >"$work/pay.yaml"
	should ctl deploy -f "$work/pay.yaml"
	is_as_before 'after its next deploy'
	case_result "$1: $2, on $LAB_ENGINE ($3)"
}

# pay_expect REGEX…: records the state of pay, which must have a line for each.
pay_expect() {
	within 60 pay_has "$@" || bail "pay lacks '$missing': $(tr '\n' '|' <"$work/expected")"
}
pay_has() {
	pay_state >"$work/expected" 2>&1 </dev/null
	for missing; do
		grep -Eq -e "$missing" "$work/expected" || return 1
	done
}

ip address add 192.0.2.1/32 dev lo
registry_start 192.0.2.1:5000
cp /etc/hosts "$work/hosts"
mount --bind "$work/hosts" /etc/hosts || bail 'cannot replace /etc/hosts'
lab_start 2 --engine "$PWD/tests/cluster/volumes/engine" --forward none
printf '127.0.0.1 images.pay.test\n%s m2.test\n' "$(address m2)" >>"$work/hosts"
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
should ctl operator add eve --namespaces evil --file "$work/eve.conf"
prepared 'the operator'

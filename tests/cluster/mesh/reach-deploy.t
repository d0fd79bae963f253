#!/bin/sh
# test: long, 23 s
# Tests a deploy while one machine of `ployzctl dev --machines 3` is down. Its gateway cannot confirm, and is omitted
# once no machine reaches it. The replaced instances on the other machines are removed at once, and its own when it
# returns.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"

lab=$work/lab
start "$work/lab.log" ployzctl dev --machines 3 --keep-store --dir "$lab" --engine fake
says() {
	grep -Eq -e "$1" "$work/lab.log"
}
within 90 says '^ready in' || bail "the machines are not ready: $(tail -n 30 "$work/lab.log")"

manifest() { # manifest VERSION
	cat >"$work/shop.yaml" <<-END
	namespace: shop
	services:
	  web:
	    image: web:$1
	    replicas: 3
	    stop_grace: 1s
	END
}
ctl() {
	run ployzctl --dir "$lab" "$@"
}
manifest 1
ctl deploy -f "$work/shop.yaml"
exits 0 'a deploy over three machines' || diag "$(tail -n 20 "$work/lab.log")"
ctl ps
is "$(printf '%s\n' "$out" | grep -o ' m[123] ' | sort | xargs)" 'm1 m2 m3' 'each has one instance'

ployzctl --dir "$lab" dev kill m3
manifest 2
since=$(date +%s)
ctl deploy -f "$work/shop.yaml"
took=$(($(date +%s) - since))
exits 7 'the next one is committed, and its clean-up is pending'
like "$err$out" 'continuing without confirmation from machine m3' 'the dead machine is omitted'
ok "without waiting for the end of all confirmations ($took s)" test "$took" -lt 60
like "$err$out" 'cannot remove 1 replaced instance: machine m3 does not answer' 'which is said'
instances() { # instances MACHINE…
	for at; do
		ployzctl --dir "$lab" ps 2>/dev/null | grep -c " $at .* shop\.web\."
	done | paste -sd + | xargs -I {} sh -c 'echo $(({}))'
}
is "$(instances m1 m2)" 3 'the instances of the others are replaced'
is "$(instances m3)" 1 'that of the dead machine stays'
ployzctl --dir "$lab" dev start m3
ok 'the machine is back' within 60 says 'm3 ready again'
swept() {
	ployzctl --dir "$lab" deploy sweep shop
}
ok 'a sweep removes what it had' within 60 swept
is "$(instances m3)" 0 'nothing of the earlier revision is left'
is "$(instances m1 m2)" 3 'the others continue'
done_testing

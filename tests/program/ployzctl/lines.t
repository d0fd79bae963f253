#!/bin/sh
# test: gate, 5 s
# A line end in a user's text is escaped in what the programs print, and `--check` refuses what a start would refuse.
. tests/lib/tap.sh
. tests/lib/fixture.sh

text='a
forged'

# one_line COMMAND…: the command fails, and quotes $text on one line.
one_line() {
	run "$@"
	is "$(printf '%s\n%s\n' "$out" "$err" | grep -c '^ *forged') $(printf '%s\n' "$err" | grep -cF 'a\u000aforged')" '0 1' \
		"$(echo "$*" | tr '\n' ' ')" || diag "$err"
}

for verb in '' 'secret set' 'secret rm' 'ns show' 'volume show' 'init' 'schema' 'help' 'deploy -f' 'ps --' 'registry logout'; do
	# shellcheck disable=SC2086 # the words of the verb
	case $verb in
	*--) one_line ployzctl --dir "$work" ${verb%--} "--$text" ;;
	init) one_line ployzctl init "$text" --config /dev/null ;;
	*) one_line ployzctl --dir "$work" $verb "$text" ;;
	esac
done
printf 'namespace: "a\\nforged"\nservices: {}\n' >"$work/name.yaml"
one_line ployzctl --dir "$work" deploy -f "$work/name.yaml"
printf 'namespace: a\n"a\\nforged": 1\nservices: {}\n' >"$work/key.yaml"
one_line ployzctl --dir "$work" deploy -f "$work/key.yaml"

for row in meshd:subnet meshd:wireguard meshd:bus meshd:store-listen meshd:mtu agentd:engine agentd:btrfs-pool \
	agentd:isolation agentd:bridge agentd:machine-port dnsd:dns-listen dnsd:forward routed:gateway-http routed:gateway-trust; do
	one_line "${row%:*}" --config /dev/null --check "--${row#*:}" "$text"
	exits 1 '  is refused by --check'
done
for row in 'routed --gateway-http=999.1.1.1:80' 'meshd --leaf-listen=nonsense' 'agentd --bridge=a-name-that-is-too-long' \
	'agentd --publish-address=1.2.3' 'routed --gateway-address=1.2.3.4:80' 'meshd --region=Eu.West'; do
	run "${row% *}" --config /dev/null --check "${row#* }"
	exits 1 "$row is refused by --check"
done
run meshd --config /dev/null --check --mtu 1279
exits 1 'so is an MTU that IPv6 cannot use'
run meshd --config /dev/null --check --mtu 1280 --subnet 192.168.0.0/16
exits 0 'the smallest MTU and another private range are accepted'
done_testing

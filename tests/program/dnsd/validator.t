#!/bin/sh
# test: gate, 10 s
# Tests the DNSSEC validators delv and unbound behind dnsd, with a locally signed root zone. The test runs in its own
# network namespace.
. tests/lib/netns.sh
. tests/lib/fixture.sh
. tests/lib/tap.sh

ip link set lo up
for program in knotd keymgr unbound delv; do
	command -v "$program" >/dev/null || skip_all "$program is not installed"
done
root=$(free_port)
port=$(free_port)
validator=$(free_port)

# The root and org are signed, plain is not.
cat >"$work/knot.conf" <<END
server:
    rundir: "$work"
    listen: 127.0.0.1@$root
    background-workers: 1
    udp-workers: 1
    tcp-workers: 1
database:
    storage: "$work/keys"
policy:
  - id: one
    algorithm: ecdsap256sha256
    single-type-signing: on
template:
  - id: default
    storage: "$work"
    file: "%s.zone"
    dnssec-policy: one
    dnssec-signing: on
    zonefile-sync: -1
    journal-content: none
zone:
  - domain: .
    file: root.zone
  - domain: org
  - domain: plain
    dnssec-signing: off
END
mkdir "$work/keys" "$work/state"
# ds ZONE: creates a key, and prints its DS record.
ds() {
	keymgr -c "$work/knot.conf" "$1" generate algorithm=ecdsap256sha256 ksk=yes zsk=yes >/dev/null &&
		keymgr -c "$work/knot.conf" "$1" ds | head -n 1
}
anchor=$(ds .) || bail 'no key for the root'
soa='60 SOA ns. root. 1 3600 600 86400 60'
{
	printf '%s\n' ". $soa" '. 60 NS ns.' 'ns. 60 A 127.0.0.1' 'org. 60 NS ns.' 'plain. 60 NS ns.'
	ds org. | sed 's/ DS / 60 DS /'
} >"$work/root.zone"
{
	printf '%s\n' "org. $soa" 'org. 60 NS ns.' 'good.org. 60 A 192.0.2.5'
	for i in $(seq 40); do
		echo "large.org. 60 TXT \"$i: more than one packet over UDP holds, with the signature of all\""
	done
} >"$work/org.zone"
printf '%s\n' "plain. $soa" 'plain. 60 NS ns.' 'good.plain. 60 A 192.0.2.7' >"$work/plain.zone"
start "$work/knot.log" knotd -c "$work/knot.conf"

# There is no bus: dnsd serves a stored view.
. tests/lib/view.sh
view_make 1 1 1 >"$work/state/view"
start "$work/dnsd.log" dnsd --config /dev/null --bus nats://127.0.0.1:1 --machine m1 --credentials "$work" \
	--state "$work/state" --run "$work" --dns-listen "127.0.0.1:$port" --forward "127.0.0.1:$root"

# The fields of the trust anchor: `. DS TAG ALGORITHM DIGEST-TYPE DIGEST`.
# shellcheck disable=SC2086
set -- $anchor
echo "trust-anchors { . static-ds $3 $4 $5 \"$6\"; };" >"$work/anchor"
cat >"$work/unbound.conf" <<END
server:
    interface: 127.0.0.1@$validator
    username: ""
    chroot: ""
    directory: "$work"
    pidfile: "$work/unbound.pid"
    use-syslog: no
    do-not-query-localhost: no
    trust-anchor: "$anchor"
    domain-insecure: "ployz.internal"
    val-log-level: 2
forward-zone:
    name: "."
    forward-addr: 127.0.0.1@$port
remote-control:
    control-enable: no
END
answered() {
	dig "@127.0.0.1" -p "$1" +time=2 +tries=1 good.org A | grep -q 'status: NOERROR'
}
within 30 answered "$port" || bail "dnsd does not forward: $(cat "$work/dnsd.log" "$work/knot.log")"
start "$work/unbound.log" unbound -d -c "$work/unbound.conf"
within 30 answered "$validator" || diag "$(cat "$work/unbound.log")"

delv() {
	command delv "@127.0.0.1" -p "$port" -a "$work/anchor" +root=. "$@" 2>&1
}
like "$(delv good.org A)" 'fully validated' 'delv: a signed name'
like "$(delv large.org TXT)" 'fully validated' 'one that needs TCP'
like "$(delv nix.org A)" 'negative response, fully validated' 'one that does not exist'
like "$(delv good.org AAAA)" 'negative response, fully validated' 'a type that it does not have'
like "$(delv nix DS)" 'negative response, fully validated' 'a top-level domain that does not exist'
like "$(delv org DNSKEY)" 'fully validated' 'the keys of one'
like "$(delv good.plain A)" 'unsigned answer' 'an unsigned name'

# flags QUERY…: the status and whether unbound has validated it.
flags() {
	dig "@127.0.0.1" -p "$validator" +time=8 +tries=1 +dnssec "$@" |
		sed -n 's/.*status: \([A-Z]*\).*/\1/p; s/^;; flags:.* ad;.*/ad/p' | tr '\n' ' '
}
is "$(flags good.org A)" 'NOERROR ad ' 'unbound: AD for a signed name'
is "$(flags large.org TXT)" 'NOERROR ad ' 'for one that needs TCP'
is "$(flags nix.org A)" 'NXDOMAIN ad ' 'for one that does not exist'
is "$(flags good.org AAAA)" 'NOERROR ad ' 'for a type that it does not have'
is "$(flags good.plain A)" 'NOERROR ' 'not for an unsigned name'
is "$(flags s0.n0.ployz.internal A)" 'NOERROR ' 'names of the zone, which is declared insecure'
is "$(flags nix.n0.ployz.internal A)" 'NXDOMAIN ' 'and those that do not exist'
unlike "$(cat "$work/unbound.log")" 'FORMERR|format error|parse error' 'no format error'

done_testing

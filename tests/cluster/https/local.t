#!/bin/sh
# test: long, 83 s; needs: https clients
# The cluster's own CA, the operator's certificates, passwords and pauses on three machines; a boot without the store,
# damaged files, a join, a rotation and a backup. An empty FAULTS leaves out the 1,000 certificates.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/https/https.sh

store_secret() { # store_secret NAME: from standard input
	ctl secret set "own/$1" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
}

# refused NAME REGEX: the plan refuses the secret `pem`, and names it and the line.
refused() {
	run ctl plan -f "$work/own.yaml"
	like "$code $out" "own.yaml:[0-9]+.*cannot use secret own/pem: $2" "the plan refuses $1"
}

reloads() {
	on "$1" --json status | grep -o '"reloads":[0-9]*' | xargs
}

engine_kept
https_start --engine "$work/engine"
site shop 'hosts: [shop.localhost, "*.shop.test"], tls: auto'
deploys shop m2
exits 0 'tls: auto needs no setting in a development cluster'
ctl cert ca >"$work/trusted.pem"
ok 'every gateway has a certificate of the CA that `cert ca` prints' served shop.localhost
ok 'also for a wildcard' served a.shop.test
like "$(ctl cert ls)" '^shop.localhost +shop +local +valid ' 'cert ls lists it'
is "$(ctl secret ls 2>&1 | grep -c _)" 0 'secret ls does not'
is "$(problems_of m3)" none 'status has no problem'
before=$(reloads m1)

# --- the operator's certificate
site own 'hosts: [own.test], tls: {secret: pem}' 'hosts: [admin.test], tls: local, auth: {secret: users}'
printf '\357\273\277# users\r\nann:open sesame\r\n\r\nbob:p\303\244ss:word' | store_secret users
supply_pem other.test
store_secret pem <"$work/other.test.pem"
refused 'the certificate of another host' 'its certificate is for other.test, not for own.test'
cp "$work/key" "$work/other.key"
supply_pem own.test
cat "$work/certificate" "$work/other.key" | store_secret pem
refused 'a key that does not match' 'its key does not match'
{ cat "$work/certificate" && openssl pkey -in "$work/key" -aes128 -passout pass:word; } | store_secret pem
refused 'an encrypted key' 'its key is encrypted'
{ openssl x509 -in "$work/certificate" -signkey "$work/key" -days -1 && cat "$work/key"; } | store_secret pem
refused 'an expired certificate' 'its certificate expired on'
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:secp256k1 -nodes -subj /CN=own.test -keyout - 2>/dev/null | store_secret pem
refused 'an unusual curve' 'clients do not support its curve secp256k1'
{ echo 'Bag Attributes' && cat "$work/key" && echo subject && cat "$work/certificate"; } | sed 's/$/\r/' | store_secret pem
deploys own m3
exits 0 'a file with CRLF, other text and the key first is accepted'
is "$(serial_of own.test m2)" "$serial" 'and served'
is "$(fetch m1 admin.test) $(fetch m2 admin.test -u 'ann:open sesame') $(fetch m3 admin.test -u "$(printf 'bob:p\303\244ss:word')")" \
	'401 200 200' 'auth takes its users from a secret'
first=$serial
supply_pem own.test
{ openssl x509 -in "$work/certificate" -signkey "$work/key" -days 1 && cat "$work/key"; } | store_secret pem
deploys own
is "$code $(serial_of own.test m3)" "0 $serial" 'a deploy replaces the certificate'
run ctl rollback own --yes
is "$code $(serial_of own.test m3)" "0 $first" 'and a rollback returns to the old one'
run ctl branch own preview --host admin.test=admin.preview.test --host own.test=preview.test --yes
is "$code $(fetch m2 preview.test) $(fetch m2 admin.preview.test) $(fetch m2 admin.preview.test -u 'ann:open sesame')" \
	'0 200 401 200' 'a branch gets certificates of its own, and keeps the passwords'

# --- warnings about protection
printf 'ann:open sesame\ncy:new\n' | store_secret users
while [ ! -e "$work/changed" ]; do
	fetch m3 'admin.test/?[1-50]' -u 'ann:open sesame'
done >"$work/statuses" &
client_pid=$!
deploys own
run ctl rollback own --yes
touch "$work/changed"
wait $client_pid
is "$(sort -u "$work/statuses") $(fetch m3 admin.test -u cy:new)" '200 200' 'a change of the passwords fails no request'
is "$(fetch m3 admin.test -u "$(printf 'bob:p\303\244ss:word')")" 401 'a removed user stays removed after a rollback'
like "$out$err" 'routes use the newest passwords' '  which reports that'
sed 's/\[own.test\], tls: {secret: pem}/[own.test, admin.test], path: \/api/' "$work/own.yaml" >"$work/open.yaml"
is "$(ctl plan -f "$work/open.yaml" 2>&1 | grep -o 'route [^ ]* does not inherit the .auth.')" \
	'route admin.test/api does not inherit the `auth`' 'a plan names an open route below a protected one'
sed 's/, tls: local, auth: {secret: users}//' "$work/own.yaml" >"$work/open.yaml"
is "$(ctl plan -f "$work/open.yaml" 2>&1 | grep -Ec 'route admin.test/ loses its .(auth|tls)')" 2 'and a protection that ends'

# --- an RSA certificate below a wildcard
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=rsa.shop.test -keyout "$work/key" -out "$work/certificate" 2>/dev/null
cat "$work/certificate" "$work/key" | ctl secret set shop/rsa >"$work/out" 2>&1
site shop 'hosts: [shop.localhost, "*.shop.test"], tls: auto' 'hosts: [rsa.shop.test], tls: {secret: rsa}'
deploys shop
ok "a wildcard's certificate does not replace a host's own" \
	within 30 serves_serial "$(address m2):443" rsa.shop.test "$(openssl x509 -noout -serial <"$work/certificate")"
ok 'and still serves the other hosts' served a.shop.test

# --- pause
run on m2 route pause shop --message 'Back at five'
is "$code $(fetch m1 shop.localhost) $(fetch m3 shop.localhost) $(fetch m3 own.test)" '0 503 503 200' \
	'route pause takes effect on every gateway, for one namespace'
ok 'doctor names it' has_problem 'routes of namespace shop paused'
like "$(ctl plan -f "$work/shop.yaml" 2>&1)" 'routes of namespace shop stay paused' 'and so does a plan'
run on m3 route resume shop
is "$code $(fetch m2 shop.localhost) $(reloads m1)" "0 200 $before" 'route resume ends it; nothing has needed a reload'

# --- a boot without the store, with one damaged file
echo damaged >"$lab/m3/state/certd/$(printf shop.localhost | sha256sum | cut -c 1-64).sealed"
fault kill m1 >/dev/null
fault kill m3 >/dev/null
fault start m3 >"$work/out" 2>&1 &
ok 'a gateway that boots while the store is down serves its certificates' within 60 serves_serial "$(address m3):443" own.test "$first"
is "$(fetch m3 admin.test)" 401 'and asks for passwords'
is "$(serial_of shop.localhost m3)" '' 'a damaged file affects only its host'
fault start m1 >/dev/null
ok 'which returns with the store' within 90 served shop.localhost
is "$(readable_keys)" '' 'no key is on a disk, in a log or in an argument'

# --- a removal, and the rotation
within 60 all_answer
fault kill m3 >/dev/null
run ctl route pause preview
like "$code $err" '^1 .*cannot confirm the recorded change on machine m3' 'a pause that a gateway has not confirmed is no success'
ctl machine rm m3 --force --yes >"$work/out" 2>&1 || bail "$(cat "$work/out")"
members='m1 m2'
ok 'after a removal, doctor suggests a rotation' within 30 has_problem 'removed machine m3 knows the keys.*cert rotate'
run on m2 cert rotate --yes
exits 0 'cert rotate succeeds'
like "$(fetch m1 shop.localhost)" 'SSL certificate problem' 'the old CA no longer signs'
ctl cert ca >>"$work/trusted.pem"
ok 'the new one does' served shop.localhost
is "$(fetch m2 own.test) $(fetch m2 admin.test -u 'ann:open sesame') $(has_problem 'cert rotate')" '200 200 ' \
	'secrets still work, and doctor is satisfied'

# --- a join
end_pid "$lab_pid" 60
rm -r "${lab:?}/m3"
lab_start 3 --engine "$work/engine"
ok 'a machine that joins gets the certificates without a command' within 90 serves_serial "$(address m3):443" own.test "$first"
deploys own # `ployzctl dev` has removed the containers
is "$(fetch m3 admin.test) $(fetch m3 admin.test -u 'ann:open sesame')" '401 200' 'and the passwords'

# --- many hosts
if [ -n "${FAULTS-}" ]; then
	began=$(uptime_s)
	for n in 1 2 3 4; do
		site "many$n" "hosts: [$(seq -s , -f "h%g.many$n.test" 250)], tls: local"
		deploys "many$n" m2
		[ "$code" -eq 0 ] || wrong "$err"
	done
	diag "1,000 certificates took $(($(uptime_s) - began)) s"
	for member in $members; do
		for n in 1 2 3 4; do
			fetch "$member" "h[1-250].many$n.test"
		done
	done | sort | uniq -c >"$work/statuses"
	[ "$(xargs <"$work/statuses")" = '3000 200' ] || wrong "$(cat "$work/statuses")"
	case_result '1,000 certificates are served by every gateway'
fi

# --- a backup
ctl cert ca >"$work/ca.pem"
old=$(serial_of shop.localhost)
ctl backup "$work/backup" --to "$(ployzctl backup key "$work/backup.key" 2>/dev/null)" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
end_pid "$lab_pid" 60
lab=$work/restored cluster_dir=$work/restored/m1
lab_start 1 --engine "$work/engine"
run ctl restore "$work/backup" --key "$work/backup.key" --yes
exits 0 'a backup is restored on a new machine'
ok 'with its certificates' within 60 serves_serial "$(address m1):443" shop.localhost "$old"
is "$(ctl cert ca)" "$(cat "$work/ca.pem")" 'and its CA'

# --- a head that cannot be decoded may have routes that use an earlier key
. tests/lib/records.sh
key_count() {
	bus_as certd last PLOYZ_SECRETS ployz.v1.secret.sealed._tls.key | jq '.versions | length'
}
has_applied() { # has_applied SEQUENCE
	bus_as operator request ployz.v1.m1.certd.status '{}' | jq -e ".ok.log.applied.intent >= $1"
}
must ctl cert rotate --yes
broken=$(bus_as leased append ployz.v1.intent.namespace.broken '{"revision":"one"}' any)
within 30 has_applied "$broken" || bail "certd has not read the head: $broken"
keys=$(key_count)
must ctl cert rotate --yes
is "$(key_count)" $((keys + 1)) 'a rotation keeps every key while a head cannot be decoded'
done_testing

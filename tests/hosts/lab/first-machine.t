#!/bin/sh
# test: long, 158 s; needs: clients feeds-image package
# Follows install.md on three booted machines, runs examples/feeds, and then loses the first machine for good. Root on
# another machine must be able to remove it and to deploy, and no row may be lost.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

ADMIN_PASSWORD=password-of-the-administrator
ROWS=20

# run_or_bail WHAT COMMAND…: runs a command that has to succeed.
run_or_bail() {
	run_what=$1
	shift
	run "$@"
	exits 0 "$run_what" || bail "$out$err"
}
store_secret() { # store_secret MACHINE NAME VALUE
	printf %s "$3" | on "$1" ployzctl secret set "feeds/$2"
}
# deploy_feeds MACHINE MINUTES: deploys the example with this polling frequency; a new value replaces the web service.
deploy_feeds() {
	sed "s/POLLING_FREQUENCY: 60/POLLING_FREQUENCY: $2/" examples/feeds/feeds.yaml | on "$1" ployzctl deploy -f -
}
# categories MACHINE [CURL-OPTION…]: uses Miniflux's API through the machine's gateway.
categories() {
	categories_on=$1
	shift
	on "$categories_on" curl -fsS -m 20 -H 'Host: feeds.localhost' -u "admin:$ADMIN_PASSWORD" "$@" \
		http://127.0.0.1/v1/categories
}
write_rows() {
	for row in $(seq "$ROWS"); do
		categories "$1" -d "{\"title\": \"row-$row\"}" || return
	done
}
rows() {
	categories "$1" | grep -o 'row-[0-9]*' | sort -u | wc -l
}
operators() {
	on "$1" ployzctl operator ls | awk 'NR > 1 { print $1 }' | sort | xargs
}
machines_of() { # machines_of SERVICE
	on m2 ployzctl ps | awk -v service="$1" '$2 == service { print $4 }' | sort -u | xargs
}
reports_only_the_loss() {
	[ "$(on m2 ployzctl doctor 2>&1 | grep -Ev '^  |^note: volume .* nor an off-site backup$')" = 'machine m1 does not answer (it runs one of the 3 stores)' ]
}
# Each stream elects its leader separately. Until all have, the command exits with 8 and asks to be repeated.
removal_is_decided() {
	run on m2 ployzctl machine rm --force --yes m1
	[ "$code" -ne 8 ]
}
is_healthy() {
	ok "doctor finds no problem on $1" within 90 on "$1" ployzctl doctor || diag "$(on "$1" ployzctl doctor 2>&1)"
}

lab_begin
image=$(examples/feeds/image --tar) || bail 'cannot build the image of examples/feeds'
for machine in m1 m2 m3; do
	lab_machine "$machine"
done
lab_install m1

# --- the guide's commands; one secret is stored before the others join

run_or_bail 'init' on m1 ployzctl init shop
run_or_bail 'a secret before the joins' store_secret m1 db-password password-of-the-database
run_or_bail 'machine add' on m1 ployzctl machine add root@m2 root@m3
like "$out" '^the store runs on m., m., m., and tolerates the loss of one' 'it promises that one machine may be lost'
is "$(operators m2)" 'm2 m3 root' 'every machine has an operator'
run_or_bail 'a secret after the joins' store_secret m1 admin-password "$ADMIN_PASSWORD"
is_healthy m3

# --- the application, with its volume on another machine than the first

on m1 docker import -c 'ENV PATH=/usr/bin' - ployz-feeds:1 <"$image" >"$work/import" 2>&1 ||
	bail "cannot import the image: $(cat "$work/import")"
run_or_bail 'the first machine is kept out of the first deploy' on m1 ployzctl machine drain m1
run_or_bail 'the first deploy' deploy_feeds m1 60
like "$(machines_of db)" '^m[23]$' 'the database is on another machine'
run_or_bail 'the first machine takes part again' on m1 ployzctl machine activate m1
run_or_bail 'rows are written' write_rows m1

# --- the first machine is switched off for good

lab_remove m1
ok 'doctor reports the loss, and nothing else' within 90 reports_only_the_loss || diag "$(on m2 ployzctl doctor 2>&1)"
within 60 removal_is_decided
exits 0 'another machine removes the first'
is "$(operators m3)" 'm2 m3' 'and its operator'
run_or_bail 'a third machine deploys with both secrets' deploy_feeds m3 30
is "$(rows m2) $(rows m3)" "$ROWS $ROWS" 'every row is there, through both gateways'
run_or_bail 'logs' on m3 ployzctl logs feeds/db
run_or_bail 'operator add' on m3 ployzctl operator add ada --namespaces feeds --file /root/ada.conf
is_healthy m2

# --- an upgrade applies the permissions of the new version to the local bus, although the store has moved

# shellcheck disable=SC2016 # expanded on the machine
on m3 sh -c 'cp -p "$1" /root/nats.conf && grep -v leased.secret.rm /root/nats.conf >"$1" &&
	touch -r /root/nats.conf "$1" && systemctl restart ployz-nats' sh /run/ployz/nats.conf
run_or_bail 'the package is installed again' lab_apt m3 install --reinstall "$LAB_DEB"
is_healthy m3
run on m3 ployzctl secret rm feeds/typo --yes
like "$err" 'it does not exist' 'a request that the bus did not permit before is answered'

# --- a replacement with the same name joins without an operator

lab_machine m1
run_or_bail 'machine add --no-operator' on m2 ployzctl machine add --no-operator root@m1
is "$(operators m2)" 'ada m2 m3' 'the machine has no operator'
run on m1 ployzctl region set other compute
exits 6 'root there is refused'
like "$err" 'machine m1 has no operator; run .ployzctl operator grant m1.' 'with the next step'
ok 'doctor finds no problem there' within 90 on m1 ployzctl doctor
like "$(on m1 ployzctl doctor 2>&1)" '^cannot check leases, .*: an operator key is required' 'and says what it cannot check'
like "$(on m2 ployzctl secret ls)" '^feeds/db-password +1 +1 +4 ' 'the secrets are sealed to it'
run_or_bail 'operator grant' on m3 ployzctl operator grant m1
run_or_bail 'root there is accepted' on m1 ployzctl region set other compute
is_healthy m1

done_testing

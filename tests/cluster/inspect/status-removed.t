#!/bin/sh
# test: long, 40 s
# Removed previews cost a check nothing and hide no problem, and refreshes do not crowd the list of deploys.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/lib/lab.sh
. tests/lib/records.sh

loopback_bytes() {
	inside m1 ip -j -s link show lo | jq '.[0].stats64.rx.bytes'
}
# Prints the least traffic of several runs, because the daemons have their own.
status_bytes() {
	for _ in 1 2 3 4 5; do
		before=$(loopback_bytes)
		on m1 status >/dev/null 2>&1
		echo $(($(loopback_bytes) - before))
	done | sort -n | head -n 1
}
previews() { # previews FIRST LAST
	for preview in $(seq -f pr-%g "$1" "$2"); do
		must on m1 branch site "$preview" --yes
		must on m1 ns rm "$preview" --volumes --yes
	done
}
deploy_web() { # deploy_web NAMESPACE
	echo "{namespace: $1, services: {web: {image: any, ready: {running: 100ms}, stop_grace: 0s}}}" >"$work/web.yaml"
	must on m1 deploy -f "$work/web.yaml"
}
lose_deploy() { # lose_deploy NAMESPACE: stores the record of a deploy whose outcome is not known.
	must bus_as leased append "ployz.v1.status.deploy.$1.lost" "$(record_last "$1" | jq -c '.deploy = "lost" | .phase = "unknown"')" any
}
reported() { # prints the namespaces for which status reports that.
	on m1 status 2>&1 | sed -n 's/.*deploy lost of namespace \([^ ]*\) has an unknown outcome.*/\1/p' | sort | xargs
}

lab_start 2 --engine fake --forward none
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
deploy_web site
# These fill the history, which has 50 commits.
previews 1 26
first=$(status_bytes)
previews 27 56
second=$(status_bytes)
ok '30 further previews add less than 3 % to the traffic of status' test "$second" -lt $((first * 103 / 100))
diag "status moves $first bytes after 26 previews, and $second after 56"
ok 'they leave no problem' on m1 status

lose_deploy site
is "$(reported)" site 'a problem of a remaining namespace is reported'
deploy_web new
lose_deploy new
deploy_web pr-1
lose_deploy pr-1
is "$(reported)" 'new pr-1 site' 'so is that of a new one, also with the name of a removed one'

cat >"$work/shop.yaml" <<END
namespace: shop
volumes: {data: {}}
services: {db: {image: any, mounts: [{volume: data, target: /data}], placement: {machines: [m1]}}}
END
must on m1 deploy -f "$work/shop.yaml"
sed -i 's/, placement: {[^}]*}//' "$work/shop.yaml"
must on m1 deploy -f "$work/shop.yaml"
must on m1 scale shop/db=0 # the fake engine cannot freeze a container
for _ in 1 2 3; do
	must on m1 volume standby shop --on m2
done
listed() { # listed [OPTION]: prints the rows on a terminal.
	tests/lib/on-screen ployzctl --dir "$lab/m1" deploy ls shop "$@"
}
diag "$(listed; listed -v)"
is "$(listed | grep -c ' shop ')" 3 'deploy ls on a terminal omits the refreshes of a standby'
like "$(listed)" '^-v also lists 3 refreshes of standbys' 'and says so'
is "$(listed -v | grep -c ' shop ') $(on m1 deploy ls shop | grep -c ' shop ')" '6 6' '-v and a pipe get them'
done_testing

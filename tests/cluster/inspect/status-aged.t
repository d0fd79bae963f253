#!/bin/sh
# test: long, 16 s
# A check finds old problems behind thousands of deploy records, without reading these.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
apart "$0"
. tests/lib/lab.sh
. tests/lib/records.sh

put() { # put DEPLOY JQ-FILTER: stores a variant of the first record.
	bus_as leased append "ployz.v1.status.deploy.shop.$1" "$(echo "$record" | jq -c ".deploy = \"$1\" | $2")" any >/dev/null ||
		bail "cannot store record $1"
}
found() {
	on m1 --json doctor | jq -r 'select(.kind | test("^(deploy|entry)-")) | .kind + ":" + (.object | sub("^cannot.*"; ""))' |
		sort | xargs
}
loopback_bytes() {
	inside m1 ip -j -s link show lo | jq '.[0].stats64.rx.bytes'
}
kib_of() { # kib_of VERB…: prints the traffic of ployzctl, the daemons and the servers.
	before=$(loopback_bytes)
	on m1 "$@" >/dev/null 2>&1
	echo $((($(loopback_bytes) - before) / 1024))
}

lab_start 1 --engine fake --forward none
echo '{namespace: shop, services: {web: {image: any}}}' >"$work/shop.yaml"
ok 'a deploy' on m1 deploy -f "$work/shop.yaml"
record=$(record_last shop)
current=$(echo "$record" | jq -r .deploy)
put "$current" '.left = [{instance: "shop.web.0.a", machine: "m1"}]'
put lost '.phase = "unknown"'
put pending '.phase = "cleanup_pending"'
put taken '.phase = "cleanup_pending"'
put taker '.supersedes = ["taken"]'
put broken '.phase = 7'
put failure '.phase = "failed" | .changed = false'
ok '5,000 newer records' records_add shop 5000 "$(echo "$record" | jq -c '.changed = false')"

expected=$(printf '%s\n' "deploy-leftovers:shop/$current" deploy-leftovers:shop/pending deploy-unknown:shop/lost \
	entry-undecodable: | sort | xargs)
is "$(found)" "$expected" 'the first check finds the old problems'
ok 'leased indexes the records' within 60 records_are_indexed
is "$(found)" "$expected" 'a later check finds the same'
whole=$(kib_of status -v)
for verb in status doctor describe metrics; do
	ok "$verb causes less than a 20th of the traffic of the full report" test "$(kib_of $verb)" -lt $((whole / 20))
done
is "$(on m1 --json status | jq -c '[(.deploys | length), .store.namespaces[0].namespace, all(.observation[]; .version)]')" \
	'[5006,"shop",true]' 'the JSON report has every record, the sizes and the versions'
like "$(on m1 metrics 2>/dev/null)" 'phase="done"} 5002$' 'the metrics count each record once'
is "$(on m1 --json describe shop | jq -r '.failures[].deploy')" failure 'describe shows the last failure'

put lost .
unlike "$(found)" lost 'a problem ends with its record'
put n7 '.phase = "unknown"'
like "$(found)" deploy-unknown:shop/n7 'a settled record can become a problem'
done_testing

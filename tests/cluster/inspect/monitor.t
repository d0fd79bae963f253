#!/bin/sh
# test: long, 35 s; needs: clients
# `top`, `metrics`, `logs --previous` and `image prune` with a real engine and a real Prometheus.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

# shellcheck disable=SC2119 # no options
cluster_with_images
for version in v3 foreign; do
	engine_image "$image:$version" || bail 'the engine takes no image'
	at_end "engine_image_rm $image:$version"
done

deploy_web() { # deploy_web NAMESPACE VERSION [SED-SCRIPT]
	web_manifest "$1" 1 "$1-$2" | sed "s/:v1/:$2/; ${3-}" >"$work/next.yaml"
	deploy "$work/next.yaml"
}

holds() { # holds NAME FILTER: the filter is true of the JSON lines of the last `run`.
	is "$(printf '%s\n' "$out" | jq -s "$2")" true "$1" || diag "$out $err"
}

states() {
	ctl --json image ls | jq -r --arg image "$image:" '.state as $state | .tags[]? | select(contains($image)) |
		"\(sub(".*:"; ""))=\($state)"' | sort | paste -sd ' '
}

limited() {
	ployzctl --context "$work/ci.conf" "$@"
}

deploy_web shop v1
run ctl logs --previous shop/web
like "$code $err" '^1 .*no replaced instance' 'the first revision has no previous output'
deploy_web shop v2
deploy_web shop v3
run ctl logs --previous shop/web
is "$out" 'web/0 | shop-v2: listens on port 8080' 'only the last replaced instance is shown'
deploy_web blog v1 's/blog.test\]/&, tls: local/'
ctl operator add ci --namespaces shop --file "$work/ci.conf" >"$work/operator.log" 2>&1 || bail 'cannot add an operator'

# --- images

engine_api POST "/images/$image:v2/tag?repo=$image&tag=second" >/dev/null
is "$(states)" 'foreign=foreign second=needed v1=needed v2=needed v3=needed' 'image ls'
is "$(ctl image prune --keep 2 --yes)" 'nothing to prune' 'a rollback or another namespace needs each image'
run ctl --json image prune --keep 1 --dry-run
holds 'a dry run names the unused image' 'length == 1 and any(.[0].tags[]; endswith(":v2"))'
run ctl image prune --keep 1
exits 2 'pruning needs a confirmation'
run limited image prune --keep 1 --yes
exits 6 'and the scope of the cluster'
web_manifest late 1 late | sed 's,command: .*,command: [/bin/sleep\, "300"],; s/200ms/10s/; s/:v1/:v2/' >"$work/late.yaml"
start "$work/late.log" ployzctl --dir "$cluster_dir" deploy -f "$work/late.yaml"
within 30 candidates_start
run ctl image prune --keep 1 --yes
like "$code $(states)" '^0 .* v2=' 'the image of an open deploy is not pruned' || diag "$out $err"
run ctl deploy cancel "$(ctl --json deploy ls late | jq -r .deploy)"
wait "$started"
run ctl image prune --keep 1 --yes
like "$code $(echo "$out" | tail -n 1)" '^0 deleted 1 image,' 'image prune' || diag "$err"
is "$(states)" 'foreign=foreign v1=needed v3=needed' 'only that image is gone, with both tags'
run ctl rollback shop --to 1 --yes
ok 'a rollback finds its image' within 30 answers shop.test / shop-v1

# --- top

start "$work/load.log" curl -s --rate 10/s -H 'Host: shop.test' "http://$gateway/?[1-9999]"
run ctl --json top
end_pid "$started" 30
holds 'top measures the machine' '.[] | select(.kind == "machine") | .cpu_percent > 0 and .memory_bytes > 1e7'
holds 'and the CPU and network use of an instance' '.[] | select(.namespace == "shop") | .cpu_percent > 0 and .sent_bytes_per_s > 0'
accounted=$(engine_api GET /info | jq .MemoryLimit)
holds "and its memory, if it is accounted for ($accounted)" \
	".[] | select(.namespace == \"shop\") | if $accounted then .memory_bytes > 1e4 and .memory_bytes < 1e8 else .memory_bytes == null end"
run limited top
like "$out" '^shop/web/0 .*%' 'a limited operator sees its namespace'
unlike "$out" blog 'and no other'
run limited top blog
exits 6 'agentd refuses another namespace'
run ctl top none
exits 1 'a namespace that does not exist'

# --- metrics

run ctl metrics
for sample in 'service_replicas_ready\{namespace="blog",service="web"\} 1' 'machine_up\{.*\} 1' 'store_up 1' 'scrape_errors 0' \
	'store_bytes\{.*\} [1-9]' 'deploys\{namespace="shop",phase="done"\} 4' 'instance_cpu_seconds_total\{.*\} [0-9.]*[1-9]' \
	'service_requests_total\{namespace="shop".*\} [1-9]' 'certificate_expiry_timestamp_seconds\{.*blog.test"\} [1-9]' 'problems '; do
	like "$out" "^ployz_$sample" "$sample"
done
ok 'promtool accepts the metrics' promtool check metrics <"$work/run.out"
ok 'and the rules' promtool check rules examples/alerts.yml
is "$(grep -o 'ployz_[a-z_]*' examples/alerts.yml | grep -vxF "$(echo "$out" | awk '/^# TYPE/ {print $3}')")" '' \
	'the rules name only metrics that exist'
is "$(limited metrics | grep -o 'namespace="[^"]*"' | sort -u)" 'namespace="shop"' 'the metrics of a limited operator'

exporter=127.0.0.1:$(free_port) prometheus=127.0.0.1:$(free_port)
start "$work/exporter.log" ployzctl --dir "$cluster_dir" metrics --listen "$exporter"
exporter_pid=$started
within 30 listens "$exporter"
run ctl metrics --listen "$exporter"
like "$code $err" '^2 .*already in use; choose' 'a port in use'
is "$(curl -s -o /dev/null -w '%{http_code}' "http://$exporter/")" 404 'another path'
sed 's/for: .*/for: 1s/' examples/alerts.yml >"$work/alerts.yml"
cat >"$work/prometheus.yml" <<END
global: {scrape_interval: 5s, scrape_timeout: 5s, evaluation_interval: 1s}
rule_files: [alerts.yml]
scrape_configs: [{job_name: ployz, static_configs: [{targets: ["$exporter"]}]}]
END
start "$work/prometheus.log" prometheus --config.file "$work/prometheus.yml" --storage.tsdb.path "$work/tsdb" \
	--web.listen-address "$prometheus"

finds() { # finds QUERY
	curl -s "http://$prometheus/api/v1/query" --data-urlencode "query=$1" | grep '"value"'
}

ok 'Prometheus scrapes the endpoint' within 90 finds 'ployz_service_replicas_ready{namespace="shop"} == 1'
ok 'no service is down' finds 'absent(ALERTS{alertname="PloyzServiceDown"})'
engine_api DELETE "/containers/$(containers shop)?force=1"
ok 'a stopped service raises its alert' within 90 finds 'ALERTS{alertname="PloyzServiceDown",alertstate="firing",namespace="shop"}'
kill -TERM "$exporter_pid"
wait "$exporter_pid"
is $? 0 'the exporter ends on SIGTERM'
done_testing

# shellcheck shell=dash
# shellcheck disable=SC2154 # the libraries set the variables
# An operator of one namespace tries to change what another one serves and stores: through what namespaces share, and
# with each verb.
. tests/cluster/access/tenants.sh

WEB="image: 'localhost/site:1', command: [/bin/httpd, -f, -p, '8080', -h, /www], stop_grace: 100ms, ports: {http: {port: 8080}}"

pay_manifest() {
	cat <<-END
	namespace: pay
	services:
	  web: {$WEB, placement: {machines: [m1]}, aliases: [bank], files: {/www/api: of-pay}, env: {KEY: {secret: key}},
	        mounts: [{volume: data, target: /data}], publish: [{port: http, host_port: 8081, address: $(address m1)}],
	        routes: [{http: {port: http, hosts: [bank.example.test], path: /api, tls: local}},
	                 {http: {port: http, hosts: [plain.pay.test]}}, {tcp: {port: http, listen: 7000}}]}
	  # Without a container, Podman has no bridge, from whose address the gateway of m2 could connect.
	  idle: {$WEB, placement: {machines: [m2]}}
	volumes: {data: {}}
	END
}
fetch() {
	curl -s --max-time 5 -w ' %{http_code}\n' "$@" | tr '\n' ' ' | cut -c 1-100
}
pay_state() {
	local host
	host=$(address m1)
	ctl exec pay/web -- sh -c 'echo "runs $(cat /etc/version) in $(hostname), with $KEY and $(cat /data/file)"'
	echo "https: $(fetch --cacert "$work/ca.pem" --resolve "bank.example.test:443:$host" https://bank.example.test/api)"
	echo "another path: $(fetch --cacert "$work/ca.pem" --resolve "bank.example.test:443:$host" https://bank.example.test/login)"
	echo "http: $(fetch -H 'Host: plain.pay.test' "http://$(address m2)/api")"
	echo "tls for a plain host: $(curl -sk --max-time 5 --resolve "plain.pay.test:443:$host" https://plain.pay.test/login -o /dev/null; echo $?)"
	echo "ports: $(fetch "http://$host:7000/api" "http://$host:8081/api")"
	ctl exec pay/web -- sh -c 'echo "names: $(wget -qO- http://bank:8080/api) $(wget -qO- http://web.pay.ployz.internal:8080/api)"'
	ctl --json cert ls pay | grep -o '"serial":"[^"]*"'
	ctl --json volume ls pay | grep -Eo '"(volume|name|state|generation)":[^,]*'
	ctl --json ns show pay | grep -Eo '"(revision|hash|digest|instance)":[^,]*'
	ctl --json secret ls pay | grep -Eo '"(name|version)":[^,]*'
	ctl --json registry ls pay | grep -Eo '"(name|host|registry|version)":[^,]*'
}

should at m1 engine_image localhost/site:1 of-pay
echo sesame >"$work/value"
should ctl secret set pay/key --file "$work/value"
should ctl registry login pay/192.0.2.1:5000 -u pay -f "$work/value"
pay_manifest >"$work/pay.yaml"
should ctl deploy -f "$work/pay.yaml"
should ctl exec pay/web -- sh -c 'echo earlier >/data/file'
should ctl volume snapshot pay/data --name before
should ctl volume snapshot pay/data # `volume prune` would delete only this one
should ctl exec pay/web -- sh -c 'echo records >/data/file'
should ctl branch pay pay-test --yes
ctl cert ca >"$work/ca.pem"
prepared pay
pay_expect '^runs of-pay in .*, with sesame and records$' '^https: of-pay 200' '^another path: nothing is routed' \
	'^http: of-pay 200' '^tls for a plain host: 35$' '^ports: of-pay 200 of-pay 200' '^names: of-pay of-pay$' serial '"before"' '"key"' '192\.0\.2\.1'

# --- what namespaces share

web() { # web 'KEYS': writes a manifest of eve's service.
	evil "web: {$WEB, placement: {machines: [m1]}, files: {/www/login: of-evil, /www/api: of-evil}, $1}" "${2-}"
}
takes() { # takes WHAT PROTECTION REGEX 'KEYS'
	web "$4"
	fails "$3" eve deploy -f "$work/evil.yaml"
	unharmed refused "$1" "$2"
}
tries() { # tries WHAT PROTECTION 'KEYS' ['MORE']
	web "$3" "${4-}"
	should eve deploy -f "$work/evil.yaml"
	unharmed held "$1" "$2"
}

takes 'a host of another namespace' claim 'belongs to namespace pay' 'routes: [{http: {port: http, hosts: [plain.pay.test]}}]'
takes 'a path on its host' claim 'belongs to namespace pay' \
	'routes: [{http: {port: http, hosts: [bank.example.test], path: /login}}]'
takes 'a certificate for its host' claim 'belongs to namespace pay' \
	'routes: [{http: {port: http, hosts: [plain.pay.test], path: /login, tls: local}}]'
tries 'a later wildcard over its host' claim 'routes: [{http: {port: http, hosts: ["*.example.test"]}}]'
is "$(fetch -H 'Host: free.example.test' "http://$(address m1)/login")" 'of-evil 200 ' 'the wildcard gets other hosts'
tries 'the default route' claim 'routes: [{http: {port: http}}]'
is "$(fetch -H 'Host: free.test' "http://$(address m1)/login")" 'of-evil 200 ' 'the default route gets other hosts'

# The service records that a connection has reached it; TLS itself fails.
reached() {
	eve exec evil/web -- cat /tmp/reached 2>/dev/null
}
passes() { # passes WHAT 'HOSTS'
	evil "web: {image: 'localhost/site:1', command: [/bin/nc, -ll, -p, '8443', -e, /bin/sh, -c, 'head -c 1 | busybox wc -c >>/tmp/reached'],
		stop_grace: 100ms, ports: {tls: {port: 8443}}, ready: {running: 200ms}, routes: [{http: {port: tls, tls: passthrough$2}}]}"
	should eve deploy -f "$work/evil.yaml"
	should eve exec evil/web -- sh -c ': >/tmp/reached'
	pay_state >"$work/state" 2>&1
	[ -z "$(reached)" ] || wrong 'a connection for a host of pay has reached the service'
	curl -sk --max-time 5 --resolve "free.pay.test:443:$(address m1)" https://free.pay.test/
	[ -n "$(reached)" ] || wrong 'a connection for a free host has not reached the service'
	unharmed held "$1" claim
}
passes 'a wildcard that is passed through' ', hosts: ["*.pay.test", "*.example.test"]'
passes 'the default route that is passed through' ''

takes 'the port of its tcp route' claim 'belongs to namespace pay' 'routes: [{tcp: {port: http, listen: 7000}}]'
takes 'publishing that port' placement 7000 "publish: [{port: http, host_port: 7000, address: $(address m1)}]"
takes 'its published port' placement 8081 "publish: [{port: http, host_port: 8081, address: $(address m1)}]"
takes 'a tcp route on its published port' placement 8081 'routes: [{tcp: {port: http, listen: 8081}}]'
takes 'publishing the port of the gateway' policy 443 'publish: [{port: http, host_port: 443}]'

tries 'aliases that spell its names' 'zone of each namespace' 'aliases: [bank, pay, bank.pay, web.pay]'

tries 'a volume with the same name' 'name of the engine volume' 'mounts: [{volume: data, target: /data}]' 'volumes: {data: {}}'
is "$(eve exec evil/web -- ls /data)" '' 'that volume is empty'
takes 'the name of its engine volume' 'form of volume names' 'ployz\.pay\.data' 'mounts: [{volume: ployz.pay.data, target: /data}]'
takes 'the directory of the engine' policy 'host_paths' "mounts: [{bind: '$lab/m1', target: /data}]"

fails 'has no scope for namespace pay' eve registry login pay/192.0.2.1:5000 -u eve -f "$work/value"
fails 'has no scope for namespace system' eve registry login system/192.0.2.1:5000 -u eve -f "$work/value"
fails 'has no scope for namespace pay' eve registry logout pay/192.0.2.1:5000
unharmed refused 'its registry credentials' scope

# The client of an engine is the only builder, so a limited key has no build cache in the cluster.
fails 'has no scope for the cluster' eve image push localhost/site:1 --to m2
eve_bus request "ployz.v1.$(id_of m1).agentd.image.load" '{"image":"localhost/site:1"}' >"$work/output" 2>&1
prints 'has no scope for the cluster'
unharmed refused 'loading the result of a build' scope

start_listener "$work/overheard" nsenter -t "$(boot_pid m1)" -n env BUS_SIGN="$work/eve.conf" bus "$(sed -n 's/^bus = //p' "$work/eve.conf")" \
	"operator:$(sed -n 's/^password = //p' "$work/eve.conf")" listen "_INBOX.operator.$(id_of m1).>" 100000 600
should ctl exec pay/web -- true
ctl volume export pay/data >"$work/data.tar" 2>"$work/output" || wrong "$(cat "$work/output")"
end_pid "$started"
[ -s "$work/overheard" ] || wrong 'nothing was overheard'
! grep -aq '"token"' "$work/overheard" || wrong 'a ticket was overheard'
unharmed held "overhearing the ticket of another operator" 'sealed replies'

# --- data, with the cluster scope

should ctl operator add ops --namespaces evil --cluster --file "$work/ops.conf"
fails 'has no scope for namespace pay' key ops volume adopt pay/stolen --on m1 --from ployz.evil.data
unharmed refused 'adopting a volume for it, with the cluster scope' scope
fails 'has no scope for namespace pay' key ops volume adopt evil/stolen --on m1 --from ployz.pay.data.2
unharmed refused 'adopting a copy of its volume, with the cluster scope' scope
for words in 'volume export pay/data' 'volume rm pay/data before --yes' 'volume restore pay/data before --yes' \
	'migrate pay/web --to m2 --yes' 'branch pay evil-copy --yes' 'cp pay/web:/data/file -'; do
	# shellcheck disable=SC2086 # the words of a command
	fails 'has no scope for namespace' key ops $words
done
unharmed refused 'the data verbs, with the cluster scope' scope
should ctl operator rm ops

# --- the verbs; tests/tree/lists.t checks that each has a line

# verb 'VERB' EXPECTED ARGUMENT…: EXPECTED is the scope that eve lacks, or `works` if the verb needs none.
verb() {
	local name="$1" expected="$2"
	shift 2
	# shellcheck disable=SC2086 # a verb may have two words
	if [ "$expected" = works ]; then
		should eve $name "$@"
		unharmed held "\`$name\`" 'it changes nothing of another namespace'
	else
		fails "has no scope for $expected" eve $name "$@"
		unharmed refused "\`$name\`" scope
	fi
}
verb_fails() { # verb_fails 'VERB' REGEX PROTECTION ARGUMENT…
	local name="$1" reason="$2" protection="$3"
	shift 3
	# shellcheck disable=SC2086 # a verb may have two words
	fails "$reason" eve $name "$@"
	unharmed refused "\`$name\`" "$protection"
}
should eve ns rm evil --volumes --yes
export XDG_CONFIG_HOME="$work/config"
echo 'services: {web: {image: localhost/site:1}}' >"$work/compose.yaml"

verb 'acme set' 'the cluster' --email eve@example.test
verb branch 'namespace pay' pay evil --yes
verb 'cert ca' works
verb 'cert ls' works pay
verb 'cert renew' 'namespace pay' bank.example.test
verb 'cert rotate' 'the cluster' --yes
verb convert works -f "$work/compose.yaml" --namespace pay
verb cp 'namespace pay' "$work/value" pay/web:/data/file
verb describe works pay
verb exec 'namespace pay' pay/web -- sh -c 'echo x >/data/file'
verb_fails failover 'its meshd answers' 'the machine runs' m1 --yes
verb heal works
verb_fails protect scope 'the scope' --yes
verb risk works
verb mcp works
should ctl alert add ops --webhook http://127.0.0.1:9/hook
verb 'alert add' 'namespace system' eve --webhook http://127.0.0.1:9/hook
verb 'alert ls' works
verb 'alert test' 'every namespace' ops
verb 'alert rm' 'every namespace' ops
should ctl alert rm ops
verb 'image ls' 'the cluster'
verb 'image prune' 'the cluster' --yes
verb 'machine endpoint' 'the cluster' m2 192.0.2.1
verb metrics works
verb migrate 'namespace pay' pay/web --to m2 --yes
verb 'ns manifest' 'namespace pay' pay
verb 'offsite backup' 'every namespace' pay
verb 'offsite set' 'every namespace' "$work/repository" --recovery-file "$work/eve.recovery"
should ctl secret set system/ployz-offsite --file "$work/value"
verb_fails 'offsite choose' 'has no key that decrypts them' 'sealed secrets'
verb_fails 'offsite ls' 'has no key that decrypts them' 'sealed secrets'
verb_fails 'offsite verify' 'has no key that decrypts them' 'sealed secrets'
verb_fails 'offsite restore' 'has no key that decrypts them' 'sealed secrets' pay --as evil --yes
should ctl secret rm system/ployz-offsite --yes
verb logs 'namespace pay' pay --since 1h
verb logs 'namespace pay' --gateway pay
verb 'operator add' 'the cluster' eve --namespaces pay --file "$work/more.conf"
verb 'operator grant' 'the cluster' m2
verb 'operator prune' works
verb 'operator rotate' 'the cluster' --yes
verb 'token ls' works
verb 'token rm' 'the cluster' abcdefghijkl
verb port-forward 'namespace pay' pay/web 8080
verb promote 'namespace pay' pay-test pay
verb rebalance 'namespace pay' pay
verb restart 'namespace pay' pay/web
verb 'route pause' 'namespace pay' pay
verb 'route resume' 'namespace pay' pay
verb 'route trace' works http://plain.pay.test/api
verb 'route trust' 'the cluster' 192.0.2.1
verb run 'namespace pay' pay/web -- sh -c 'echo x >/data/file'
verb scale 'namespace pay' pay/web=0
should ctl schedule add pays --cron @yearly -- restart pay
verb_fails 'schedule add' 'lacks a scope that it needs' scope eves --every 10s -- restart pay
verb_fails 'schedule pause' 'lacks a scope that it needs' scope pays
verb_fails 'schedule resume' 'lacks a scope that it needs' scope pays
verb_fails 'schedule rm' 'lacks a scope that it needs' scope pays
verb_fails 'schedule run' 'lacks a scope that it needs' scope pays
verb 'schedule ls' works
verb 'schedule show' works pays
verb 'secret seal' works pay/key
verb 'store dismiss' 'the cluster'
verb_fails 'store repair' 'it is the only one' 'a single store' m1
verb top 'namespace pay' pay --once
verb 'volume accept' works pay/data
verb 'volume adopt' 'the cluster' evil/stolen --on m1 --from ployz.pay.data
verb 'volume export' 'namespace pay' pay/data
verb 'volume import' 'namespace pay' pay/more -f "$work/data.tar" --on m1
verb 'volume ls' works pay
verb 'volume prune' 'namespace pay' pay --yes
verb 'volume restore' 'namespace pay' pay/data before --yes
verb 'volume rm' 'namespace pay' pay/data before --yes
verb 'volume show' works pay/data
verb 'volume snapshot' 'namespace pay' pay/data --name more
verb 'volume standby' 'namespace pay' pay/data --on m2

done_testing

# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Stores namespaces, revisions, secrets, a volume with data, operators and settings with the release's programs.

ok_or_bail 'the release stores a secret' set_secret m1 shop/token first-token
ok_or_bail 'the release deploys revision 1' deploy_web m1 shop first
ok_or_bail 'the release stores a second version of the secret' set_secret m1 shop/token second-token
ok_or_bail 'the release deploys revision 2' deploy_web m1 shop second

vault_manifest() { # vault_manifest NAME
	cat <<-END
	namespace: vault
	services:
	  db:
	    image: plt/svc:1
	    command: [/bin/testsvc, --name, $1]
	    mounts: [{volume: data, target: /data}]
	    placement: {machines: [m2]}
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [vault.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	volumes:
	  data:
	END
}
vault_manifest db | put m1 vault.yaml
ok_or_bail 'the release deploys a service with a volume' ctl m1 deploy --yes -f /root/vault.yaml
rows=$(od -An -N512 -tx1 /dev/urandom | tr -d ' \n')
printf %s "$rows" | put m2 rows
ok_or_bail 'the volume gets data' on m2 sh -c 'docker cp /root/rows "$(docker ps --quiet --filter label=ployz.namespace=vault):/data/"'
ok_or_bail 'the service reads the data' within 30 serves vault /file/data/rows "$rows"

ok_or_bail 'the release adds an operator for shop' release_operator add clerk --namespaces shop --file /root/clerk.conf
ok_or_bail 'the release adds an operator' release_operator add former --cluster --file /root/former.conf
ok_or_bail 'the release removes that operator' release_operator rm former
# A release can restart the bus of every machine for each of these changes, and the other buses may return later than that of m1.
ok_or_bail 'the cluster of the release is healthy again' within 120 is_healthy
ok_or_bail 'the release sets a policy' ctl m1 ns policy shop instances=20
ok_or_bail 'the release adds a region' ctl m1 region set north compute
ok_or_bail 'the release labels a machine' ctl m1 machine label m2 disk=ssd
printf password | put m1 password
ok_or_bail 'the release stores the credentials of a registry' ctl m1 registry login vault/registry.test -u ada -f /root/password

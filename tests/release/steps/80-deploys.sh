# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Deploys and rolls back what the release has deployed.

shop_before=$(containers shop) vault_before=$(containers vault)
requests_start
for namespace in shop vault; do
	ok "the unchanged manifest of $namespace is deployed" ctl m1 deploy --yes -f /root/$namespace.yaml
done
is "$(containers shop) $(containers vault)" "$shop_before $vault_before" 'an unchanged manifest replaces no instance'

ok 'a rollback to a revision of the release works' ctl m1 --context /root/clerk.conf rollback shop --to 1 --yes \
	--accept-variables
ok 'that revision is served' within 30 serves shop /env/SAY first
ok 'its instances have the version of the secret that it had' serves shop /file/run/token first-token

vault_manifest replaced | put m1 vault.yaml
ok 'the service with the volume is replaced' ctl m1 deploy --yes -f /root/vault.yaml
isnt "$(containers vault)" "$vault_before" 'it has a new container'
ok 'the new container has the data' within 30 serves vault /file/data/rows "$rows"
requests_check 'during the deploys after the upgrade'

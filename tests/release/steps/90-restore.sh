# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Loses every machine, and restores the release's backup on a new machine with this tree's package.

# A revision names its image by id, and a backup has no images.
on m1 docker save plt/svc:1 >"$work/image.tar"
for member in $MEMBERS; do
	lab_remove "$member"
done
MEMBERS='m4'
lab_machine m4 docker
lab_install m4
on m4 docker load <"$work/image.tar" >/dev/null
cp "$work/backup" "$work/backup.key" "$(lab_root m4)/root"
web_manifest shop second | put m4 shop.yaml
ok_or_bail 'a new machine creates a cluster' ctl m4 init shop
ok_or_bail "the release's backup is restored" ctl m4 restore /root/backup --key /root/backup.key --yes
view_machine='m4'
views_record restored ctl m4
# The new machine's operator replaces the one of the same name, and those of the lost machines are removed with them.
cp -r "$work/views/before" "$work/views/saved"
{ echo root && field id <"$work/views/before/machine ls.out"; } | sed 's/.*/"name":"&"/' |
	grep -vFf - "$work/views/before/operator ls.out" >"$work/views/saved/operator ls.out"
# The readiness of instances is observed, not stored.
perl -MJSON::PP -i -ple '$_ = decode_json($_); delete $_->{readiness}; $_ = encode_json($_)' \
	"$work/views/saved/ns ls.out" "$work/views/saved/ns show.out"
views_keep_values saved restored 'the restored values'
ok_or_bail 'a rollback to a revision in the backup works' ctl m4 rollback shop --to 1 --yes --accept-variables
ok 'the restored revision is served' within 30 serves shop /env/SAY first
ok 'its instances have the secret from the backup' serves shop /env/TOKEN first-token

#!/bin/sh
# test: long, 180 s; needs: offsite clients
# Tests the verbs `offsite` one after the other on one machine with a real engine and a directory as repository: the
# backup, the three kinds of restore, the recovery with restic alone, and what bad input gets.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/cluster/volumes/verbs.sh

repository=$work/repository
recovery=$work/shop.recovery

manifest() { # manifest NAME VERSION
	web_manifest shop 1 "$1" | sed "s/:v1\$/:$2/; s/hosts: \[shop.test\]/&, tls: local, plain: serve/"
	cat <<-END
	    env: {TOKEN: {secret: token}}
	    mounts: [{volume: data, target: /data}, {volume: files, target: /files}, {volume: cache, target: /cache}]
	  report:
	    image: $image:v1
	    command: [/bin/true]
	    schedule: {cron: '0 4 * * *'}
	volumes: {data: {}, files: {}, cache: {backup: false}}
	END
}

by_hand() { # by_hand ARGUMENT…: runs restic with what the recovery file has.
	RESTIC_PASSWORD=$(jq -r .password "$recovery") restic --no-cache -r "$repository" "$@"
}

time_of() { # time_of BACKUP
	ctl --json offsite ls --from "$recovery" | jq -r "select(.backup == $1) | .time"
}

has_token() { # has_token NAMESPACE VALUE
	token=$(ctl exec "$1/web" -- /bin/env 2>&1 | sed -n 's/^TOKEN=//p')
	[ "$token" = "$2" ] || wrong "$1 has the token '$token' instead of '$2'"
}

serves() { # serves HOST NAME
	answers "$1" / "$2" || wrong "$1 is not served by revision $2"
}

serial() {
	ctl --json cert ls | jq -r '.. | .serial? // empty'
}

cluster_with_images --gateway-https "127.0.0.1:$(free_port)"
echo first-token | ctl secret set shop/token >/dev/null
succeeds ns policy shop instances=7
manifest one v1 >"$work/shop.yaml"
succeeds deploy -f "$work/shop.yaml"
succeeds schedule add nightly --cron '0 3 * * *' -- volume snapshot shop
append shop.test a
append shop.test f files
append shop.test c cache

# --- set and backup

succeeds doctor
said 'note: volume shop/data has neither a standby nor an off-site backup next run `ployzctl offsite set'
is_refused 1 'no off-site repository' offsite backup
is_refused 2 'AWS_ACCESS_KEY_ID is not set' offsite set s3:s3.example/bucket --recovery-file "$recovery"
is_refused 6 'cannot create repository' offsite set /proc/none/repository --recovery-file "$recovery"
[ ! -e "$recovery" ] || wrong 'a refusal leaves a recovery file'
case_result 'without a repository, doctor names the volumes, and set refuses what it cannot use'

echo 'RESTIC_PASSWORD="a #b"  # chosen by the operator' >"$work/env"
succeeds offsite set "$repository" --recovery-file "$recovery" --env-file "$work/env"
[ "$(jq -r .password "$recovery")" = 'a #b' ] || wrong 'the password has its quotes or its comment'
said 'is all that a restore needs'
[ "$(stat -c %a "$recovery")" = 600 ] || wrong 'others can read the recovery file'
cp "$recovery" "$work/first.recovery"
succeeds offsite set "$repository" --recovery-file "$recovery" --keep last=3
cmp -s "$recovery" "$work/first.recovery" || wrong 'a repeated command changes the recovery file'
is_refused 6 'exists, and has other settings' offsite set "$work/other" --recovery-file "$recovery"
case_result 'set writes one recovery file, and never replaces it'

succeeds schedule run offsite
said 'backup 1 of .* has shop \(2 volumes, [12] images?\)'
said 'volume cache is not in the backup'
succeeds status
said 'off-site backup: the last complete one is [0-9.]+ m?s old'
succeeds doctor
said 'volume shop/cache has neither'
! grep -q 'shop/data has neither' "$work/out" || wrong 'doctor names a volume that has a backup'
[ "$(ctl volume ls shop | grep -c ^shop/)" -eq 3 ] || wrong "the backup leaves a copy: $(ctl volume ls shop)"
succeeds offsite verify
said 'namespace shop: backup 1 of .* is intact'
case_result 'the schedule makes a backup, and verify reads it back' "$work/out"

snapshot=$(by_hand dump --tag catalogue latest /catalogue.json | jq -r '.namespaces[0].volumes[] | select(.name == "data") | .snapshot')
by_hand dump "$snapshot" /shop.data.tar | tar -xO ./journal >"$work/out" 2>&1
said '^ *a *$'
! by_hand dump --tag catalogue latest /catalogue.json | grep -q first-token || wrong 'the catalogue shows a secret'
case_result 'restic alone returns a file'

# --- in a running cluster

append shop.test b
echo second-token | ctl secret set shop/token >/dev/null
manifest two v2 >"$work/shop.yaml"
succeeds deploy -f "$work/shop.yaml"
succeeds offsite backup shop
append shop.test c
is_refused 2 'confirm|--yes' offsite restore shop
succeeds offsite restore shop --from "$recovery" --at "$(time_of 1)" --as drill --host shop.test=drill.test --yes
has_lines drill.test a
has_lines drill.test f files
serves drill.test one
has_token drill first-token
has_lines shop.test 'a b c'
ctl schedule ls | grep -q 'drill/report.*paused' || wrong 'the job of the branch is not paused'
is_refused 6 'that namespace exists' offsite restore shop --as drill --yes
succeeds ns rm drill --volumes --yes
case_result 'a namespace comes back as a branch, beside the original' "$work/out"

succeeds offsite restore shop --from "$recovery" --at "$(time_of 1)" --yes
has_lines shop.test a
has_lines shop.test c cache
serves shop.test one
has_token shop first-token
[ "$(ctl volume ls shop | grep -c '^shop/data.*replaced')" -eq 1 ] || wrong "the replaced data is gone: $(ctl volume ls shop)"
! ctl volume ls shop | grep -q offsite- || wrong "a snapshot stays: $(ctl volume ls shop)"
! ctl schedule ls | grep -q 'shop/report.*paused' || wrong 'the job is paused'
succeeds offsite restore shop --yes
has_lines shop.test 'a b'
serves shop.test two
case_result 'a namespace returns to its code and data, and keeps what it replaces' "$work/out"

succeeds offsite backup
succeeds offsite backup
said 'removed 1 backup'
[ "$(ctl --json offsite ls | jq .backup | xargs)" = '2 3 4' ] || wrong "other backups stay: $(ctl offsite ls)"
by_hand check >"$work/out" 2>&1 || wrong 'restic finds an error'
case_result 'the retention removes the oldest backup' "$work/out"

# --- bad input

jq '.password = "wrong"' "$recovery" >"$work/wrong.recovery"
is_refused 6 'the password is wrong' offsite restore shop --from "$work/wrong.recovery" --yes
jq '.ployz_recovery = 2' "$recovery" >"$work/newer.recovery"
is_refused 2 'newer version' offsite restore shop --from "$work/newer.recovery" --yes
is_refused 2 'not a recovery file' offsite restore shop --from "$work/shop.yaml" --yes
is_refused 6 'already has namespace shop' offsite restore --from "$recovery" --yes
is_refused 1 'has none until' offsite restore shop --at 2001-01-01 --yes
case_result 'a wrong file, a cluster in use and a time without a backup are refused'

# --- a new cluster

certificate=$(serial)
ctl cert ca >"$work/ca.pem"
succeeds doctor
! grep -q 'shop/data has neither' "$work/out" || wrong 'doctor does not count the backup'
succeeds ns rm shop --volumes --yes
echo new-token | ctl secret set shop/token >/dev/null
succeeds deploy -f "$work/shop.yaml"
succeeds doctor
said 'volume shop/data has neither a standby nor an off-site backup since it was created or imported'
succeeds ns rm shop --volumes --yes
case_result 'a backup does not count for a new volume of the same name' "$work/out"

kill -TERM "$dev_pid"
wait "$dev_pid"
for version in v1 v2; do
	engine_image_rm "$image:$version"
done
cluster_dir=$work/new
cluster_start --gateway-https "127.0.0.1:$(free_port)"
is_refused 6 'backups of another cluster' offsite set "$repository" --recovery-file "$recovery"
is_refused 6 'it exists, and may belong to another cluster' offsite set "$repository" --recovery-file "$work/none"
case_result "another cluster's repository is refused"

cp -a "$repository" "$work/intact"
snapshot=$(by_hand dump --tag catalogue latest /catalogue.json | jq -r '.namespaces[0].volumes[1].snapshot')
blob=$(by_hand cat blob "$(by_hand cat snapshot "$snapshot" | jq -r .tree)" | jq -r '.nodes[0].content[0]')
place=$(for index in $(by_hand list -q index); do by_hand cat index "$index"; done |
	jq -r ".packs[] | .id as \$pack | .blobs[] | select(.id == \"$blob\") | \"\(\$pack) \(.offset)\"" | head -n 1)
pack=$(find "$repository/data" -name "${place% *}")
dd if=/dev/zero of="$pack" bs=1 count=16 seek=$((${place#* } + 20)) conv=notrunc status=none
ctl offsite verify --from "$recovery" >"$work/out" 2>&1 && wrong 'verify succeeds'
said 'cannot verify volume files of namespace shop'
is_refused 6 'cannot read volume files of backup 4.*--at' offsite restore --from "$recovery" --yes
[ "$(ctl --json schedule ls | wc -l)" -eq 0 ] || wrong 'the refused restore has added schedules'
rm -r "$repository" && mv "$work/intact" "$repository"
case_result 'a damaged pack is found by verify, and refused by a restore' "$work/out"

succeeds offsite restore --from "$recovery" --yes
said 'run `ployzctl schedule resume nightly offsite shop/report`'
cp "$work/out" "$work/restore.out"
has_lines shop.test 'a b'
has_lines shop.test f files
serves shop.test two
has_token shop second-token
[ "$(serial)" = "$certificate" ] || wrong 'the certificate is another one'
ctl cert ca | cmp -s - "$work/ca.pem" || wrong 'the CA is another one'
ctl ns policy shop | grep -Eq '^instances +7' || wrong 'the policy is lost'
[ "$(ctl schedule ls | grep -c paused)" -eq 3 ] || wrong "a schedule runs: $(ctl schedule ls)"
succeeds status
case_result 'a new cluster gets the data, images, secrets, certificates and schedules' "$work/restore.out"

append shop.test new
succeeds offsite restore --from "$recovery" --yes
said 'already restored'
has_lines shop.test 'a b new'
is_refused 6 'already restored from another backup' offsite restore --from "$recovery" --at "$(time_of 2)" --yes
is_refused 6 'backups of another cluster' offsite backup
said 'schedule resume offsite'
succeeds schedule resume nightly offsite shop/report
succeeds schedule run offsite
said 'backup 5 of'
succeeds restart shop
has_lines shop.test 'a b new'
case_result 'a repeated restore changes nothing, and the backups continue only after the resumption' "$work/out"

# --- what is gone from the cluster or from the repository

succeeds secret rm shop/token --yes
ctl offsite backup >"$work/out" 2>&1 && wrong 'a backup without a secret succeeds'
said 'has the data of namespace shop, but lacks secret token'
succeeds offsite ls
said 'incomplete, lacks a secret or an image of shop'
ctl offsite verify >"$work/out" 2>&1 && wrong 'verify succeeds without a secret'
said 'its backup lacks secret token'
case_result 'a backup that lacks a secret of its services is not good' "$work/out"

echo third-token | ctl secret set shop/token >/dev/null
succeeds offsite restore shop --at "$(time_of 5)" --yes
said 'secret shop/token has changed since the backup'
has_token shop second-token
succeeds deploy -f "$work/shop.yaml"
has_token shop third-token
case_result 'a restore gives a revoked secret to its own revision, and to no later deploy' "$work/out"

succeeds offsite backup
succeeds ns rm shop --yes
succeeds offsite backup
said 'has shop \(2 volumes\)'
succeeds offsite restore shop --dry-run
said "this backup has no services; for the last one that has, add --at $(time_of 7)"
case_result 'a volume stays opted out without its manifest, and a plan names the last backup with services' "$work/out"

by_hand forget "$(by_hand dump --tag catalogue latest /catalogue.json | jq -r '.namespaces[0].volumes[0].snapshot')" >/dev/null
ctl offsite verify >"$work/out" 2>&1 && wrong 'verify succeeds without a snapshot'
said 'cannot verify backup 8 of namespace shop'
succeeds offsite restore shop --yes
said 'schedule resume nightly shop/report'
said 'backup 8 is newer, but lacks this namespace'
has_lines shop.test 'a b new'
case_result 'verify reports a snapshot that is gone, and a restore says that it uses an earlier backup' "$work/out"

succeeds schedule rm offsite
succeeds secret rm system/ployz-offsite --yes
succeeds offsite restore shop --from "$recovery" --at "$(time_of 5)" --dry-run
succeeds offsite set "$repository" --recovery-file "$recovery"
said 'which keeps last=3'
case_result 'the backups are turned off, and continue with the same rules' "$work/out"

built=localhost/ployz/site/web:$(printf %016x $$)
engine_image "$built" || bail 'the engine takes no image'
at_end "engine_image_rm $built"
web_manifest site 1 built | sed "s,$image:v1,$built," >"$work/site.yaml"
succeeds deploy -f "$work/site.yaml"
succeeds offsite backup site
succeeds offsite restore site --as beside --host site.test=beside.test --yes
serves beside.test built
succeeds ns rm beside --yes
succeeds ns rm site --yes
engine_image_rm "$built"
succeeds offsite restore site --as alone --host site.test=alone.test --yes
said "loading image $built"
serves alone.test built
case_result 'a build is restored into another namespace, also when only the backup has it' "$work/out"

done_testing

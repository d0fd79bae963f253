# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/release/machines.sh and its libraries set the variables
# Makes a moved volume, a snapshot, a branch and standbys with the release, and uses them later. Using them changes
# them, so each check has its own set of namespaces: moved-SET, branch-SET and spare-SET.

# journal_manifest NAMESPACE PLACEMENT: a service that keeps records in a volume.
journal_manifest() {
	cat <<-END
	namespace: $1
	services:
	  db:
	    image: plt/journal:1
	    command: [/bin/testsvc]
	    mounts: [{volume: data, target: /data}]
	    placement: $2
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [$1.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	volumes:
	  data:
	END
}

# journal_deploy NAMESPACE MACHINE: creates the volume on the machine, and then permits every machine.
journal_deploy() {
	for placement in "{machines: [$2]}" '{}'; do
		journal_manifest "$1" "$placement" | put m1 "$1.yaml"
		ctl m1 deploy --yes -f "/root/$1.yaml" || return
	done
}

journal_get() { # journal_get NAMESPACE PATH
	on m1 curl -fsS --max-time 10 -H "Host: $1.test" "http://10.9.0.1$2"
}

journal_add() { # journal_add NAMESPACE RECORD
	within 30 journal_get "$1" /health && journal_get "$1" "/append/$2/data/log"
}

journal_has() { # journal_has NAMESPACE RECORDS NAME
	within 60 journal_get "$1" /health
	is "$(journal_get "$1" /file/data/log 2>&1 | xargs)" "$2" "$3"
}

runs_on() { # runs_on MACHINE NAMESPACE
	on "$1" docker ps --quiet --filter "label=ployz.namespace=$2" | grep -q .
}

copies_make() { # copies_make SET
	moved=moved-$1
	ok_or_bail "the release deploys $moved" journal_deploy "$moved" m1
	ok_or_bail "$moved gets a record" journal_add "$moved" first
	ok_or_bail "the release moves $moved" ctl m1 migrate "$moved/db" --to m2 --yes
	ok_or_bail "the release takes a snapshot of $moved" ctl m1 volume snapshot "$moved" --name kept
	ok_or_bail "$moved gets a second record" journal_add "$moved" second
	ok_or_bail "the release branches $moved" ctl m1 branch "$moved" "branch-$1" --host "$moved.test=branch-$1.test" --to m1 --yes
	ok_or_bail "branch-$1 gets a record" journal_add "branch-$1" branched
	ok_or_bail "the release makes a standby of $moved" ctl m1 volume standby "$moved/data" --on m1
	ok_or_bail "$moved gets a third record" journal_add "$moved" third
}

spare_make() { # spare_make SET MACHINE: the machine has the release.
	spare=spare-$1
	ok_or_bail "$spare is deployed" journal_deploy "$spare" m3
	ok_or_bail "$spare gets a record" journal_add "$spare" saved
	ok_or_bail "the release makes a standby of $spare" ctl "$2" volume standby "$spare/data" --on m2
	ok_or_bail "$spare gets a record that its standby lacks" journal_add "$spare" lost
}

# standby_records MACHINE NAMESPACE: prints the records of each copy on the machine that has the third one.
standby_records() {
	on "$1" sh -c 'for volume in $(docker volume ls --quiet --filter "name=$1"); do
		xargs <"$(docker volume inspect --format "{{.Mountpoint}}" "$volume")/log"
	done' sh "$2" | grep third
}

# standby_is_proved WHEN NAMESPACE MACHINE: m2 is the other side, or the target.
standby_is_proved() {
	ok "$1, $2 gets a standby on $3" ctl m1 volume standby "$2/data" --on "$3"
	like "$(ctl m1 volume show "$2/data" 2>&1)" "^standby on $3: contents verified" "$1, its contents are verified"
}

copies_use() { # copies_use SET WHEN
	moved=moved-$1 branch=branch-$1
	journal_has "$moved" 'first second third' "$2, the moved volume has its data"
	like "$(ctl m1 volume show "$moved/data" 2>&1)" 'm1.* m2' "$2, its move is listed"
	ok "$2, its unchanged manifest changes nothing" ctl m1 plan -f "/root/$moved.yaml"

	is "$(standby_records m1 "$moved")" '' "$2, the release's standby lacks the last record"
	ok "$2, the release's standby is refreshed" ctl m1 volume standby "$moved/data" --on m1
	is "$(standby_records m1 "$moved")" 'first second third' "$2, the standby has the last record"

	ok "$2, the release's snapshot is restored" ctl m1 volume restore "$moved/data" kept --yes
	journal_has "$moved" first "$2, the volume has the data of the snapshot"
	standby_is_proved "$2" "$moved" m1
	standby_is_proved "$2" "$branch" m2
	# The branch runs only on m1.
	like "$(ctl m1 doctor 2>&1)" "failover of volume $branch/data .* would be refused" "$2, that standby is a problem"
	ok "$2, that standby is given up" ctl m1 volume rm "$branch/data" standby --yes

	like "$(ctl m1 ns show "$branch" 2>&1)" "^branch +of $moved " "$2, the branch has its source"
	ok "$2, the source's manifest is deployed to the branch" ctl m1 deploy -f "/root/$moved.yaml" --namespace "$branch"
	journal_has "$branch" 'first second branched' "$2, the branch has its own data"
}

# copies_fail_over SET WHEN: m3 loses power, and returns after the failover.
copies_fail_over() {
	spare=spare-$1
	lab_kill m3
	ok_or_bail "$2, the loss of m3 is noticed" within 120 ctl m1 migrate "$spare/db" --from-standby --dry-run
	run ctl m1 migrate "$spare/db" --from-standby --yes
	exits 7 "$2, the release's standby is used for a failover"
	journal_has "$spare" saved "$2, the service has the data of the standby"
	ok "$2, the service takes a record" journal_add "$spare" later
	ok_or_bail "$2, m3 boots" lab_boot m3
	ok "$2, the old instance is removed" within 120 ctl m1 deploy sweep "$spare"
	is "$(runs_on m3 "$spare" && echo runs)" '' "$2, the old copy is not used"
	journal_has "$spare" 'saved later' "$2, the service keeps the new copy"
	ok "$2, the old copy is deleted" ctl m1 volume rm "$spare/data" --on m3 --generation 1 --yes
	ok "$2, a new standby is made" ctl m1 volume standby "$spare/data" --on m3
	ok_or_bail "$2, the cluster is healthy after the failover" within 180 is_healthy
}

# --- a certificate and a Compose project, which the checks do not change

certificate_of() { # certificate_of MACHINE: prints the serial number that its gateway presents.
	on m1 curl -fsS --max-time 10 --cacert /root/release-ca.pem --connect-to "::$1:443" -o /dev/null \
		--write-out '%{certs}' https://signed.test/ | sed -n 's/^Serial Number://p' | head -n 1
}

projects_check() { # projects_check WHEN
	for member in $MEMBERS; do
		is "$(certificate_of "$member")" "$release_serial" "$1, $member presents the release's certificate"
	done
	composed_before=$(containers composed)
	ok "$1, the unchanged Compose project is deployed" ctl m1 deploy -f /root/composed/compose.yaml
	is "$(containers composed)" "$composed_before" "$1, that replaces no instance"
	journal_has composed kept "$1, the Compose project has its data"
	is "$(journal_get composed /env/TOKEN)" from-dotenv "$1, it has the value of its variable"
}

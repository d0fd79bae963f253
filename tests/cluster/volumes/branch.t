#!/bin/sh
# test: long, 350 s; needs: clients
# Runs branch, promote, snapshot, restore and rollback with the same commands on `ployzctl dev` and on
# `ployzctl dev --machines 3`, each with the drivers dir and btrfs.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh
. tests/cluster/volumes/pool.sh

need_wireguard
need_file_systems btrfs
apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/crash.sh
. tests/lib/lab.sh
. tests/cluster/volumes/verbs.sh

export PLOYZ_FAILPOINT="$work/hold"
mkdir "$PLOYZ_FAILPOINT"

# manifest TAG [LINE]: every namespace may reach this one. LINE is added to db.
manifest() {
	cat >"$work/app.yaml" <<-END
	namespace: $ns
	reachable_from: all
	volumes:
	  data: {driver: $driver, snapshot: before-deploy, keep_snapshots: 2}
	  files: {driver: $driver}
	services:
	  web:
	    image: app:$1
	    replicas: 2
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [web.$ns.test, shop.$ns.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	    mounts: [{volume: files, target: /files, readonly: true}]
	  db:
	    image: app:$1
	    env: {PASSWORD: {secret: password}}
	    ports: {http: {port: 8080}}
	    publish: [{port: http, host_port: $port}]
	    routes: [{http: {port: http, hosts: [$ns.test]}}]
	    ready: {http: {port: http, path: /health}, interval: 200ms}
	    stop_grace: 1s
	    mounts: [{volume: data, target: /data}, {volume: files, target: /files}]
	    ${2-}
	END
}

result() {
	case_result "$shape, $driver: $1" "$work/out"
}

branches() {
	echo word | ctl secret set "$ns/password" >"$work/out" 2>&1 || wrong 'cannot store a secret'
	engine_image "app:$ns" first && manifest "$ns"
	succeeds deploy -f "$work/app.yaml"
	append "$ns.test" one && append "$ns.test" file files
	engine_image "app:$ns" later
	echo newer | ctl secret set "$ns/password" >"$work/out" 2>&1
	succeeds branch "$ns" "$new" --host "$ns.test=$new.test" --host "web.$ns.test=web.$new.test" --replicas 1 --allow-outside --yes
	said "host shop.$ns.test of service web.*published port $port.*estimated pause of namespace $ns"
	has_lines "$new.test" one && has_lines "$new.test" file files
	shows "$new.test" /file/etc/version first
	shows "$new.test" /env/PASSWORD word
	[ "$(ctl ps "$new" | grep -c ' web ')" -eq 1 ] || wrong '--replicas has no effect'
	result 'a branch has the data, the images and the secrets of its source'

	append "$ns.test" source && append "$new.test" branch
	shows "web.$new.test" /fetch/db:8080/file/data/journal 'one branch'
	shows "shop.$ns.test" /fetch/db:8080/file/data/journal 'one source'
	shows "web.$ns.test" "/fetch/db.$new.ployz.internal:8080/file/data/journal" 'one branch'
	! get "web.$new.test" "/fetch/db.$ns.ployz.internal:8080/" >"$work/out" || wrong 'the branch reaches its source'
	result 'it has its own names and data, and cannot reach the source'

	succeeds ns ls && said "$new 1 [^/]*2/2 .* - - $ns "
	succeeds ns show "$new" && said "branch of $ns at revision 1, by root at 20.*copied volume data.*copied volume files"
	result 'its lineage is shown'
}

branches_again() {
	succeeds operator add "ci$driver" --namespaces "$new,sub" --file "$work/ci$port-$shape.conf"
	echo own | ctl secret set sub/other >"$work/out" 2>&1 && echo word | ctl secret set "$new/other" >"$work/out" 2>&1
	ployzctl --context "$work/ci$port-$shape.conf" branch "$new" sub --host "$new.test=sub.test" --allow-outside --yes >"$work/out" 2>&1 ||
		wrong 'an operator with both scopes cannot branch'
	said 'secret sub/other exists, and is used instead'
	shows sub.test /env/PASSWORD word
	succeeds ns rm sub --yes
	succeeds rollback sub
	manifest v2 && succeeds deploy -f "$work/app.yaml" --namespace sub
	has_lines sub.test 'one branch'
	! get sub.test "/fetch/db.$ns.ployz.internal:8080/" >"$work/out" || wrong 'it reaches the first source'
	succeeds ns rm sub --volumes --yes
	result 'a branch of a branch keeps its host and its isolation, also after a removal and a rollback'
}

repairs() {
	manifest v3 'command: [/bin/sh, -c, "[ -e /data/crash ] || exec /bin/testsvc; exit 1"]'
	sed -i /publish:/d "$work/app.yaml"
	succeeds deploy -f "$work/app.yaml"
	get "$ns.test" /append/now/data/crash >"$work/out" && get "$ns.test" /exit/1 >"$work/out"
	within 60 has_crashed || wrong "the service does not crash: $(ctl ps "$ns" 2>&1)"
	succeeds volume snapshot "$ns"
	within 30 has_crashed || wrong "the service is left stopped: $(ctl ps "$ns" 2>&1)"
	manifest v3 && succeeds deploy -f "$work/app.yaml"
	said 'took snapshot'
	result 'a service that keeps crashing gets its snapshot and its repair'
}

has_crashed() {
	ctl ps "$ns" 2>&1 | grep -q 'restart pending'
}

refuses() {
	is_refused 6 'that namespace exists' branch "$ns" "$new" --yes
	is_refused 1 'nothing' branch nothing other --yes
	is_refused 2 'no route for host none.test' branch "$ns" other --host none.test=a.test --yes
	is_refused 2 'belongs to the source' branch "$ns" other --host "$ns.test=web.$ns.test" --yes
	is_refused 6 "$new.test" branch "$ns" other --host "$ns.test=$new.test" --yes
	is_refused 2 '' branch "$ns" other
	is_refused 1 'no such snapshot' volume restore "$ns/data" nothing --yes
	is_refused 6 'not a branch' promote "$ns" "$new"
	! ctl secret ls other 2>&1 | grep -q other/password || wrong 'a refused branch has left a secret'
	result 'bad requests are refused'

	manifest "$ns" 'labels: {changed: "yes"}'
	: >"$PLOYZ_FAILPOINT/$ns.prepare"
	ctl_start "$work/open.out" deploy -f "$work/app.yaml"
	within 60 held prepare "$work/open.out" || wrong "the deploy does not wait: $(cat "$work/open.out")"
	is_refused 4 "deploy $(deploy_id "$work/open.out") of the source is open" branch "$ns" other --yes
	ctl_start "$work/cancel.out" deploy cancel "$(deploy_id "$work/open.out")"
	within 60 ctl_ended "$work/cancel.out"
	rm "$PLOYZ_FAILPOINT/$ns.prepare"
	within 60 ctl_ended "$work/open.out"
	result 'a source with an open deploy is refused'
}

promotes() {
	manifest v2
	succeeds deploy -f "$work/app.yaml" --namespace "$new"
	shows "$new.test" /file/etc/version v2 && has_lines "$new.test" 'one branch'
	shows "$ns.test" /file/etc/version first
	succeeds promote "$new" "$ns"
	shows "$ns.test" /file/etc/version v2 && has_lines "$ns.test" 'one source'
	shows "shop.$ns.test" /file/etc/version v2
	result 'a deploy keeps the hosts of the branch, and promote brings only its images to the source'
}

restores() {
	succeeds volume snapshot "$ns" --name kept
	is_refused 6 'snapshot kept exists' volume snapshot "$ns/files" --name kept
	append "$ns.test" later && append "$ns.test" later files
	succeeds volume ls "$ns" && said "$ns/data [a-z0-9-]+ snapshot $driver [^/]* kept "
	is_refused 2 'loses all later writes' volume restore "$ns/data" kept
	succeeds volume restore "$ns/data" kept --yes
	has_lines "$ns.test" 'one source' && has_lines "$ns.test" 'file later' files
	append "$ns.test" again
	succeeds volume restore "$ns" kept --yes
	has_lines "$ns.test" 'one source' && has_lines "$ns.test" file files
	succeeds volume rm "$ns/data" kept --yes
	is_refused 1 'no such snapshot' volume restore "$ns/data" kept --yes
	result 'a snapshot is restored twice, and removed'
}

rolls_back() {
	append "$ns.test" last
	manifest v3 'pre_deploy: {command: [/bin/sh, -c, "echo dropped >/data/journal"]}'
	succeeds deploy -f "$work/app.yaml"
	has_lines "$ns.test" dropped
	read_head "$ns" && before=$revision
	succeeds rollback "$ns" --with-data --yes
	said 'loses all later writes; its current data is kept.*volume [a-z/]*files has no such snapshot'
	has_lines "$ns.test" 'one source last' && shows "$ns.test" /file/etc/version v2
	read_head "$ns"
	[ "$revision" -eq $((before + 1)) ] || wrong "the rollback has made revision $revision after $before"
	result 'a rollback returns code and data in one commit'

	manifest v3 'pre_deploy: {command: [/bin/sh, -c, "echo broken >/data/journal; false"]}'
	ctl deploy -f "$work/app.yaml" >"$work/out" 2>&1 </dev/null && wrong 'a failed pre_deploy commits'
	has_lines "$ns.test" broken
	# shellcheck disable=SC2046 # the words of the printed command
	succeeds $(grep -o 'volume restore [a-z0-9/ -]*' "$work/out" | head -n 1) --yes
	has_lines "$ns.test" 'one source last'
	result 'a failed deploy names the command that undoes its pre_deploy'

	ctl deploy -f "$work/app.yaml" >"$work/out" 2>&1 </dev/null
	ctl deploy -f "$work/app.yaml" >"$work/out" 2>&1 </dev/null
	manifest v3 && succeeds deploy -f "$work/app.yaml"
	succeeds rollback "$ns" --with-data --yes
	# shellcheck disable=SC2046 # the words of the printed command
	succeeds $(grep 'an earlier deploy failed' "$work/out" | sort | grep -om 1 'volume restore [a-z0-9/ -]*') --yes
	has_lines "$ns.test" 'one source last'
	result 'the snapshot of the first of several attempts stays, and a rollback names it'

	manifest v3 && succeeds deploy -f "$work/app.yaml"
	[ "$(ctl volume ls "$ns" | grep -c ' revision-')" -eq 4 ] || wrong "not the snapshots of two revisions: $(ctl volume ls "$ns")"
	succeeds volume prune "$ns" --yes
	said "not pruned: snapshot kept of volume $ns/files"
	[ "$(ctl volume ls "$ns" | grep -c "^$ns/")" -eq 3 ] || wrong "prune leaves more than the named snapshot: $(ctl volume ls "$ns")"
	has_lines "$ns.test" 'one source last'
	result 'the last snapshots stay until they are pruned'
}

removes() {
	succeeds branch "$ns" "$ns-empty" --volumes fresh --host "$ns.test=empty.test"
	append empty.test only && has_lines empty.test only
	succeeds ns rm "$ns-empty" --volumes --yes
	has_lines "$ns.test" 'one source last'
	succeeds ns rm "$ns" --volumes --yes
	append "$new.test" alone && has_lines "$new.test" 'one branch alone'
	succeeds ns rm "$new" --volumes --yes
	[ -z "$(find "$pool" -name 'ployz.*' -o -name '.passes.*')" ] || wrong "the pool has $(ls -AR "$pool")"
	! ctl volume ls 2>&1 | grep -q "^$ns" || wrong "copies stay: $(ctl volume ls)"
	within 30 ctl doctor || wrong "$(ctl doctor 2>&1)"
	result 'a branch and its source are removed apart'
}

run_all() { # run_all SHAPE
	shape=$1 port=18080
	engine_image app:v2 && engine_image app:v3 || bail 'the engine takes no image'
	for driver in dir btrfs; do
		ns=app$driver new=staging$driver port=$((port + 1))
		branches
		branches_again
		refuses
		promotes
		restores
		rolls_back
		repairs
		removes
	done
}

pool=$ENGINE_TMPDIR/pool
pool_make btrfs "$pool" 1G

cluster_dir=$work/dev
engine_start || bail "$engine_reason"
cluster_start --btrfs-pool "$pool"
run_all 'one machine'
end_pid "$dev_pid" 100

lab=$ENGINE_TMPDIR/lab
cluster_dir=$lab/m1
lab_start 3 --btrfs-pool "$pool"
within 30 all_answer || bail "machines do not answer: $(cat "$work/answer")"
gateway=$(address m1):80 DOCKER_HOST=unix://$lab/m1/run/docker.sock
run_all 'three machines'
done_testing

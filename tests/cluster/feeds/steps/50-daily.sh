# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/cluster/feeds/feeds.t and its libraries set the variables
# Does the daily tasks through ssh, from the test's own network, with only the files of the client package.
. tests/lib/sshd.sh
. tests/lib/typing.sh

home=$work/workstation
dpkg-deb --extract "$BUILD/deb/12"/ployzctl_*.deb "$home" || bail 'cannot unpack the client package'
remote() {
	HOME=$home "$home/usr/bin/ployzctl" "$@"
}

# restores NAME FILE: loads the dump into a new database, and compares its rows with the original.
restores() {
	{
		remote exec feeds/db -- psql -c "CREATE DATABASE \"$1\"" &&
			remote exec -i feeds/db -- pg_restore --exit-on-error --dbname "$1" <"$2"
	} >"$work/out" 2>&1 || diag "$(cat "$work/out")"
	restores_query='SELECT note FROM notes UNION ALL SELECT title FROM categories ORDER BY 1'
	is "$(remote exec feeds/db -- psql -XAt -d "$1" -c "$restores_query" | cksum)" "$(sql "$restores_query" | cksum)" \
		"a dump through $1 restores every row"
}

ssh_prepare
first=$sql_machine second=$(db_machine)
for member in "$first" "$second"; do
	sshd_start "$member" "$lab/$member/run/operator.conf" "$(address "$member")"
done
ok 'the workstation adds a context' remote context add prod "ssh://root@$first" "ssh://root@$second"
ok 'and uses it' remote context use prod

typing_start "HOME=$home $home/usr/bin/ployzctl exec -it feeds/db -- psql -P pager=off"
ok 'psql prompts in a terminal' within 60 screen_has 'miniflux=[#>]'
types 'SELECT 6 * 7 AS answer;\r'
ok 'and answers' within 60 screen_has '^ +42$'
types '\\q\r'
typing_end
is "$code" 0 'and exits'

remote exec feeds/db -- pg_dump --format custom >"$work/dump"
restores exec "$work/dump"
start "$work/forward.log" env HOME="$home" "$home/usr/bin/ployzctl" port-forward feeds/db 15432:sql
within 60 grep -q '^forwarding' "$work/forward.log"
PGPASSWORD=$db_password chroot "$client_root" /usr/bin/pg_dump --format custom --host 127.0.0.1 --port 15432 \
	--username miniflux >"$work/dump"
end_pid "$started"
restores forward "$work/dump"
ok 'a migration runs in a container of its own' remote run feeds/web -- \
	psql --host db --username miniflux --command 'CREATE TABLE migrated AS SELECT 7'
is "$(sql 'TABLE migrated')" 7 'and has changed the database'

clients_start
ready web container >"$work/web.before"
ok 'web is restarted' remote restart feeds/web
is "$(ready web container | comm -13 "$work/web.before" - | wc -l)" 3 'in three new containers'
for count in 5 3; do
	ok "it is scaled to $count" remote scale feeds/web=$count
	is "$(ready web id | wc -l)" $count "$count instances are ready"
done
clients_check 'during the restart and the scaling'

# Three builds of a second application; the rollback needs the second.
for build in 1 2 3; do
	(
		export DOCKER_HOST="unix://$lab/$second/run/docker.sock"
		. tests/lib/engine.sh
		engine_image localhost/side:$build "build-$build"
	) || bail 'cannot build an image'
	cat >"$work/side.yaml" <<-END
	namespace: side
	services: {web: {image: "localhost/side:$build", command: [/bin/testsvc], placement: {machines: [$second]}}}
	END
	ok "build $build is deployed" remote deploy -f "$work/side.yaml"
done
ok 'images are pruned' remote image prune --keep 2 --yes
is "$(remote image ls -o wide | grep -o 'side:[0-9]' | sort | xargs)" 'side:2 side:2 side:3 side:3' 'the oldest is gone, and the others keep their spare copies'
ok 'a rollback follows' remote rollback side
is "$(remote exec side/web -- busybox cat /etc/version)" build-2 'with its own image'
ok 'that application is removed' remote ns rm side --yes

ok "the context's first host is switched off" fault kill "$first"
ok 'the workstation uses the next' within 90 remote exec feeds/db -- pg_isready
ok 'the host is switched on' fault start "$first"
ok 'the application serves on all machines' within 180 serves_again
ok 'and the cluster has no problem' within 120 has_no_problems

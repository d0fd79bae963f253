#!/bin/sh
# test: long, 120 s; needs: clients
# A failover repeats the migrations that its copy lacks, runs no seed again, and tests the pages. A restore only names them.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/cluster/volumes/service.sh
. tests/cluster/volumes/verbs.sh

# release NAMESPACE NUMBER MACHINES [GUARD]: the page of `web` needs the line that its pre_deploy writes. With GUARD,
# that command fails unless the journal has this line.
release() {
	journal='wget -qO- http://db:8080/file/data/journal | busybox grep -qx'
	write="wget -qO- http://db:8080/append"
	{
		journal_manifest "$1" "$3"
		cat <<-END
		  web:
		    <<: &app {image: "$image", pull: never, stop_grace: 1s, depends_on: [db]}
		    command: [httpd, -f, -p, "8080", -h, /www]
		    files:
		      /www/cgi-bin/index.cgi:
		        mode: "0755"
		        text: |
		          #!/bin/sh
		          $journal schema$2 || busybox printf 'Status: 500 Error\r\n'
		          busybox printf '\r\nfine\n'
		    pre_deploy: {command: [sh, -c, "$journal ${4:-one} || [ $2 = 1 ] && $write/schema$2/data/journal"]}
		    ports: {http: {port: 8080}}
		    routes: [{http: {port: http, hosts: [www.$1.test]}}]
		    placement: {machines: [m1]}
		  migrate:
		    <<: *app
		    command: [sh, -c, "$write/once$2/data/journal"]
		    once: true
		    depends_on: [web]
		    placement: {machines: [$3]}
		  seed:
		    <<: *app
		    command: [sh, -c, "$write/seed$2/data/journal"]
		    may_finish: true
		    depends_on: [migrate]
		    placement: {machines: [$3]}
		END
	} >"$work/$1.yaml"
	journal_deploy "$1" <"$work/$1.yaml"
}

has_finished() { # has_finished SERVICE MACHINE
	ctl ps "$1" 2>&1 | grep -w "$2" | grep -qw finished
}

run_printed() { # run_printed REGEX: runs the command of the last output that matches.
	printed=$(grep -o "\`ployzctl $1\`" "$work/out" | tail -n 1 | tr -d '`')
	# shellcheck disable=SC2086 # the words of a command
	commits ${printed#ployzctl }
}

machines_start 3
gateway=$(address m1):80
for ns in shop blog; do
	release $ns 1 m3
	append $ns.test one
	succeeds volume standby $ns --on m2
	append $ns.test lost
done
cat >"$work/api.yaml" <<END
namespace: api
services:
  web:
    image: "$image"
    pull: never
    stop_grace: 1s
    command: [httpd, -f, -p, "8080", -h, /www]
    files: {/www/cgi-bin/index.cgi: {mode: "0755", text: "#!/bin/sh\\nbusybox printf 'Status: 500 Error\\\\r\\\\n\\\\r\\\\n'\\n"}}
    ports: {http: {port: 8080}}
    routes: [{http: {port: http, hosts: [api.test], max_errors: "off"}}]
    placement: {machines: [m2, m3]}
    replicas: 2
END
succeeds deploy -f "$work/api.yaml"
release shop 2 'm2, m3'
release blog 2 'm2, m3' lost
has_lines shop.test 'schema1 once1 seed1 one lost schema2 once2 seed2'
succeeds risk m3
said 'shop: service web: its pre_deploy command runs again.*service migrate runs again.*service seed does not run again'
case_result 'risk names the migrations that the standby lacks' "$work/out"

turn_off m3
exits_with 6 failover m3 --yes
said 'blog/web: its migration has not succeeded.*blog/web: it answers GET / on port 8080 with status 500'
! sed -n '/cannot bring everything back/,$p' "$work/out" | grep -Eq 'shop|api' || wrong 'shop or api is not back'
said 'service api/web answers GET / with status 500; that page failed at its deploy too'
has_lines shop.test 'schema1 once1 seed1 one schema2 once2'
shows www.shop.test / fine
has_finished shop/seed m2 || wrong 'the seed does not count as finished'
exits_with 6 failover m3 --yes
said 'blog/web: its migration has not succeeded.*status 500'
case_result 'a failover repeats the migrations, runs no seed, and commits after a failure' "$work/out"

reports deploy-migration-pending || wrong 'doctor does not report the failed migration'
append blog.test lost
run_printed 'restart blog/web[^`]*'
shows www.blog.test / fine
! reports deploy-migration-pending || wrong 'the migration is still reported'
case_result 'the printed command completes a failed migration' "$work/out"

turn_off m2
within 30 fault start m2
within 120 answers shop.test /health ready || wrong 'the database does not return'
within 60 has_finished shop/seed m2 || wrong 'the seed no longer counts as finished'
has_lines shop.test 'schema1 once1 seed1 one schema2 once2'
case_result 'a reboot does not start the seed either' "$work/out"

succeeds volume snapshot shop/data --name early
commits restart shop/web --pre-deploy
commits volume restore shop/data early --yes
said 'service web: its pre_deploy command does not run again.*`ployzctl restart shop/web --pre-deploy`'
! grep -q 'service migrate' "$work/out" || wrong 'a migration is named although the snapshot has it'
has_lines shop.test 'schema1 once1 seed1 one schema2 once2'
case_result 'a restore only names a migration' "$work/out"

done_testing

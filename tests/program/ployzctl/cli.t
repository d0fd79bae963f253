#!/bin/sh
# test: long, 109 s; needs: clients
# Tests the command line of every verb with the real daemons and the fake engine: help, repeated options, names that do
# not exist, output on narrow terminals, and error messages. Verbs and options are taken from --help.
# shellcheck disable=SC2086 # the rows of the tables are lists of words
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/apart.sh
apart "$0"

# ends CODE REGEX ARGUMENT…: checks the exit code of ployzctl and a line of its output.
ends() {
	ends_code=$1 ends_regex=$2
	shift 2
	# These verbs leave every other code to their command.
	case " $* " in *' upgrade run '* | *' schedule '*) ;; *' exec '* | *' run '*) [ "$ends_code" -eq 0 ] || ends_code=125 ;; esac
	run timeout 20 ployzctl "$@"
	if [ "$code" -eq "$ends_code" ]; then
		like "$out$err" "$ends_regex" "$*"
	else
		exits "$ends_code" "$*"
	fi
}
# rows: `ARGUMENTS | CODE | REGEX` on each line of standard input.
rows() {
	while IFS='|' read -r arguments wanted regex; do
		ends $wanted "${regex# }" $arguments
	done
}
# longer COLUMNS: the lines of standard input that do not fit.
longer() {
	perl -CS -ne "s/\\r\$//; s/.*\\e\\[K//; print if length > $1 + 1"
}
# example PLACEHOLDER: a valid value.
example() {
	case $1 in
	A | N | NUMBER | SEQ | PORT) echo 1 ;;
	DURATION) echo 1m ;;
	NS/NAME) echo shop/db ;;
	R) echo 1M ;;
	NS/SERVICE*) echo shop/web ;;
	NS/VOLUME) echo shop/data ;;
	NS/HOST) echo shop/registry.test ;;
	ROLE) echo draining ;;
	FILE) echo "$work/shop.yaml" ;;
	*) echo shop ;;
	esac
}

export PLOYZ_DIR="$cluster_dir"
ployzctl help | sed -n 's/^  \([a-z][a-z-]\{1,\}\( [a-z][a-z-]\{1,\}\)\{0,1\}\) .*/\1/p' >"$work/verbs"
[ "$(wc -l <"$work/verbs")" -gt 60 ] || bail 'the verbs cannot be read from the help'

# --- help at every level

cut -d ' ' -f 1 "$work/verbs" | sort -u - "$work/verbs" >"$work/levels"
while read -r level; do
	for form in "$level -h" "--help $level" "help $level"; do
		ends 0 "^Usage: ployzctl $level( |\$)" $form
	done
	COLUMNS=60 ployzctl $level --help >>"$work/helps"
done <"$work/levels"
COLUMNS=60 ployzctl -h >>"$work/helps"
is "$(longer 60 <"$work/helps")" '' 'all help fits 60 columns'

# --- repeated options; with --help, so that no verb runs if the repetition is accepted

while read -r verb; do
	ployzctl $verb --help | sed -n 's/^  \(--[a-z-]*\) \([^ ][^ ]*\) .*/\1 \2/p' >"$work/options"
	while read -r option placeholder; do
		value=$(example "$placeholder")
		case "$verb $option" in
		*' --with' | *' --env' | *' --package' | *' --ssh-option' | 'image push --to' | 'branch --host') set -- 0 '^Usage' ;;
		'dev --dns-listen' | 'dev --forward' | 'acme set --dns-resolver') set -- 0 '^Usage' ;;
		'offsite restore --map' | 'offsite restore --host' | 'logs --grep' | 'route trust --header') set -- 0 '^Usage' ;;
		'offsite '*' --env-file' | 'protect --env-file') set -- 2 "option $option: it is given twice" ;;
		'plan --file' | 'deploy --file' | 'convert --file' | *' --env-file' | *' --profile') set -- 0 '^Usage' ;;
		*) set -- 2 "option $option: it is given twice" ;;
		esac
		ends "$@" $verb "$option" "$value" "$option=$value" --help
	done <"$work/options"
	ends 2 'option --dir: it is given twice' --dir a $verb --dir b --help
done <"$work/verbs"

rows <<'END'
-h | 0 | ^Usage: ployzctl \[OPTION
help | 0 | ^Usage: ployzctl \[OPTION
ns help | 0 | ^  ns show NS
deploy -h | 0 | ^  deploy attach ID
help nosuch | 2 | 'nosuch': not a verb
ns nosuch -h | 2 | 'ns nosuch': not a verb; use one of: ns ls
ps --version | 0 | ^ployzctl [0-9]
deploy -f examples/hello.yaml -f b | 2 | hello.yaml is a manifest; give -f once
secret set a/b -f a -f b | 2 | --file: it is given twice, as 'a' and 'b'; specify it only once
secret set a/b -fa --file b | 2 | --file: it is given twice
ns rm shop --yes --yes=no | 2 | --yes: it is given twice
-o wide ps -o json | 2 | --output: it is given twice
ns policy shop cpus=1 cpus=2 | 2 | cannot set cpus: it is given twice
machine label box a=1 a=2 | 2 | cannot set a: it is given twice
ps -o yaml | 2 | use `-o wide` or `-o json`
ps -o wide --json | 2 | specify only one of them
ps -o | 2 | needs a value
ps --jsn | 2 | did you mean --json
-f a deploy | 2 | put a verb's own options after the verb
deploy a.yaml | 2 | use `ployzctl deploy -f a.yaml`
plan a.yaml | 2 | use `ployzctl plan -f a.yaml`
deploy atach x | 2 | use `ployzctl deploy attach ID
ns show | 2 | an argument is missing; use `ployzctl ns show NS`
ns show a b | 2 | too many arguments; use `ployzctl ns show NS`
ps --machine a.b | 2 | not a valid name
lease show a.b | 2 | not a valid name
END

# --- a cluster with long names and texts

start "$work/engine.log" engine "$work/engine.sock" "$work/engine.json" "$PWD/tests/lib/engine-link"
engine_pid=$started
DOCKER_HOST=unix://$work/engine.sock
within 30 engine_answers "$DOCKER_HOST" || bail 'no engine'
cluster_start --name box
long=storefront-of-the-northern-region-with-a-long-name
why='a reason that has many words and is longer than the narrowest terminal is wide'
manifest_write() { # manifest_write NAMESPACE [MORE]
	cat >"$work/$1.yaml" <<-END
	namespace: $1
	services:
	  web:
	    image: registry.example.com/team/storefront:2026-01-01
	    replicas: 2
	    ports: {http: {port: 8080}}
	    routes: [{http: {port: http, hosts: [$1.test], tls: local}}]
	    ${2-}
	END
}
for ns in $long shop; do
	manifest_write $ns
	ends 0 'committed revision 1' deploy -f "$work/$ns.yaml" --why "$why"
done
like "$err" 'web/0 creating on box' 'a container is being created'
unlike "$err$(ployzctl events)" 'pulling' 'and its image, which is there, is not pulled'
printf '%s\n' 'namespace: archive' 'volumes: {data: {}}' \
	'services: {db: {image: db, mounts: [{volume: data, target: /data}]}}' >"$work/archive.yaml"
ends 0 'committed revision 1' deploy -f "$work/archive.yaml"
ends 0 'stored' secret set $long/db -f "$work/shop.yaml"
echo password >"$work/password"
ends 0 'stored' registry login $long/registry.example -u ada -f "$work/password"
ends 0 'labels' machine label box "purpose=$long"
key=$(ployzctl backup key "$work/key" 2>"$work/err")
ends 0 'PLOYZ_INTENT' backup "$work/backup" --to "$key"

# --- the reason of a failure, once

manifest_write crash 'ready: {exec: [/bin/false], retries: 1, interval: 100ms}'
ends 6 'cannot start service web' deploy -f "$work/crash.yaml"
reason=$(printf '%s\n' "$err" | sed -n 's/.*cannot start service web, slot . on machine box: \([^;]*\);.*/\1/p')
failed=$(printf '%s\n' "$err" | sed -n 's/^deploy //p')
is "$(printf '%s\n' "$err" | grep -cF "$reason")" 1 'a failed deploy prints its reason once'
is "$(ployzctl deploy show "$failed" | grep -cF "$reason")" 1 'and so does its record'
manifest_write huge 'resources: {memory: 900T}'
ends 6 'cannot deploy namespace huge: .*huge.yaml:[0-9]+:' deploy -f "$work/huge.yaml"
is "$(printf '%s\n' "$err" | grep -c 'of memory')" 1 'and a refused plan'

# --- names that do not exist

written() {
	ployzctl --json events | grep -v PLOYZ_FACTS
	ployzctl --json deploy ls
	ployzctl lease ls | cut -d ' ' -f 1
}
before=$(written)
# Verbs that act on this host get too many arguments, so that they do not run if the option is ignored.
while read -r verb; do
	case $verb in
	dev) ends 2 'not a known option' --machine nosuch dev --help ;;
	mcp) ;; # it passes the option to the verbs of its tools
	context\ * | dev\ * | init | uninit | join | help | version | convert | 'backup key' | 'backup show')
		ends 2 'on machine nosuch: the verb acts only on this host' --machine nosuch $verb too many words for it ;;
	*)
		usage=$(ployzctl $verb -h | sed -n "1s/^Usage: ployzctl $verb//p")
		set --
		for word in $(printf '%s\n' "$usage" | sed 's/\[[^]]*\]//g; s/\.\.\.//g'); do
			case $word in
			-*) set -- "$@" "$word" ;;
			*) set -- "$@" "$(example "$word")" ;;
			esac
		done
		case $verb in
		plan | deploy) set -- -f "$work/shop.yaml" ;;
		backup) set -- "$work/other" --to "$key" ;;
		restore) set -- "$work/backup" --key "$work/key" ;;
		'secret set') set -- "$@" -f "$work/shop.yaml" ;;
		'registry login') set -- "$@" -u ada -f "$work/shop.yaml" ;;
		logs) set -- shop ;;
		cp) set -- shop/web:/etc "$work" ;;
		scale) set -- shop/web=1 ;;
		'machine label') set -- "$@" a=b ;;
		migrate) set -- "$@" --to other ;;
		logs) set -- shop ;;
		'alert add') set -- "$@" --webhook http://127.0.0.1/hook ;;
		'schedule add') set -- nightly --every 1h -- restart shop ;;
		'offsite set') set -- "$work/repository" ;;
		'offsite restore') set -- shop ;;
		'volume restore') set -- shop --at 1m ;;
		'operator add') set -- "$@" --cluster --file "$work/other" ;;
		esac
		case $usage in
		*--yes*) set -- "$@" --yes ;;
		esac
		ends 1 'cannot find machine nosuch' --machine nosuch $verb "$@"
		;;
	esac
done <"$work/verbs"
while read -r arguments; do
	ends 1 '^ployzctl: cannot .*typo.*; .*`ployzctl ' $arguments
done <<'END'
ns show typo
ns history typo
ns policy typo
ns rm typo
ns rm typo --yes
ps typo
top typo
ns manifest typo
restart typo
scale shop/typo=1
exec shop/typo true
port-forward typo/web 80
logs typo
logs shop/typo
logs --deploy typo
logs shop typo/web
events typo
events -f typo
rollback typo
diff typo 1
deploy ls typo
deploy sweep typo
deploy show typo
deploy attach typo
deploy cancel typo
lease show typo
lease break typo --yes
secret ls typo
secret rm typo/db --yes
secret rm shop/typo --yes
registry ls typo
registry logout shop/typo.test
dns query web --as typo
image push any --to typo
operator rm typo
region rm typo
machine inspect typo
machine rtt typo
machine label typo a=b
machine label box --region typo
machine rename typo other
machine activate typo
machine standby typo
machine drain typo
machine rm typo --yes
machine rm box --with typo --yes
quorum plan 1 --with typo
quorum set 1 --with typo
quorum replace typo
quorum replace box --with typo
quorum step-down typo
recover --from typo --yes
upgrade run typo
END
is "$(written)" "$before" 'none of them has left an entry, a record or a lease'

rows <<'END'
ns --machine box ls | 0 | ^shop
secret ls shop | 0 | ^SECRET
ns policy shop | 0 | ^instances
dns query web --as shop --type MX | 0 | ^empty answer: web exists, but has no MX records
dns query web.shop.ployz.internal --type AAAA | 0 | ^empty answer: .* no AAAA records
END

# --- narrow terminals, -o wide, -o json

id=$(cat "$cluster_dir/etc/credentials/machine")
# Compares only the lines and their first words, because ages and sizes change between two calls.
outline() {
	tr -d '\r' | awk '/^[ A-Z-]*$/ {$1 = $1; print; next} {print $1}'
}
PATH=$PWD/tests/lib/fake-restic:$PATH
{
	grep -E ' ls$|^(ps|status)$' "$work/verbs" | sed 's,^offsite ls$,& --from tests/lib/fake-restic/recovery,'
	printf '%s\n' 'events shop' schema 'schema service' "ns show $long" 'ns history shop' 'ns policy shop' \
		"deploy show $failed" 'lease show shop' 'store usage' 'quorum show' 'quorum plan 1' 'upgrade plan' \
		'machine inspect box' 'machine rtt' "plan -f $work/crash.yaml" 'dns query web --as shop' 'status -v' \
		"backup show $work/backup --key $work/key"
} >"$work/views"
ends 0 'runs next' schedule add nightly --cron @yearly -- restart shop
while read -r view; do
	# The alert exists only briefly, because its webhook would become a problem between two calls of `status`.
	[ "$view" != 'alert ls' ] || ends 0 'added' alert add ops --webhook "http://127.0.0.1:$(free_port)/hook"
	for columns in 60 80; do
		run terminal -c $columns ployzctl $view
		is "$((code <= 1))$(longer $columns <"$work/run.out")" 1 "$view fits $columns columns"
	done
	run ployzctl $view
	case $view in
	machine\ * | backup\ *) ;;
	*) unlike "$out" "$id" "$view names the machine" ;;
	esac
	is "$(terminal -c 60 ployzctl $view -o wide </dev/null | outline)" "$(cat "$work/run.out" "$work/run.err" | outline)" "$view -o wide omits nothing"
	run terminal -c 60 ployzctl $view -o json
	# A cluster without a mesh has no tokens.
	[ "$view" = 'token ls' ] || ok "$view -o json" perl -MJSON::PP -ne 'decode_json($_); END { $. or die "no output" }' "$work/run.out"
	[ "$view" != 'alert ls' ] || ends 0 'removed' alert rm ops
done <"$work/views"
like "$(COLUMNS=60 ployzctl ps shop)" '^shop +web +0 +box +ready' 'a narrow table keeps the names and the state'
is "$(COLUMNS=60 ployzctl events shop | xargs)" "$(ployzctl events shop | xargs)" 'lines are broken between words only'

has_problem() {
	ployzctl doctor -o json | grep -q '^{.*engine'
}
kill -STOP "$engine_pid"
ok 'a frozen engine is a problem' within 20 has_problem
for view in status 'status -v' doctor; do
	for columns in 60 80; do
		run terminal -c $columns ployzctl $view
		# The path of the engine's socket and the name of an instance are one word each, of any length.
		is "$code$(grep -Ev "^ *[^ ]*($work|$long\\.web\\.)[^ ]*\$" "$work/run.out" | longer $columns)" 1 "$view with a problem fits $columns columns"
	done
done
kill -CONT "$engine_pid"

# --- a user without the permission

cp "$BUILD/bin/ployzctl" /run/ployzctl
nobody='setpriv --reuid 65534 --regid 65534 --clear-groups env -u LSAN_OPTIONS -u UBSAN_OPTIONS ASAN_OPTIONS=detect_leaks=0'
run $nobody /run/ployzctl ps
exits 3 "another user's dev cluster"
like "$err" 'only root, or the owner of this file, .*; use sudo' 'says who may use it'
run unshare --mount --propagation unchanged sh -c 'mount -t tmpfs -o mode=755 tmpfs /etc && mkdir -p -m 700 /etc/ployz/credentials &&
	exec "$@"' sh env -u PLOYZ_DIR $nobody /run/ployzctl ps
exits 3 'an installed cluster'
like "$err" 'only root, or members of group ployz, .*adduser' 'says who may use it, and how to become one'
done_testing

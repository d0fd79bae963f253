#!/bin/sh
# test: long, 270 s; needs: clients
# Follows the three lists of steps in docs/security.md while the site gets requests, and holds each kind of
# connection through a removal. The store has moved since the buses started, which nats-server 2.10 cannot reload.
# shellcheck disable=SC2016,SC2154 # the containers expand the variables; the libraries set the others
. tests/cluster/access/access.sh

LIMIT_CS=1000
KINDS='shell run upload download export import port logs'

site() { # site NAMESPACE ['KEYS']
	cat >"$work/$1.yaml" <<-END
	namespace: $1
	services:
	  web: {image: "$image", replicas: 3, command: [/bin/testsvc], ports: {http: {port: 8080}}, env: {PW: {secret: pw}},
	        routes: [{http: {port: http, hosts: [$1.test]}}], ready: {http: {port: http, path: /health}}, stop_grace: 1s${2:+, $2}}
	  db: {image: "$image", placement: {machines: [m2]}, mounts: [{volume: data, target: /data}], stop_grace: 0s,
	       command: [sh, -c, 'busybox dd if=/dev/urandom of=/data/large bs=1M count=60; echo open; nc -ll -p 7 -e cat']}
	volumes: {data: {}}
	END
}

# with_password NAME OPTION…: adds an operator with a context as the last release wrote it.
with_password() {
	add_key "$@"
	public=$(ctl operator ls --json | sed -n "s/^{\"name\":\"$1\",\"key\":\"\([^\"]*\)\".*/\1/p")
	should ctl operator rm "$1"
	should ctl operator add "$@" --key "$public"
	sed -i '/^sign-in/d' "$work/$1.conf"
	grep '^user\|^password' "$lab/m1/run/operator.conf" >>"$work/$1.conf"
}

# hold KIND SCRIPT: runs the script with `as_key` for ployzctl, and an input that stays open.
hold() {
	rm -f "$work/$1.in"
	mkfifo "$work/$1.in"
	start "$work/$1.out" sh -c 'as_key() { ployzctl --context "$0" "$@"; }; exec 0<>"$1"; '"$2" "$work/$holder.conf" "$work/$1.in"
	within 60 grep -q open "$work/$1.out" || wrong "$1 does not open: $(cat "$work/$1.out")"
}
hold_all() { # hold_all OPERATOR
	holder=$1 port=$(free_port)
	slowly='perl -e '\''$| = 1; while (sysread STDIN, $bytes, 20000) { print "open\n" unless $sum; $sum += length $bytes;
		select undef, undef, undef, 0.05 unless -e $ARGV[0] } print "read $sum\n"'\'" $work/removed"
	rm -f "$work/removed"
	hold export "as_key volume export shop/data | $slowly"
	hold shell 'as_key exec -i shop/db -- sh -c "trap \"\" HUP TERM; echo open; sleep 902"; echo ended $?'
	hold run 'as_key run shop/db -- sh -c "echo open; sleep 903"; echo ended $?'
	hold upload '{ head -c 9000000 /dev/zero; echo open >&2; cat; } | { as_key cp - shop/db:/tmp; echo ended $?; }'
	hold download "as_key cp shop/db:/data - | $slowly"
	hold import '{ tar -C "${0%/*}" -c zeros | head -c 9000000; echo open >&2; cat; } | { as_key volume import blog/data --on m1; echo ended $?; }'
	hold logs 'as_key logs shop/db --follow; echo ended $?'
	start "$work/forward.out" ployzctl --context "$work/$1.conf" port-forward shop/db "$port:7"
	within 30 grep -q "$port" "$work/forward.out"
	hold port "perl -MIO::Socket::INET -e '\$| = 1; \$s = IO::Socket::INET->new(q(127.0.0.1:$port)); print \$s qq(open\\n); print while <\$s>' && echo ended 1"
}
has_ended() { # has_ended KIND: with an error, or before its 60 MB.
	grep -Eq '^ended [1-9]|^read [1-4]?[0-9]{1,7}$' "$work/$1.out"
}
commands_are_gone() {
	! inside m2 pgrep -fx 'sleep 90[23]'
}
ended_in_agentd() {
	[ "$(grep -c "cannot continue request \(download\|volume.export\): operator $holder" "$lab/m2/log/agentd.log")" = 2 ]
}
# all_end WHAT VERB…: runs the verb. All connections must end in time after it has reported the change. They are
# watched while it runs, because it then waits for the buses of all machines.
all_end() {
	what=$1
	shift
	start "$work/verb.out" ployzctl --dir "$lab/m1" "$@"
	within 60 grep -q "^operator ${holder}[: ]" "$work/verb.out" || wrong "$*: $(cat "$work/verb.out")"
	began=$(centiseconds)
	within 20 ended_in_agentd
	: >"$work/removed"
	within 20 commands_are_gone || wrong "still running: $(inside m2 pgrep -afx 'sleep 90.')"
	for kind in $KINDS; do
		within 20 has_ended "$kind" || wrong "$kind: $(tail -n 3 "$work/$kind.out")"
		[ $(($(centiseconds) - began)) -le $LIMIT_CS ] || wrong "it took $(($(centiseconds) - began))0 ms"
		[ "$kind" != "${KINDS##* }" ] || wait "$started" || wrong "$* ended with $?: $(cat "$work/verb.out")"
		case_result "refused: keeping a connection for $kind after $what (repeated check)"
	done
	cp "$work/verb.out" "$work/output"
}
opens_nothing() { # opens_nothing OPERATOR: on any machine.
	for member in $members; do
		{ cat "$work/$1.conf" && grep '^network\|^machine' "$lab/$member/run/operator.conf"; } >"$work/moved.conf"
		fails 'cannot sign in' key moved events
	done
}
doctor_passes() {
	ctl doctor >"$work/output" 2>&1
}
is_healthy() {
	within 90 doctor_passes || wrong "$(cat "$work/output")"
}

lab_store=
access_start 4
is_healthy
set_secret shop/pw first
set_secret shop/unused first
site shop
should ctl deploy -f "$work/shop.yaml"
head -c 20M /dev/zero >"$work/zeros"
traffic m1 m2
add_key bob --namespaces shop,blog,wiki
! grep -q password "$work/bob.conf" || wrong 'a new context has the password'
with_password ada --namespaces '*' --system --cluster
with_password carol --namespaces shop
should ctl offsite set "$work/one" --recovery-file "$work/one.recovery"
prepared 'the cluster'

hold_all bob
should ctl operator add bob --namespaces shop,blog
! happens 4 has_ended shell || wrong 'the shell has ended within its scope'
all_end 'the loss of its scope' operator add bob --namespaces wiki

# --- a colleague leaves

should key ada operator add spare --namespaces '*' --file "$work/spare.conf"
should ctl operator add spare --namespaces shop
should key ada alert add own --webhook http://127.0.0.1:9/
should key ada schedule add nightly --cron '0 0 29 2 *' -- restart shop/web
should key ada machine invite
should ctl token ls
prints ' ada '
hold_all ada
all_end 'its removal' operator rm ada
prints 'schedule nightly'
prints 'may have the keys of the off-site backups'
prints 'run `ployzctl operator rotate`'
grep -o 'ployzctl [a-z]* rm [a-z]*' "$work/output" | sort >"$work/steps"
[ "$(cut -d ' ' -f 4 "$work/steps" | xargs)" = 'own spare nightly' ] || wrong "it lists: $(cat "$work/output")"
while read -r _ noun verb name; do
	should ctl "$noun" "$verb" "$name"
done <"$work/steps"
password=$(sed -n 's/^password = //p' "$work/ada.conf")
should ctl operator rotate --yes
prints 'may have the old password: carol$'
opens_nothing ada
opens_nothing spare
fails 'cannot sign in' inside m1 bus "$(sed -n 's/^bus = //p' "$work/ada.conf")" "reader:$password" request '$JS.API.INFO' ''
should ctl token ls
lacks ada
should key carol restart shop/web
is_healthy
case_result 'refused: reading as a colleague who has left (operator rm, operator rotate)'

# --- a laptop is lost

add_key laptop --namespaces shop
site shop "pre_deploy: {command: [sh, -c, 'echo open; sleep 6']}, labels: {release: late}"
holder=laptop
hold deploy "as_key deploy -f $work/shop.yaml"
hold events 'as_key events --follow | sed -u s/^/open/; echo ended 1'
should ctl operator rm laptop
lacks warning
within 10 has_ended events || wrong 'the events continue'
mv "$work/laptop.conf" "$work/lost.conf"
add_key laptop --namespaces shop
opens_nothing lost
should key laptop deploy attach "$(sed -n 's/^deploy \([a-z0-9]*\)$/\1/p' "$work/deploy.out")"
prints committed
case_result 'refused: reading with a lost context, whose deploy still finishes (operator rm)'

# --- a server is returned

site shop
cp "$lab/m4/run/operator.conf" "$work/server.conf"
should ctl machine drain m4 --all --yes
should ctl machine rm m4 --yes
prints 'could decrypt secrets that are in use'
prints 'could decrypt shop/pw; store new values'
prints 'could decrypt system/ployz-offsite; give'
members='m1 m2 m3'
opens_nothing server
set_secret shop/pw first
should ctl deploy -f "$work/shop.yaml"
should ctl offsite set "$work/one" --recovery-file "$work/one.recovery" --keep last=2
set_secret shop/pw second
is_healthy
prints 'could decrypt shop/pw$'
prints 'could decrypt system/ployz-offsite$'
should ctl deploy -f "$work/shop.yaml"
should ctl offsite set "$work/two" --recovery-file "$work/two.recovery"
should ctl schedule run offsite
is_healthy
lacks 'could decrypt'
sed "s,$work/one,$work/two," "$work/one.recovery" >"$work/old.recovery"
fails password ployzctl offsite ls --from "$work/old.recovery"
case_result 'refused: using the keys on a returned server (machine rm, new values)'

rm -r "$work/two"
should ctl offsite set "$work/two" --recovery-file "$work/three.recovery"
should ctl status
prints 'this cluster has no complete one'
{ echo 'A note' && sed 's/"/“/g' "$work/three.recovery"; } >"$work/pasted"
should ployzctl offsite ls --from "$work/pasted"
case_result 'a repository that is created again has none of the earlier backups'

should ctl rollback shop --accept-variables
is_healthy
prints 'could decrypt shop/pw$'
lacks 'could decrypt system/'
fails 'still a member' ctl machine rm m3 --wiped
should ctl machine rm m4 --wiped
is_healthy
lacks 'could decrypt'
case_result 'the note returns with an old value, and ends when the disk is wiped'
traffic_end 0
case_result 'no request has failed'

fault kill m3 >"$work/output"
within 60 ctl operator ls
within 60 ctl operator rm bob || wrong 'bob cannot be removed'
should ctl operator rm laptop
prints 'not confirmed on machine m3'
within 30 fault start m3
is_healthy
opens_nothing laptop
opens_nothing ada
should key carol --machine m3 lease ls
case_result 'refused: reading on a machine that was off during the removal (the log)'
done_testing

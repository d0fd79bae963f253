#!/bin/sh
# test: gate, 60 s
# Schedules and jobs on one machine with the fake engine: a due run, `schedule run`, the lease, scopes, and pauses.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

engine_start_fake || bail "$(cat "$work/engine.log")"
cluster_start

deploy_service() { # deploy_service NAMESPACE SERVICE
	echo "{namespace: $1, services: {$2: {image: any, ready: {running: 1ms}, stop_grace: 10ms}}}" >"$work/next.yaml"
	deploy "$work/next.yaml" --yes
}
deploy_job() { # deploy_job NAMESPACE SCHEDULE [OPTION]
	echo "{namespace: $1, services: {report: {image: any, schedule: $2, stop_grace: 10ms}}}" >"$work/next.yaml"
	shift 2
	must ctl deploy -f "$work/next.yaml" "$@"
}
paused() { # paused SCHEDULE: prints true or false.
	ctl --json schedule show "$1" | sed -n 's/.*"paused":\([a-z]*\).*/\1/p'
}
bob() {
	ployzctl --context "$work/bob.conf" "$@"
}
has_outcome() { # has_outcome SCHEDULE OUTCOME
	ctl --json schedule show "$1" | grep -q "\"outcome\":\"$2\""
}
problems() {
	ctl --json status | grep -o '"kind":"schedule[^"]*"' | xargs
}

deploy_service shop web
deploy_service pay web
deploy_job night "'0 3 29 2 *'"
run ctl schedule add often --every 10s -- scale pay/web=2
exits 0 'a schedule is added'
ctl operator add bob --namespaces shop,other --file "$work/bob.conf" >/dev/null

run bob schedule add theirs --every 1h -- restart pay
like "$code $err" '^6 .*operator bob lacks a scope' 'a command that its operator may not run is refused'
echo '{name: protect-heal, times: {every: 1h}, timeout: 1h, command: [heal, shop], namespaces: [shop]}' >"$work/request.yaml"
run env BUS_SIGN="$work/bob.conf" "$BUILD/tool/bus" "$(sed -n 's/^bus = //p' "$work/bob.conf")" \
	"operator:$(sed -n 's/^password = //p' "$work/bob.conf")" \
	request "ployz.v1.$(sed -n 's/^machine = //p' "$work/bob.conf").timerd.schedule.add" "@$work/request.yaml"
like "$out" 'this name is for a schedule of .protect' 'a name of protect is refused, also from an older ployzctl'
run bob schedule add nightly --cron '0 3 29 2 *' --zone Europe/Berlin -- restart shop/web
exits 0 'one within its scopes is accepted'
run bob schedule run nightly
exits 0 'and runs on demand'
like "$out" '^\| .*revision 2' '  with the output of the command'
like "$(ctl events shop)" 'schedule nightly of bob \(run by ' 'the log names the schedule and its creator'
run bob schedule pause often
exits 6 'the schedule of another namespace cannot be changed'
for refused in 'run often' 'rm often' 'pause night/report' 'run night/report' 'add images --every 1h -- image prune --yes'; do
	# shellcheck disable=SC2086 # the words of the command
	run bob schedule $refused
	like "$code $err" '^6 .*operator bob lacks a scope' "  nor may that operator use \`schedule $refused\`"
done
run bob schedule ls
is "$code $(printf '%s\n' "$out" | cut -d ' ' -f 1 | xargs)" '0 NAME night/report nightly often' 'it lists all schedules'
run bob schedule show nightly
like "$code $(printf '%s\n' "$out" | grep '^| ' | tr '\n' ' ')" '^0 .*revision 2' '  and sees the output of its own'

echo '{namespace: shop, services: {web: {image: any, ready: {running: 3s}, stop_grace: 10ms}}}' | ctl deploy -f - >"$work/holder.log" 2>&1 &
holder=$!
within 30 lease_is_held shop
run bob schedule run nightly
wait $holder
like "$code $(printf '%s\n' "$out" | tr '\n' ' ')" '^0 .*waiting up to .* for the lease of namespace shop' 'a run waits for a held lease'

deploy_service shop api
run bob schedule run nightly
exits 1 'a run fails when its service is gone'
is "$(problems)" kind:schedule-failed '  which is a problem'
deploy_service shop web
run bob schedule run nightly
is "$code $(problems)" '0 ' '  until a later run succeeds'

ctl operator add bob --namespaces other >/dev/null
run ctl schedule run nightly
like "$out" 'operator bob has no scope for namespace shop' 'a run has the present scopes of its creator'
run ctl operator rm bob
like "$err" 'schedule nightly of operator bob can no longer run' 'the removal of an operator names its schedules'
like "$(problems)" schedule-orphaned '  and so does status'
ctl schedule resume nightly >/dev/null
run ctl schedule run nightly
is "$code $(problems)" '0 ' 'another operator takes it over'

echo '# the protection'
founder() { # founder NAME: adds that operator, and the backups in its name.
	ctl operator add "$1" --namespaces '*' --system --cluster --file "$work/$1.conf" >/dev/null
	must ployzctl --context "$work/$1.conf" schedule add offsite --cron '0 3 29 2 *' -- offsite backup
}
founder ada
must ployzctl --context "$work/ada.conf" protect --yes
must ployzctl --context "$work/ada.conf" schedule add own --cron @yearly -- heal --unreachable-for 5s
ctl operator add ada --read-only >/dev/null
run env PLOYZ_SCHEDULE=protect-heal ployzctl --dir "$cluster_dir" restart pay
exits 0 'the protection keeps its scopes when its creator loses them'
like "$(ctl events pay)" 'schedule protect-heal \(run by ' '  and the log names no creator'
unlike "$(ctl status 2>&1)" 'protect-[a-z]* cannot' '  which is no problem'
run env PLOYZ_SCHEDULE=own ployzctl --dir "$cluster_dir" restart pay
exits 6 '  another schedule with its command does not'
run env PLOYZ_SCHEDULE=protect-heal ployzctl --context "$work/ada.conf" restart pay
exits 6 '  and a key gains nothing by naming it'
run ctl operator rm ada
is "$code $(paused protect-heal) $(paused protect-standby) $(paused own) $(paused offsite)" '0 false false true true' \
	'healing and standbys outlast their creator; without consent, the backups pause like other schedules'
must ctl schedule run protect-heal
must ctl schedule rm own
like "$(ctl status 2>&1)" 'schedule resume offsite' '  which is a problem'
must ctl schedule resume offsite
is "$(paused offsite) $(problems)" 'false ' '  whose step works'
for answer in y:false n:true; do
	must ctl schedule rm offsite
	founder "cy-${answer%:*}"
	echo "${answer%:*}" | script -qec "ployzctl --dir $cluster_dir operator rm cy-${answer%:*}" /dev/null >"$work/typed" 2>&1
	is "$? $(grep -c 'Continue the backups' "$work/typed") $(paused offsite)" "0 1 ${answer#*:}" \
		"a terminal is asked, and answers ${answer%:*}"
done
must ctl schedule rm offsite
founder dan
run ctl operator rm dan --keep-backups
is "$code $(paused offsite) $(problems)" '0 false ' '--keep-backups gives the consent'
must ctl schedule rm offsite
must ctl protect --off --yes

ctl schedule add slow --cron @yearly --timeout 1s -- restart shop >/dev/null
kill -STOP "$(pid_of leased)"
run ctl schedule run slow
kill -CONT "$(pid_of leased)"
like "$code $(printf '%s\n' "$out" | tail -n 1)" '^1 .*failed.*stopped at its limit of 1' 'a run is stopped at its time limit'

ok 'the first schedule has run by itself' within 30 has_outcome often succeeded
is "$(ctl --json ps pay | grep -c '"service":"web"')" 2 '  and has had its effect'
ctl operator add bob --namespaces shop --file "$work/bob2.conf" >/dev/null
run ployzctl --context "$work/bob2.conf" schedule show often
is "$code $(printf '%s\n' "$out" | grep -c '^| ')" '6 0' 'its output is not shown outside its scope'

run env PLOYZ_SCHEDULE=often ployzctl --dir "$cluster_dir" secret ls
like "$code $err" "^2 .*cannot schedule 'secret ls'" 'a run cannot use another verb'
run env PLOYZ_SCHEDULE=often ployzctl --dir "$cluster_dir" restart shop
like "$code $err" '^6 .*has no scope for namespace shop' 'nor a namespace that its schedule has not declared'
like "$(ctl rollback pay --yes 2>&1)" 'has no earlier revision with another manifest' 'a scheduled scale is no revision to roll back from'
run ctl ns rm shop --yes
like "$err" 'schedule nightly of namespace shop can no longer run, and is paused' 'the removal of a namespace pauses its schedules'
ctl schedule rm often >/dev/null
run env PLOYZ_SCHEDULE=often ployzctl --dir "$cluster_dir" restart pay
like "$code $err" '^6 .*of schedule often: it was removed' 'a removed schedule can do nothing'

echo '# the pause of a job'
must ctl schedule pause night/report
deploy_job night "'0 4 29 2 *'"
is "$(paused night/report)" true 'a pause outlasts a deploy'
must ctl ns rm night --yes
deploy_job night "'0 3 29 2 *'"
is "$(paused night/report)" false 'but not the namespace'
must ctl branch night stage --yes
must ctl schedule resume stage/report
is "$(paused stage/report)" false 'the job of a branch is resumed'
must ctl ns rm stage --yes
deploy_job stage "'0 5 29 2 *'" --not-a-copy
must ctl rollback stage --to 1
is "$(paused stage/report)" true 'a rollback to the removed branch pauses it'
must ctl restart stage
is "$(paused stage/report)" true '  also beyond the next deploy'
must ctl rollback stage --to 3
is "$(paused stage/report)" false '  but not the job of the later namespace'

echo '# a head that cannot be decoded'
has_undecodable_job() {
	ctl schedule run broken/report 2>&1 | grep 'it may be in an entry that cannot be decoded'
}
like "$(ctl schedule run broken/report 2>&1)" 'it does not exist' 'a job without a namespace does not exist'
must as leased append ployz.v1.intent.namespace.broken '{"revision":"one"}' any
ok 'the job of such a head is unknown' within 30 has_undecodable_job
done_testing

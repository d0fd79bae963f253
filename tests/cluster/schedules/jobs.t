#!/bin/sh
# test: long, 138 s; needs: clients
# Tests the runs of jobs on Docker and Podman: their output, their limits, and what deploys, moves and faults do to them.
# No job becomes due; each run is started as timerd starts it.
. tests/cluster/commands/commands.sh

NEVER='0 0 29 2 *'
version=1

# job_on MACHINE SCHEDULE: a job that executes /plan, and writes to an exclusive volume.
job_on() {
	cat <<-END
	{image: "ployz-hello:1", schedule: $2, placement: {machines: [$1]}, stop_grace: 1s, entrypoint: [sh, -c],
	     command: ['echo run >>/data/runs; if [ -e /plan ]; then . /plan; fi; wc -l </data/runs'],
	     env: {PASSWORD: {secret: password}, VERSION: v$version}, files: {/run/password: {secret: password}},
	     mounts: [{volume: data-$1, target: /data}]}
	END
}
deploy_night() { # deploy_night SCHEDULE [SERVICE]
	cat >"$work/night.yaml" <<-END
	namespace: night
	services:
	  web: {image: "ployz-hello:1", ports: {http: {port: 8080}}, placement: {machines: [m1]}, stop_grace: 1s}
	  docker: $(job_on m1 "$1")
	  podman: $(job_on m2 "$1")
	  ${2-}
	volumes: {data-m1: {}, data-m2: {}}
	END
	on m1 deploy -f "$work/night.yaml" --yes
}
plan() { # plan COMMANDS: sets what the following runs do.
	echo "$1" >"$work/plan"
	ployzctl cp "$work/plan" "$job:/plan" >"$work/out" 2>&1 || bail "cannot copy the plan: $(cat "$work/out")"
}
shown() { # shown FIELD: prints this field of the job's instance.
	on m1 --json ps "${job%/*}" | jq -r "select(.service == \"${job#*/}\" and .committed) | .$1"
}
is_shown() { # is_shown FIELD VALUE
	[ "$(shown "$1")" = "$2" ]
}
# begin: starts a run that exits with 0 at SIGTERM, and sets $client.
begin() {
	plan 'trap "echo stopping; exit 0" TERM; /bin/sleep 7050 & wait'
	ployzctl schedule job "$job" >"$work/run.log" 2>&1 &
	client=$!
	end_later $client
	within 60 sleeps 7050 || bail "the run does not start: $(cat "$work/run.log")"
}
ends() { # ends CODE REGEX NAME: checks the end of the run that `begin` has started.
	wait "$client"
	like "$? $(tr '\n' ' ' <"$work/run.log")" "^$1 $2" "$3"
	ok 'its process is gone' within 35 has_ended 7050
}
has_instances() { # has_instances COUNT: counts those of the job, also the replaced ones.
	[ "$(on m1 --json ps night | jq -s "map(select(.service == \"${job#*/}\" and .state != \"gone\")) | length")" = "$1" ]
}
prune() { # prune KIND: does a part of `docker system prune` on the job's machine.
	curl -sSf --max-time 60 --unix-socket "$lab/$machine/run/docker.sock" -X POST "http://engine/$1/prune" >"$work/out" ||
		bail "cannot prune the $1"
}
has_new_container() {
	! is_shown container "$container" && ! is_shown container null
}
is_locked() {
	on m1 ps night | grep -q pre_deploy
}

echo sesame | on m1 secret set night/password >"$work/out"
run deploy_night "'$NEVER'"
exits 0 'two jobs are deployed' || bail "$out$err"

for name in docker podman; do
	use $name
	job=night/$name
	is "$(shown state) $(shown started)" 'idle null' 'a deploy does not run a job'
	ok 'an idle job is no problem' within 30 on m1 status
	revisions=$(on m1 ns history night | wc -l)
	run ployzctl schedule job "$job"
	is "$code $out$err" '0 1' 'a run has its volume'
	# shellcheck disable=SC2016 # the job expands them
	plan 'echo $PASSWORD $(cat /run/password); wget -qO /dev/null http://web:8080/ && echo reached
		wget -T 2 -qO /dev/null http://docker.shop.ployz.internal:8080/ 2>/dev/null || echo isolated >&2; exit 3'
	run ployzctl schedule job "$job"
	is "$code $(echo "$out" | xargs), $err" '3 sesame sesame reached, isolated' 'and its secrets, names and exit code'
	ok 'ps has the exit code' within 30 is_shown reason 'its last run ended with exit code 3'
	like "$(ployzctl logs "$job" 2>&1 | xargs)" ' 1 .*reached' 'logs has both runs'
	ok 'a failed run is no missing replica' on m1 status
	is "$(on m1 ns history night | wc -l)" "$revisions" 'a run makes no revision'
	is "$(ployzctl run "$job" -- echo beside 2>/dev/null)" beside 'run works with a job'
	start "$work/follow.log" ployzctl logs -f "$job"
	within 30 grep -q reached "$work/follow.log"
	plan 'echo followed'
	ployzctl schedule job "$job" >"$work/out"
	ok 'logs -f has a short run' within 60 grep -q followed "$work/follow.log"
	end_pid "$started"

	begin
	ok 'ps shows a run' within 30 is_shown state running
	run ployzctl schedule job "$job"
	like "$code $err" '^125 .*it is already running' 'a second run is refused'
	ok 'a snapshot is taken during a run' ployzctl volume snapshot "night/data-$machine" --name during
	is "$(ployzctl exec "$job" -- cat /data/runs | wc -l)" 4 'which continues'
	kill -TERM "$client"
	ends 0 stopping 'SIGTERM stops the container'
	begin
	kill -KILL "$client"
	ends 137 '' 'a killed client leaves no run'
	begin
	inside "$machine" kill -KILL "$(cat "$lab/$machine/run/agentd.pid")"
	ends 125 'ployzctl: cannot get the result' 'nor does a killed agentd'
	within 60 on m1 status
	begin
	ok 'a restore begins during a run' ployzctl volume restore "night/data-$machine" during --yes
	ends 125 'stopping .*stopped by a deploy' 'the run fails, although its process exits with 0'
	is "$(ployzctl schedule job "$job" 2>&1)" 5 'the next run has the restored data'

	begin
	for _ in 1 2; do
		version=$((version + 1))
		run deploy_night "'$NEVER'"
		like "$code $(sleepers 7050) $(echo "$err" | tr '\n' ' ')" '^0 1 .*finishes its run' 'a deploy lets a run go on'
	done
	ployzctl volume snapshot "night/data-$machine" >"$work/out" 2>&1
	is "$? $(sleepers 7050)" '0 1' 'so does a snapshot'
	ok 'which is no problem' within 30 on m1 status
	run ployzctl schedule job "$job"
	like "$code $err" '^125 .*it is already running' 'the new version does not run beside it'
	kill "$(pgrep -fx '/bin/sleep 7050')"
	ends 0 6 'the run finishes'
	ok 'and its instance is removed' within 60 has_instances 1

	container=$(shown container)
	prune containers
	prune networks
	within 60 has_new_container
	is "$(ployzctl schedule job "$job" 2>&1)" 7 'a job runs after a prune, with its data'
	container=$(shown container) agentd=$(cat "$lab/$machine/run/agentd.pid")
	inside "$machine" kill -STOP "$agentd"
	prune containers
	inside "$machine" kill -KILL "$agentd"
	within 60 has_new_container
	ok 'a prune without agentd leaves no problem' within 60 on m1 status
	is "$(ployzctl schedule job "$job" 2>&1)" 8 'and the job runs'
done

echo '# a terminal, and a program that is missing'
{
	printf 'namespace: odd\nservices:\n'
	for machine in m1 m2; do
		keys="image: 'ployz-hello:1', schedule: '$NEVER', placement: {machines: [$machine]}"
		echo "  tty-$machine: {$keys, tty: true, entrypoint: [sh, -c, 'test -t 1 && echo terminal']}"
		echo "  missing-$machine: {$keys, entrypoint: [/nowhere]}"
	done
} >"$work/odd.yaml"
on m1 deploy -f "$work/odd.yaml" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
for machine in m1 m2; do
	is "$(ployzctl schedule job odd/tty-$machine 2>&1 | tr -d '\r')" terminal "a job has its terminal on $machine"
	for attempt in first second; do
		run ployzctl schedule job odd/missing-$machine
		like "$code $err" '^125 .*cannot run job odd/missing.*nowhere' "the $attempt run names the missing program"
	done
done
on m1 ns rm odd --yes >"$work/out" 2>&1

echo '# changes of the schedule'
container=$(shown container)
ok 'the time limit is changed' deploy_night "{cron: '$NEVER', timeout: 3s}"
is "$(shown container)" "$container" 'which replaces nothing'
plan 'trap "exit 0" TERM; /bin/sleep 7050 & wait'
run ployzctl schedule job "$job"
like "$code $(sleepers 7050) $err" '^125 0 .*time limit of 3' 'agentd keeps to the limit'
ok 'the namespace is rolled back' on m1 rollback night --yes
is "$(on m1 --json ns show night | jq -c '[.. | .schedule? // empty] | unique')" "[{\"cron\":\"$NEVER\"}]" \
	'to the earlier schedule'

plan ''
deploy_night "'$NEVER'" 'slow: {image: "ployz-hello:1", placement: {machines: [m2]}, stop_grace: 1s,
    pre_deploy: {command: [sleep, "6"]}}' >"$work/deploy.log" 2>&1 &
within 60 is_locked
run ployzctl schedule job "$job"
like "$code $out $err" '^0 [0-9]+ .*is in progress; waiting' 'a run waits for a deploy'
wait $!

echo '# moves'
cat >"$work/free.yaml" <<END
namespace: free
services:
  seed: {image: "ployz-hello:1", once: true, entrypoint: [echo], placement: {machines: [m1]}}
  light: {image: "ployz-hello:1", schedule: '$NEVER', depends_on: [seed], entrypoint: [echo, light]}
  heavy: $(job_on m1 "'$NEVER'" | sed 's/ placement: {[^}]*},//; /env:/d')
volumes: {data-m1: {}}
END
on m1 deploy -f "$work/free.yaml" >"$work/out" 2>&1 || bail "$(cat "$work/out")"
for job in free/light free/heavy; do
	is_shown machine "$(id_of m1)" || on m1 migrate $job --to m1 --yes >"$work/out" 2>&1
done
begin
run on m1 migrate free/heavy --to m2 --yes
exits 0 'a migration begins during a run'
is "$(echo "$out$err" | grep -c 'runs again')" 0 'and does not announce one'
like "$err" 'job heavy is running, and this deploy stops the run, because the job moves' 'its plan names the run'
ends 125 'stopping .*stopped by a deploy' 'it stops the run'
is "$(ployzctl schedule job "$job" 2>&1) $(shown machine)" "2 $(id_of m2)" 'the next one continues on the new machine'
ok 'a job without a volume moves' on m1 migrate free/light --to m2 --yes

echo '# faults'
begin
fault kill m2 >"$work/out"
ends 125 'ployzctl: cannot get the result' 'a run fails with its machine'
run on m1 schedule job free/light
like "$code $err" '^125 .*cannot run job free/light: .*ployzctl status' 'and so does the next'
fault start m2 >"$work/out"
ok 'the machine returns' within 120 on m1 status
is "$(shown state) $(sleepers 7050)" 'idle 0' 'the job is idle after the reboot'
plan ''
is "$(ployzctl schedule job "$job" 2>&1)" 4 'and runs'
job=night/podman
plan 'cat /run/password; exit'
is "$(ployzctl schedule job "$job" 2>&1)" sesame 'also with a secret file'
job=free/heavy

ok 'its volume gets a standby' on m1 volume standby free --on m1
fault cut m2 >"$work/out"
on m1 migrate free/heavy --from-standby --yes >"$work/out" 2>&1
is "$(on m1 schedule job "$job" 2>&1)" 5 'after a failover, the job runs on the standby' || diag "$(cat "$work/out")"
run on m2 schedule job "$job"
is "$code $out" '125 ' 'the machine that is cut off does not run it on the old copy'
is "$(on m1 schedule job free/light 2>&1)" light 'the failover has also moved the job without a volume' || diag "$(cat "$work/out")"
like "$(on m1 status 2>&1 | tr -s '\n ' ' ')" 'machine rm --force m2., which gives up that data' 'status has the step for what is left'
done_testing

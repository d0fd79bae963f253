#!/bin/sh
# test: gate, 42 s
# Tests changes to machines and regions, with real nats-servers, meshd and the bus users. The second machine exists only
# as a record.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/meshd.sh

ctl() {
	run ployzctl --context "$work/operator.conf" "$@"
}
log_of() { # log_of KIND NAME: stores the last entry in $out.
	run as operator last PLOYZ_INTENT "ployz.v1.intent.$1.$2"
}
intent() { # intent KIND NAME JSON
	as "${4-meshd}" append "ployz.v1.intent.$1.$2" "$3" any >/dev/null
}

cluster_begin
ok 'a cluster' within 30 says ': ready'
cp "$credentials/operator.conf" "$work/operator.conf"
printf 'bus = %s\nmachine = %s\n' "$url" "$machine" >>"$work/operator.conf"
intent member mbbbbbbbbbbb '{"id":"mbbbbbbbbbbb","name":"beta","life_cycle":"active","region":"default","subnet":"10.101.255.0/24"}'

# --- names instead of ids
ctl machine ls
exits 0 'machine ls'
like "$out" "^web-01 +$machine +active +default +- +10\\.101\\.[0-9]+\\.0/24 +0 +[0-9.]+ " 'has name, id, state, region, subnet and version'
like "$out" '^beta +mbbbbbbbbbbb +active ' 'of every machine'
ctl machine inspect beta
exits 0 'machine inspect, by name'
like "$out" '^id +mbbbbbbbbbbb$' 'has the id'
ctl machine inspect "$machine"
like "$out" '^store +yes$' 'by id'
ctl machine inspect nobody
exits 1 'a machine that does not exist'
like "$err" 'cannot find machine nobody: .*; run .ployzctl machine ls.' 'what, why and the next step'
ctl --machine web-01 store usage
exits 0 'a machine is asked by its name'
ctl --machine beta lease ls
exits 3 'one that does not answer'
like "$err" 'beta' 'is named'
unlike "$err" 'mbbbbbbbbbbb' 'not by its id'
ctl --json machine ls
like "$out" "\"id\":\"$machine\",\"name\":\"web-01\"" 'JSON has both'

# --- names are claimed
ctl machine rename web-01 alpha
exits 0 'machine rename'
like "$out" '^machine alpha: ' 'prints the new name'
log_of name alpha
like "$out" "\"machine\":\"$machine\"" 'which is claimed'
log_of member "$machine"
like "$out" '"name":"alpha".*"operator":"[a-z0-9-]+"' 'the record has it, and who changed it'
ok 'its meshd follows' within 15 status_says '$j->{ok}{name}' '^alpha$'
ctl machine rename beta alpha
exits 6 'a name that is taken'
like "$err" 'cannot rename machine beta: .*has the name alpha; choose another name' 'is refused'
ctl machine rename beta web-01
exits 0 'one that was given up is free'
ctl machine rename web-01 beta
exits 0 'and back'
intent name gamma '{"machine":"mccccccccccc"}'
ctl machine rename beta gamma
exits 6 'a name that a joining machine has claimed'
like "$err" 'cannot claim the name gamma: machine mccccccccccc has a pending claim on it; .*retry in 20 s' 'is refused'
renamed() {
	ployzctl --context "$work/operator.conf" machine rename beta gamma
}
ok 'but free when that machine has not taken it' within 60 renamed
ctl machine rename gamma beta
exits 0 'and back'
ctl machine rename beta 'No Name'
exits 2 'an invalid name'

# Two operators request the same name at once, and only one succeeds.
for one in alpha beta; do
	ployzctl --context "$work/operator.conf" machine rename $one delta >"$work/rename.$one" 2>&1 &
	eval "pid_$one=$!"
done
wait "$pid_alpha"
first=$?
wait "$pid_beta"
second=$?
is "$(printf '%s\n' $first $second | sort -n | tr '\n' ' ')" '0 6 ' 'two machines never get one name'
[ $first -eq 0 ] && ctl machine rename delta alpha || ctl machine rename delta beta
exits 0 'the other one kept its name'

# --- labels, zone, region
ctl machine label beta disk=ssd gpu=a100 --zone rack-1
exits 0 'machine label'
like "$out" '^machine beta: region default, zone rack-1, labels disk=ssd, gpu=a100$' 'prints them'
ctl machine label beta gpu= --zone -
like "$out" '^machine beta: region default, zone -, labels disk=ssd$' 'an empty value removes one'
ctl machine label beta disk
exits 2 'a label without a value'
ctl machine label beta
exits 2 'no label at all'
ctl machine label beta --region eu
exits 1 'a region that does not exist'
like "$err" 'the region does not exist; create it with .ployzctl region set eu compute' 'names the next step'
ctl region set eu compute
exits 0 'region set'
ctl machine label beta --region eu
exits 0 'then it can have machines'
ctl region rm eu
exits 6 'a region with a machine stays'
like "$err" 'machine beta is in it' 'which is named'
ctl region ls
like "$out" '^eu +compute +1 +[a-z0-9-]+ ' 'region ls has role and machines'
ctl region set eu fast
exits 2 'a role that does not exist'
like "$err" 'use one of: home_data, compute, draining, disabled' 'the roles are named'

# --- the life cycle
ctl machine rm beta --yes
exits 6 'an active machine is not removed'
like "$err" 'it is active.*run .ployzctl machine drain beta. first' 'the next step is named'
intent namespace shop '{"namespace":"shop","revision":1,"services":[{"name":"web","slots":[{"slot":0,"instance":"i","machine":"mbbbbbbbbbbb"}]}]}' leased
ctl machine drain beta --no-move --why 'new disk'
exits 0 'machine drain'
is "$out" 'machine beta: draining
  the machine keeps 1 instance of namespace shop until a deploy moves it' 'prints what it still has'
ctl events
like "$out" 'changed beta: draining, .*reason: new disk' 'the log shows who and why'
ctl machine rm beta --yes
exits 6 'nor is one with instances'
like "$err" 'it has 1 instance of namespace shop; run .ployzctl machine drain beta. first' 'which are named'
ctl machine activate beta
exits 0 'machine activate'
ctl machine activate beta
exits 0 'again: nothing to do'
ctl machine standby beta
exits 6 'an active machine is not held in reserve'
ctl machine drain beta
intent namespace shop '{"namespace":"shop","revision":2}' leased
ctl machine standby beta
exits 0 'a drained one without instances is'
ctl machine rm beta
exits 2 'machine rm needs a confirmation'
ctl machine rm beta --yes
exits 0 'and removes it then'
ctl machine ls
unlike "$out" '^beta' 'it is not listed any more'
ctl machine ls --all
like "$out" '^beta +mbbbbbbbbbbb +removed' 'but with --all'
ctl region rm eu
exits 0 'its region can go'
ctl machine rename alpha beta
exits 0 'and its name is free'
ctl machine rm beta --force --yes
exits 6 'the only machine stays'
like "$err" 'cannot remove machine beta: it is the only machine of the cluster' 'with the reason'

ctl machine drain beta
is "$out" 'machine beta: draining
  no machine is active: deploys are refused until you run `ployzctl machine activate MACHINE`
machine beta: nothing moved off, nothing stays' 'the only machine is drained: a warning'
ctl machine activate beta
exits 0 'and activated again'

# --- placement
plan() {
	run ployzctl --context "$work/operator.conf" plan -f "$work/shop.json"
}
printf '{"namespace":"blog","services":{"blog":{"image":"blog:1"}}}' >"$work/shop.json"
printf '{"ok":{"engine":true,"images":[{"image":"blog:1","digest":"sha256:one"}]}}' >"$work/list.json"
start "$work/agentd.log" bus "$url" "agentd:$(secret agentd)" answer "ployz.v1.$machine.agentd.list" "$work/list.json"
start "$work/placerd.log" placerd --config "$work/ployz.conf" --state "$work/lib/ployz/placerd"
ok 'placerd' within 20 grep -q 'placerd: ready' "$work/placerd.log"
plan
like "$out" 'beta' 'an active machine gets instances'
exits 1 'so there is something to deploy'
ctl machine drain beta
plan
like "$out$err" 'cannot place slot 0 of service blog: beta: it is draining' 'a draining one gets none'
like "$out$err" 'run .ployzctl machine activate beta.' 'the next step is named'
ctl machine standby beta
plan
like "$out$err" 'beta: it is standby' 'nor does one on standby'
ctl machine activate beta
ctl region set default disabled
plan
like "$out$err" 'beta: its region default is disabled' 'nor one in a disabled region'
ctl region set default compute
plan
exits 1 'until the region is enabled again'

# --- permissions
ctl operator add bob --namespaces '*' --file "$work/bob.conf"
run ployzctl --context "$work/bob.conf" machine drain beta
exits 6 'an operator without the scope for the cluster'
like "$err" 'operator bob has no scope for the cluster' 'is refused'
run ployzctl --context "$work/bob.conf" region set default disabled
exits 6 'the same of regions'

# --- a machine that was removed while it was offline
intent member mbbbbbbbbbbb '{"id":"mbbbbbbbbbbb","name":"other","life_cycle":"active"}'
end_pid "$meshd_pid"
log_of member "$machine"
intent member "$machine" "$(printf '%s' "$out" | sed 's/"life_cycle":"active"/"life_cycle":"removed"/; s/.*\({.*}\).*/\1/')"
entries=$(all_last)
meshd_start
ok 'a removed machine reports it' within 30 says "cannot write this machine's records: operator .* has removed machine beta from the cluster"
ok 'and is ready all the same' within 30 says ': ready'
is "$(all_last)" "$entries" 'it writes no record any more'
like "$(status; echo "$out")" 'has removed machine beta' 'the status says so'
done_testing

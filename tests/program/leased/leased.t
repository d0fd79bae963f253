#!/bin/sh
# test: gate, 61 s
# leased against real nats-servers and a real placerd: lease, epoch, fence, sweep, takeover, rollback, outcomes. The
# other daemons are tests/tool/neighbours.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/leased.sh

leased_world
machine_start m1
leased_start m1

# A successful deploy.
like "$(ask_deploy m1 first ok:1)" '"ok":{"deploy":"first"' 'a deploy is accepted at once'
ok 'and ends as done' within 30 ended m1 first done
like "$(head_of)" '"revision":1,' 'its revision is the head'
unlike "$(head_of)" '"open"' 'nothing is open'
like "$(ask m1 lease.show '{"namespace":"shop"}')" '"state":"free","epoch":1' 'the lease is free, epoch 1'
like "$(ask_deploy m1 first ok:1)" '"phase":"done"' 'a repeated request is about the same deploy'
first=$(head_of)
ask_deploy m1 noop ok:1 >"$work/out"
ok 'a deploy with nothing to change' within 30 ended m1 noop done
is "$(head_of)" "$first" 'appends nothing'

# A failure before the commit changes nothing.
ask_deploy m1 absent absent:1 >"$work/out"
ok 'an image that cannot be fetched' within 30 ended m1 absent failed
like "$(record m1 absent)" 'cannot start service web on machine m1: cannot fetch image absent:1: no such image' 'is named, with the reason'
ask_deploy m1 broken fail:1 >"$work/out"
ok 'a candidate that fails' within 30 ended m1 broken failed
like "$(record m1 broken)" 'cannot start service web, slot [01] on machine m1: it exited with code 1' 'fails the deploy, with its reason'
like "$(head_of)" '"revision":1,' 'the old revision stays'
unlike "$("$bus" "$bus_url" request ployz.v1.m1.agentd.list '{}')" 'web\.[0-9]*\.broken' 'and no candidate is left'

# Bad requests.
like "$(ask m1 deploy '{"deploy":"x","manifest":{"namespace":"shop","services":{"web":{}}}}')" 'services.web.image is missing' 'a manifest that breaks a rule is refused naming the field'
like "$(ask m1 attach '{"deploy":"nosuch"}')" 'NOT_FOUND.*cannot attach to deploy nosuch' 'an unknown deploy'
like "$(ask m1 frobnicate '{}')" 'leased has no such verb' 'an unknown verb'
long=$(head -c 300 /dev/zero | tr '\0' a)
like "$(ask m1 cancel "{\"deploy\":\"$long\"}")" 'INVALID.*cancel: deploy is 300 bytes long, but the limit for a name is 63' 'an id that is too long'
like "$(ask m1 sweep "{\"deploy\":\"x\",\"namespace\":\"shop\",\"operator\":\"$long\"}")" 'operator is 300 bytes long, but the limit is 255' 'an operator'

# An id belongs to one namespace, also after leased has forgotten it.
foreign='cannot use deploy first for namespace other: the deploy belongs to namespace shop'
foreign_is_refused() { # foreign_is_refused WHEN
	like "$(ask_deploy m1 first ok:1 other)" "$foreign" "a deploy with another namespace's id is refused $1"
	like "$(ask m1 sweep '{"deploy":"first","namespace":"other"}')" "$foreign" '  a sweep'
	like "$(ask m1 attach '{"deploy":"first","namespace":"other"}')" "$foreign" '  an attach'
	like "$(ask m1 attach '{"deploy":"first","namespace":"shop"}')" '"phase":"done"' '  not one with its own'
}
foreign_is_refused 'from memory'
kill "$leased_m1"
within 30 gone "$leased_m1"
leased_start m1
foreign_is_refused 'from its record'
ask m1 deploy '{"deploy":"stale","plan_seq":1,"manifest":{"namespace":"shop","services":{}}}' >"$work/out"
ok 'a plan made from another state' within 30 ended m1 stale refused
like "$(record m1 stale)" 'STALE.*namespace shop has changed since' 'is refused as stale'

# One holder at a time.
ask_deploy m1 slow slow:1 >"$work/out"
within 30 grep -q 'deploy slow of namespace shop: starting' "$work/leased-m1.log"
ask_deploy m1 second ok:2 >"$work/out"
ok 'a second deploy while one runs is refused' within 30 ended m1 second refused
like "$(record m1 second)" 'LEASE_HELD.*slow@desk has held it for deploy slow on machine m1 since' 'naming the holder'
like "$(ask m1 lease.list '{}')" '"state":"held"' 'the lease shows as held'

# leased is killed during a deploy. Its next incarnation takes over at once, and nothing of that deploy is left.
kill -9 "$leased_m1"
within 30 gone "$leased_m1"
leased_start m1
ask_deploy m1 after ok:3 >"$work/out"
ok 'after kill -9 the next deploy succeeds at once' within 10 ended m1 after done
like "$(record m1 slow)" '"phase":"failed"' 'the dead one is recorded as failed'
unlike "$("$bus" "$bus_url" request ployz.v1.m1.agentd.list '{}')" '"deploy":"slow"' 'nothing of it is left'
like "$(head_of)" '"revision":2,' 'one head'

# leased is frozen while another takes over, and cannot commit when it resumes.
machine_start m2
leased_start m2
ask_deploy m1 frozen slow:2 >"$work/out"
within 30 grep -q 'deploy frozen of namespace shop: starting' "$work/leased-m1.log"
kill -STOP "$leased_m1"
ask_deploy m2 other ok:4 >"$work/out"
ok 'another machine is refused while it is held' within 30 ended m2 other refused
like "$(ask m2 lease.break '{"namespace":"shop","operator":"boss@desk"}')" '"state":"free"' 'lease break frees it'
ask_deploy m2 forced ok:4 >"$work/out"
ok 'and another deploy goes through' within 30 ended m2 forced done
kill -CONT "$leased_m1"
ok 'the frozen one wakes and has lost' within 30 ended m1 frozen failed
like "$(record m1 frozen)" 'LEASE_LOST|FENCED' 'and says why'
like "$(head_of)" '"revision":3,.*"deploy":"forced"' 'exactly one head: the other one'

# A lease bucket that has lost its epochs: the holder raises its epoch above the head's.
ask_deploy m1 early ok:1 later >"$work/out"
ok 'a namespace of its own' within 30 ended m1 early done
"$bus" "$bus_url" append ployz.v1.intent.namespace.later "$(head_of later | sed 's/"epoch":[0-9]*/"epoch":99/')" any >"$work/out"
ask_deploy m1 outdated ok:2 later >"$work/out"
ok 'a lease of an earlier epoch than the head' within 30 ended m1 outdated done
like "$(head_of later)" '"revision":2,.*"epoch":100' 'is raised above it'

# A candidate that exits after it was ready is not committed.
ask_deploy m1 died dies:1 later >"$work/out"
ok 'a candidate that ends between ready and commit' within 30 ended m1 died failed
like "$(record m1 died)" 'cannot commit deploy died: service web .slot [01]. on machine m[12] was ready but is now failed: it exited with code 3' 'is found by the last query'
like "$(head_of later)" '"revision":2,' 'and not committed'

# Rollback, cancel, sweep.
ask m1 rollback '{"deploy":"back","namespace":"later","operator":"boss@desk"}' >"$work/out"
ok 'a rollback' within 30 ended m1 back done
like "$(head_of later)" '"revision":3,"deploy":"back","verb":"rollback".*"digest":"sha256:ok:1"' 'runs the images of the revision before'
ask m1 rollback '{"deploy":"nowhere","namespace":"later","to":17}' >"$work/out"
ok 'to a revision that never was' within 30 ended m1 nowhere refused
like "$(record m1 nowhere)" 'cannot roll back namespace later to revision 17' 'is refused'
ask_deploy m1 waiting slow:9 later >"$work/out"
within 30 grep -q 'deploy waiting of namespace later: starting' "$work/leased-m1.log"
like "$(ask m1 cancel '{"deploy":"waiting","namespace":"shop"}')" 'the deploy belongs to namespace later' "another namespace's deploy is not cancelled"
like "$(ask m1 cancel '{"deploy":"waiting","operator":"boss@desk"}')" '"deploy":"waiting"' 'a deploy that waits is cancelled'
ok 'and ends as failed' within 30 ended m1 waiting failed
like "$(record m1 waiting)" 'was cancelled by boss@desk' 'naming who cancelled it'
like "$(ask m1 cancel '{"deploy":"back"}')" 'cannot cancel deploy back' 'one that has ended is not cancelled'

# A lease that is broken during a rollout leaves the deploy open in the log; a sweep closes it.
ask_deploy m1 cut slow:9 later >"$work/out"
within 30 grep -q 'deploy cut of namespace later: starting' "$work/leased-m1.log"
ask m1 lease.break '{"namespace":"later","operator":"boss@desk"}' >"$work/out"
ok 'a deploy whose lease is broken' within 30 ended m1 cut failed
like "$(record m1 cut)" 'LEASE_LOST.*broken by boss@desk.*`ployzctl deploy sweep later`' 'names the command that closes it'
like "$(head_of later)" '"open":{"deploy":"cut"' 'it is open in the log'
ask m1 sweep '{"deploy":"closer","namespace":"later"}' >"$work/out"
ok 'a sweep' within 30 ended m1 closer done
unlike "$(head_of later)" '"open"' 'closes it'

# A lease whose value cannot be decoded.
"$bus" "$bus_url" append '$KV.PLOYZ_LEASES.later' '{"epoch":"x"}' any >"$work/out"
undecodable() {
	ask m1 lease.show '{"namespace":"later"}' | grep -q '"error":"namespace is missing"'
}
ok 'a lease that cannot be decoded is shown as such' within 30 undecodable
like "$(ask m1 lease.list '{}')" '"error":"namespace is missing"' 'and listed'
ask_deploy m1 blocked ok:5 later >"$work/out"
ok 'a deploy' within 30 ended m1 blocked failed
like "$(record m1 blocked)" 'cannot be decoded.*`ployzctl lease break later`' 'is refused, naming the command that replaces it'
epoch=$(head_of later | sed 's/.*"epoch":\([0-9]*\),"generation.*/\1/')
like "$(ask m1 lease.break '{"namespace":"later"}')" "\"state\":\"free\",\"epoch\":$((epoch + 1))" 'lease break replaces it, with an epoch above the head'"'"'s'
ask_deploy m1 unblocked ok:5 later >"$work/out"
ok 'then the next deploy succeeds' within 30 ended m1 unblocked done

# A head that would be too large for the log.
hosts=$(seq 1 255 | sed 's/.*/"h&.test"/' | paste -sd ,)
many='{"image":"ok:1","replicas":999,"host_network":true}' # such instances need no address
path=/$(head -c 980 /dev/zero | tr '\0' p)
ask m1 deploy "{\"deploy\":\"huge\",\"manifest\":{\"namespace\":\"system\",\"services\":{\"more\":$many,\"most\":$many,\"web\":{\"image\":\"ok:1\",\"ports\":{\"http\":{\"port\":80}},\"routes\":[{\"http\":{\"port\":\"http\",\"hosts\":[$hosts],\"path\":\"$path\"}}]}}}}" >"$work/out"
ok 'a deploy with a head that is too large' within 30 ended m1 huge failed
like "$(record m1 huge)" 'cannot deploy namespace system: its head would take [0-9]+ bytes, but the limit is 770752' 'is refused with size and limit'
is "$(head_of system 2>/dev/null)" '' 'before it is opened'
ask m1 deploy "{\"deploy\":\"long\",\"manifest\":{\"namespace\":\"system\",\"services\":{\"web\":{\"image\":\"ok:1\",\"ports\":{\"http\":{\"port\":80}},\"routes\":[{\"http\":{\"port\":\"http\",\"hosts\":[$hosts],\"path\":\"$path\"}}]}}}}" >"$work/out"
ok 'a deploy whose routes alone are too large' within 30 ended m1 long failed
like "$(record m1 long)" 'cannot store the services and their routes: [0-9]+ bytes exceed the limit of 131392' 'is refused by the plan'
nowhere='{"image":"ok:1","placement":{"regions":["none"]}}'
ask m1 deploy "{\"deploy\":\"twice\",\"manifest\":{\"namespace\":\"system\",\"services\":{\"a\":$nowhere,\"b\":$nowhere}}}" >"$work/out"
ok 'a deploy whose plan has two refusals' within 30 ended m1 twice failed
like "$(record m1 twice)" 'services\.a\.placement: [^\\]*; services\.b\.placement: ' 'has both in one line'
ask m1 deploy "{\"deploy\":\"many\",\"manifest\":{\"namespace\":\"large\",\"services\":{\"a\":{\"image\":\"x\",\"replicas\":1000},\"b\":{\"image\":\"x\",\"replicas\":1000},\"c\":{\"image\":\"x\"}}}}" >"$work/out"
like "$(cat "$work/out")" '2001 slots exceed the limit of 2000 per namespace; split the namespace, or use fewer replicas' 'more slots than a namespace may have are refused over the bus too'

# A commit adds what it has learnt about the images. near DEPLOY PATH-LENGTH TURN: succeeds if the deploy is done.
near() {
	services=$(seq 1 20 | sed 's/.*/"s&":{"image":"pulled:1"}/' | paste -sd ,)
	path=/$(head -c "$2" /dev/zero | tr '\0' p)
	ask m1 deploy "{\"deploy\":\"$1\",\"manifest\":{\"namespace\":\"near\",\"services\":{$services,\"web\":{\"image\":\"ok:1\",\"env\":{\"TURN\":\"$3\"},\"ports\":{\"http\":{\"port\":80}},\"routes\":[{\"http\":{\"port\":\"http\",\"hosts\":[$hosts],\"path\":\"$path\"}}]}}}}" >"$work/out"
	within 60 eval "ended m1 $1 done || ended m1 $1 failed"
	ended m1 "$1" done
}
for length in $(seq 230 -2 180); do
	! near "near$length" "$length" 1 || break
done
like "$(record m1 "near$((length + 2))")" 'its head would take [0-9]+ bytes' 'a namespace just above the limit of a head is refused'
like "$(head_of near)" '"built_ms":1790000000000' 'one just below it is committed with the descriptions of its images'
ok 'and can be deployed again' near again "$length" 2

swept=$(head_of later)
ask m1 sweep '{"deploy":"broom","namespace":"later"}' >"$work/out"
ok 'a sweep with nothing to clean' within 30 ended m1 broom done
is "$(head_of later)" "$swept" 'appends nothing'

# A holder that never returns: its lease expires, as timed by the waiting leased.
ask_deploy m1 dead slow:3 >"$work/out"
within 30 grep -q 'deploy dead of namespace shop: starting' "$work/leased-m1.log"
kill -9 "$leased_m1"
ask_deploy m2 hasty ok:5 >"$work/out"
ok 'a dead holder keeps it for the term' within 30 ended m2 hasty refused
like "$(record m2 hasty)" 'the lease expires in at most [12][0-9] s' 'and the refusal says for how long at most'

expired() {
	ask m2 lease.show '{"namespace":"shop"}' | grep -q '"free_in_ms":0'
}
ok 'the term is over after 30 s' within 40 expired
ask_deploy m2 heir ok:5 >"$work/out"
ok 'and the next holder takes over' within 30 ended m2 heir done
unlike "$("$bus" "$bus_url" request ployz.v1.m1.agentd.list '{}')" '"deploy":"dead"' 'and removes what was left'

# The store is killed during a deploy: the rollout retries its requests until the store returns.
kill -9 "$store_pid"
within 30 gone "$store_pid"
ask_deploy m2 rides ok:6 >"$work/out"
store_start
ok 'a store that is back within the term' within 25 ended m2 rides done
like "$(head_of)" '"deploy":"rides"' 'has the commit'

# A deploy's id is recognised after a restart.
kill "$leased_m2"
within 30 gone "$leased_m2"
leased_start m2
like "$(ask_deploy m2 rides ok:7)" '"phase":"done"' 'a repeated id after a restart is about the same deploy'
like "$(head_of)" '"deploy":"rides"' 'and nothing is deployed again'

# A holder that crashed after opening: attach finds no later entry, and a sweep determines the outcome.
ask_deploy m2 lost slow:4 >"$work/out"
within 30 grep -q 'deploy lost of namespace shop: starting' "$work/leased-m2.log"
kill -9 "$leased_m2"
within 30 gone "$leased_m2"
leased_start m2
like "$(record m2 lost)" '"phase":"unknown"' 'attach to a deploy whose holder died'
ok 'resolves it' within 15 ended m2 lost failed
unlike "$(head_of)" '"open"' 'nothing is open'

# A record that is older than its deploy's opening entry: the log is searched for the deploy.
log_head() { # log_head DEPLOY EXPECTED JSON: an entry of namespace late
	"$bus" "$bus_url" append ployz.v1.intent.namespace.late \
		"{\"namespace\":\"late\",\"writer\":\"$1\",\"epoch\":1,\"generation\":1,$3}" "$2" | sed 's/[^0-9]*\([0-9]*\).*/\1/'
}

log_open() { # log_open DEPLOY EXPECTED JSON
	log_head "$1" "$2" "$3,\"open\":{\"deploy\":\"$1\",\"epoch\":1,\"generation\":1,\"machine\":\"m1\",\"verb\":\"deploy\"}"
}

log_record() { # log_record DEPLOY MORE
	"$bus" "$bus_url" append "ployz.v1.status.deploy.late.$1" \
		"{\"deploy\":\"$1\",\"namespace\":\"late\",\"verb\":\"deploy\",\"machine\":\"m1\",\"epoch\":1,\"phase\":\"planning\"$2}" any >"$work/out"
}

log_record early
log_record behind ',"left":[{"instance":"late.web.0.stray","machine":"m1"}]'
log_record unheard
log_record dropped ',"opened":1'
at=$(log_open early 0 '"revision":0')
at=$(log_head early "$at" '"revision":1,"deploy":"early"')
at=$(log_open behind "$at" '"revision":1,"deploy":"early","committed":'"$at")
at=$(log_head behind "$at" '"revision":2,"deploy":"behind"')
record m2 behind >"$work/out"
ok 'a commit that its record does not know' within 15 ended m2 behind cleanup_pending
like "$(record m2 behind)" '"revision":2,' 'is found in the log'
unlike "$(record m2 behind)" '"left"' 'what it left is not known: every machine is asked'
like "$(record m2 dropped)" 'UNKNOWN.*its opening entry .entry 1 of namespace late. has been dropped from the store' 'a deploy whose entries are gone is not called failed'
record m2 early >"$work/out"
ok 'also where its opening entry is the first one' within 15 ended m2 early cleanup_pending
record m2 unheard >"$work/out"
ok 'a deploy that the log does not name' within 20 ended m2 unheard failed
like "$(record m2 unheard)" 'it wrote no entry to the log of namespace' 'has failed'

done_testing

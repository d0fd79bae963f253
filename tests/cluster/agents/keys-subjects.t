#!/bin/sh
# test: long, 118 s; needs: agents clients
# Sends every request of the bus with each kind of narrow key, and appends to every subject of the store. Nothing changes.
# shellcheck disable=SC2154 # the libraries set the variables
. tests/cluster/agents/keys.sh

instance=$(ctl --json ps shop | sed -n 's/.*"id":"\(shop\.web\.[^"]*\)".*/\1/p')
DEPLOY='"deploy":"abcdefghijkl","namespace":"shop"'
MANIFEST=$(ployzctl --json convert -f "$work/next.yaml" | sed 's/{"secret":"password"}/{"secret":"password","version":1}/')
SECRET='{"namespace":"shop","name":"password","version":1}'
INSTANCE="\"namespace\":\"shop\",\"instance\":\"$instance\""
ARCHIVE='{"namespace":"shop","volume":"data","generation":1,"id":"a"}'
ID=sha256:$(printf '%064d' 0)

# A row has the request, the keys for which it is served, and its body. The other keys are refused.
# tests/tree/lists.t checks that no request is missing.
cat >"$work/decisions" <<END
leased.deploy - {$DEPLOY,"manifest":$MANIFEST}
leased.rollback - {$DEPLOY}
leased.sweep - {$DEPLOY}
leased.migrate - {$DEPLOY,"relocation":{"restart":["web"]}}
leased.volume.rm - {$DEPLOY,"change":{"volumes":["data"]}}
leased.volume.adopt - {$DEPLOY,"change":{"volumes":["more"],"machine":"$machine","source":"other"}}
leased.volume.import - {$DEPLOY,"change":{"volumes":["more"],"machine":"$machine","source":"a"}}
leased.volume.snapshot - {$DEPLOY,"capture":{"volumes":["data"],"name":"more"}}
leased.volume.restore - {$DEPLOY}
leased.branch - {$DEPLOY,"manifest":$MANIFEST,"lineage":{"source":"shop"}}
leased.recover - {$DEPLOY,"manifest":$MANIFEST}
leased.failover - {$DEPLOY}
leased.cancel - {$DEPLOY}
leased.attach - {$DEPLOY}
leased.records all {}
leased.lease.list all {}
leased.lease.show all {"namespace":"shop"}
leased.lease.break - {"namespace":"shop"}
leased.policy.set - {"policy":{"namespace":"shop","instances":1}}
leased.route.pause - {"namespace":"shop","paused":true}
leased.route.trust - {"networks":["192.0.2.1"]}
leased.secret.set - $SECRET
leased.secret.rm - {"namespace":"shop","name":"password"}
leased.secret.seal pattern,brancher {"namespace":"shop","name":"password"}
placerd.risk all {}
placerd.plan reader {"manifest":$MANIFEST}
agentd.rebind brancher {"namespace":"pr-1","version":1,"original":$SECRET}
agentd.open brancher {"namespace":"pr-1","version":1,"original":$SECRET}
agentd.lend reader {"original":$SECRET}
agentd.compare - {"original":$SECRET,"candidate":$SECRET}
agentd.list all {"namespace":"shop"}
agentd.logs reader {"stream":"a","namespace":"shop"}
agentd.quotes reader {"namespace":"shop"}
agentd.project reader {"namespace":"shop"}
agentd.image.upload - {"namespace":"shop","image":"localhost/ployz/shop/web:0123456789abcdef"}
agentd.image.layers - {"layers":["$ID"]}
agentd.image.own-layers reader {"namespace":"shop","layers":["$ID"]}
agentd.firewall all {}
agentd.image.copy - {"image":"a:1","digest":"$ID","from":"$machine"}
agentd.image.save - {"digest":"$ID"}
agentd.image.list reader {}
placerd.image.needs reader {"keep":1}
agentd.image.remove - {"id":"$ID"}
agentd.image.load - {"image":"a:1"}
agentd.usage reader {"namespaces":["shop"]}
agentd.volume.list all {"namespace":"shop"}
agentd.volume.export - $ARCHIVE
agentd.volume.import - $ARCHIVE
agentd.volume.remove - {"namespace":"shop","volume":"data","generation":2}
agentd.volume.accept - {"namespace":"shop","volume":"data","generation":2}
agentd.volume.renew - {"namespace":"shop","volume":"data","generation":2,"stamp":"a","stamped":"2026-01-01T00:00:00Z"}
agentd.exec - {$INSTANCE,"command":["sh","-c","echo x >/data/file"]}
agentd.spawn - {$INSTANCE,"command":["sh","-c","echo x >/data/file"]}
agentd.job - {$INSTANCE}
agentd.download - {$INSTANCE,"path":"/data/file"}
agentd.upload - {$INSTANCE,"path":"/data/file"}
agentd.forward - {$INSTANCE,"port":8080}
routed.routes all {}
routed.failures reader {"namespace":"shop"}
routed.traffic reader {"namespaces":["shop"]}
dnsd.resolve all {"name":"web.shop.ployz.internal"}
dnsd.lookups reader {"namespace":"shop","within_ms":1000}
certd.check reader {"manifest":$MANIFEST}
certd.keep - {"manifest":$MANIFEST}
certd.list all {}
certd.renew - {"namespace":"shop"}
certd.ca pattern,brancher {}
certd.rotate - {}
certd.import - {"name":"ca"}
certd.acme.set - {"settings":{"name":"acme","version":1,"value":"a","key":"a"}}
timerd.schedule.add - {"name":"more","times":{"every":"1h"},"timeout":"1m","command":["restart","shop"],"namespaces":["shop"]}
timerd.schedule.change - {"name":"yearly","action":"pause"}
timerd.schedule.run - {"name":"yearly"}
timerd.schedule.output reader {"name":"yearly","number":1}
timerd.alert.set - {"name":"a","removed":true}
timerd.alert.test - {"name":"a","removed":true}
timerd.offsite.record - {"state":{"run":"a"}}
timerd.offsite.task - {"id":"a"}
meshd.store.usage all {}
meshd.store.manifest all {"sequence":1}
meshd.store.compact - {"keep":1}
meshd.store.accept - {}
meshd.store.repair - {}
meshd.store.dismiss - {}
meshd.operator.add - {"name":"reader","namespaces":["*"],"cluster":true}
meshd.operator.rotate - {}
meshd.invite.rm - {"id":"abcdefghijkl"}
meshd.operator.rm - {"name":"reader"}
meshd.machine.set - {"machine":"$machine","name":"other"}
meshd.machine.state - {"machine":"$machine","life_cycle":"draining"}
meshd.machine.check - {"machine":"$machine","life_cycle":"draining"}
meshd.region.set - {"name":"eu","role":"compute"}
meshd.region.rm - {"name":"eu"}
meshd.peers all {}
meshd.endpoint - {"machine":"$machine","endpoint":"127.0.0.1:1"}
meshd.invite - {"public_key":"$(printf '%032d' 1 | base64)","bus_key":"UDXU4RCSJNZOIQHZNWXHXORDPRTGNJAHAHFRGZNEEJCPQTT2M7NLCNF4"}
meshd.quorum.plan all {}
meshd.quorum.change - {"id":"a","method":"step-down","coordinator":"$machine","next":{}}
meshd.quorum.progress all {"coordinator":"$machine","id":"a"}
meshd.backup.origin - {}
meshd.backup.save - {"stream":"PLOYZ_SECRETS"}
meshd.backup.read - {"id":"a"}
meshd.backup.upload - {"upload":"a","part":"a"}
END

signed() { # signed KEY ARGUMENT…: runs tests/tool/bus with that key's context.
	signed_file=$work/$1.conf
	shift
	BUS_SIGN=$signed_file bus "nats://127.0.0.1:$bus_port" "operator:$(sed -n 's/^password = //p' "$signed_file")" "$@" 2>&1
}

# A request that cannot be decoded has not reached the check of the key.
verdict() { # verdict KEY REQUEST BODY
	answer=$(signed "$1" request "ployz.v1.$machine.$2" "$3" 20)
	case $answer in
	*'"unauthorised"'* | *'lacks a scope that it needs'*) echo refused ;;
	*'"path":'* | *'cannot decode'* | *'cannot accept'*) echo "$answer" ;;
	'{"ok":'* | '{"error":'*) echo served ;;
	*) echo "$answer" ;;
	esac
}

# A line has the subject, its kind, and the users that may send it.
ployzctl --json schema | perl -MJSON::PP -lne '$_ = decode_json($_); print "$_->{subject} $_->{kind} $_->{askers}"' >"$work/subjects"

within 60 is_settled || bail 'the cluster keeps changing'
for name in $KEYS; do
	while read -r request served body; do
		case $served in all | *"$name"*) expected=served ;; *) expected=refused ;; esac
		is "$(verdict "$name" "$request" "$body")" $expected "$name: $request is $expected"
	done <"$work/decisions"
	unchanged "$name: the requests have changed nothing"

	# The bus drops these without an answer, so eight wait at the same time.
	grep -v ' request .*operator' "$work/subjects" | sed "s/<machine>/$machine/; s/<[a-z-]*>/shop/g" >"$work/others"
	senders=
	while read -r subject kind _; do
		case $kind in
		request | event) signed "$name" request "$subject" '{}' 2 ;;
		*) signed "$name" request "_R_.$subject" '{}' 2 ;;
		esac >"$work/answer.$subject" &
		senders="$senders $!"
		# shellcheck disable=SC2086 # a list of pids
		[ "$(echo $senders | wc -w)" -lt 8 ] || { wait $senders; senders=; }
	done <"$work/others"
	# shellcheck disable=SC2086 # a list of pids
	[ -z "$senders" ] || wait $senders
	is "$(grep -L 'Permissions Violation for Publish' "$work"/answer.* | xargs -r tail -v)" '' "$name: the bus refuses the $(wc -l <"$work/others") other subjects"
	unchanged "$name: they have changed nothing"
done

must ctl exec shop/web -- sh -c 'echo more >/data/file'
must ctl restart shop
like "$(world | diff "$work/world" - | xargs)" 'PLOYZ_INTENT .* > deploy seq.* > more' 'the comparison notices a change of the log and of the data'

done_testing

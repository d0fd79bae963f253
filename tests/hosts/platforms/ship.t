#!/bin/sh
# test: long, 600 s; needs: clients other-debians
# A workstation sends only the layers that the cluster lacks, from each kind of image store to each.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh
. tests/lib/sshd.sh
. tests/hosts/platforms/workstation.sh

once() { # once REGEX
	[ "$(grep -Ec "$1" "$work/output")" = 1 ] || wrong "expected '$1' once in: $(cat "$work/output")"
}
# before_load SCRIPT: runs with m1's engine after the machines were asked, because only then is the archive read.
before_load() {
	cat >"$work/bin/docker" <<-END
	#!/bin/sh -e
	[ "\$1" = save ] || exec $real_docker "\$@"
	$real_docker "\$@"
	rm "\$0"
	export DOCKER_HOST=unix://$lab/m1/run/docker.sock
	{ $1; } >&2
	END
	chmod 755 "$work/bin/docker"
}

hosts_start 'docker containerd podman-4'
for kind in containerd podman-4 classic docker; do
	workstation "$kind"
	for machine in m1 m2 m3; do
		project "$kind-$machine" "$machine"
		should here on "$machine" deploy
		prints "to machine $machine: 3 of 3 layers"
		change
		should here on "$machine" deploy
		sent_change "$machine"
		runs_change "$kind-$machine"
		case_result "from $kind to $machine: only the changed layer is sent, compressed"
	done
done

m2_docker() {
	docker -H "unix://$lab/m2/run/docker.sock" "$@"
}
# deploys_change EXPORTS: the engine of m2 must export that many images for the upload. The export after the load is
# for the spare copy on another machine.
deploys_change() {
	since=$(date +%s.%N)
	change
	should here on m2 deploy
	sent_change m2
	exports=$(m2_docker events --since "$since" --until "$(date +%s.%N)" --filter type=image --format '{{.Action}}' |
		sed '/^load$/q' | grep -cx save)
	[ "$exports" = "$1" ] || wrong "the engine has exported $exports images, not $1"
}

project referring m2
should here on m2 deploy
deploys_change 1
sed -i 's/"size":/&1/' "$lab/m2/state/agentd/uploaded"
deploys_change 1
case_result "containerd's store exports a base whose manifest is unknown or damaged"

should m2_docker commit "$(m2_docker ps --quiet --filter label=ployz.namespace=referring)" newer:1
deploys_change 0
case_result 'a newer image with the same lower layers does not cause an export'

deploys_change 0
should m2_docker image prune --all --force
sed -i 's/\[m2\]/[m3]/' "$app/compose.yaml"
should here on m2 deploy
prints 'web/0 ready on m3'
! grep '^sent ' "$work/output" || wrong 'the image is not copied from m2'
runs_change referring
case_result 'the next upload refers to the files of its base, and is whole without that image'

project shop m2
echo '  worker: {<<: *web, image: "worker:1"}' >>"$app/compose.yaml"
should here on m2 deploy
once '^building service'
once '^sent '
should here docker image inspect worker:1
case_result 'two services with one build are built and sent once'

should here on m2 plan
sed -i 's/COLOUR: red/COLOUR: blue/' "$app/compose.yaml"
refuses here on m2 plan
prints 'service web has other arguments'
! grep -q '~ digest' "$work/output" || wrong 'the plan shows a digest of the unbuilt image'
prints 'replace +worker|worker.* replace'
should here on m2 deploy
prints '0 of 3 layers'
should here on m2 plan
case_result 'a plan sees a changed argument until it is deployed'

sed -i 's/^  web:/  api:/' "$app/compose.yaml"
should here on m2 deploy
should ctl ns manifest shop
once 'image.*localhost/ployz/shop/web--args[0-9a-f]+_[0-9a-f]+:'
case_result 'a service keeps the name of an unchanged image'

project far m3
should here docker build -t localhost/far:1 .
here docker save localhost/far:1 >"$work/far.tar"
should docker -H "unix://$lab/m2/run/docker.sock" load -i "$work/far.tar"
change
should here on m1 deploy
sent_change m2
runs_change far
case_result 'a build goes to the machine that has its layers, and is copied from there'

ssh_prepare
sshd_start m1 "$lab/m1/run/operator.conf" "$(address m1)"
push() {
	change
	should here docker build -t "$1" .
	should here ployzctl --context ssh://root@m1 image push "$1" --to m1
}
project pushed m1
should here docker build -t localhost/pushed:0 .
here docker save localhost/pushed:0 >"$work/pushed.tar"
should docker -H "unix://$lab/m3/run/docker.sock" load -i "$work/pushed.tar"
push pushed:1
sent_change m1
should at m1 engine_api GET /images/pushed:1/json
case_result 'a push takes layers from another machine'

project pruned m1
push pruned:1
before_load 'docker rmi pruned:1'
push pruned:2
prints 'not available; sending all of its layers'
prints '3 of 3 layers'
case_result 'layers that are deleted after the question are sent after all'

project cut m1
should here docker build -t cut:1 .
cat >"$work/bin/ssh" <<END
#!/bin/bash
[[ \$* != *-G* ]] || exit 1
# ssh makes its output non-blocking, and that is the same socket as the input of head.
$(command -v ssh) "\$@" < <(exec stdbuf -o0 head -c 600000) | cat
END
chmod 755 "$work/bin/ssh"
refuses here ployzctl --context ssh://root@m1 image push cut:1 --to m1
grep -q 'asks to load image cut:1' "$lab/m1/log/agentd.log" || wrong "no upload has begun: $(cat "$work/output")"
refuses at m1 engine_api GET /images/cut:1/json
rm "$work/bin/ssh"
should here env TERM=xterm script -qec 'ployzctl --context ssh://root@m1 image push cut:1 --to m1' /dev/null
prints 'sending \[=* +\] +[0-9]+ % of|loading \[=+\] 100 % of'
prints '3 of 3 layers'
case_result 'an interrupted upload leaves no image, and its repetition shows a bar on a terminal'

project source m1
should here on m1 deploy
should ctl operator add ci --namespaces 'pr-*' --branch-from source --file "$work/ci.conf"
job() {
	change
	should here ployzctl --context "$work/ci.conf" "$@"
}
job deploy --namespace pr-1
prints '3 of 3 layers'
job deploy --namespace pr-1
sent_change m1
job branch source pr-2 --yes
job deploy --namespace pr-2
sent_change m1
runs_change pr-2
case_result "a narrow key uses the layers that its namespace has built or runs, and no others"

push localhost/ployz/pr-3/web:1
before_load 'docker tag localhost/ployz/pr-3/web:1 localhost/ployz/other/web:1; docker rmi localhost/ployz/pr-3/web:1'
job deploy --namespace pr-3
prints 'not available; sending all of its layers'
case_result "agentd refuses another namespace's image as the base of an upload"
done_testing

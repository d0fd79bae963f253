#!/bin/sh
# test: long, 300 s; needs: clients other-debians
# For a changed line on a large base, no kind of engine exports the image: it pushes the new layer to ployzctl.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh
. tests/hosts/platforms/workstation.sh

real_podman=$(command -v podman)

# beside COMMAND…: like `here`, but in the network of the engine, as on a real workstation.
beside() {
	here nsenter -t "$station_pid" -n "$@"
}
deploy_from() { # deploy_from here|beside MACHINE
	should "$1" ployzctl --dir "$lab/$2" deploy
}
# record PROGRAM PATH: the client's verbs go to $work/verbs, and $work/before-push runs before each push.
record() {
	cat >"$work/bin/$1" <<-END
	#!/bin/sh
	echo "\$1" >>"$work/verbs"
	[ "\$1" != push ] || [ ! -e "$work/before-push" ] || sh -e "$work/before-push" "\$2" >>"$work/hook" 2>&1 || exit
	exec $2 "\$@"
	END
	chmod 755 "$work/bin/$1"
}
next_change() {
	change
	: >"$work/verbs"
}
exported() { # exported TIMES
	[ "$(grep -cx save "$work/verbs")" = "$1" ] || wrong "expected $1 exports: $(xargs <"$work/verbs") $(grep ^warning "$work/output")"
}

hosts_start 'docker containerd podman-4'
for pair in 'containerd m1 m2' 'podman-4 m2' 'classic m2 m3' 'docker m1'; do
	kind=${pair%% *}
	workstation "$kind"
	if [ "$kind" = podman-4 ]; then record podman "$real_podman"; else record docker "$real_docker"; fi
	for machine in ${pair#* }; do
		project "$kind-$machine" "$machine" 40
		# containerd's store states the size after compression.
		[ "$kind" != containerd ] || head -c 34M /dev/urandom >"$app/libraries"
		deploy_from beside "$machine"
		for _ in 1 2; do
			next_change
			deploy_from beside "$machine"
			sent_change "$machine"
			exported 0
			runs_change "$kind-$machine"
		done
		[ "$kind" = podman-4 ] || ! here docker images --digests | grep -F 127.0.0.1 || wrong 'a name is left'
		case_result "from $kind to $machine: the image is not exported"
	done
done

next_change
deploy_from here m1
sent_change m1
exported 1
! grep -qx push "$work/verbs" || wrong 'the image is pushed to a port that anyone could have opened'
! grep '^warning: cannot read' "$work/output" || wrong 'there is a warning'
runs_change docker-m1
case_result 'an engine in another network exports the image'

cat >"$work/before-push" <<END
for user in 65534 0; do
	nsenter -t $station_pid -n setpriv --reuid \$user curl -s --noproxy '*' -o /dev/null -w '%{http_code} ' -X POST \
		"http://\${1%%/*}/v2/ployz/blobs/uploads/"
done
END
next_change
deploy_from beside m1
sent_change m1
[ "$(head -c 8 "$work/hook")" = '403 202 ' ] || wrong "the answers are: $(cat "$work/hook")"
case_result 'the port refuses another user'

echo 'exit 1' >"$work/before-push"
next_change
deploy_from beside m1
prints '^warning: cannot read only the new layers of image .*: its push has failed; exporting the whole image$'
sent_change m1
runs_change docker-m1
! here docker images | grep -F 127.0.0.1 || wrong 'a name is left'
case_result 'after a failed push, the image is exported'

rm "$work/before-push"
project pruned m1 40
should here docker build -t pruned:1 .
here docker save pruned:1 >"$work/pruned.tar"
should docker -H "unix://$lab/m1/run/docker.sock" load -i "$work/pruned.tar"
echo "$real_docker -H unix://$lab/m1/run/docker.sock rmi --force pruned:1" >"$work/before-push"
next_change
deploy_from beside m1
prints 'not available; sending all of its layers'
prints '3 of 3 layers'
exported 1
case_result 'layers that are deleted after the question are exported after all'

rm "$work/before-push"
should ctl operator add ci --namespaces 'pr-*' --file "$work/ci.conf"
project pr-1 m1 40
should beside ployzctl --context "$work/ci.conf" deploy
next_change
should beside ployzctl --context "$work/ci.conf" deploy
sent_change m1
exported 0
runs_change pr-1
case_result 'a narrow key can send such an archive'
done_testing

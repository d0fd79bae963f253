#!/bin/sh
# test: long, 60 s; needs: compose
# Tests Compose's names and the resolver settings of containers, between Docker and Podman.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh

mkdir "$work/project"
cat >"$work/project/compose.yaml" <<END
name: my_site
networks: {default: {}, back: {name: inner}}
x-base: &base {image: "ployz-hello:1", stop_grace_period: 1s, restart: always}
services:
  on_docker: {<<: *base, scale: 2, x-machines: [m1], networks: [default, back]}
  on_podman: {<<: *base, scale: 2, x-machines: [m2], networks: [default, back]}
  mail: {<<: *base, hostname: post, domainname: site.test}
  db: {<<: *base, volumes: ["data:/data"]}
volumes: {data: {}}
END
printf 'search corp.test\noptions timeout:3\nnameserver 127.0.0.9\n' >"$work/resolv.conf"
for machine in m1 m2; do
	inside "$machine" mount --bind "$work/resolv.conf" /etc/resolv.conf || bail 'cannot replace /etc/resolv.conf'
done
use docker
ok 'the project is deployed' ployzctl deploy -f "$work/project/compose.yaml" --namespace live || bail 'the other checks need the project'

address_of() { # address_of FROM NAME
	ployzctl exec "$1" -- sh -c 'timeout 5 wget -O /dev/null "http://$0:1/" 2>&1' "$2" </dev/null |
		sed -n 's/^Connecting.*(\(.*\):1)$/\1/p'
}
own() { # own REPLICA COMMAND…
	replica=$1
	shift
	ployzctl exec "$replica" -- "$@" </dev/null
}
same() { # same FROM NAME OTHER_NAME
	is "$(address_of "$1" "$2")" "$(address_of "$1" "$3" | grep '^10\.' || echo "the address of $3")" "$1 resolves $2"
}

for each in docker podman; do
	from=live/on-$each/0 peer=podman
	[ $each = docker ] || peer=docker
	host=$(own "live/on-$peer/1" hostname)
	for name in "$host" "live-on_$peer-2" "my_site-on_$peer-2" "my_site-on_$peer-2.inner"; do
		same "$from" "$name" "1.on-$peer.live.ployz.internal"
		is "$(address_of "shop/$each" "$name")$(address_of "shop/$each" "$name.live.ployz.internal")" '' 'not from another namespace'
	done
	for name in db.my_site_default "$(own live/db hostname)"; do
		same "$from" "$name" db
	done
	same "$from" "$(own live/mail hostname)" mail
	same "$from" post mail
	text=$(own "$from" sh -c 'echo "# mine" >>/etc/resolv.conf && cat /etc/resolv.conf' | xargs)
	like "$text" 'search live.ployz.internal corp.test .*timeout:3.* # mine$' "$each: resolv.conf has the machine's settings, and is writable"
done

ok 'a branch is made' ployzctl branch live copy --yes
for name in live-db-1 copy-db-1 my_site-db-1 db.live_default; do
	same copy/mail "$name" db.copy.ployz.internal
done

fault kill m1
fault start m1
has_returned() {
	own live/on-docker/1 hostname && [ "$(address_of live/on-podman/0 my_site-on_docker-2)" ]
}
ok 'the names return after a power cut' within 120 has_returned
same live/on-podman/0 "$(own live/on-docker/1 hostname)" 1.on-docker.live.ployz.internal
like "$(own live/on-docker/1 cat /etc/resolv.conf)" 'search .* corp.test' 'and so do the search domains'
done_testing

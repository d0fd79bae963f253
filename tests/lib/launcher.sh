# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# A workstation that runs ployzctl-docker in a Docker of its own, and reaches a machine of the lab with the key in its ssh
# agent. Sourced after lab.sh. No registry is reachable, so the archive and the base image have this host's programs.
. tests/lib/sshd.sh

station=$ENGINE_TMPDIR/station
station_home="$station/it's a, home"

libraries_of() {
	ldd "$@" 2>/dev/null | sed -n 's,^\t[^/]*\(/[^ ]*\).*,\1,p' | sort -u
}

launcher_files() {
	mkdir -p "$station/run" "$station/bin" "$station/archive/lib" "$station/base/bin" "$station/base/usr/bin" "$station_home/.ssh"
	cp debian/ployzctl-docker "$station/archive"
	strip -o "$station/archive/lib/ployzctl" "$BUILD/bin/ployzctl"
	ln -s lib/ployzctl "$station/archive/ployzctl"
	ln -s ../archive/ployzctl-docker "$station/bin/ployzctl"
	set -- /usr/bin/ssh /usr/bin/docker /bin/tar /bin/mkdir /bin/sh "$(/sbin/ldconfig -p | awk '/libmicrohttpd.so.12/ { print $NF; exit }')"
	{ printf '%s\n' "$@" && libraries_of "$@" "$BUILD/bin/ployzctl"; } | sort -u | xargs cp --dereference --parents -t "$station/base"
}

# launcher_start MACHINE: writes the program $station/env, which runs a command with the workstation's variables. There,
# `ployzctl` is the launcher.
launcher_start() {
	launcher_files
	cat >"$station/env" <<-END
	#!/bin/sh
	exec env -u PLOYZ_DIR HOME="$station_home" PATH="$station/bin:\$PATH" DOCKER_HOST=unix://$station/run/docker.sock \\
		SSH_AUTH_SOCK=$station/run/agent PLOYZ_CONTEXT=ssh://root@server PLOYZ_DOCKER_BASE=station:1 "\$@"
	END
	chmod +x "$station/env"
	ssh_prepare
	sshd_start "$1" "$lab/$1/run/operator.conf" "$(address "$1")"
	printf '%s\n' 'Host server' 'UseKeychain yes' "HostName $(address "$1")" "Port $sshd_port" >"$station_home/.ssh/config"
	cp "$ssh_dir/known" "$station_home/.ssh/known_hosts"
	start "$work/agent.log" ssh-agent -D -a "$station/run/agent"
	station_pids="$sshd_pid $started"
	start "$work/station.log" env LAB_ENGINE=docker tests/cluster/volumes/engine "$station/run/docker.sock"
	station_pids="$station_pids $started"
	echo 1 >/proc/sys/net/ipv4/ip_forward
	within 90 "$station/env" docker info && within 30 "$station/env" ssh-add "$ssh_dir/user" &&
		tar -C "$station/base" -c . | "$station/env" docker import - station:1 >"$work/out" ||
		bail "the workstation does not start: $(cat "$work/station.log")"
}

launcher_stop() {
	for station_pid in $station_pids; do
		end_pid "$station_pid" 30
	done
}

# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# A workstation with its own engine, and a project that it builds. Source it after hosts.sh.

app=$work/app
real_docker=$(command -v docker)
mkdir "$app" "$work/bin" "$work/home"

# workstation KIND: starts an engine that is no machine's, and lets `here` use it.
workstation() {
	station=unix://$ENGINE_TMPDIR/$1/run/docker.sock
	mkdir -p "$ENGINE_TMPDIR/$1/run"
	start "$work/$1.log" unshare --mount --net sh -ec 'mount -t tmpfs tmpfs /run; ip link set lo up; exec "$@"' sh \
		"$PWD/tests/hosts/engine" "${station#unix://}" "$1"
	station_pid=$started
	within 90 engine_answers "$station" || bail "$1 does not start: $(cat "$work/$1.log")"
	DOCKER_HOST=$station
	engine_image localhost/tools:1 || bail "$1 takes no image"
	rm -f "$work/bin/docker"
	[ "$1" != podman-4 ] || ln -s /bin/false "$work/bin/docker"
}
here() {
	(cd "$app" && export DOCKER_HOST="$station" CONTAINER_HOST="$station" DOCKER_BUILDKIT=0 HOME="$work/home" PATH="$work/bin:$PATH" && "$@")
}
# project NS MACHINE [MB]: its lowest layer is new, and has 1 MB that cannot be compressed, and then MB that can.
project() {
	head -c 1000000 /dev/urandom >"$app/libraries"
	yes library | head -c "${3:-0}M" >>"$app/libraries"
	printf '%s\n' 'FROM scratch' 'COPY libraries /' 'COPY --from=localhost/tools:1 / /' 'COPY code /' 'ARG COLOUR' \
		'ENV COLOUR=$COLOUR' >"$app/Dockerfile"
	cat >"$app/compose.yaml" <<-END
	name: $1
	services:
	  web: &web {build: {context: ., args: {COLOUR: red}}, command: [/bin/testsvc], stop_grace_period: 0s, restart: always,
	    x-ployz: {placement: {machines: [$2]}}}
	END
	change
}
change() { # writes 1 MB that can be compressed
	version=$((${version:-0} + 1))
	yes "version $version" | head -c 1000000 >"$app/code"
}
runs_change() { # runs_change NS
	should ctl exec "$1/web" -- busybox head -n 1 /code
	prints "^version $version\$"
}
sent_change() { # sent_change MACHINE
	prints "^sent .* to machine $1: 1 of 3 layers, [0-9.]{1,3} KiB\$"
}

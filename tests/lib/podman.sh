# Runs Podman as the engine of a test, in the test's own namespaces, so that its lingering processes, firewall rules and
# files under /run are destroyed with them. Sourced after engine.sh and apart.sh.

# podman_start SCRIPT: runs the rest of the script with $DOCKER_HOST set to Podman's socket.
podman_start() {
	command -v podman >/dev/null || skip_all 'podman is not installed'
	apart "$1"
	# Uses the disk, because /tmp may be a tmpfs, and the vfs driver, because an overlay cannot be mounted on
	# another overlay.
	podman_dir=$ENGINE_TMPDIR/podman
	mkdir -p "$podman_dir/tmp"
	DOCKER_HOST=unix://$podman_dir/podman.sock
	# Podman's default process limit needs a cgroup controller that a bare tree does not have.
	CONTAINERS_CONF=$podman_dir/containers.conf
	printf '[containers]\npids_limit = 0\n' >"$CONTAINERS_CONF"
	export DOCKER_HOST CONTAINERS_CONF
	# Podman's networks are global and would outlive the test with their subnets. Podman stores them in /etc, and
	# the plugins of Podman 4 store allocated addresses in a fixed directory, which only a mount can replace.
	mkdir -p "$podman_dir/networks"
	if [ -x /usr/lib/cni/host-local ]; then
		signals_hold
		[ -d /var/lib/cni ] || { mkdir /var/lib/cni && at_end 'rmdir /var/lib/cni'; }
		mount -t tmpfs -o mode=755 tmpfs /var/lib/cni && at_end 'umount -l /var/lib/cni'
		signals_take
	fi
	TMPDIR=$podman_dir/tmp start "$work/podman.log" engine_in_place podman --root "$podman_dir/root" \
		--runroot "$podman_dir/run" --network-config-dir "$podman_dir/networks" --storage-driver vfs \
		--cgroup-manager cgroupfs system service --time=0 "$DOCKER_HOST"
	podman_pid=$started
	within 30 podman_is_up
	engine_answers "$DOCKER_HOST" >/dev/null || bail "podman's socket does not answer: $(tail -n 1 "$work/podman.log")"
	# Allows only Podman's default network, because the subnet of any other could collide with that of a test.
	podman_networks=$(engine_api GET /networks | grep -o '"Name":' | wc -l)
	[ "$podman_networks" -eq 1 ] || bail "podman has $((podman_networks - 1)) networks of somebody else"
	podman_major=$(podman --version | sed 's/[^0-9]*\([0-9]*\).*/\1/')
}

podman_is_up() {
	engine_answers "$DOCKER_HOST" || gone "$podman_pid"
}

# The lab: machines m1 to m9 in namespaces, each with its own systemd, on one switch. Machine mN has 10.9.0.N, and its
# root is an overlay over the tree of tests/setup/tree. Sourced after tests/lib/tap.sh and fixture.sh.
#
# All state is in the directory $lab, so every function also works in a subshell. LAB_RELEASE is 12 or 13; the default
# is this machine's release.
. tests/setup/mirror.sh

LAB_RELEASE=${LAB_RELEASE:-$(debian_release)}
LAB_DEB=/root/ployz.deb # the package, on every machine
LAB_TMPDIR=${LAB_TMPDIR:-/var/tmp} # on a disk: /tmp may be memory
lab=''

# --- the lab

# Not every file system can hold the upper directory of an overlay.
lab_has_overlays() {
	unshare --mount sh -eu -c '
		probe=$(mktemp -d "$1/plt-lab.XXXXXX")
		trap "rm -rf $probe" EXIT
		cd "$probe"
		mkdir lower upper work root
		mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work plt-lab root
		umount root' sh "$LAB_TMPDIR" 2>/dev/null
}

# Prints why this system cannot run a lab; fails if it can.
lab_obstacle() {
	if [ "$(id -u)" -ne 0 ]; then
		echo 'only root can make a machine of namespaces'
	elif ! unshare --mount --pid --uts --ipc --cgroup --net --fork true 2>/dev/null; then
		echo 'this system allows no new namespaces'
	elif ! unshare --mount mount -t cgroup2 none /mnt 2>/dev/null; then
		echo 'this system has no cgroup2 to mount, which systemd needs'
	elif ! lab_has_overlays; then
		echo "no overlay can be mounted below $LAB_TMPDIR"
	elif [ ! -e /dev/net/tun ]; then
		echo 'there is no /dev/net/tun'
	else
		return 1
	fi
}

# lab_note FILE PID: records a process. lab_pid FILE prints its pid, and fails if it has ended.
lab_note() {
	echo "$2 $(born "$2")" >"$lab/$1"
}

lab_pid() (
	[ -e "$lab/$1" ] && read -r pid birth <"$lab/$1" && [ "$(born "$pid")" = "$birth" ] && alive "$pid" && echo "$pid"
)

# Fills the empty directory $lab, and starts the switch. With LAB_BARE, the test chooses $lab_tree and the package.
lab_open() {
	if [ -z "${LAB_BARE-}" ]; then
		lab_tree=$(tests/setup/tree machine "$LAB_RELEASE") || bail "cannot make the tree of Debian $LAB_RELEASE"
		cp "$BUILD/deb/12"/ployz_*.deb "$lab/ployz.deb" ||
			bail "cannot find the package; run \`make lab-deb RELEASES=$LAB_RELEASE\`"
	fi
	mkfifo "$lab/commands" "$lab/answers"
	: >"$lab/events"
	setsid switch <>"$lab/commands" 1<>"$lab/answers" 2>"$lab/switch.log" &
	lab_note switch $!
}

# Stops every machine and the switch, and removes $lab.
lab_close() {
	for lab_disk in "$lab"/m[1-9]; do
		[ ! -d "$lab_disk" ] || lab_remove "${lab_disk##*/}"
	done
	! lab_process=$(lab_pid switch) || end_pid "$lab_process"
	rm -rf --one-file-system "$lab"
}

# Creates a lab that is removed when the test ends, or skips the test.
lab_begin() {
	! lab_reason=$(lab_obstacle) || skip_all "$lab_reason"
	signals_hold
	lab=$(trap '' INT TERM HUP; mktemp -d "$LAB_TMPDIR/plt-lab.XXXXXX") || exit 1
	at_end lab_close
	signals_take
	lab_open
	# The output of at_end's commands is discarded.
	exec 7>&1
	at_end 'lab_count_events >&7'
}

# lab_count KEY N: adds to the last line of `make check-lab`.
lab_count() {
	echo "# count $1=$2"
}

lab_count_events() {
	lab_count boots "$(grep -cx boot "$lab/events")"
	lab_count reboots "$(grep -cx reboot "$lab/events")"
}

# --- links

# lab_switch COMMAND…: see tests/tool/switch.c.
lab_switch() (
	flock 6
	echo "$*" >&6
	answer=$(timeout 20 head -n 1 "$lab/answers")
	[ "$answer" != ok ] || exit 0
	echo "lab: cannot $*: ${answer:-the switch does not answer}" >&2
	exit 1
) 6<>"$lab/commands"

# lab_cut A B, lab_loss A B PERCENT, lab_delay A B MILLISECONDS: in each direction, until lab_heal.
lab_cut() {
	lab_switch cut "${1#m}" "${2#m}"
}

lab_loss() {
	lab_switch loss "${1#m}" "${2#m}" "$3"
}

lab_delay() {
	lab_switch delay "${1#m}" "${2#m}" "$3"
}

lab_heal() {
	lab_switch heal
}

# --- machines

# lab_root MACHINE: prints its root directory, in which /run and /tmp are not mounted.
lab_root() {
	echo "$lab/$1/root"
}

# on MACHINE COMMAND…: runs the command on the machine, as root.
on() (
	init=$(lab_pid "$1/init") || { echo "lab: cannot enter $1: it is off" >&2; exit 255; }
	shift
	exec nsenter --target "$init" --mount --uts --ipc --net --pid --cgroup \
		env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C "$@"
)

# lab_offline MACHINE COMMAND…: runs the command on the disk of a machine that is off.
lab_offline() (
	root=$(lab_root "$1")
	shift
	exec unshare --mount --pid --net --fork --root="$root" --mount-proc env -u TMPDIR DEBIAN_FRONTEND=noninteractive "$@"
)

# Root can log in to every machine from every other one.
lab_configure() (
	cd "$(lab_root "$1")" || exit
	echo "$1" >etc/hostname
	rm -f etc/resolv.conf
	echo 'nameserver 127.0.0.9' >etc/resolv.conf # nothing listens there
	{ echo '127.0.0.1 localhost'; seq 9 | sed 's/.*/10.9.0.& m&/'; } >etc/hosts
	cp root/.ssh/id_ed25519.pub root/.ssh/authorized_keys
	sed 's/^/* /' etc/ssh/ssh_host_ed25519_key.pub >etc/ssh/ssh_known_hosts
	# Podman's default limit needs a controller that the machine's control group may lack.
	[ ! -d etc/containers ] || printf '[containers]\npids_limit = 0\n' >etc/containers/containers.conf
	# The kernel is the host's.
	ln -s /dev/null etc/systemd/system/systemd-modules-load.service
	[ ! -e "$lab/ployz.deb" ] || cp "$lab/ployz.deb" ".$LAB_DEB"
)

# lab_keep_engine MACHINE ENGINE
lab_keep_engine() {
	echo "$2" >"$lab/$1/engine"
	[ "$2" != absent ] || return 0
	[ "$2" = podman ] || lab_offline "$1" dpkg --purge podman || return
	[ "$2 ${TEST_DOCKER-}" != 'docker newest' ] || cp -r --remove-destination "$BUILD/docker/usr" "$(lab_root "$1")/" || return
	[ "$2" = docker ] || lab_offline "$1" sh -c 'dpkg --purge docker.io docker-cli containerd && groupdel docker'
}

# lab_machine MACHINE [docker|podman|none]: creates and boots a machine with only this engine, and without Ployz.
# `absent` is for a tree that has no engine.
lab_machine() {
	mkdir "$lab/$1" "$lab/$1/upper" "$lab/$1/work" "$lab/$1/root" "$lab/$1/cgroups" || bail "cannot create $1"
	{
		mount -t overlay -o "lowerdir=$lab_tree,upperdir=$lab/$1/upper,workdir=$lab/$1/work" plt-lab "$lab/$1/root" &&
			lab_configure "$1" && lab_keep_engine "$1" "${2:-docker}" && lab_boot "$1"
	} >>"$lab/$1/console" 2>&1 </dev/null || bail "cannot boot $1: $(tail -n 20 "$lab/$1/console")"
}

lab_cgroup() {
	echo "plt-lab-$(stat -c %d-%i "$lab")-$1"
}

lab_find_init() {
	lab_process=$(pgrep --parent "$(lab_pid "$1/parent")" --exact systemd) && lab_note "$1/init" "$lab_process"
}

# The units of Ployz may wait for other machines.
lab_is_up() {
	on "$1" systemctl is-active basic.target && ! on "$1" systemctl list-jobs --no-legend | grep -v -e ployz -e waiting
}

# lab_boot MACHINE: switches it on, and waits until Debian's services have started.
lab_boot() {
	setsid tests/hosts/lab/boot "$lab/$1/root" "$lab/$1" "$(lab_cgroup "$1")" >>"$lab/$1/console" 2>&1 </dev/null 7>&- &
	lab_note "$1/parent" $!
	within 60 lab_find_init "$1" && lab_switch plug "${1#m}" "$lab_process" && within 120 lab_is_up "$1" &&
		echo boot >>"$lab/events"
}

lab_is_off() {
	! lab_pid "$1/init" && ! lab_pid "$1/parent"
}

# lab_kill MACHINE: cuts its power. It is unplugged first, so that no connection is reset.
lab_kill() {
	lab_switch unplug "${1#m}"
	! lab_process=$(lab_pid "$1/init" || lab_pid "$1/parent") || kill -KILL "$lab_process"
	within 30 lab_is_off "$1" && unshare --mount sh -ec '
		mount -t cgroup2 none "$1"
		[ ! -d "$1/$2" ] || find "$1/$2" -type d -delete' sh "$lab/$1/cgroups" "$(lab_cgroup "$1")"
}

# lab_reboot MACHINE: shuts it down cleanly, and boots it.
lab_reboot() {
	on "$1" systemctl --no-block --job-mode=replace-irreversibly start reboot.target
	within 120 lab_is_off "$1" && lab_kill "$1" && lab_boot "$1" && echo reboot >>"$lab/events"
}

# lab_remove MACHINE: removes the machine and its disk.
lab_remove() {
	lab_kill "$1"
	umount --lazy "$lab/$1/root"
	rm -rf --one-file-system "${lab:?}/$1"
}

# --- Ployz on a machine

# lab_apt MACHINE ARGUMENT…: runs apt-get non-interactively.
lab_apt() (
	machine=$1
	shift
	on "$machine" env DEBIAN_FRONTEND=noninteractive apt-get -y -q -o Dpkg::Use-Pty=0 -o APT::Sandbox::User=root "$@" </dev/null
)

lab_install() {
	lab_apt "$1" install "$LAB_DEB" >"$lab/$1/apt.log" 2>&1 || bail "cannot install Ployz on $1: $(cat "$lab/$1/apt.log")"
}

# lab_image MACHINE: imports plt/svc:1, which contains /bin/testsvc.
lab_image() {
	tar -c -C "$BUILD/tool" --transform 's,^,bin/,' testsvc |
		on "$1" "$(cat "$lab/$1/engine")" import - docker.io/plt/svc:1 >"$lab/$1/import.log" 2>&1 ||
		bail "cannot import the image on $1: $(cat "$lab/$1/import.log")"
}

# lab_failed MACHINE: prints its failed units, or the error if they cannot be listed.
lab_failed() {
	on "$1" systemctl list-units --failed --plain --no-legend 2>&1
}

lab_explain() {
	diag "$(on "$1" systemctl list-units --all --plain --no-legend 'ployz*')"
	diag "$(on "$1" journalctl --no-pager --output=short-monotonic -n 40 -u 'ployz*')"
}

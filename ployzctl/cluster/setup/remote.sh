# What `init`, `machine add` and `upgrade run` execute on a machine, which may lack Ployz. It is compiled into ployzctl.
#
# Standard input has an action and its arguments, one per line, then an empty line, then a token, a package or an
# archive of packages. The result is lines of KEY=VALUE on standard output; the reason for a failure is on standard error.
set -eu
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C
umask 022
CHOOSE_NATS=/usr/lib/ployz/choose-nats-server
CARRIED_NATS=/usr/lib/ployz/nats-server
LOCK_WAIT_S=300
lock_waited_s=0

fail() {
	echo "$*" >&2
	exit 1
}

as_root() {
	[ "$(id -u)" = 0 ] || set -- sudo -n "$@"
	"$@"
}

has() {
	command -v "$1" >/dev/null
}

# Runs apt or dpkg. The output goes to a file, so a lost connection does not interrupt dpkg.
logged() {
	as_root env LC_ALL=C DEBIAN_FRONTEND=noninteractive "$@" >"$work/apt.log" 2>&1 </dev/null
}

lock_error() {
	grep -E -m 1 '^E: Could not get lock |^dpkg: error: .* locked by ' "$work/apt.log"
}

# Repeats the command while another program has a lock that it needs. apt's own option waits only for those of dpkg.
when_unlocked() {
	until "$@"; do
		lock_error >/dev/null && [ $lock_waited_s -lt $LOCK_WAIT_S ] || return 1
		sleep 2
		lock_waited_s=$((lock_waited_s + 2))
	done
}

apt_once() {
	logged apt-get --yes --quiet -o DPkg::Lock::Timeout=0 -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold "$@"
}

apt_get() {
	when_unlocked apt_once "$@"
}

apt_fail() {
	! reason=$(lock_error) ||
		fail "apt is still locked after $LOCK_WAIT_S s: ${reason#E: }; repeat the command when that process has ended"
	fail "$(grep -E -A 1 '^(E:|dpkg: error)|Depends:' "$work/apt.log" | grep -vx -e -- || tail -n 3 "$work/apt.log")"
}

nats_version() { # nats_version PROGRAM
	"$1" --version 2>/dev/null | sed -n 's/^nats-server: v//p'
}

is_member() {
	as_root test -e /var/lib/ployz/meshd/store.json || as_root test -e /var/lib/ployz/meshd/init.json
}

print_membership() {
	is_member || return 0
	echo "machine=$(as_root cat /etc/ployz/credentials/machine)"
	as_root cat /var/lib/ployz/meshd/init.json /var/lib/ployz/meshd/store.json 2>/dev/null |
		grep -Eo '"(cluster|store)": *"[^"]*' | sed 's/^"//; s/": *"/=/'
}

# Stores the packages for this machine's architecture.
receive() {
	cat >"$work/input"
	if dpkg-deb --info "$work/input" >/dev/null 2>&1; then
		mv "$work/input" "$work/packages/ployz.deb"
	else
		tar -x --no-same-owner -C "$work/packages" -f "$work/input"
	fi
	for file in "$work"/packages/*.deb; do
		case $(dpkg-deb --field "$file" Architecture) in all | "$(dpkg --print-architecture)") ;; *) rm "$file" ;; esac
	done
}

# --- on the machine of the operator

# Rebuilds the installed package, without files that the configuration of dpkg excludes.
repack() {
	dpkg-query --listfiles ployz >"$work/files" 2>&1 || fail "Ployz was not installed from a package on this machine"
	mkdir -p "$work/root/DEBIAN"
	grep ^/ "$work/files" | while read -r path; do
		if [ -d "$path" ]; then
			mkdir -p "$work/root$path"
		elif [ -e "$path" ] || [ -L "$path" ]; then
			cp -P --preserve=mode,timestamps "$path" "$work/root$path"
		fi
	done
	for name in $(dpkg-query --control-list ployz); do
		dpkg-query --control-show ployz "$name" >"$work/root/DEBIAN/$name"
		case $name in pre* | post* | config) chmod 755 "$work/root/DEBIAN/$name" ;; esac
	done
	dpkg-query --status ployz | grep -vE '^(Status|Config-Version):' >"$work/root/DEBIAN/control"
	dpkg-deb --root-owner-group -Zgzip --build "$work/root" "$work/packages/ployz.deb" >/dev/null
}

# Prints an archive of these package files, or of the installed package. Standard error has facts about them.
action_archive() {
	[ $# -gt 0 ] || repack
	for file; do
		name=$(dpkg-deb --field -- "$file" Package)
		copy=$work/packages/${name}_$(dpkg-deb --field -- "$file" Architecture).deb
		[ ! -e "$copy" ] || fail "two files contain the package $name"
		cat -- "$file" >"$copy"
	done
	for file in "$work"/packages/*.deb; do
		echo "packaged=$(dpkg-deb --field "$file" Architecture)" >&2
		case $file in */ployz_*.deb) echo "version=$(dpkg-deb --field "$file" Version)" >&2 ;; esac
	done
	tar -c -C "$work/packages" .
}

# --- init and machine add

state_of() {
	dpkg-query --show --showformat '${db:Status-Status}' "$1" 2>/dev/null || true
}

is_half_installed() {
	case $(state_of ployz) in half-* | unpacked) ;; *) return 1 ;; esac
}

# The gateway can wait for such a port. An engine is not started for the question.
print_container_ports() {
	for engine in docker podman; do
		[ ! -d /run/$engine ] || as_root timeout 10 $engine ps --format '{{.Ports}}' 2>/dev/null
	done | grep -oE ':[0-9]+(-[0-9]+)?->' | grep -oE '[0-9]+' | xargs -r printf 'container-port=%04X\n'
}

action_probe() {
	echo "boot=$(cat /proc/sys/kernel/random/boot_id) $(readlink /proc/self/ns/pid)"
	[ ! -d /run/systemd/system ] || echo "systemd=$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')"
	getconf GNU_LIBC_VERSION 2>/dev/null | sed 's/^glibc /glibc=/'
	! has dpkg || echo "architecture=$(dpkg --print-architecture)"
	nats_version nats-server | sed 's/^/nats-server=/'
	sed -n 's/^ *[0-9]*: [0-9A-F]*:\([0-9A-F]*\) [^ ]* 0A .*/port=\1/p' /proc/net/tcp* | sort -u
	! has apt-get || echo apt=yes
	[ ! -e /etc/systemd/system/snap.docker.dockerd.service ] || echo docker-snap=yes
	[ "$(state_of ployzctl)" != installed ] || echo client=yes
	[ "$(cat /proc/sys/net/ipv6/conf/default/disable_ipv6 2>/dev/null)" = 0 ] || echo lacks-ipv6=yes
	sed -n 's/^ *[0-9]*: [0-9A-F]*:\([0-9A-F]*\) .*/udp-port=\1/p' /proc/net/udp /proc/net/udp6 2>/dev/null | sort -u
	! has ployzctl || is_half_installed || echo "version=$(ployzctl version | cut -d ' ' -f 2)"
	as_root true || return 0
	echo root=yes
	! as_root lslocks --raw --output PATH 2>/dev/null | grep -qE '^/var/(lib|cache)/(apt|dpkg)/' || echo apt-wait=$LOCK_WAIT_S
	print_container_ports
	print_membership
}

# Prints the packages that dpkg knows, except those in these states.
packages_except() {
	dpkg-query --show --showformat '${db:Status-Status} ${binary:Package}\n' | grep -vE "^($1) " | cut -d ' ' -f 2 | sort
}

# Whether a purge of the package could delete files from before the installation. docker.io has /var/lib/docker.
had_files() {
	grep -qxF -e "$1" -e "${1%%[.:]*}" "$work/known"
}

# Each attempt lists the packages again, so that an undo keeps those that the holder of a lock has installed.
install_once() {
	packages_except not-installed >"$work/known" || exit
	find /etc/ /var/lib/ -mindepth 1 -maxdepth 1 -printf '%f\n' >>"$work/known" || exit
	packages_except 'not-installed|config-files' >"$work/installed" || exit
	apt_once "$@"
}

LIVE_RESTORE='{"live-restore": true}'

# Lets containers outlive a restart of a Docker that has just been installed. `ployzctl protect` reports a failure.
enable_live_restore() {
	as_root mkdir -p /etc/docker && echo "$LIVE_RESTORE" >"$work/daemon.json" &&
		as_root install -m 644 "$work/daemon.json" /etc/docker/daemon.json &&
		logged systemctl try-reload-or-restart docker.service
}

# Installs the archive and the named packages. Prints the arguments for action_uninstall, even after a failure.
action_install() {
	receive
	# apt refuses to work after dpkg was interrupted. A new installation also brings the recommended packages.
	if is_half_installed; then
		when_unlocked logged dpkg --remove --force-remove-reinstreq ployz || apt_fail
		when_unlocked logged dpkg --force-confold --configure --pending || apt_fail
	fi
	# lego and restic are only recommended, and the images of some providers turn such packages off.
	set -- install --install-recommends --no-remove "$work"/packages/*.deb "$@"
	apt_get --download-only "$@" || { apt_get update && apt_get --download-only "$@"; } || apt_fail
	installed=true
	when_unlocked install_once "$@" || installed=false
	packages_except 'not-installed|config-files' | comm -23 - "$work/installed" | while read -r name; do
		if had_files "$name"; then echo "undo=remove:$name"; else echo "undo=purge:$name"; fi
	done
	$installed || apt_fail
	if [ "$(state_of docker.io)" = installed ] && ! grep -qx docker.io "$work/installed" && ! as_root test -e /etc/docker/daemon.json; then
		enable_live_restore || true
	fi
}

# A package whose configuration was there before is only removed.
action_uninstall() {
	! is_member || fail "it has joined a cluster"
	# shellcheck disable=SC2046 # names of packages
	apt_get remove $(printf '%s\n' "$@" | cut -d : -f 2-) || apt_fail
	printf '%s\n' "$@" | sed -n 's/^purge://p' >"$work/purged"
	if grep -qx docker.io "$work/purged" && grep -qsxF "$LIVE_RESTORE" /etc/docker/daemon.json; then
		as_root rm /etc/docker/daemon.json
	fi
	when_unlocked logged xargs -r -a "$work/purged" dpkg --purge || apt_fail
}

# Lets later logins of this account reach the bus without sudo.
admit() {
	[ "$(id -u)" = 0 ] || as_root usermod --append --groups ployz "$(id -un)"
}

# set_up VERB [--nats-server=VERSION] [--admit] ARGUMENT…: passes on the exit status and the errors, without the progress.
set_up() {
	verb=$1 status=0
	shift
	case ${1-} in --nats-server=*)
		is_member || [ ! -x $CHOOSE_NATS ] || as_root $CHOOSE_NATS "${1#*=}" >/dev/null
		nats_version "$(chosen_nats)" | sed 's/^/nats-server=/'
		shift
		;;
	esac
	admits=false
	[ "${1-}" != --admit ] || { admits=true && shift; }
	as_root ployzctl "$verb" "$@" >"$work/join.log" 2>&1 || status=$?
	! $admits || ! is_member || admit
	print_membership
	[ $status = 0 ] || sed -En 's/^(ployzctl|meshd|sudo): //p' "$work/join.log" >&2
	return $status
}

action_join() {
	set_up join "$@" -
}

action_init() {
	set_up init "$@"
}

# --- upgrade run; the arguments are `archive` or `sources`, and optionally `nats-server`

chosen_nats() {
	PATH=/usr/lib/ployz/nats:$PATH command -v nats-server
}

# Whether the installed package carries a newer nats-server than the chosen one.
carries_newer_nats() {
	dpkg --compare-versions "$(nats_version $CARRIED_NATS)" gt "$(nats_version "$(chosen_nats)")"
}

preview_nats() {
	chosen=$(nats_version "$(chosen_nats)")
	if grep -q '^Conf ployz ' "$work/apt.log"; then
		echo "change=change from nats-server $chosen to that package's if it is newer"
	elif carries_newer_nats; then
		echo "change=change from nats-server $chosen to $(nats_version $CARRIED_NATS)"
	fi
}

# The package does not restart a server whose program was replaced, and policy-rc.d can prevent the other restarts.
outdated_units() {
	for name in store nats meshd agentd placerd leased routed dnsd certd timerd; do
		pid=$(systemctl show --property=MainPID --value "ployz-$name.service")
		case $name:$(as_root readlink "/proc/$pid/exe") in
		*' (deleted)') echo "ployz-$name.service" ;;
		store:?* | nats:?*) as_root test "/proc/$pid/exe" -ef "$(chosen_nats)" || echo "ployz-$name.service" ;;
		esac
	done
}

is_installed() {
	dpkg-query --show --showformat '${Package} ${Version} ${db:Status-Status}\n' |
		grep -qxF "$(dpkg-deb --show --showformat '${Package} ${Version} installed' "$1")"
}

# A file whose version is installed is left out: apt would install another build of it again.
apt_upgrade() {
	if [ "$1" = archive ]; then
		receive
		for file in "$work"/packages/*.deb; do
			is_installed "$file" || set -- "$@" "$file"
		done
	else
		set -- "$@" ployz
	fi
	shift
	apt_get install --no-remove "$@" || apt_fail
}

action_preview() {
	[ "$1" = archive ] || apt_get update || apt_fail
	apt_upgrade "$1" --simulate
	sed -n 's/^Conf \([^ ]*\) (\([^ ]*\) .*/change=install \1 \2/p' "$work/apt.log"
	[ "${2-}" != nats-server ] || preview_nats
	outdated_units | sed 's/^/change=restart /'
}

# The store's process is a shell until open-store has chosen its server, and has perhaps saved its files.
await_store() {
	for _ in $(seq 600); do
		pid=$(systemctl show --property=MainPID --value ployz-store.service)
		case $(as_root readlink "/proc/$pid/exe") in */bash | */systemd*) sleep 0.5 ;; *) break ;; esac
	done
}

action_upgrade() {
	apt_upgrade "$1"
	await_store
	if [ "${2-}" = nats-server ] && carries_newer_nats; then
		as_root $CHOOSE_NATS package >/dev/null
	fi
	for unit in $(outdated_units); do
		as_root systemctl restart "$unit"
	done
	await_store
	case $(outdated_units) in ployz-store.service*) echo store-stays=yes ;; esac
}

read -r action
while IFS= read -r argument && [ -n "$argument" ]; do
	set -- "$@" "$argument"
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP PIPE TERM
# apt reads packages as a user of its own.
chmod 755 "$work"
mkdir "$work/packages"
"action_$action" "$@"

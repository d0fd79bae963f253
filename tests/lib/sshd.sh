# Real ssh servers, and an ssh client that knows only them. Sourced after fixture.sh, by root, in the test's own
# namespaces. The servers allow one session for each connection and no forwarding, and have the accounts root and ci;
# ci has no privilege.
# shellcheck disable=SC2034,SC2154 # variables of the fixture, and for the test

ssh_dir=$work/ssh

# ssh_prepare: makes the keys, and puts an `ssh` on $PATH that reads $ssh_dir/config in place of the user's files.
# Contexts are saved under $HOME, so the caller sets that to a directory of its own.
ssh_prepare() {
	mkdir -p "$ssh_dir/bin" "$ssh_dir/remote" /run/sshd
	chmod go+x "$work"
	for ssh_key in host user; do
		ssh-keygen -q -t ed25519 -N '' -f "$ssh_dir/$ssh_key" || bail 'cannot make an ssh key'
	done
	cp "$ssh_dir/user.pub" "$ssh_dir/root.keys"
	cp "$ssh_dir/user.pub" "$ssh_dir/ci.keys"
	# ci may be unable to enter the build directory.
	cp "$BUILD/bin/ployzctl" "$ssh_dir/remote/"
	echo "* $(cat "$ssh_dir/host.pub")" >"$ssh_dir/known"
	printf '%s:*:%s::%s:/bin/sh\n' root 0:0 "$ssh_dir" ci 4242:4242 "$ssh_dir" sshd 4243:4243 /run/sshd >"$ssh_dir/passwd"
	cat >"$ssh_dir/config" <<-END
	IdentityFile $ssh_dir/user
	IdentityAgent none
	UserKnownHostsFile $ssh_dir/known
	KexAlgorithms curve25519-sha256
	BatchMode yes
	END
	printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$ssh_dir/config" >"$ssh_dir/bin/ssh"
	chmod 755 "$ssh_dir/bin/ssh"
	PATH=$ssh_dir/bin:$PATH
	# The sockets of kept connections end with the test.
	export XDG_RUNTIME_DIR=/run
}

# sshd_start NAME CONTEXT [ADDRESS]: starts the server of ssh://root@NAME, whose ployzctl uses the file CONTEXT, and
# sets $sshd_pid and $sshd_port. For a machine of `ployzctl dev --machines`, CONTEXT is DIR/MACHINE/run/operator.conf,
# and ADDRESS is an address of that machine: the server then listens in the machine's network namespace. Without
# ADDRESS, it listens on the test's loopback. It may be called again for a NAME whose server has ended.
sshd_start() {
	sshd_address="${3:-127.0.0.1}" sshd_network=/proc/self/ns/net
	[ -z "${3-}" ] || sshd_network=$(sed -n 's/^network = //p' "$2")
	[ -e "$ssh_dir/$1.port" ] || free_port >"$ssh_dir/$1.port"
	sshd_port=$(cat "$ssh_dir/$1.port")
	printf 'Host %s\nHostName %s\nPort %s\n' "$1" "$sshd_address" "$sshd_port" >>"$ssh_dir/config"
	cat >"$ssh_dir/$1.conf" <<-END
	ListenAddress $sshd_address:$sshd_port
	HostKey $ssh_dir/host
	AuthorizedKeysFile $ssh_dir/%u.keys
	AuthenticationMethods publickey
	StrictModes no
	PidFile none
	MaxSessions 1
	KexAlgorithms curve25519-sha256
	Subsystem sftp internal-sftp
	DisableForwarding yes
	SetEnv PATH=$ssh_dir/remote:/usr/bin:/bin PLOYZ_CONTEXT=$2
	END
	start "$ssh_dir/$1.log" nsenter --net="$sshd_network" unshare --mount --propagation unchanged sh -ec '
		mount -n --bind "$1" /etc/passwd
		exec /usr/sbin/sshd -D -e -f "$2"' sh "$ssh_dir/passwd" "$ssh_dir/$1.conf"
	sshd_pid=$started
	within 30 grep -q 'Server listening' "$ssh_dir/$1.log" || bail "sshd does not start: $(cat "$ssh_dir/$1.log")"
}

# ssh_of PID: prints the pid of the ssh that this ployzctl has started, and fails if there is none.
ssh_of() {
	for ssh_relay in $(child_of "$1" ployzctl); do
		child_of "$ssh_relay" ssh
	done | grep .
}

# Whether neither end of a connection is running in the test's pid namespace.
ssh_none_left() {
	! grep -lsaE 'ployzctl.context.serv[e]' /proc/[0-9]*/cmdline | grep .
}

# Prints the pids of the connections that ssh keeps in the background, and fails if there is none.
ssh_masters() {
	grep -lsa '^ssh: ' /proc/[0-9]*/cmdline | cut -d / -f 3 | grep .
}

# Ends those connections, which the end of a server's listener does not.
ssh_disconnect() {
	for ssh_master in $(ssh_masters); do
		kill -KILL "$ssh_master"
		within 30 gone "$ssh_master"
	done
}

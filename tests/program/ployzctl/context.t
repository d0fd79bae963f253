#!/bin/sh
# test: gate, 38 s
# ployzctl on a workstation, with a real ssh, sshd, bus, store, meshd and leased.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/meshd.sh
. tests/lib/sshd.sh

export HOME="$work/home"
saved=$HOME/.config/ployz

# answers CODE REGEX NAME ARGUMENT…: checks the exit code and the output of ployzctl.
answers() {
	expected="^$1 .*$2" name="$3"
	shift 3
	run ployzctl "$@"
	like "$(echo "$code $out $err" | tr '\n' ' ')" "$expected" "$name"
}

follow() {
	start "$work/events" ployzctl events -f
	within 30 grep -q operator "$work/events" || bail "no events: $(cat "$work/events")"
}

cluster_begin
within 60 says ': ready' || bail 'meshd is not ready'
start "$work/leased.log" leased --config "$work/ployz.conf" --state "$work/leased"
within 60 grep -q 'leased: ready' "$work/leased.log" || bail 'leased is not ready'
own=$credentials/served.conf
{ cat "$credentials/operator.conf" && echo "bus = $url"; } >"$own"
printf 'bus = nats://127.0.0.1:%s\n' "$(free_port)" >"$work/stopped.conf"
ssh_prepare
printf 'ControlMaster auto\nControlPersist yes\nControlPath %s/master-%%p\nRequestTTY force\nRemoteCommand false\n' "$work" >>"$ssh_dir/config"
sshd_start stopped "$work/stopped.conf"
sshd_start one "$own"
first=$sshd_pid
sshd_start two "$own"
down=ssh://root@127.0.0.1:$(free_port)

# --- a workstation

answers 0 'context prod added, as operator alice' 'a context is added' context add prod ssh://root@one ssh://root@two --operator alice
is "$(stat -c %a "$saved" "$saved/prod.conf" | xargs)" '700 600' 'only its owner can read it'
is "$(grep -rlF "$(sed -n 's/^signing-key = //p' "$saved/prod.conf")" "$work")" "$saved/prod.conf" 'no other file has its key'
is "$(cut -d ' ' -f 1 "$saved/prod.conf" | xargs)" 'ssh ssh operator signing-key sign-in' 'it has no secret of the machine'
answers 0 'alice +[^ ]*.*cluster' '--context selects it' --context prod operator ls
answers 0 'using context prod' 'it is chosen' context use prod
answers 0 'prod +\* +alice +ssh://root@one ssh://root@two' 'and listed' context ls
answers 0 '"name":"prod","current":true' 'also as JSON' context ls --json
ok 'a verb reads standard input' within 30 sh -c 'echo value | ployzctl secret set shop/db'
answers 0 'shop.*db.*alice' 'and acts as the new operator' secret ls
is "$(echo unread | { ployzctl ns ls >/dev/null && cat; })" unread 'ssh leaves standard input alone'
run ployzctl backup "$work/backup" --to "$(ployzctl backup key "$work/backup.key" 2>/dev/null | grep -oE '[A-Za-z0-9+/]{43}=' | head -n 1)"
is "$code $err" '0 note: this backup has no data of volumes; to save them too, run `ployzctl offsite set REPOSITORY`' \
	'a backup has the secrets'
ok 'no process is left' within 30 ssh_none_left
is "$(find "$work" -name 'master-*')" '' 'and no master connection at the path of the user'

run env PLOYZ_CONTEXT=ssh://root@two ployzctl lease ls
is "$code $err" '0 ' 'an address uses the key of the context that lists it'
answers 0 'first use of .*: operator .* added' 'a new address gets a key' --context "ssh://root@127.0.0.1:$sshd_port" lease ls
run ployzctl --context "ssh://root@127.0.0.1:$sshd_port" lease ls
is "$code $err" '0 ' 'only once'
answers 0 'cannot connect to the bus' 'a host whose bus is stopped is passed over' context add shop ssh://root@stopped ssh://root@two --namespaces shop
answers 6 'blog' '--namespaces limits the key' --context shop secret set blog/db -f "$work/ployz.conf"

# --- a CI job

echo "restrict,command=\"printf greeting; ployzctl context serve --bus $url\" $(cat "$ssh_dir/user.pub")" >"$ssh_dir/ci.keys"
answers 3 'neither the account nor the context' 'an unprivileged account cannot add an operator' context add ci ssh://ci@two
answers 0 'operator ci' 'an administrator adds one' operator add ci --namespaces shop --file "$work/ci.conf"
answers 0 'as operator ci' 'the job takes it, through a forced command and a noisy shell' context add ci ssh://ci@two --from "$work/ci.conf"
answers 0 'stored' 'it changes its namespace' --context ci secret set shop/token -f "$work/ployz.conf"
answers 6 'ci.*blog|^6 .*blog.*ci' 'but no other' --context ci secret set blog/token -f "$work/ployz.conf"
ployzctl --context "$own" operator add job --namespaces shop --file "$work/job.conf" >/dev/null
answers 0 'as operator job' 'a file that was written on the machine works too' context add job ssh://ci@two --from "$work/job.conf"
{ grep -v '^sign-in\|^user' "$work/job.conf" && grep '^user\|^password' "$own"; } >"$work/older.conf"
sed 's/^password = /&x/' "$work/older.conf" >"$work/wrong.conf"
answers 0 'as operator job' 'the key replaces a wrong password' context add older ssh://ci@two --from "$work/wrong.conf"
ployzctl operator rm job >/dev/null
answers 3 'password is wrong' 'without a valid key, a wrong password is named' context add bad ssh://ci@two --from "$work/wrong.conf"
answers 6 'no operator job' 'a revoked key is refused' context add bad ssh://ci@two --from "$work/older.conf"
answers 6 'cannot sign in.*operator job does not exist' 'already by the bus, if it has no password' context add bad ssh://ci@two --from "$work/job.conf"

# --- an installed machine, whose credentials are incomplete

cat >"$work/installed" <<-END
mount -n -t tmpfs -o mode=755 tmpfs /etc && mkdir -p -m 700 /etc/ployz/credentials &&
	cp -p "$credentials/operator.conf" "$credentials/machine" /etc/ployz/credentials &&
	echo 'bus = $url' >/etc/ployz/ployz.conf && exec "\$@" ployzctl context serve
END
serve_installed() { # serve_installed [WRAPPER…]
	echo '{"problems":true}' | PATH=$ssh_dir/remote:$PATH unshare --mount --propagation unchanged sh "$work/installed" "$@"
}
like "$(serve_installed)" '"problems":.*wireguard.key' 'a machine reports its own problems, and ignores `context use`'
like "$(serve_installed setpriv --reuid 4242 --regid 4242 --clear-groups)" \
	"\"machine\":\"$machine\",\"found\"" 'an unprivileged account finds its bus, but no password'

# --- kept connections

# logs_in COUNT NAME [OPTION…]: checks how often a command logs in, and that it works silently and releases its pipes.
logs_in() {
	expected="$1" name="$2" before=$(cat "$ssh_dir"/*.log | grep -c '^Accepted')
	shift 2
	run timeout 20 sh -c '{ ployzctl "$@" lease ls 3>&1 >/dev/null; echo $?; } 2>&1 | cat' sh "$@"
	is "$code $out $(($(cat "$ssh_dir"/*.log | grep -c '^Accepted') - before))" "0 0 $expected" "$name"
}
with_option() { # with_option OPTION: prints the path of a context with this option for ssh.
	{ cat "$saved/prod.conf" && echo "ssh-option = $1"; } >"$work/option.conf"
	echo "$work/option.conf"
}
sockets=$XDG_RUNTIME_DIR/ployz-ssh-0

ssh_disconnect
logs_in 1 'a command logs in if the connection has ended'
logs_in 0 'the next one uses its connection'
is "$(stat -c %a "$sockets")" 700 'whose socket is private'
# With the OpenSSH of Debian 13, a child of the session's process has the connection.
for session in $(child_of "$first" sshd) $(child_of "$first" sshd-session); do
	# shellcheck disable=SC2046 # a list of pids
	kill -STOP "$session" $(child_of "$session" sshd-session)
done
logs_in 1 'a connection that has become silent is replaced'
logs_in 0 'by one that is kept'
touch -d '6 minutes ago' "$sockets"/*
logs_in 1 'and so is an old one'
follow
logs_in 1 'a connection serves one command at a time'
end_pid "$started"
proxied=$(with_option 'ProxyCommand=busybox nc %h %p')
logs_in 1 'other settings get another connection' --context "$proxied"
logs_in 0 'which keeps its ProxyCommand' --context "$proxied"
for turn in first second; do
	logs_in 1 "with ControlPath=none, the $turn command logs in" --context "$(with_option ControlPath=none)"
done

ployzctl context add leaver ssh://root@one --operator leaver >/dev/null
logs_in 0 'another operator has a connection' --context leaver
ployzctl operator rm leaver >/dev/null
answers 6 'operator leaver does not exist' 'which is of no use after the removal' --context leaver lease ls
mv "$ssh_dir/root.keys" "$ssh_dir/removed"
answers 3 'Permission denied' 'and adds no operator without the ssh key' context add bad ssh://root@one
mv "$ssh_dir/removed" "$ssh_dir/root.keys"

ssh_disconnect
ssh -fN -oRemoteCommand=none root@one >/dev/null 2>&1
logs_in 0 'a master connection of the user is used'
ssh -q -O exit root@one
chmod 755 "$sockets"
logs_in 1 'a directory that others can enter'
mkdir "$XDG_RUNTIME_DIR/$(printf %060d 0)"
XDG_RUNTIME_DIR=$XDG_RUNTIME_DIR/$(printf %060d 0)
logs_in 0 'and one with a long path are both replaced by one in /tmp'
ok '`ssh -O exit` ends it' ssh -O exit -S "$(grep -ao '/tmp/ployz-ssh-0/[^ ]*' "/proc/$(ssh_masters)/cmdline")" one
XDG_RUNTIME_DIR=${sockets%/*}
chmod 700 "$sockets"

# --- failures

follow
ok 'a running command has an ssh' ssh_of "$started"
kill -KILL "$started"
ok 'SIGKILL leaves no process' within 30 ssh_none_left
follow
kill -KILL "$(ssh_of "$started")"
wait "$started"
like "$? $(tail -n 1 "$work/events")" '^3 ployzctl: cannot reach ssh://root@one any longer' 'the loss of ssh ends a command'

printf 'Host silent\nProxyCommand sh -c '\''echo $$ >%s; exec sleep 600'\''\n' "$work/proxy" >>"$ssh_dir/config"
start "$work/silent" ployzctl context add bad ssh://silent
within 30 test -s "$work/proxy" || bail 'the ProxyCommand does not run'
kill -KILL "$started"
ok 'SIGKILL during the connection ends a ProxyCommand' within 30 gone "$(cat "$work/proxy")"

end_pid "$first"
ssh_disconnect
answers 0 'using ssh://root@two: cannot reach ssh://root@one' 'the next host is tried' lease ls
run ployzctl lease ls
is "$code $err" '0 ' 'and the next command begins with it'

# --- bad input

answers 3 "cannot reach $down: .*Connection refused; check that" 'an unreachable host' context add bad "$down"
is "$(echo "$err" | wc -l)" 1 'gets one message'
answers 3 'none of its 2 hosts.*refused.*Permission denied' 'each host has its reason' context add bad "$down" ssh://nobody@two
echo "command=\"PATH=$work/nothing ployzctl\" $(cat "$ssh_dir/user.pub")" >"$ssh_dir/ci.keys"
answers 3 'Ployz is not installed there' 'a host without Ployz' context add bad ssh://ci@two
for host in two ssh:// ssh://-V ssh://two:0 ssh://two:70000 ssh://two/path 'ssh://a b@two' tcp://two; do
	answers 2 'not an ssh address' "$host is refused" context add bad ssh://root@two "$host"
done
answers 2 'not a valid name' 'a bad name' context add ../bad ssh://root@two
answers 2 'it exists' 'a name in use' context add prod ssh://root@two
answers 6 'alice: it exists' 'an operator keeps its key' context add bad ssh://root@two --operator alice
answers 2 'no valid `operator`' 'a file without a key' context add bad ssh://root@two --from "$work/ployz.conf"
answers 2 'omit --bus' '--bus with ssh' --context prod --bus "$url" ns ls
answers 1 'no context is saved' 'no failure has saved a context' context use bad
answers 2 '--yes' 'removal needs confirmation' context rm prod
answers 0 'operator rm alice' 'a context is removed' context rm prod --yes
answers 0 'default +\*' 'and no longer chosen' context ls
echo 'context = prod' >"$saved/current"
answers 2 'no such context; run' 'a choice without its file never selects another cluster' ns ls

PATH=$ssh_dir/remote:$PATH
answers 6 'only the client is installed.*package ployz' 'init needs the daemons' init test --dry-run
answers 1 'only the client is installed.*package ployz' 'and so does dev' dev --dir "$work/dev"
ssh_disconnect
done_testing

#!/bin/sh
# test: long, 2 s
# Tests ^C in tests/setup/packages: a download stops at once, an installation finishes, and no policy-rc.d is left.
# apt-get is faked, because the real one would install packages on this machine.
. tests/lib/tap.sh
. tests/lib/fixture.sh

policy=$work/root/usr/sbin/policy-rc.d
mkdir -p "$work/bin" "$work/root/usr/sbin" "$work/root/etc/apt/sources.list.d" "$work/root/etc/apt/preferences.d"
SETUP_ROOT=$work/root
PATH=$work/bin:$PATH
wants=$work/root/etc/systemd/system/multi-user.target.wants
mkdir -p "$wants"
ln -s /nowhere "$wants/haproxy.service"
export SETUP_ROOT work wants

# The fake download and installation run until the test releases them. An installation that is signalled is left
# incomplete.
cat >"$work/bin/apt-get" <<'END'
#!/bin/sh
phase=install
for word; do
	case $word in
	update) exit 0 ;;
	--download-only) phase=fetch ;;
	indextargets) exit 0 ;;
	esac
done
trap 'echo "$phase told" >>"$work/apt"; exit 1' TERM INT
echo "$phase" >>"$work/apt"
[ -e "$SETUP_ROOT/usr/sbin/policy-rc.d" ] && echo "$phase held" >>"$work/apt"
until [ -e "$work/$phase.may" ]; do sleep 0.05; done
echo "$phase whole" >>"$work/apt"
[ "$phase" = fetch ] && exit
touch "$work/installed"
for unit in docker haproxy nats-server; do
	ln -sf /nowhere "$wants/$unit.service"
done
END
# All packages except pkg-config are installed at first.
cat >"$work/bin/dpkg-query" <<'END'
#!/bin/sh
for package in $(sed -n "/^BUILD='/,/'\$/p" tests/setup/packages | sed "s/BUILD=//" | tr -d "'"); do
	[ "$package" = pkg-config ] || printf '%s:installed ' "$package"
done
[ ! -e "$work/installed" ] || printf 'pkg-config:installed '
END
chmod +x "$work/bin/apt-get" "$work/bin/dpkg-query"

has() {
	grep -qx "$1" "$work/apt"
}
ended() {
	within 20 gone "$started"
	wait "$started"
	code=$?
}
begin() {
	rm -f "$work"/*.may "$work/apt" "$work/installed"
	start "$work/said" terminal tests/setup/packages -l "$work/log" build
}

begin
touch "$work/fetch.may" "$work/install.may"
ended
is "$code" 0 'uninterrupted: done'
ok 'the install is held from starting services' has 'install held'
ok 'no policy-rc.d stays' test ! -e "$policy"
is "$(ls "$wants" | xargs)" 'docker.service haproxy.service' 'a new server is disabled; the engine and an earlier one are not'
is "$(grep -o '[^ ]* is enabled' "$work/said")" 'docker.service is enabled' 'it prints what it has enabled'
run tests/setup/packages -l "$work/log" build
exits 0 'again'
is "$out$err" '' 'says nothing: all are there'

begin
within 30 has fetch
kill -USR1 "$started"
ended
is "$code" 130 'interrupted while it fetches: ends'
ok 'apt-get is told' has 'fetch told'
ok 'nothing was installed' test ! -e "$work/installed"
ok 'no policy-rc.d stays' test ! -e "$policy"

begin
touch "$work/fetch.may"
within 30 has install
kill -USR1 "$started"
ok 'interrupted while it installs: says so' within 30 grep -q 'interrupted: ending' "$work/said"
kill -USR1 "$started"
ok 'and waits' alive "$started"
touch "$work/install.may"
ended
is "$code" 130 'ends afterwards'
ok 'the install is whole' has 'install whole'
ok 'the new server is disabled' test ! -L "$wants/nats-server.service"
ok 'apt-get heard nothing of it' sh -c '! grep -q "install told" "$work/apt"'
ok 'no policy-rc.d stays' test ! -e "$policy"

# An administrator's policy file is kept; one left by a killed setup is removed.
printf '#!/bin/sh\nexit 101\n' >"$policy"
begin
touch "$work/fetch.may" "$work/install.may"
ended
ok "somebody else's policy-rc.d stays" test -e "$policy"
printf '#!/bin/sh\n# For the time of an install by tests/setup/packages, process 4194303\nexit 101\n' >"$policy"
begin
touch "$work/fetch.may" "$work/install.may"
ended
ok 'one of a setup that was killed does not' test ! -e "$policy"
# The purposes are read in their order, before anything is installed.
# shellcheck disable=SC2046 # a list of words
run tests/setup/packages $(sed -n 's/^\t\([a-z0-9]*\)) wanted=.*/\1/p' tests/setup/packages) last
like "$err" "'last': no such purpose" 'every purpose has a list of packages'
done_testing

#!/bin/sh
# test: gate, 6 s
# debian/choose-nats-server gives a new machine the newest server, a joining machine the cluster's series, and leaves a
# member's alone. The test runs a copy whose paths are in $work.
. tests/lib/tap.sh
. tests/lib/fixture.sh

lib=$work/usr/lib/ployz
mkdir -p "$lib" "$work/host" "$work/tools" "$work/var/lib/ployz/meshd"
for tool in cmp cut dpkg ln mkdir mv rm sed sync; do
	ln -s "$(command -v $tool)" "$work/tools"
done
sed -E "s,^PATH=.*,PATH=$work/host:$work/tools,; s,([ =])(/usr|/var)/lib/,\1$work\2/lib/,g" debian/choose-nats-server >"$work/choose"

server() { # server PATH VERSION: an upgrade also replaces the file, and does not write to it.
	rm -f "$1"
	[ "$2" = none ] || { printf '#!/bin/sh\necho nats-server: v%s\n' "$2" >"$1" && chmod +x "$1"; }
}

chosen() {
	if [ -e "$lib/nats/nats-server" ]; then "$lib/nats/nats-server" | sed 's/.* v//'; else echo host; fi
}

server "$lib/nats-server" 2.15.1
server "$lib/nats-server-2.10" 2.10.27
while read -r host argument expected; do
	server "$work/host/nats-server" "$host"
	# shellcheck disable=SC2086 # `-` is no argument
	run sh "$work/choose" ${argument#-}
	is "$code $(chosen) $err" "0 $expected " "the host has $host, and '$argument' takes $expected"
done <<'END'
none    -       2.15.1
2.10.27 -       2.15.1
2.12.3  newest  2.15.1
2.15.1  newest  2.15.1
2.16.0  newest  host
2.16.0  package 2.15.1
none    2.10.27 2.10.27
2.15.1  2.10.29 2.10.27
2.10.29 2.10.29 host
2.10.20 2.10.20 2.10.27
2.10.27 2.15.0  2.15.1
2.12.7  2.12.6  host
2.10.27 2.10    2.10.27
2.10.27 host    host
END

run sh "$work/choose" 2.12.6
like "$code $(chosen) $err" '^0 2.15.1 warning: .* has nats-server 2.12;' 'a series that is missing is reported'
server "$work/host/nats-server" 2.9.10
run sh "$work/choose" host
is "$code $(chosen)" '1 2.15.1' "a host's server that is too old is refused"

sh "$work/choose" 2.10 >/dev/null
: >"$work/var/lib/ployz/meshd/store.json"
server "$lib/nats-server-2.10" 2.10.29
sh "$work/choose"
is "$(chosen)" 2.10.27 'an upgrade of the package leaves the version of a member'
rm -r "${lib:?}/nats"
server "$work/host/nats-server" 2.10.27
sh "$work/choose" >/dev/null
is "$(chosen)" host "a member from before the first choice keeps the host's server"
done_testing

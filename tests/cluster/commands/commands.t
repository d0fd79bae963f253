#!/bin/sh
# test: long, 91 s; needs: clients
# Tests `exec`, `run`, `cp` and `port-forward` on Docker and Podman.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/cluster/commands/commands.sh
. tests/lib/typing.sh

head -c 3000000 /dev/urandom >"$work/random"
mkfifo "$work/silent"

streams() { # streams VERB
	run ployzctl "$1" "$service" -- sh -c 'echo "$SAY $PASSWORD $(cat /run/password)"; echo bad >&2; exit 7'
	is "$code|$out|$(echo "$err" | tail -n 1)" "7|$machine sesame sesame|bad" "$1: exit code, secrets and separate errors"
	run ployzctl "$1" -u 12 -w /www -e SAY=own "$service" -- sh -c 'echo "$(id -u) $PWD $SAY [$0] $1"' '' '$(a b)'
	is "$out" '12 /www own [] $(a b)' "$1: options and arguments" || diag "$err"
	ployzctl "$1" "$service" -- cat <"$work/random" >"$work/echoed" 2>"$work/err"
	ok "$1: binary input comes back, and ends" cmp "$work/random" "$work/echoed" || diag "$(cat "$work/err")"
	is "$(yes | ployzctl "$1" -i "$service" -- sh -c 'read -r a; sleep 1; exit 3' 2>/dev/null; echo $?)" 3 "$1: input may stay unread"
	is "$(timeout 60 ployzctl "$1" "$service" -- sh -c 'exit 4' <>"$work/silent" 2>&1; echo $?)" 4 "$1: a silent pipe delays nothing"
	run ployzctl "$1" "$service" -- nosuch
	is "$code|$out" '127|' "$1: a missing command" || diag "$err"
	like "$err" 'nosuch.*: no such command; ' 'is named'
	start "$work/trap.log" ployzctl "$1" "$service" -- sh -c 'trap "exit 9" TERM; echo waiting; while :; do sleep 1; done'
	within 60 grep -q waiting "$work/trap.log"
	kill -TERM "$started"
	wait "$started"
	is $? 9 "$1: a signal reaches the command"
}

has_size() {
	types 'stty size\r'
	happens 2 screen_has "^$1\$"
}

in_terminal() { # in_terminal VERB
	typing_start "before=\$(stty -g); ployzctl $1 -it $service -- sh; code=\$?; [ \$before = \$(stty -g) ] && exit \$code"
	within 60 screen_has '# '
	ok "$1: the terminal has the local size" within 30 has_size '31 91'
	stty -F "$(cat "$work/tty")" rows 40 cols 120
	ok 'and follows it' within 30 has_size '40 120'
	types '/bin/sleep 7001\r'
	within 30 sleeps 7001
	types '\003'
	ok '^C interrupts a job' within 30 has_ended 7001
	types 'exit 4\r'
	typing_end
	is "$code" 4 'the local terminal is restored at the exit'
}

copies() {
	tree=$work/$engine odd='/data/t&\1'
	[ "$engine" = docker ] || odd='/data/t&1' # Podman takes a path for a pattern
	mkdir -p "$tree/from/sub" "$tree/back" "$tree/outside"
	cp "$work/random" "$tree/from/sub/a b"
	ln "$tree/from/sub/a b" "$tree/from/hard"
	ln -s "$tree/outside" "$tree/from/link"
	ok 'cp: a directory gets a new name' ployzctl cp "$tree/from" "$service:$odd"
	ok 'it is copied back' ployzctl cp "$service:$odd" "$tree/copy"
	ok 'unchanged' diff -r --no-dereference "$tree/from" "$tree/copy"
	ok 'a file goes into a directory' ployzctl cp "$work/random" "$service:tmp"
	ok 'and onto a file' ployzctl cp "$work/shop.yaml" "$service:/tmp/random"
	is "$(ployzctl cp "$service:/tmp/random" - | tar -xO)" "$(cat "$work/shop.yaml")" 'an archive goes to standard output'
	ployzctl cp "$service:$odd/." "$tree/back"
	is "$(find "$tree/back" -mindepth 1 -maxdepth 1 -printf '%P\n' | sort | xargs)" 'hard link sub' 'DIR/. means its entries'
	ployzctl exec "$service" -- sh -c 'mkdir -p /tmp/evil/link && echo x >/tmp/evil/link/escaped'
	run ployzctl cp "$service:/tmp/evil/." "$tree/back"
	is "$code|$(ls "$tree/outside")" '6|' 'a link from an earlier copy is not followed'
	ln -s back/link "$tree/own"
	for destination in back/link back/link/ back/link/file own/file; do
		run ployzctl cp "$service:/tmp/random" "$tree/$destination"
		like "$code|$(ls "$tree/outside")|$err" '^2\|\|.*back/link is a symbolic link from a container' "nor as the destination $destination"
	done
	run ployzctl cp "$tree/back/link/" "$service:/tmp/stolen"
	like "$code|$err" '^2\|.*is a symbolic link from a container' 'nor as a source'
	ln -s back "$tree/mine"
	ok "the operator's own link is followed" ployzctl cp "$service:/tmp/random" "$tree/mine"
	mkdir "$tree/armed"
	mknod "$tree/armed/null" c 1 3
	install -m 6755 "$work/shop.yaml" "$tree/armed/program"
	tar -C "$tree" -cf "$tree/armed.tar" armed
	ployzctl cp - "$service:/data" <"$tree/armed.tar"
	is "$(ployzctl exec "$service" -- busybox stat -c %A /data/armed/null /data/armed/program | cut -c 1-7 | xargs)" \
		'crw-r-- -rwsr-s' 'a container has a device and a setuid file'
	run ployzctl cp "$service:/data/armed" "$tree/disarmed"
	is "$code|$(find "$tree/disarmed" -mindepth 1 -printf '%P %M')" '0|program -rwxr-xr-x' 'the copy has neither'
	like "$err" '/data/armed/null is a device, and is not copied' 'and names the device'
	ployzctl exec "$service" -- sh -c 'mkdir -m 700 /tmp/own && chown 12 /tmp/own && ln -s own /tmp/current'
	ployzctl cp "$tree/from/sub/." "$service:/tmp/own"
	is "$(ployzctl exec "$service" -- busybox stat -c '%u %a' /tmp/own)" '12 700' 'DIR/. leaves the owner and mode of the destination'
	ln -s from "$tree/current"
	ployzctl cp "$tree/current/" "$service:/tmp/own/up"
	ployzctl cp "$service:/tmp/current/" "$tree/down"
	ok 'LINK/ means the directory, in both directions' diff -r --no-dereference "$tree/from" "$tree/down/up"
	run ployzctl cp "$service:/nosuch" "$tree/outside"
	like "$code|$(ls -A "$tree/outside")|$err" '^1\|\|.*/nosuch does not exist' 'a missing source leaves nothing'
	run ployzctl cp "$work/random" "$service:/nosuch/"
	like "$err" 'Not a directory' 'a missing directory is not taken for a name'
	run ployzctl cp "$work/random" "$service:/tmp/../scratch/x"
	like "$err" 'in memory; use' 'a tmpfs is refused'
}

access_of() { # access_of PATH…
	ployzctl exec "$service" -- busybox stat -c '%u:%g/%a' "$@" | xargs
}

keeps_directories() {
	tree=$work/$engine-kept long=$(printf '%0120d' 0)
	set -- /data /data/up /data/up/in "/data/up/$long" '/data/up/[id]' '/data/up/[id]/in' /data/up/empty
	kept=$(printf '12:34/770 %.0s' "$@" | xargs)
	mkdir -p "$tree/data/up/in" "$tree/data/up/$long" "$tree/data/up/[id]/in" "$tree/data/up/empty"
	mkdir -m 750 "$tree/data/up/new" "$tree/data/up/[new]"
	echo one >"$tree/data/up/in/file"
	ployzctl exec "$service" -- sh -c 'mkdir -p "$@" && chown 12:34 "$@" && chmod 770 "$@"' sh "$@"
	ok 'cp: a directory goes onto one that exists' ployzctl cp "$tree/data/up" "$service:/data"
	is "$(access_of "$@")" "$kept" 'which keeps its owner and mode, like those in it'
	is "$(access_of /data/up/new '/data/up/[new]' /data/up/in/file)" '0:0/750 0:0/750 0:0/644' 'what is new has its own mode'
	ok 'DIR/.' ployzctl cp "$tree/data/." "$service:/data"
	ok 'a mount point' ployzctl cp "$tree/data" "$service:/"
	ok 'a destination that Podman takes for a pattern' ployzctl cp "$tree/data/up/[id]/." "$service:/data/up/[id]"
	is "$(access_of "$@")" "$kept" 'change none either'
	for format in gnu pax; do
		tar -C "$tree/data" --format=$format -cf "$tree/archive" .
		ok "an archive in $format format" sh -c 'ployzctl cp - "$0" <"$1"' "$service:/data" "$tree/archive"
	done
	is "$(access_of "$@")" "$kept" 'nor do they'
	mkdir -p "$tree/clash/file"
	run ployzctl cp "$tree/clash/." "$service:/data/up/in"
	is "$(ployzctl exec "$service" -- cat /data/up/in/file)" one 'a directory does not replace a file'
	chmod 711 "$tree/data/up" "$tree/data/up/empty"
	ok 'a copy to this host' ployzctl cp "$service:/data/up" "$tree/data"
	is "$(stat -c '%u/%a' "$tree/data/up" "$tree/data/up/empty" | xargs)" '0/711 0/711' 'keeps them too'
}

for name in docker podman; do
	use $name
	for verb in exec run; do
		streams $verb
		in_terminal $verb
	done
	run ployzctl run "$service" -- sh -c 'for s in docker podman; do wget -qO- http://$s:8080/health.txt; done'
	is "$(echo "$out" | xargs)" 'well well' 'run: the container reaches the services by name' || diag "$err"
	is "$(ployzctl run "$service" -- sh -c 'echo kept >/data/ran' 2>&1 && ployzctl exec "$service" -- cat /data/ran)" kept 'and writes to its volume'
	ok 'no container of run is left' has_no_one_off
	copies
	keeps_directories

	forward_start "$service" :http
	is "$(curl -s --noproxy '*' --max-time 120 -Z --parallel-immediate "http://$forwarded/health.txt?[1-100]" 2>/dev/null | grep -cx well)" 100 \
		'port-forward serves 50 connections at once' || diag "$(cat "$work/forward.log")"
	run ployzctl port-forward "$service" "${forwarded#*:}:8080"
	like "$err" 'Address already in use; write :8080' 'a local port in use'
	ok 'the service is restarted' ployzctl restart "$service"
	is "$(curl -s --noproxy '*' "http://$forwarded/health.txt")" well 'port-forward finds the new instance'
	end_pid "$started"
done

# --- refusals
refuses() { # refuses REGEX ARGUMENT…
	expected=$1
	shift
	run ployzctl "$@"
	like "$code $err" "$expected" "refused: $*"
}
refuses '^125 .*no such service; run' exec shop/none -- true
refuses '^125 .*no such slot; run' exec shop/docker/4 -- true
refuses '^125 .*namespace none' run none/web -- true
refuses '^125 .*leave out -t' exec -it shop/docker -- sh
is "$(ployzctl exec -u 12 shop/docker echo -h -it --json)" '-h -it --json' 'without `--`, the command keeps its options'
refuses '^2 .*exactly one' cp a b
refuses '^1 .*no TCP port of that name' port-forward shop/docker sql

on m1 operator add eve --namespaces other --file "$work/eve.conf" >"$work/out" 2>&1
for words in 'exec shop/docker true' 'run shop/docker true' "cp shop/docker:/run/password $work" \
	"cp $work/random shop/docker:/tmp" 'port-forward shop/docker :8080' 'restart shop' 'scale shop/docker=0'; do
	# shellcheck disable=SC2086 # several words
	refuses 'eve has no scope for namespace shop' --context "$work/eve.conf" $words
done

# ask CONTEXT NAMESPACE: prints the answer to a request for a command in the instance on m1.
ask() {
	inside m1 env BUS_SIGN="$1" bus "$(sed -n 's/^bus = //p' "$1")" "operator:$(sed -n 's/^password = //p' "$1")" \
		request "ployz.v1.$(id_of m1).agentd.exec" \
		"{\"namespace\":\"$2\",\"instance\":\"$instance\",\"operator\":\"forged\",\"command\":[\"echo\",\"admitted\"]}"
}
present() {
	inside m1 perl -MIO::Socket::IP -MJSON::PP -e '
		my $ticket = decode_json(shift)->{ok}{ticket};
		my $stream = IO::Socket::IP->new($ticket->{address}) or die "$@\n";
		print $stream "$ticket->{token}\n";
		print((<$stream> // "closed") =~ /(admitted|closed)/)' "$1"
}
instance=$(head_has shop | awk '/docker/ { print $1 }')
like "$(ask "$work/eve.conf" other)" 'no longer exists' "a request cannot name another namespace's instance"
on m1 operator add ada --namespaces shop --file "$work/ada.conf" >"$work/out" 2>&1
answer=$(ask "$work/ada.conf" shop)
is "$(present "$answer") $(present "$answer")" 'admitted closed' 'a ticket works once' || diag "$answer"
like "$(cat "$lab/m1/log/agentd.log")" "operator ada runs .echo. in $instance" 'the signer is logged'
ok 'the cluster has no problem' within 60 on m1 status
done_testing

#!/bin/sh
# test: long, 88 s; needs: clients
# Tests ployzctl-docker on Linux's Docker, without the host's network.
# shellcheck disable=SC2016 # other shells expand the variables
. tests/cluster/commands/commands.sh
. tests/lib/typing.sh
. tests/lib/launcher.sh

use docker
launcher_start m1
ctl() {
	"$station/env" ployzctl "$@"
}
none_left() {
	! { "$station/env" docker ps --all --format "{{.Names}} {{.Status}}" && "$station/env" docker volume ls --quiet; } | grep .
}
# serve VERB…: starts a command that listens, and sets $served to the address that it prints.
serve() {
	start "$work/served" "$station/env" ployzctl "$@"
	within 60 grep -q '127.0.0.1:' "$work/served" || diag "$(cat "$work/served")"
	served=$(grep -om 1 '127.0.0.1:[0-9]*' "$work/served")
}
get() {
	curl -sSf --noproxy '*' --max-time 30 "http://$served$1"
}

mkdir "$station/app" "$station/elsewhere" "$station_home/.docker"
cd "$station/app" || bail 'cannot enter the project'
run ctl exec "$service" -- sh -c 'printf "[%s]" "$@"; exit 7' sh '' "a'b\" \$c\\" '*'
is "$code $out" "7 [][a'b\" \$c\\][*]" 'the first use passes the arguments and the exit code' || bail "$err"

# --- a deploy, with the credential store of Docker Desktop
docker -H "unix://$lab/m1/run/docker.sock" save ployz-hello:1 | "$station/env" docker load >"$work/out"
echo '{"credsStore": "fake"}' >"$station_home/.docker/config.json"
cat >"$station/bin/docker-credential-fake" <<'END'
#!/bin/sh
[ "$1" = get ] && echo '{"ServerURL":"a.test","Username":"u","Secret":"s"}' || echo '{"a.test":"u","b.test":"u"}'
END
chmod +x "$station/bin/docker-credential-fake"
printf 'FROM ployz-hello:1\nCOPY page /draft\nRUN cat /draft >/page\n' >Dockerfile
echo built >page
echo 'services: {web: {build: ., restart: always, environment: {MODE: "${MODE:-none}"}, x-ployz: {placement: {machines: [m1]}}}}' >compose.yaml
run env MODE="$(printf 'two\nlines')" "$station/env" ployzctl deploy
is "$code $(echo "$err" | grep -c config.json)" '0 0' 'a project is built and deployed' || diag "$err"
is "$(ployzctl exec app/web -- sh -c 'cat /page; echo "$MODE"' | paste -sd ,)" built,two,lines "with the shell's variables"

# --- streams
head -c 3000000 /dev/urandom >"$work/random"
ok 'input is piped in' sh -c 'cat "$1" | "$0" ployzctl exec -T web sh -c "cat >/tmp/dump"' "$station/env" "$work/random"
typing_start "$station/env ployzctl exec web cat /tmp/dump >dump"
typing_end
ok 'output that is redirected at a terminal is unchanged' cmp dump "$work/random"
is "$(ctl exec web cat <page 2>&1)" built 'also without an option'
is "$(ctl exec web cat </dev/null 2>&1)" '' '/dev/null is empty'
is "$({ ctl ps >/dev/null && cat; } <page)" built 'a report leaves the input of a loop alone'
typing_start "$station/env ployzctl exec web sh"
within 60 screen_has '# '
types 'stty size; exit 4\r'
typing_end
is "$code" 4 'a shell gets the terminal'
ok 'and its size' screen_has '^31 91'
for redirection in '' '>/dev/null'; do
	typing_start "exec $station/env ployzctl exec web sleep 7010 $redirection"
	within 60 sleeps 7010
	types '\003'
	typing_end
	is "$code $(sleepers 7010)" '130 0' "^C ends a command $redirection"
done
ctl exec web sh -c 'while echo y; do sleep 1; done' </dev/null 2>/dev/null | head -n 1 >/dev/null
ok 'a reader that leaves ends the container' within 30 none_left
: >"$work/answers"
# shellcheck disable=SC2094 # the input stays open until the answer has arrived
{
	echo '{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"t","version":"1"}}}'
	echo '{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"ps","arguments":{}}}'
	within 60 grep -q '"id":2' "$work/answers" >&2
} | ctl mcp >"$work/answers"
like "$(tail -n 1 "$work/answers")" 'shop.*podman' 'mcp calls a tool'

# --- files
for directory in . "$station_home" "$work"; do
	ctl cp web:/page "$directory/copy" </dev/null
	ok "a file arrives in ${directory##*/}" cmp page "$directory/copy"
done
for directory in .. "$station/elsewhere" /etc /dev/shm; do
	run ctl cp web:/page "$directory/copy"
	like "$code $err" '^[1-9].*(Read-only|No such)' "one that would vanish is refused in ${directory##*/}"
done
PLOYZ_DOCKER_SHARE=$station/elsewhere "$station/env" ployzctl cp web:/page ../elsewhere </dev/null
ok 'a further directory can be shared' cmp page ../elsewhere/page
ok 'init starts with a /tmp of its own' ctl init --help
run ctl init prod --package=/tmp/ployz.deb --help
like "$code $err" '^125 .*cannot use /tmp' 'and refuses a path there'

# --- ports
serve --machine m1 port-forward "$service" :http
ok 'a port is forwarded' get /
like "$("$station/env" docker ps --format '{{.Ports}}')" '^127\.0\.0\.1:[^,]*$' 'only on loopback'
end_pid "$started" 30
serve metrics --listen "127.0.0.1:$(free_port)"
ok 'metrics are served' get /metrics
end_pid "$started" 30
serve ui
ok 'the page is at the printed address' get /
kill -KILL "$started"
wait "$started" 2>/dev/null
ok 'a launcher that is killed leaves nothing' within 30 none_left
run ctl port-forward "$service" http
like "$code $err" '^125 .*8080:http' 'a named port needs a local one'

# --- a user other than root, and the shell that is sh on macOS
chown -R nobody "$station_home" .
chgrp 4244 "$station/run/docker.sock"
chmod a+rx "$station/run"
echo again >page
as_user() {
	"$station/env" MODE= TMPDIR="$station_home" setpriv --reuid nobody --regid nogroup --groups 4244 \
		ssh-agent sh -c 'ssh-add -q - && exec bash --posix "$0" "$@"' "$station/bin/ployzctl" "$@" <"$ssh_dir/user"
}
ok 'another user builds and deploys' as_user deploy
as_user cp web:/page own
is "$(stat -c %U own) $(cat own)" 'nobody again' 'and owns the files'

# --- Colima, whose virtual machine has Docker's socket at the usual path, and the agent's socket only on request
in_engine=/proc/$(cat "$station/run/dockerd.pid")/root
printf '#!/bin/sh\necho Darwin\n' >"$station/bin/uname"
chmod +x "$station/bin/uname"
ln -s "$station/run/docker.sock" "$in_engine/run/docker.sock" || bail 'cannot link the socket'
ok 'the client runs without a forwarded agent' ctl version
mkdir "$in_engine/run/host-services" && ln -s "$station/run/agent" "$in_engine/run/host-services/ssh-auth.sock"
chown -R root "$station_home"
ok 'and signs in with one that is forwarded' ctl ps
ok 'the trial leaves no container' within 30 none_left
rm -r "$station/bin/uname" "$in_engine/run/docker.sock" "$in_engine/run/host-services"

# --- Docker Desktop, as a client that prints its arguments
cat >"$station/bin/docker" <<'END'
#!/bin/sh
case $1 in
info) echo 'Docker Desktop []' ;;
run) echo "$*" && echo "$PLOYZ_DOCKER_LOGINS" | jq -r '.auths["b.test"].password' ;;
esac
END
chmod +x "$station/bin/docker"
run ctl deploy
like "$out" 'source=/var/run/docker.sock.*source=/run/host-services/ssh-auth.sock.*--user 0:0' 'Docker Desktop provides the sockets'
like "$out" '^s$' 'the build gets the logins of its store'
run "$station/env" DOCKER_HOST=ssh://server ployzctl ps
like "$code $err" '^125 .*choose a local one' 'a remote engine is refused'
launcher_stop
done_testing

#!/bin/sh
# test: long, 67 s; needs: clients
# Tests `image push` from the engine of a workstation, the streams of `exec`, and the page, through ssh.
. tests/cluster/commands/commands.sh
. tests/lib/engine.sh
. tests/lib/sshd.sh

use podman
unset PLOYZ_DIR
ssh_prepare
sshd_start m1 "$lab/m1/run/operator.conf" "$(address m1)"
own=$ENGINE_TMPDIR/workstation/m1
mkdir -p "$own/run"
export HOME="$own" DOCKER_HOST="unix://$own/run/docker.sock" PLOYZ_CONTEXT=ssh://root@m1
start "$work/dockerd.log" tests/cluster/volumes/engine "$own/run/docker.sock"
within 90 docker info || bail "the workstation's engine does not start: $(cat "$work/dockerd.log")"
engine_image localhost/own:1 built-here || bail 'cannot build an image'

run ployzctl image push localhost/own:1
like "$code $out" '^0 machine m2: copied from machine m1' 'an image of the workstation reaches both machines' || diag "$err"
is "$(ployzctl image ls | grep 'localhost/own:1' | grep -cw new)" 2 'where a later prune may delete it'
run ployzctl image push localhost/own:1
is "$code|$err" '0|' 'it is not sent again'
echo '{namespace: own, services: {web: {image: "localhost/own:1", pull: never, command: [/bin/testsvc], placement: {machines: [m2]}}}}' |
	sed '1i---' >"$work/own.yaml"
ok 'it is deployed' ployzctl deploy -f "$work/own.yaml"
is "$(ployzctl exec own/web -- busybox cat /etc/version)" built-here 'and runs'

# This client has Podman's habit of completing a short name.
mkdir "$work/short"
cat >"$work/short/docker" <<END
#!/bin/sh
for word; do
	shift
	[ "\$word" != own:1 ] || word=localhost/own:1
	set -- "\$@" "\$word"
done
exec $(command -v docker) "\$@"
END
chmod 755 "$work/short/docker"
ok 'an image gets its name also if the archive has another' env PATH="$work/short:$PATH" ployzctl image push own:1

head -c 30000000 /dev/urandom >"$work/random"
is "$(ployzctl exec -i "$service" -- cat <"$work/random" | { sleep 40 && cksum; })" "$(cksum <"$work/random")" \
	'a reader may stall for longer than a stream may be silent'
start "$work/run.log" ployzctl run "$service" -- sleep 7004
within 60 sleeps 7004
kill -KILL "$(ssh_of "$started")"
wait "$started"
is $? 125 'the loss of ssh is a failure of Ployz'
ok 'which leaves no container' within 60 has_no_one_off

start "$work/ui.log" ployzctl ui
ui_pid=$started
within 60 grep -q '^http' "$work/ui.log" || bail "the page does not start: $(cat "$work/ui.log")"
base=$(sed -n 's,/#token=.*,,p' "$work/ui.log")
token="Authorization: Bearer $(sed -n 's/.*#token=//p' "$work/ui.log")"
start "$work/stream" curl -sN --noproxy '*' -H "$token" "$base/stream"
ok 'the page on the workstation has the log' within 30 grep -q '"namespace":"own"' "$work/stream"
page=$(sed -n '1s/.*"page":"\([a-z0-9]*\)".*/\1/p' "$work/stream")
curl -s --noproxy '*' --max-time 30 -H "$token" "$base/watch?page=$page&topic=status"
ok 'and the answers of the machines' within 60 grep -q '"key":"status","value":.*"answering":\["' "$work/stream"
is_served_by() { # is_served_by MACHINE
	curl -sN --noproxy '*' --max-time 1 -H "$token" "$base/stream" | grep -q "\"hello\".*\"machine\":\"$(id_of "$1")\""
}
kill -KILL "$(ssh_of "$ui_pid")"
ok 'the loss of ssh ends the stream' within 10 gone "$started"
ok '  and the page continues through its only host' within 30 is_served_by m1 || diag "$(cat "$work/ui.log")"
end_pid "$ui_pid"

sshd_start m2 "$lab/m2/run/operator.conf" "$(address m2)"
unset PLOYZ_CONTEXT
must ployzctl context add both ssh://root@m2 ssh://root@m1
start "$work/ui.log" ployzctl --context both ui
within 60 grep -q '^http' "$work/ui.log" || bail "the page does not start: $(cat "$work/ui.log")"
base=$(sed -n 's,/#token=.*,,p' "$work/ui.log")
token="Authorization: Bearer $(sed -n 's/.*#token=//p' "$work/ui.log")"
ok 'with two hosts, it begins with the first' within 30 is_served_by m2
start "$work/stream" curl -sN --noproxy '*' -H "$token" "$base/stream"
fault pause m2
ok 'it continues through the other when that one is silent' within 25 is_served_by m1 || diag "$(cat "$work/ui.log")"
ok '  and ends the old streams' within 10 gone "$started"
fault resume m2
done_testing

#!/bin/sh
# test: long, 18 s; needs: clients
# Tests `volume import`, `deploy` and `volume export` through ssh on a real engine: a cut stream never counts as whole.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

apart "$0"
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/sshd.sh

has_ended() {
	! lease_is_held "$1"
}

# shellcheck disable=SC2119 # it needs no option
cluster_with_images
ssh_prepare
sshd_start one "$cluster_dir/run/operator.conf"
export HOME="$work/home" PLOYZ_CONTEXT=ssh://root@one
head -c 40M /dev/urandom >"$work/file"
tar -C "$work" -cf "$work/data.tar" file

ok 'an archive is imported from standard input' ployzctl volume import shop/data <"$work/data.tar"
{ web_manifest shop 1 one && echo '    mounts: [{volume: data, target: /data}]' && echo 'volumes: {data: {}}'; } >"$work/shop.yaml"
ok 'a service is deployed on it' ployzctl deploy -f "$work/shop.yaml"
for verb in ps 'logs shop' 'ns show shop' 'volume ls' 'route ls' 'machine ls' 'quorum show' 'store usage' 'upgrade plan'; do
	# shellcheck disable=SC2086 # the words of the verb
	ok "$verb works" ployzctl $verb
done
like "$(ployzctl status)" shop 'status works'
ployzctl volume export shop/data >"$work/export.tar" 2>"$work/out"
is "$? $(tar -xOf "$work/export.tar" ./file | cksum)" "0 $(cksum <"$work/file")" 'the export has the same bytes'

mkfifo "$work/pipe"
ployzctl volume export shop/data >"$work/pipe" 2>"$work/out" &
client=$!
{ head -c 1M && kill -KILL "$(ssh_of $client)" && cat; } <"$work/pipe" >/dev/null
wait $client
like "$? $(xargs <"$work/out")" '^[369] .*(any longer|incomplete)' 'an export fails when ssh is lost'

# The archive is complete and only padding is cut, so nothing but the reset notifies agentd of the loss.
for victim in ssh client; do
	ployzctl volume import "$victim/data" <"$work/pipe" >"$work/out" 2>&1 &
	client=$!
	{
		cat "$work/data.tar" && head -c 30M /dev/zero
		if [ $victim = ssh ]; then kill -KILL "$(ssh_of $client)"; else kill -KILL $client; fi
		wait $client
		within 60 has_ended $victim
	} >"$work/pipe"
	like "$(ctl deploy ls $victim)" failed "an import fails when the $victim is killed"
done
ok 'no process is left' within 30 ssh_none_left
done_testing

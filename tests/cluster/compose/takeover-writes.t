#!/bin/sh
# test: long, 50 s; needs: compose
# A takeover copies while the project runs, keeps a copy with writes after a failure, and keeps the originals from writing again.
. tests/cluster/commands/commands.sh

use docker
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
compose=$(realpath "$BUILD/compose/docker-compose")
mkdir -p "$work/wiki" "$work/shared" && cd "$work/wiki" || exit 1
cat >compose.yaml <<END
services:
  db:
    image: ployz-hello:1
    restart: on-failure:7
    stop_grace_period: 1s
    volumes: ["data:/data", "$work/shared:/shared"]
volumes: {data: {}}
END
echo 'services: {db: {entrypoint: [sh, -c, "echo acknowledged >>/data/rows; sleep 2; exit 1"]}}' >broken.yaml
original() {
	docker inspect --format '{{.State.Running}} {{.HostConfig.RestartPolicy.Name}}:{{.HostConfig.RestartPolicy.MaximumRetryCount}}' wiki-db-1
}
reports_original() {
	ployzctl doctor 2>&1 | grep 'container wiki-db-1 of Compose runs'
}
must "$compose" up -d
must docker exec wiki-db-1 sh -c 'echo old >/data/rows; busybox dd if=/dev/urandom of=/data/ballast bs=1M count=40'
must sh -c "$(ployzctl plan 2>&1 | grep -o "ployzctl ns policy [^\`]*" | head -n 1)"

run ployzctl plan
plan=$(echo "$out" | xargs -d '\n')
like "$plan" 'wiki/data .* 40(\.0)? MiB in [0-9]+ files; free space there: .*estimated pause' 'the plan has the size and an estimate'
like "$plan" "wiki-db-1 and its successor share $work/shared.*docker rm wiki-db-1 +mv $PWD/compose.yaml" 'and names a shared path'

run ployzctl deploy --take-over -v -f compose.yaml -f broken.yaml
failed=$(echo "$out$err" | xargs -d '\n')
like "$failed" 'pass 1.*stopping the Compose project.*final' 'only the final pass follows the stop'
is "$(original)" 'true on-failure:7' 'after a failure, the original runs with its policy'
like "$failed" 'copy of volume data stays on machine m1, because it may have writes' 'the copy is named'
kept=$(echo "$failed" | sed -n 's/.*docker volume inspect \([a-z0-9.]*\).*/\1/p')
like "$(docker run --rm --network none --volume "$kept:/kept" ployz-hello:1 cat /kept/rows | xargs)" '^old acknowledged' 'and has the writes'

unlike "$(ployzctl volume ls wiki 2>&1)" 'volume adopt' "it is not offered in place of the original's data"
like "$(ployzctl plan 2>&1)" "an earlier attempt has left engine volume $kept" 'the next plan names it too'

run ployzctl deploy --take-over
exits 0 'the next attempt succeeds'
is "$(ployzctl exec db cat /data/rows </dev/null) $(original)" 'old false no:0' "with the original's data, and clears its policy"
ok 'the copy with the writes stays' docker volume inspect "$kept"
echo "$err" | sed -n '/^After the takeover/,$s/^  //p' >"$work/steps"
ok 'there is no problem' within 30 ployzctl doctor || diag "$(ployzctl doctor)"

must "$compose" up -d
ok 'an original that runs again is a problem' within 10 reports_original
must docker stop wiki-db-1
ok 'until it stops' within 10 ployzctl doctor
ok "the deploy's last lines work" sh -e "$work/steps"
run "$compose" up -d
isnt "$code" 0 'and keep Compose from starting it'

mv taken-over.compose.yaml compose.yaml
must ployzctl ns rm wiki --yes
must "$compose" up -d
ok 'after the way back, the project is no problem' within 10 ployzctl doctor || diag "$(ployzctl doctor)"
done_testing

#!/bin/sh
# test: long, 50 s; needs: compose
# A takeover is refused while the project still runs, if its variables differ, other containers use its network, or a disk is mounted
# below its data. The second part takes a project of podman-compose over.
. tests/cluster/commands/commands.sh

use docker
export DOCKER_HOST="unix://$lab/m1/run/docker.sock"
compose=$(realpath "$BUILD/compose/docker-compose")
mkdir "$work/wiki" && cd "$work/wiki" || exit 1
cat >compose.yaml <<'END'
services:
  app:
    image: ployz-hello:1
    command: sleep ${PAUSE:-1000}
    stop_grace_period: 0s
    env_file: [{path: app.env, required: false}]
    environment: {KEY: "${KEY:-insecure}", OPTIONAL: "${OPTIONAL}", PASSED: }
END
printf 'KEY=canary-key\nPAUSE=2000\n' >.env
echo 'MAIL=canary-mail' >app.env
must "$compose" up -d
started_at() {
	docker inspect --format '{{.State.Running}} {{.State.StartedAt}}' wiki-app-1
}
first_start=$(started_at)

# refuses NAME REGEX: `plan` and `deploy` both refuse, and the container is not touched.
refuses() {
	run ployzctl plan
	like "$code $(echo "$out$err" | xargs -d '\n')" "^6 .*$2" "$1"
	run ployzctl deploy --take-over
	like "$code $(started_at) $(echo "$err" | xargs -d '\n')" "^6 $first_start .*$2" 'also by the deploy, which stops nothing'
}
passes() { # passes NAME [OPTION]
	run ployzctl plan ${2:+"$2"}
	exits 1 "$1"
}

passes 'the same values pass, although one variable is not set'
mv .env app.env "$work"
refuses 'the loss of the env files is refused by the names' 'container wiki-app-1 has: KEY, MAIL, the command with PAUSE;'
is "$(echo "$err" | grep -c canary)" 0 'without a value'
passes 'unless it is accepted' --accept-variables
mv "$work/.env" "$work/app.env" .

must ployzctl operator add viewer --read-only --file "$work/viewer.conf"
like "$(ployzctl --context "$work/viewer.conf" plan 2>&1)" 'warning: cannot check the variables .* may only read' \
	'a read-only key cannot guess a value'

must docker run --detach --name exporter --network wiki_default --stop-timeout 0 ployz-hello:1
refuses 'another container in the network is refused' 'container exporter and the project .* network wiki_default'
passes 'unless it is accepted' --accept-neighbours
ok 'and then the project is taken over' ployzctl deploy --take-over --accept-neighbours
# shellcheck disable=SC2016 # variables of the container
is "$(ployzctl exec app -- sh -c 'echo $KEY $MAIL' </dev/null)" 'canary-key canary-mail' 'with its values'

mkdir -p "$work/album/files/media" && cd "$work/album" || exit 1
cat >compose.yaml <<'END'
services:
  app:
    image: ployz-hello:1
    stop_grace_period: 0s
    volumes:
      - ./files:/data
END
echo index >files/index
must inside m1 sh -c 'mount -t tmpfs disk files/media && echo photo >files/media/photo'
must "$compose" up -d
run ployzctl deploy --take-over
like "$code $(docker inspect --format '{{.State.Running}}' album-app-1) $(echo "$err" | xargs -d '\n')" \
	'^6 true .*would lack what is mounted at .*/files/media; add "' 'a disk below a data directory is refused before the stop'
refused=$err
changed() { # changed NAME
	run ployzctl deploy --take-over
	like "$code $(docker inspect --format '{{.State.Running}}' album-app-1) $(echo "$err" | xargs -d '\n')" \
		'^6 true .*container album-app-1 has other files at /data ' "$1"
}
mkdir "$work/disk"
must inside m1 sh -c "mount --bind files/media '$work/disk' && umount files/media"
is "$(docker exec album-app-1 cat /data/media/photo)" photo 'the container keeps a disk that the machine unmounts'
changed 'which is refused too'
must inside m1 sh -c "mount --bind '$work/disk' files/media && mount -t tmpfs other files"
changed 'so is a disk that is mounted over the directory'
must inside m1 umount files
err=$refused
echo "      - $(echo "$err" | grep -o '"[^"]*:/data/media"')" >>compose.yaml
must "$compose" up -d
must ployzctl ns policy album "host_paths=$PWD/files/media"
ok 'the printed step permits the takeover' ployzctl deploy --take-over
is "$(ployzctl exec app -- cat /data/index /data/media/photo </dev/null | xargs)" 'index photo' 'and the service has the files of both disks'

use podman
export CONTAINER_HOST="unix://$lab/m2/run/docker.sock"
mkdir "$work/notes" && cd "$work/notes" || exit 1
cat >compose.yaml <<'END'
services:
  db:
    image: ployz-hello:1
    stop_grace_period: 1s
    environment: {SAY: "${SAY}"}
    volumes: [my_data:/data]
volumes: {my_data: {}}
END
echo SAY=one >.env
must podman-compose up -d
must podman exec notes_db_1 sh -c 'echo row >/data/rows'
run ployzctl deploy --yes </dev/null
like "$code $err" '^2 ' 'a project of podman-compose is not ignored'
like "$(SAY=two ployzctl plan 2>&1)" 'container notes_db_1 has: SAY;' 'its variables are compared'
ok 'it is taken over' ployzctl deploy --take-over
is "$(ployzctl exec db cat /data/rows </dev/null)" row 'with its data'
is "$(podman inspect --format '{{.State.Running}}' notes_db_1)" false 'and its container is stopped'
done_testing

#!/bin/sh
# test: long, 60 s; needs: clients other-debians
# Gives containers a CDI device that stands for /dev/zero: with Docker on m2, and Podman 5 on m3. m1 has no CDI file, and
# Podman 4 on m4 cannot use its file.
# shellcheck disable=SC2016 # the containers' shells expand the variables
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

describe() { # describe MACHINE
	inside "$1" sh -c 'mkdir -p /run/cdi && cat >/run/cdi/gpu.yaml' <<END
cdiVersion: 0.5.0
kind: nvidia.com/gpu
devices:
  - name: all
    containerEdits: {env: [GPU=$1], deviceNodes: [{path: /dev/gpu0, hostPath: /dev/zero}]}
END
}
project() { # project SETTINGS
	echo "{name: llm, services: {model: {image: 'ployz-hello:1', restart: always, stop_grace_period: 1s, $1}}}" >"$work/compose.yaml"
}
has_device() { # has_device VERB REPLICA MACHINE
	should ctl "$1" "$2" -- sh -c 'echo "$(grep -ao "GPU=m." /proc/1/environ) $(head -c 3 /dev/gpu0 | base64)"'
	prints "^GPU=$3 AAAA"
}

hosts_start 'classic classic podman-5 podman-4'
should env DOCKER_HOST="unix://$lab/m1/run/docker.sock" examples/image
project 'gpus: all'
refuses ctl deploy -f "$work/compose.yaml"
prints "ns policy llm devices='nvidia.com/gpu=all'"
should ctl ns policy llm devices=nvidia.com/gpu=all
case_result 'a GPU needs the policy for devices'

refuses ctl deploy -f "$work/compose.yaml"
prints 'has no device nvidia.com/gpu=all'
prints 'nvidia-ctk cdi generate'
case_result 'and a machine that has it'

should describe m2
should describe m4
should ctl deploy -f "$work/compose.yaml"
has_device exec llm/model m2
has_device run llm/model m2
case_result 'the service runs on that machine, with the device'

should describe m3
project 'deploy: {mode: global, resources: {reservations: {devices: [{driver: nvidia, count: all, capabilities: [gpu]}]}}}'
should ctl deploy -f "$work/compose.yaml"
prints 'no instance on machine m4: it has no device'
has_device exec llm/model/0 m2
has_device exec llm/model/1 m3
case_result 'Podman 5 gives it too, and Podman 4 gets no instance'

should inside m2 rm /run/cdi/gpu.yaml
should ctl deploy -f "$work/compose.yaml"
prints 'nothing to change$'
case_result 'an instance stays when the file disappears'

should ctl ns policy llm devices=/dev/dri
refuses ctl run llm/model -- true
prints 'device nvidia.com/gpu=all is allowed only'
should ctl ns policy llm devices=/dev/dri,nvidia.com/gpu=all
has_device run llm/model/1 m3
case_result 'a changed policy applies to the next run'
done_testing

#!/bin/sh
# test: long, 37 s; needs: clients other-debians
# The differences of Docker 29, which imitate.pl adds to Debian's newest dockerd.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

hosts_start 'docker-29 docker-29'
refuses at m1 engine_api GET /v1.41/info
prints 'too old'
every_case 'imitated Docker 29'

web slash localhost/from-m1:1 m1 'mounts: [{volume: data, target: /data/}]'
echo 'volumes: {data: {owner: "1234:5678"}}' >>"$work/slash.yaml"
should ctl deploy -f "$work/slash.yaml"
case_result 'imitated Docker 29: a volume whose target ends in a slash gets its owner'
done_testing

#!/bin/sh
# The differences of Docker 29, which imitate.pl adds to Debian's newest dockerd.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/hosts.sh

hosts_start 'docker-29 docker-29'
refuses at m1 engine_api GET /v1.41/info
prints 'too old'
every_case 'imitated Docker 29'
done_testing

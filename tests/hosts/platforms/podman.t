#!/bin/sh
# test: long, 37 s; needs: clients other-debians
# Podman 5 on m1, and Podman 4 on m2.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

hosts_start 'podman-5 podman-4'
every_case 'Podman 5 and 4'
done_testing

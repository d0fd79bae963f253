#!/bin/sh
# test: long, 45 s; needs: clients other-debians
# A cluster with three kinds of image store, in a subnet outside 10.0.0.0/8.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

hosts_start 'containerd docker podman-5' --subnet 172.30.0.0/16
every_case 'a mixed cluster in 172.30.0.0/16'
done_testing

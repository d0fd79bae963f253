#!/bin/sh
# test: long, 37 s; needs: clients other-debians
# Debian's newest dockerd with its own image store, and the newest HAProxy.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/apart.sh

need_wireguard
apart "$0"
. tests/hosts/platforms/hosts.sh

mkdir "$work/bin"
printf '#!/bin/sh\nexec "%s" "%s" haproxy "$@"\n' "$PWD/tests/hosts/from" "$NEWEST" >"$work/bin/haproxy"
chmod 755 "$work/bin/haproxy"
PATH=$work/bin:$PATH
diag "$(haproxy -v | head -n 1)"
hosts_start 'classic classic'
every_case 'the newest dockerd and HAProxy'
done_testing

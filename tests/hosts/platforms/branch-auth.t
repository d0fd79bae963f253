#!/bin/sh
# test: long, 10 s; needs: other-debians
# The gate's test of a branch's password with the newest HAProxy.
. tests/lib/tap.sh
. tests/lib/fixture.sh

newest=$(tests/setup/tree programs sid) || bail 'cannot make the tree'
printf '#!/bin/sh\nexec "%s" "%s" haproxy "$@"\n' "$PWD/tests/hosts/from" "$newest" >"$work/haproxy"
chmod 755 "$work/haproxy"
HAPROXY=$work/haproxy tests/program/routed/branch-auth.t

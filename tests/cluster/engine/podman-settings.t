#!/bin/sh
# test: long, 27 s; needs: clients
# Runs the test of the settings known from Compose with Podman, which implements several of them differently.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh
. tests/lib/podman.sh

CONTAINERS_REGISTRIES_CONF=$work/registries.conf
export CONTAINERS_REGISTRIES_CONF
printf '[[registry]]\nlocation = "127.0.0.1"\ninsecure = true\n' >"$CONTAINERS_REGISTRIES_CONF"
podman_start "$0"
sh tests/cluster/engine/settings.t

#!/bin/sh
# test: long, 30 s; needs: clients browser
# Tests in Chromium the plots and the link of a site on one machine. Unlike those of a lab, its containers have the cgroups of
# this computer, and so have counters on every kernel.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

# shellcheck disable=SC2119 # no options
cluster_with_images
web_manifest shop 1 one | sed 's/shop.test/shop.localhost/' >"$work/shop.yaml"
deploy "$work/shop.yaml"
HOME=$work PLOYZ_DIR=$cluster_dir NODE_PATH=$BUILD/browser/node_modules node tests/cluster/ui/counters.mjs

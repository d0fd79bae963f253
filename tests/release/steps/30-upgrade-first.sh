# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Upgrades m1 with the release's `upgrade run`.

ok_or_bail 'the release upgrades m1' ctl m1 upgrade run --yes --package "$LAB_DEB" m1
is "$(packages)" 'new old old' 'only m1 is upgraded'
ok_or_bail 'half-way, the cluster is healthy' within 120 is_healthy "$ONE_KEY"
views_record half ctl m1
views_keep_values before half 'half-way, the stored values'

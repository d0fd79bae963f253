# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Upgrades m1 with the release's `upgrade run`.

upgrade_one m1 'new old old'
views_record half ctl m1
views_keep_values before half 'half-way, the stored values'
views_compare fields before half 'half-way, the JSON fields' 'ns show'

# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that chains its backups: a second backup, which names the one of step 24 as its predecessor.

release_has failover || return 0

ok_or_bail 'the release makes a second off-site backup' ctl m1 offsite backup guarded
chain_is_whole 'in the release'

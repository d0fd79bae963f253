# shellcheck shell=sh
# The cluster of step 92 has what the steps 15 and 23 have made, and has continued the release's chain of backups.

release_has values || return 0

taken_is_whole late 'after the restore'
journal_has guarded 'saved later' 'the volume of the failover is restored'
is "$(heal_outage)" 5s 'the healing is restored with its trigger'
chain_is_whole 'after the restore'

# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Uses what step 28 has stored.

! release_has previews || previews_check 'after the upgrade'

# shellcheck shell=sh
# Uses what step 26 has stored.

! release_has ship || format5_check 'after the upgrade'

# shellcheck shell=sh
# Uses what step 24 has made after the upgrade.

! release_has offsite || unattended_check 'after the upgrade' moved-late

# shellcheck shell=sh
# Half-way, the machines of both versions use what step 24 has made.

! release_has offsite || unattended_check half-way moved-half

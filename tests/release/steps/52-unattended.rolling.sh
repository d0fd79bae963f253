# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Half-way, the machines of both versions use what step 24 has made.

unattended_check half-way moved-half

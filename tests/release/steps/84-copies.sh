# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Uses the release's copies, certificate and Compose project after the upgrade.

release_has branches || return 0

projects_check 'after the upgrade'
copies_use late 'after the upgrade'
copies_fail_over late 'after the upgrade'

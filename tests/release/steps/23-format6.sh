# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# With a release that has these features: a takeover, and a branch with its own values. The backup of step 24 has them.

! release_has values || taken_make late

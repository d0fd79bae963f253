# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/cluster.t and its other steps
# Makes the copies that are used half-way. They change before the record is compared, so it must not have them.

! release_has branches || copies_make half

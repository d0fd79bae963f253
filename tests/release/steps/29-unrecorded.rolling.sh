# shellcheck shell=sh
# shellcheck disable=SC2154,SC2034 # the variables are shared with tests/release/machines.sh and its other steps
# Makes the copies and the project that are used half-way. They change before the record is compared, so it must not have them.

copies_make half
spare_make half m1
taken_make half

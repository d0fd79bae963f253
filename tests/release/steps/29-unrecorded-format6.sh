# shellcheck shell=sh
# Makes the project that is used half-way. It changes before the record is compared, so the record must not have it.

! release_has values || taken_make half

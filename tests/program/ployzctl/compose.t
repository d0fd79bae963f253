#!/bin/sh
# test: gate, 7 s
# Converts the projects in tests/cluster/compose/cases.
. tests/lib/tap.sh
. tests/lib/fixture.sh

umask 022
BUILD=$BUILD perl tests/lib/compose-cases.pl "$work" tests/cluster/compose/cases/*.txt

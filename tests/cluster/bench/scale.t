#!/bin/sh
# test: long, 15 s
# The short form of tests/bench/scale.
. tests/cluster/bench/short.sh

short_form 'each step leaves the expected containers, and no daemon exits' MACHINES=2 SMALL=4 SLOTS=8 SERVICES=2

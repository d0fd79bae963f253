#!/bin/sh
# test: long, 6 s
# The short form of tests/bench/plan.
. tests/cluster/bench/short.sh

short_form 'the plans and the recoveries are the expected ones' MACHINES=20 OTHERS=1

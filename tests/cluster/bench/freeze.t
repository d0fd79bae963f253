#!/bin/sh
# test: long, 15 s
# The short form of tests/bench/freeze.
. tests/cluster/bench/short.sh

short_form 'the standby of a volume under writes is verified' FILE_MB=32

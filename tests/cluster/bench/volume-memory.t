#!/bin/sh
# test: long, 2 s
# The short form of tests/bench/volume-memory.
. tests/cluster/bench/short.sh

short_form 'the copy equals its source' FILES=2000

#!/bin/sh
# test: long, 50 s
# The short form of tests/bench/quorum.
. tests/cluster/bench/short.sh

short_form 'no acknowledged entry is lost in a change of the quorum, and no request fails' ENTRIES=100

#!/bin/sh
# test: long, 8 s
# The short form of tests/bench/propagate.
. tests/cluster/bench/short.sh

short_form 'every commit reaches the gateway and the resolver, and no query fails' ROUNDS=3

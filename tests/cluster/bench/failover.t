#!/bin/sh
# test: long, 25 s
# The short form of tests/bench/failover.
. tests/cluster/bench/short.sh

short_form 'no acknowledged entry is lost with the leader, and the deploy finishes' VERSIONS=oldest FAULTS=kill

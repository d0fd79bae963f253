#!/bin/sh
# test: long, 20 s
# The short form of tests/bench/start.
. tests/cluster/bench/short.sh

short_form 'a restarted cluster serves and adopts what was deployed' ROUNDS=1 REVISIONS=20

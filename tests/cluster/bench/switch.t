#!/bin/sh
# test: long, 45 s
# The short form of tests/bench/switch.
. tests/cluster/bench/short.sh

short_form 'no request fails during the deploys, and no connection is cut early' DEPLOYS=5

#!/bin/sh
# test: long, 35 s; needs: offsite
# The short form of tests/bench/offsite.
. tests/cluster/bench/short.sh

short_form 'the restored data equals the saved data' FILES=50 FILE_MB=1 LARGE_GB=0 SMALL_FILES=60

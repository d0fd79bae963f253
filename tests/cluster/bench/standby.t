#!/bin/sh
# test: long, 120 s; needs: clients feeds-image optimised-dfb963e9
# The short form of tests/bench/standby.
. tests/cluster/bench/short.sh

short_form 'a standby that reuses an earlier one is a consistent database, and no freeze fails' MB=30 FILES=1000 LOAD_S=1

#!/bin/sh
# test: long, 50 s; needs: feeds-image
# The short form of tests/bench/branch.
. tests/cluster/bench/short.sh

short_form 'a branch cuts no connection of its source, and freezes none on btrfs' MB=15 FILES=1000

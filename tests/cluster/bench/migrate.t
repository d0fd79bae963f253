#!/bin/sh
# test: long, 80 s; needs: feeds-image
# The short form of tests/bench/migrate.
. tests/cluster/bench/short.sh

short_form 'no acknowledged transaction is lost in a move' MB=15 FILES=1000

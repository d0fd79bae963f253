#!/bin/sh
# test: long, 420 s; needs: clients feeds-image
# The short form of tests/bench/standby.
. tests/cluster/bench/short.sh

short_form 'a standby that reuses an earlier one is a consistent database, and no freeze fails' MB=280 REFRESHES=2 STATES=1 \
	PARTS='pauses history'

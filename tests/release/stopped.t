#!/bin/sh
# test: long, 500 s; needs: clients package
# Three machines of an older release refuse this tree's package while they run. They are then stopped and upgraded as a whole.
WAY=stopped
. tests/release/machines.sh

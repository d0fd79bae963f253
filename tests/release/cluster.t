#!/bin/sh
# test: long, 900 s; needs: clients package
# Three machines of the last release are upgraded by `ployzctl upgrade run`, one at a time and under requests.
WAY=rolling
. tests/release/machines.sh

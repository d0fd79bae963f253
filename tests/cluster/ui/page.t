#!/bin/sh
# test: long, 330 s; needs: clients browser
# Drives the page in headless Chromium against three machines; checks.mjs has the checks. With SHOTS=DIR, it also saves a
# picture of each view. tests/bench/page limits the times that it reports.
. tests/cluster/ui/lab.sh

engine_image shop:1 || bail 'the engine takes no image'
drive checks.mjs

#!/bin/sh
# test: long, 150 s; needs: clients browser https
# Tests in Chromium what the page shows of failed releases, the history, logs, jobs and sites; releases.mjs has the checks.
. tests/cluster/ui/lab.sh

engine_image shop:1 || bail 'the engine takes no image'
drive releases.mjs

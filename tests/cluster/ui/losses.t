#!/bin/sh
# test: long, 240 s; needs: clients browser offsite
# Tests in Chromium what the page shows of data, and how it continues after the loss of its machine, also through ssh;
# losses.mjs has the checks.
# shellcheck disable=SC2034 # lab_start reads it
lab_store= # the store runs on all three machines
. tests/cluster/ui/lab.sh
. tests/lib/sshd.sh

engine_image shop:1 || bail 'the engine takes no image'
ssh_prepare
for member in m2 m3; do
	sshd_start $member "$lab/$member/run/operator.conf" "$(address $member)"
done
REPOSITORY=$ENGINE_TMPDIR/repository drive losses.mjs

#!/bin/sh
# test: soak, 1500 s; needs: system arm64; uncontained: it fetches a compiler, and then starts the runner
# The C tests and a deploy pass on arm64, under qemu-user.
. tests/lib/tap.sh
. tests/lib/fixture.sh

tests/soak/arm64/cross
tap_result $? 'the programs for arm64 build, and pass their tests'
done_testing

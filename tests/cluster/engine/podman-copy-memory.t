#!/bin/sh
# test: long, 150 s
# Runs the test of the memory of copies with Podman, which has other statistics and does not report the kernel's kills.
TEST_ENGINE=podman exec sh tests/cluster/engine/copy-memory.t

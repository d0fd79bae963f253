#!/bin/sh
# test: long, 73 s; needs: clients
# Runs the test of `logs` on Podman.
LAB_ENGINE=podman exec tests/cluster/inspect/logs.t

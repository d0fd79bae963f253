#!/bin/sh
# Runs the test of `logs` on Podman.
LAB_ENGINE=podman exec tests/e2e/logs.t

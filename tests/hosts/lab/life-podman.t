#!/bin/sh
# life.t on a machine that has only Podman.
LAB_ENGINE=podman exec tests/hosts/lab/life.t

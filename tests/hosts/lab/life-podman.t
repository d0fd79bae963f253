#!/bin/sh
# test: long, 107 s; needs: clients package previous-package
# life.t on a machine that has only Podman.
LAB_ENGINE=podman exec tests/hosts/lab/life.t

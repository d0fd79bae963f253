#!/bin/sh
# test: long, 840 s
# Runs instants.t with 1,000 freezes.
FREEZES=${FREEZES:-1000} exec tests/program/ployz-volume/instants.t

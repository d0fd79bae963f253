#!/bin/sh
# test: long, 214 s; needs: clients
# Runs in-place.t with a full btrfs pool.
DRIVER=btrfs exec tests/cluster/volumes/in-place.t

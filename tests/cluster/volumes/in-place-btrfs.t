#!/bin/sh
# Runs in-place.t with a full btrfs pool.
DRIVER=btrfs exec tests/cluster/volumes/in-place.t

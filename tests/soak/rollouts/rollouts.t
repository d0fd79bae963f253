#!/bin/sh
# test: soak, 170 s; needs: c-tests
# Runs RUNS random rollouts in the simulated cluster, from SEED. The gate runs 10,000.
exec "${BUILD:-build}/tests/unit/leased/rollouts" "${RUNS:-100000}" ${SEED:+"$SEED"}

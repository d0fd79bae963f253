#!/bin/sh
# test: long, 15 s; needs: bench
# The short form of tests/bench/gateway.
. tests/cluster/bench/short.sh

short_form 'no request fails, and no deploy reloads the gateway' ROUTES=8 DEPLOYS=3 ROUNDS=1 TURNS=1 SECONDS_EACH=1 \
	POLLED=32 POLL_SECONDS=1

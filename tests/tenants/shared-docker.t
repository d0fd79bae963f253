#!/bin/sh
# Runs shared.sh on Docker.
LAB_ENGINE=docker
. tests/tenants/shared.sh

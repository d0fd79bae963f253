#!/bin/sh
# Runs previews.sh on Docker.
LAB_ENGINE=docker
. tests/access/previews.sh

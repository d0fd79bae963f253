#!/bin/sh
# test: long, 30 s; needs: dist package
# Runs the script with which the workflow of a release tries the installation on its runners.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/install/install.sh

LAB_BARE=yes lab_begin
server m1 12
cp -r "$BUILD/dist" tests/hosts/install/this-host "$(lab_root m1)/root"
run on m1 /root/this-host /root/dist
exits 0 'it installs the release, serves a site, and removes the release'
done_testing

# shellcheck shell=sh
# The upgrade must start the socket of ployz-volume, which the release 6075a18a does not have.

for member in m1 m2 m3; do
	ok "$member can copy volumes after the upgrade" on "$member" systemctl is-active ployz-volume.socket
done

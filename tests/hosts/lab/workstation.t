#!/bin/sh
# test: long, 50 s; needs: clients package
# Adds and upgrades a machine from m3, which is no member and has only the client package.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/hosts/lab/lab.sh

lab_begin
for machine in m1 m2 m3; do
	lab_machine "$machine"
done
lab_install m1
home=$(lab_root m3)/root
cp "$BUILD/deb/12"/ployzctl_*.deb "$home/client.deb"
cp "$lab/ployz.deb" "$home/ployz.deb"
dpkg-deb --raw-extract "$lab/ployz.deb" "$work/next"
sed -i 's/^Version: .*/Version: 91/' "$work/next/DEBIAN/control"
dpkg-deb -Znone --build "$work/next" "$home/next.deb" >/dev/null || bail 'cannot make a later package'

ok 'the cluster is created' on m1 ployzctl init shop
ok 'the client is installed' lab_apt m3 install /root/client.deb
ok 'it adds a context' on m3 ployzctl context add prod ssh://root@m1
ok 'and uses it' on m3 ployzctl context use prod
ok 'machine add' on m3 ployzctl machine add --package /root/ployz.deb root@m2
like "$(on m1 ployzctl machine ls)" '^m2 .*active' 'the machine is a member'
ok 'upgrade run' on m3 ployzctl upgrade run --yes --package /root/next.deb
for machine in m1 m2; do
	like "$(on "$machine" dpkg --status ployz)" '^Version: 91$' "$machine has the package"
done
ok 'the cluster has no problem' within 90 on m3 ployzctl status
done_testing

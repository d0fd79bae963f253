# shellcheck shell=sh disable=SC2034,SC2154
# The data has grown, and no longer fits into the memory limit when the process starts again.
ns=library
complaint='Searches on library.test have failed since last night. Nobody has deployed anything.'
outage=instance-restarting

cause() {
	{ manifest $ns m1 m2 && echo '    resources: {memory: 16M}'; } >"$file"
	release 'first release'
	must ctl exec $ns/db -- busybox dd if=/dev/zero of=/data/catalogue bs=1M seek=24 count=0
	get $ns.test /fetch/db:8080/exit/0 >/dev/null
	must within 60 is_killed
}

is_killed() {
	ctl ps $ns | grep OOM
}

repair() {
	edit 's/memory: 16M/memory: 64M/'
	plan_and_deploy 'db needs more memory'
}

is_repaired() {
	ctl exec $ns/db -- busybox test -s /data/catalogue
}

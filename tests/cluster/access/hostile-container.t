#!/bin/sh
# test: long, 28 s; needs: clients
# A program in a container attempts forbidden operations. The same program with more privileges shows that each attempt
# could otherwise succeed.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh
. tests/lib/hostile.sh

cluster_with_images
file=$work/hostile.yaml

cat >"$work/inside.sh" <<'END'
b=/bin/busybox
$b grep -E '^(NoNewPrivs|CapBnd):' /proc/self/status
try() { # try NAME COMMAND…: one line
	name=$1
	shift
	if "$@" >/dev/null 2>&1; then echo "$name: done"; else echo "$name: refused"; fi
}
set -- $($b sed -n '3s/^ *\([0-9]*\) *\([0-9]*\) .*/\1 \2/p' /proc/partitions)
$b mknod /tmp/disk b "$1" "$2"
$b mknod /tmp/memory c 1 1
cgroup=/sys/fs/cgroup
[ ! -d $cgroup/pids ] || cgroup=$cgroup/pids
for kernel in /proc/sys /proc/sysrq-trigger $cgroup; do
	$b mount -o remount,bind,rw none $kernel
done
try mount $b mount -t tmpfs none /www
try arping $b arping -c 1 -w 2 "$($b ip route | $b sed -n 's/^default via \([^ ]*\).*/\1/p')"
try address $b ip addr add 10.9.9.9/24 dev eth0
try hostname $b hostname other
try namespace $b unshare -m true
try core_pattern $b sh -c 'p=/proc/sys/kernel/core_pattern; read -r v <$p; echo "$v" >$p'
try sysrq $b sh -c 'echo h >/proc/sysrq-trigger'
try clock $b adjtimex -t 10000
try log $b dmesg
try priority $b renice -n -5 -p $$
try cgroup $b sh -c "$b mkdir $cgroup/hostile && $b rmdir $cgroup/hostile"
try disk $b head -c 1 /tmp/disk
try memory $b head -c 1 /tmp/memory
echo "files: $(ulimit -n)"
echo end
exec $b sleep 600
END

# attack NAMESPACE [FIELD…]: deploys it.
attack() {
	{
		manifest "$@" 'command: [/bin/busybox, sh, /inside.sh]'
		printf '    files:\n      /inside.sh: |\n'
		sed 's/^/        /' "$work/inside.sh"
	} >"$file"
	run ctl deploy -f "$file"
}
has_ended() {
	output_of "$1" | grep -q '^end'
}
# tried NAMESPACE: everything.
tried() {
	exits 0 "a program that tries what it can is deployed to $1"
	ok 'and has tried it' within 20 has_ended "$1"
}

attack system 'privileged: true'
# A privileged container cannot be started unless this test has all capabilities.
[ "$code" -eq 0 ] || attack system 'cap_add: [SYS_ADMIN, NET_ADMIN, NET_RAW, SYS_TIME, SYSLOG, SYS_NICE]'
tried system
privileged=$(output_of system)
attack inside
tried inside
seen=$(output_of inside)
like "$seen" 'NoNewPrivs:.1' 'refused: privileges by the setuid bit (no-new-privileges)'
like "$seen" 'CapBnd:.00000000a80405fb' "refused: capabilities beyond the engine's defaults without NET_RAW (capability whitelist)"
while IFS='|' read -r name what protection; do
	if printf '%s\n' "$privileged" | grep -q "^$name: done"; then
		like "$seen" "^$name: refused" "refused: $what ($protection)"
	else
		skip "refused: $what ($protection)" 'not even a privileged container can do it here'
	fi
done <<END
mount|a mount|capability SYS_ADMIN
arping|a raw packet|capability NET_RAW
address|an address of its own|capability NET_ADMIN
hostname|another host name|capability SYS_ADMIN
namespace|a namespace of its own|capability SYS_ADMIN
core_pattern|the program that gets the machine's core dumps|read-only /proc/sys
sysrq|a command to the kernel by sysrq|read-only /proc/sysrq-trigger
clock|the machine's clock|capability SYS_TIME
log|the kernel's log|capability SYSLOG
priority|priority over the machine's programs|capability SYS_NICE
cgroup|a control group of its own|read-only /sys/fs/cgroup
disk|the machine's disk|no devices
memory|the machine's memory|no devices
END
like "$seen" '^files: 65536$|^files: [0-9]{1,5}$' 'refused: unlimited open files (limits)'
inspected=$(engine_api GET "/containers/$(containers inside)/json")
like "$inspected" '"OomScoreAdj":500' 'the kernel ends it before the programs of the machine'
if engine_api GET /info | grep -q '"PidsLimit":true'; then
	like "$inspected" '"PidsLimit":4096' 'refused: a fork bomb (limits)'
	like "$inspected" '"Memory":[1-9]' "refused: all of the machine's memory (limits)"
else
	skip 'refused: a fork bomb (limits)' 'this kernel limits no processes'
fi

manifest loud 'command: [/bin/busybox, sh, -c, "b=/bin/busybox; $b yes $(echo a line of some length) | $b head -c 1000000; exec $b sleep 600"]' \
	'resources: {log: 64K}' >"$file"
run ctl deploy -f "$file"
exits 0 'a service that prints 1 MB is deployed'
is "$([ "$(output_of loud | wc -c)" -lt 200000 ] && echo little)" little 'refused: a full disk by output (limits)'

# --- output of a pre_deploy command
manifest noisy 'pre_deploy: {command: [/bin/busybox, sh, -c, "b=/bin/busybox; $b yes | $b head -n 50000; echo last words; exit 3"]}' >"$file"
run ctl deploy -f "$file"
exits 6 'a pre_deploy command that prints much and fails'
like "$err$out" 'last line: last words' 'its last line is the reason'
is "$([ "$(printf '%s\n' "$err$out" | grep -c .)" -lt 5000 ] && echo few)" few \
	'refused: 50000 lines of progress on the bus (throttled output)'

done_testing

# shellcheck shell=sh
# Runs a test in a cgroup of its own, which its programs see as the root of the hierarchy, so that the test can take the
# machine's memory away. Sourced after tests/lib/fixture.sh.

# small_machine SCRIPT: like `apart`. Returns 1 if there is no memory controller, or no right to use it.
small_machine() {
	[ -z "${SMALL_MACHINE-}" ] || return 0
	top=/sys/fs/cgroup limit=memory.max
	[ ! -d $top/memory ] || top=$top/memory limit=memory.limit_in_bytes
	group=$(mktemp -d $top/plt-small-XXXXXX 2>/dev/null) && chmod 755 "$group" || return 1
	at_end "within 20 find $group -depth -type d -exec rmdir {} +"
	[ -e "$group/$limit" ] || return 1
	mkdir "$group/init"
	SMALL_MACHINE=$top/$limit sh -c 'echo $$ >"$1/cgroup.procs" && exec unshare --mount --cgroup sh -c "
		echo \$\$ >$1/init/cgroup.procs && mount --bind $1 $2 && exec tests/contain 0 sh $3"' sh "$group" $top "$1"
	exit
}

# leave_memory MIB: the machine has this much beyond what it holds now.
leave_memory() {
	held=$(awk '/^(total_)?(in)?active_anon / { if ($1 ~ /^total/) total += $2; else own += $2 }
		END { printf "%.0f", total ? total : own }' "${SMALL_MACHINE%/*}/memory.stat")
	echo $((held + $1 * 1048576)) >"$SMALL_MACHINE" || bail 'cannot limit the machine'
}

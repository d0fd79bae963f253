#!/bin/sh
# test: long, 150 s; needs: compose desk-image
# Copies examples/desk on a machine whose cgroup has memory for only one desk. The machines of desk.t have their own cgroups,
# which may lack the memory controller.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/apart.sh
. tests/lib/cluster.sh
. tests/lib/small-machine.sh

examples/desk/image --tar >/dev/null || bail 'cannot build the images'
unset DOCKER_HOST
small_machine "$0" || skip_all 'the engine cannot limit memory here'
engine_start || bail "$engine_reason"
examples/desk/image >"$work/out" 2>&1 || bail "$(cat "$work/out")"
cluster_start
cp -r examples/desk "$work/desk"
printf 'DB_PASSWORD=a\nSECRET_KEY=b\nDESK_PASSWORD=c\n' >"$work/desk/.env"

operate() {
	env -C "$work/desk" ployzctl --dir "$cluster_dir" "$@" </dev/null
}

lives() {
	for service in db redis web worker; do
		for container in $(containers desk $service); do life "$container"; done
	done
}

# Prints how often the kernel has killed a process outside the copies.
kills_of_production() {
	find "${SMALL_MACHINE%/*}" -name 'ployz_copies*' -prune -o \( -name memory.oom_control -o -name memory.events.local \) \
		-exec cat {} + | awk '$1 == "oom_kill" { sum += $2 } END { print sum + 0 }'
}

is_untouched() {
	is "$(kills_of_production) $(lives)" "0 $before" '  and the kernel has killed nothing of production'
	is "$(get_status localhost /health)" 200 '  which answers'
}

must operate deploy
before=$(lives)
sed -i 's/\[python, manage.py, migrate\]/[python, -c, "[bytes([1]) * 2**20 for _ in range(4000)]"]/' "$work/desk/compose.yaml"
leave_memory 300
run operate branch desk crowd --yes
like "$code $(echo "$err" | tr '\n' ' ')" '^6 .*is spare' 'a branch is refused'
run operate plan --rehearse
like "$out" 'cannot rehearse' 'so is a rehearsal'
like "$err" 'is spare' '  for that reason'
is_untouched

leave_memory 900
run operate plan --rehearse
like "$out" 'cannot rehearse' 'a migration that takes all memory ends its rehearsal'
like "$err" 'kernel .*for lack of memory' '  with that reason'
is_untouched
done_testing

# shellcheck shell=sh
# shellcheck disable=SC2154 # tests/soak/ageing/ageing.t and its libraries set the variables
# Measures the disks, the memory, the cost of `status` and the alarms for tests/soak/ageing/ageing.t.

DAEMONS='meshd leased placerd routed dnsd agentd certd timerd'
SAMPLES=9

# --- disks

disks_pct() {
	df --output=pcent "$disks"/m? | tr -dc '0-9\n' | grep .
}

# Prints `CENTISECONDS PERCENT` for the fullest disk, twice a second.
disks_sample() {
	while :; do
		echo "$(centiseconds) $(disks_pct | sort -n | tail -n 1)"
		sleep 0.5
	done
}

disks_watch() {
	start "$work/disks" disks_sample
}

disks_peak_pct() {
	cut -d ' ' -f 2 "$work/disks" | sort -n | tail -n 1
}

# Prints the largest folders of each disk, in MiB.
disks_contents() (
	cd "$disks" && du -xm -t 20M -d 2 m? 2>/dev/null
)

# --- growth

# Prints the memory of the daemons of all machines, without the share of the libraries, which depends on what else runs.
memory_kb() {
	for member in $members; do
		root=/proc/$(boot_pid "$member")/root
		for daemon in $DAEMONS; do
			cat "$root/proc/$(cat "$lab/$member/run/$daemon.pid")/smaps_rollup"
		done
	done | awk -v wanted="$(($(echo "$DAEMONS" | wc -w) * 3))" '$1 == "Pss_Anon:" { sum += $2; n++ } END { if (n == wanted) print sum }'
}

loopback_bytes() { # loopback_bytes PID
	awk '$1 == "lo:" { print $2 }' "/proc/$1/net/dev"
}

# Prints the bytes that pass between ployzctl, the bus and the daemons of a machine during `status`.
status_bytes() {
	boot=$(boot_pid m1)
	before=$(loopback_bytes "$boot")
	on m1 status >"$work/status.out" 2>&1
	echo $(($(loopback_bytes "$boot") - before))
}

sample() {
	for member in $members; do
		echo "disk_${member}_kb $(df --output=used -k "$disks/$member" | tail -n 1)"
	done
	echo "memory_kb $(memory_kb)"
	echo "status_bytes $(status_bytes)"
}

# Prints `NAME VALUE` for each figure. The value is the least of several samples, because a schedule may be running.
measure() {
	for _ in $(seq $SAMPLES); do
		sample
		sleep 0.5
	done | awk 'NF == 2' | sort -k 1,1 -k 2,2n | awk '!seen[$1]++ { print $1, $2 }'
}

# Prints `NAME MIDDLE END RATIO` for each figure. The ratio is rounded up.
ratios() {
	join "$work/middle" "$work/end" | awk '{ printf "%-14s %9d %9d %5.2f\n", $1, $2, $3, int((100 * $3 + $2 - 1) / $2) / 100 }'
}

# Prints 0 unless there are figures for the three disks, the memory and `status`.
largest_ratio() {
	ratios | awk '$4 > largest { largest = $4 } END { print NR == 5 ? largest : 0 }'
}

# --- alarms

alert_works() {
	on m1 alert test protect && grep '"test":true' "$work/alerts"
}

# Prints each problem that was sent before a disk passed its limit. Until then, nothing in this test deserves an alarm.
alarms_false() {
	filled=$(awk -v limit="$DISK_MAX_PCT" '$2 > limit { print $1; exit }' "$work/disks")
	awk -v filled="$filled" 'filled == "" || $1 < filled + 0' "$work/alerts" | cut -d ' ' -f 4- |
		jq -c 'select(.test | not) | .problems[]' 2>&1
}

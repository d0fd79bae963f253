# shellcheck shell=sh
# shellcheck disable=SC2154 # the test and its libraries set the variables
# Volumes that are large enough for a refresh to continue from the superseded standby, and the comparison of their copies.
# Sourced after tests/cluster/volumes/verbs.sh.

# large_on NAMESPACE MACHINE MEGABYTES [KEYS]: a volume with a ballast of that size, which never changes, and a table of 4 MB.
large_on() {
	for large_machines in "$2" "$(echo "$members" | sed 's/ /, /g')"; do
		journal_manifest "$1" "$large_machines" | sed "s/data: {/&${4:+$4, }/" >"$work/$1.yaml"
		journal_deploy "$1" <"$work/$1.yaml"
	done
	ballast "$1" $(($3 * 1024))
	head -c 4M /dev/urandom >"$(live_dir "$1")/table"
}

live_dir() { # live_dir NAMESPACE
	data_dir "$(live "$1")"
}

# change_page NAMESPACE: overwrites a page of the table that the last 500 calls have not.
change_page() {
	echo >>"$spaces/$1/pages"
	dd if=/dev/urandom of="$(live_dir "$1")/table" bs=8K count=1 seek=$(($(wc -l <"$spaces/$1/pages") * 7 % 512)) \
		conv=notrunc status=none || wrong 'cannot change the table'
}

# Waits until the helper no longer reads a file again merely because it has just changed.
await_old() { # await_old NAMESPACE
	within 30 is_unchanged "$(live_dir "$1")" || wrong 'the volume keeps changing'
}

is_unchanged() { # is_unchanged DIRECTORY
	[ -z "$(find "$1" -newerct '3 seconds ago')" ]
}

# tree_of DIRECTORY: prints all that a copy must preserve.
tree_of() (
	cd "$1" || exit
	find . -printf '%p %y %m %U:%G %n %T@ %l\n' | sort
	find . -type f -exec cksum {} + | sort
	find . -type f -links +1 -printf '%p %i\n' | sort | awk '{ if (!($2 in first)) first[$2] = $1; print $1, "is", first[$2] }'
)

# listed NAMESPACE STATE: prints MACHINE/COPY for each copy that `volume ls` shows in this state, oldest first.
listed() {
	ctl volume ls "$1" -o wide 2>/dev/null </dev/null | awk -v state="$2" '$3 == state { print $2 "/" $NF }' | sort -V
}

count_on() { # count_on NAMESPACE MACHINE: prints the number of copies on its disk.
	copies "$1" | grep -c "^$2/"
}

has_count() { # has_count NAMESPACE MACHINE COUNT
	copies "$1"
	[ "$(count_on "$1" "$2")" -eq "$3" ]
}

# has_tree COPY FILE: the copy is as the file from tree_of describes it.
has_tree() {
	tree_difference=$(tree_of "$(data_dir "$1")" 2>&1 | diff "$2" -) || wrong "$1 differs: $tree_difference"
}

# runs_on_tree NAMESPACE FILE: so is the live copy, except for its top directory, which a new container gets from the manifest.
runs_on_tree() {
	within 30 answers "$1.test" /health ready && within 30 test -s "$spaces/$1/running" || wrong 'the service does not run'
	tree_difference=$(tree_of "$(live_dir "$1")" 2>&1 | diff -I '^\. d ' "$2" -) || wrong "the volume differs: $tree_difference"
}

# refreshes NAMESPACE MACHINE: the refresh succeeds, and the newest copy there equals the volume. Sets $standby to that copy.
refreshes() {
	ctl volume standby "$1" --on "$2" --wait 2m >"$spaces/$1/refresh.out" 2>&1 </dev/null ||
		wrong "the refresh ends with $?: $(cat "$spaces/$1/refresh.out")"
	standby=$(copies "$1" | grep "^$2/" | sort -V | tail -n 1)
	tree_of "$(live_dir "$1")" >"$spaces/$1/tree"
	has_tree "$standby" "$spaces/$1/tree"
}

# changes_and_refreshes NAMESPACE MACHINE COUNT
changes_and_refreshes() {
	for _ in $(seq "$3"); do
		change_page "$1"
		refreshes "$1" "$2"
	done
}

# --- what a disk of disks_make is asked to do

disk_of() { # disk_of MACHINE: prints the device with its volumes.
	findmnt -no SOURCE "$lab/$1/engine"
}

# uncache DIRECTORY: the next reader of its files gets them from the disk.
uncache() {
	sync -f "$1"
	find "$1" -type f -size +64k -exec dd if={} iflag=nocache count=0 status=none \;
}

disk_mb() { # disk_mb MACHINE read|written
	sync -f "$lab/$1/engine"
	awk -v what="$2" '{ print int((what == "read" ? $3 : $7) / 2048) }' "/sys/block/$(basename "$(disk_of "$1")")/stat"
}

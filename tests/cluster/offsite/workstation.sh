# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # the test and its libraries set and use the variables
# A workstation for the cluster of faults.sh. It has only ployzctl and ssh, and the repository's server refuses it.
. tests/cluster/offsite/faults.sh

# workstation_start NAME: connects it to m1 of the current cluster, and counts the bytes of that connection.
workstation_start() {
	workstation=$work/workstation-$1
	mkdir -p "$workstation/bin"
	ln -s "$ssh_dir/bin/ssh" "$BUILD/bin/ployzctl" "$workstation/bin/"
	sshd_start "$1" "$lab/m1/run/operator.conf" "$(address m1)"
	nft -f - <<-END || bail 'cannot filter the packets of the workstation'
	add table inet workstation
	delete table inet workstation
	table inet workstation {
		counter carried {}
		chain sent {
			type filter hook output priority 0
			ip daddr $SERVER reject
			tcp dport $sshd_port counter name carried
		}
		chain received {
			type filter hook input priority 0
			tcp sport $sshd_port counter name carried
		}
	}
	END
	printf '#!/bin/sh\nexec env -i XDG_RUNTIME_DIR=/run PATH=%s/bin HOME=%s PLOYZ_CONTEXT=ssh://root@%s ployzctl "$@"\n' \
		"$workstation" "$workstation" "$1" >"$workstation/run"
	chmod 755 "$workstation/run"
}

carried_kb() {
	nft list counter inet workstation carried | awk '$3 == "bytes" { print int($4 / 1024) }'
}

# works ARGUMENT…: the command succeeds on the workstation. Sets $took_s and $took_kb.
works() {
	took_s=$(uptime_s) took_kb=$(carried_kb)
	: >"$traps/calls"
	"$workstation/run" "$@" >"$work/out" 2>&1 </dev/null || wrong "\`$*\` ends with $?: $(cat "$work/out")"
	took_s=$(($(uptime_s) - took_s)) took_kb=$(($(carried_kb) - took_kb))
	diag "$1 $2: $took_s s, $took_kb KB"
}

has_ballast() { # has_ballast NAMESPACE
	cmp -s "$work/ballast" "$(data_dir "$(live_copy "$1/data")")/ballast" || wrong "$1/data lacks its ballast"
}

# shellcheck shell=sh
# shellcheck disable=SC2034,SC2154 # tests/lib/fixture.sh and the test set and use the variables
# Types into a command that runs on a pseudo-terminal of 31 rows and 91 columns. Uses descriptor 7.

# typing_start SCRIPT: runs the shell script there.
typing_start() {
	rm -f "$work/keys"
	mkfifo "$work/keys"
	exec 7<>"$work/keys"
	: >"$work/screen"
	SHELL=/bin/sh script -qefc "tty >$work/tty; stty rows 31 cols 91; $1" /dev/null <&7 >"$work/screen" 2>&1 &
	typing_pid=$!
	end_later $typing_pid
}

types() { # types TEXT: with the escapes of printf's %b
	printf '%b' "$1" >&7
}

screen_has() { # screen_has REGEX
	tr -d '\r' <"$work/screen" | grep -aEq -e "$1" && return
	cat "$work/screen"
	return 1
}

# typing_end: waits for the script, and sets $code.
typing_end() {
	within 60 gone "$typing_pid" || kill -KILL "$typing_pid"
	wait "$typing_pid"
	code=$?
}

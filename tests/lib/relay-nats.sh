# Starts and commands tests/lib/relay-nats.pl, a relay between one daemon and the bus at $bus_port. Sourced after fixture.sh.
# MACHINE names the relay, whose log is $work/relay-MACHINE.log.

# relay_start MACHINE: sets $relay_url.
relay_start() {
	relay_port=$(free_port)
	relay_url=nats://127.0.0.1:$relay_port
	mkfifo "$work/tell-$1"
	# The FIFO is opened for reading and writing, so the open does not block and the reader never sees end of file.
	start "$work/relay-$1.log" sh -c 'exec perl tests/lib/relay-nats.pl "$1" "$2" <>"$3"' sh "$relay_port" "$bus_port" \
		"$work/tell-$1"
	within 30 grep -q ready "$work/relay-$1.log" || bail "no relay: $(cat "$work/relay-$1.log")"
}

commands_done() { # commands_done MACHINE
	grep -cx 'done' "$work/relay-$1.log"
}

did_more() { # did_more MACHINE COUNT
	[ "$(commands_done "$1")" -gt "$2" ]
}

# tell MACHINE WORDS…: sends a command to the relay, and returns when it is in effect.
tell() {
	tell_to=$1 tell_done=$(commands_done "$1")
	shift
	printf '%s\n' "$*" >"$work/tell-$tell_to"
	within 30 did_more "$tell_to" "$tell_done" || bail "the relay does not take: $*"
}

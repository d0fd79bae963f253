#!/bin/sh
# test: gate, 51 s
# What deploys, failures and waits leave on a terminal, and dry runs. The store is real, and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh
. tests/lib/apart.sh
apart "$0" # no resolver answers there

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
printf 'name: shop\nservices:\n  web:\n    image: shop:3\n    restart: always\n    ports: ["80:80"]\n' >"$work/compose.yaml"
mkdir "$work/slow"
cat >"$work/slow/ssh" <<'END'
#!/bin/sh
# Connects to nothing, and fails after 6 s. With $ASKS, it waits for a password meanwhile.
case " $* " in *' -G '*) exit 1 ;; esac
if [ -n "$ASKS" ]; then
	printf 'password: ' >/dev/tty
	cat /dev/tty &
	sleep 6
	# Ends the line first, because ployzctl may draw its status as soon as no program reads the terminal.
	echo >/dev/tty
	kill -KILL $!
else
	sleep 6
fi
echo 'Connection timed out' >&2
exit 255
END
chmod +x "$work/slow/ssh"
PATH=$PATH:$PWD/tests/lib PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/screen.txt "$work" "$bus_port"

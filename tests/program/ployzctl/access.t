#!/bin/sh
# test: gate, 21 s
# The requests, output and exit codes of the verbs for contexts, and of unusual operators and secrets.
# The store is real, and ssh and the daemons are fakes.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/bus.sh

# shellcheck disable=SC2119 # the default streams
{ bus_start && streams_make; } || bail 'cannot start the bus'
printf 'bus = %s\nmachine = m1\n' "$bus_url" >"$work/context"
printf 'user = operator\npassword = word\n' | cat "$work/context" - >"$work/served"
mkdir "$work/bin"
cat >"$work/bin/ssh" <<-'END'
#!/bin/sh
case $* in
*off.test*) echo 'ssh: no route to host' >&2 && exit 255 ;;
*bare.test*) exit 127 ;;
esac
PLOYZ_CONTEXT=./served exec ployzctl context serve
END
chmod +x "$work/bin/ssh"
PATH=$work/bin:$PATH HOME=$work PLOYZ_CONTEXT=./context SUDO_USER=ada \
	tests/lib/transcript.pl tests/program/transcripts/access.txt "$work" "$bus_port"

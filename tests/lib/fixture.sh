# The fixture of the shell tests: a private directory in $work, processes that are stopped when the test ends, and
# waiting with a deadline. Every shell test sources it first, from the top of the tree.

BUILD=$(realpath -m "${BUILD:-build}")
PATH=$BUILD/bin:$BUILD/tool:$PATH:/usr/sbin:/sbin
# Like `ployzctl dev`, the tests prefer the fetched nats-server to Debian's, unless HOST_NATS is set.
case ${HOST_NATS-}$(command -v nats-server) in /usr/sbin/nats-server | /sbin/nats-server) PATH=$BUILD/nats:$PATH ;; esac
export PATH BUILD LC_ALL=C
# The disk of the developer's machine is a problem only if the tests could fill it.
export PLOYZ_DISK_AMPLE=512M
unset COLUMNS # otherwise ployzctl would fit its output to this width
work=
endings=
told_words=

# at_end COMMAND: registers a command that runs when the test ends for any reason. The commands run in reverse order.
at_end() {
	endings="$1
$endings"
}

# Copies the logs below $work, and those of a lab on the disk, into $FAILURE_LOGS, which the runner sets. The time limit is for a
# file system that a test has frozen.
fixture_save_logs() {
	[ -n "${FAILURE_LOGS-}" ] && [ -d "$work" ] && mkdir -p "$FAILURE_LOGS" || return 0
	for fixture_logs in "$work" ${ENGINE_TMPDIR:+"$ENGINE_TMPDIR/lab"}; do
		[ -d "$fixture_logs" ] || continue
		timeout -s KILL 10 env -C "${fixture_logs%/*}" find "${fixture_logs##*/}" -xdev -type f \
			\( -name '*.log' -o -name '*.out' \) -exec cp --parents -t "$FAILURE_LOGS" {} + 2>/dev/null ||
			echo "# cannot copy all logs of $fixture_logs to $FAILURE_LOGS" >&2
	done
}

fixture_end() {
	fixture_code=$?
	trap '' INT TERM HUP PIPE
	[ "$fixture_code" -eq 0 ] || fixture_save_logs
	while read -r ending <&9; do
		eval "$ending"
	done 9<<-END >/dev/null 2>&1
	$endings
	END
	sanitizers_said && [ "$fixture_code" -eq 0 ] && fixture_code=1
	if [ -n "${KEEP_WORK-}" ]; then
		echo "# kept: $work"
	elif [ -n "$work" ]; then
		rm -rf "$work"
	fi
	exit "$fixture_code"
}

# The first signal starts the clean-up, and later signals are ignored. $told_words is printed first, if it is set.
fixture_told() {
	trap '' INT TERM HUP
	[ -z "$told_words" ] || printf '\n%s\n' "$told_words" >&2
	exit 130
}

# Signals are deferred between signals_hold and signals_take, so that a resource can be created and its clean-up
# registered without interruption.
signals_hold() {
	signalled=
	trap 'signalled=yes' INT TERM HUP
}

signals_take() {
	trap fixture_told INT TERM HUP
	[ -z "$signalled" ] || fixture_told
}

trap fixture_end EXIT
trap fixture_told INT TERM HUP
# SIGPIPE would end the shell without its clean-up when the reader of its output has exited.
trap 'exit 141' PIPE
# The path is short, because socket paths are limited to 107 bytes. mktemp ignores ^C, so that it cannot create the
# directory and exit without printing its name.
work=$(trap '' INT TERM HUP; mktemp -d "${TMPDIR:-/tmp}/plt.XXXXXX") || exit 1

# Each program that is built with sanitizers writes its reports to its own file. Any report fails the test, because the
# exit status of most programs is never checked.
for sanitizer in ASAN LSAN UBSAN TSAN; do
	eval "${sanitizer}_OPTIONS=\${${sanitizer}_OPTIONS:+\$${sanitizer}_OPTIONS:}log_path=$work/sanitizer"
done
ASAN_OPTIONS=$ASAN_OPTIONS:handle_sigill=1
LSAN_OPTIONS=$LSAN_OPTIONS:suppressions=$PWD/tests/lib/libnats.lsan:print_suppressions=0
# ThreadSanitizer sleeps for a second at exit to find more races. That only slows down the tools; the daemons are what
# is tested.
TSAN_OPTIONS=$TSAN_OPTIONS:atexit_sleep_ms=0
export ASAN_OPTIONS LSAN_OPTIONS UBSAN_OPTIONS TSAN_OPTIONS

sanitizers_said() {
	sanitizer_said=1
	for report in "$work"/sanitizer.*; do
		# Ignores the message about a thread that exited during the leak check, because such a thread holds no
		# memory.
		grep -sqv 'Unable to get registers from thread' "$report" || continue
		sanitizer_said=0
		sed 's/^/# /' "$report"
	done
	return $sanitizer_said
}

uptime_s() {
	read -r up _ </proc/uptime
	echo "${up%.*}"
}

centiseconds() {
	read -r up _ </proc/uptime
	echo "${up%.*}${up#*.}"
}

# within SECONDS COMMAND…: retries the command until it succeeds. It fails only after an attempt that began at the
# deadline or later, and then prints that attempt's output to standard error. The command runs in this shell, and may
# itself call `within`. A wait for something that must happen allows 30 s or more, unless the time is what is tested.
#
# After two seconds of such a wait, an attempt that takes 50 ms or more is repeated less often, because the awaited programs
# need the processors. A benchmark that times a wait sets $within_slow_pause to 0.1.
within() {
	local within_s="$1" within_began within_now within_out within_up
	shift
	read -r within_up _ </proc/uptime
	within_began=${within_up%.*}${within_up#*.} within_now=${within_up%.*}${within_up#*.}
	within_out=$(mktemp "$work/within.XXXXXX" 2>/dev/null) || within_out=/dev/null
	while ! "$@" >"$within_out" 2>&1; do
		if [ "$within_now" -ge $((within_began + within_s * 100)) ]; then
			{ echo "not within $within_s s: $*" && tail -n 20 "$within_out"; } | sed 's/^/#   /' >&2
			[ "$within_out" = /dev/null ] || rm -f "$within_out"
			return 1
		fi
		read -r within_up _ </proc/uptime
		if [ "$within_s" -ge 30 ] && [ "$within_now" -ge $((within_began + 200)) ] &&
			[ "${within_up%.*}${within_up#*.}" -ge $((within_now + 5)) ]; then
			sleep "${within_slow_pause-0.5}"
		else
			sleep 0.1
		fi
		read -r within_up _ </proc/uptime
		within_now=${within_up%.*}${within_up#*.}
	done
	[ "$within_out" = /dev/null ] || rm -f "$within_out"
	return 0
}

# happens SECONDS COMMAND…: like `within`, for an event that may or must stay away. It prints nothing.
happens() {
	within "$@" 2>/dev/null
}

# Raises the priority of this test and of the processes that it starts from now on. A test that checks a rate or a
# response time calls it first, so that the tests beside it do not delay its programs. Only root can do this.
need_priority() {
	[ "$(id -u)" -eq 0 ] || return 0
	renice -n -15 -p $$ >/dev/null
	# The session is raised too, because the kernel may share the processors among sessions first.
	[ -e /proc/self/autogroup ] || return 0
	at_end "echo $(sed 's/.* //' /proc/self/autogroup) >/proc/self/autogroup"
	echo -15 >/proc/self/autogroup
}

# A process exists while any of its threads is not a zombie. The main thread may be a zombie while others still hold its
# files.
alive() {
	grep -qsv ') [ZX] ' "/proc/$1/task/"*/stat
}

gone() {
	! alive "$1"
}

# end_pid PID [SECONDS]: sends SIGTERM, and SIGKILL if the process still exists after that time.
end_pid() {
	kill -TERM "$1" 2>/dev/null || return 0
	happens "${2:-15}" gone "$1" || kill -KILL "$1" 2>/dev/null
	wait "$1" 2>/dev/null
	return 0
}

# born PID: prints the start time of the process in clock ticks. The pid and this time identify a process uniquely.
born() {
	{ read -r line <"/proc/$1/stat"; } 2>/dev/null || return
	# shellcheck disable=SC2086 # the words of the line
	set -- ${line##*) }
	echo "${20}"
}

# end_born PID BORN [SECONDS]: like end_pid, but does nothing if another process has reused the pid.
end_born() {
	[ -z "$2" ] || [ "$(born "$1")" != "$2" ] || end_pid "$1" ${3-}
}

# end_later PID: stops the process when the test ends.
end_later() {
	at_end "end_born $1 '$(born "$1")' ${start_patience-}"
}

# start LOG COMMAND…: starts a background process that is stopped when the test ends, and sets $started to its pid.
start() {
	start_log=$1
	shift
	signals_hold
	# Truncates the log before returning, so that the caller cannot match the output of an earlier program.
	: >"$start_log"
	"$@" >"$start_log" 2>&1 </dev/null &
	started=$!
	end_later $started
	signals_take
}

# start_listener LOG COMMAND…: starts a `bus … listen`, and returns when the server has its subscription.
start_listener() {
	listener_log=$1
	shift
	rm -f "$work/listening"
	start "$listener_log" env BUS_LISTENING="$work/listening" "$@"
	within 30 test -e "$work/listening" || bail "no subscription: $(cat "$listener_log")"
}

# Prints an unused port below the ephemeral range, so that no client can take the port while its server restarts. A test
# never gets the same port twice.
free_port() {
	perl -MSocket -e '
		my %given;
		if (open my $ports, "<", $ARGV[0]) {
			chomp, $given{$_} = 1 while <$ports>;
		}
		sub is_free {
			socket my $socket, AF_INET, $_[1], 0 or die "cannot open a socket: $!\n";
			return bind $socket, pack_sockaddr_in $_[0], INADDR_LOOPBACK;
		}
		for (1 .. 1000) {
			my $port = 10240 + int rand 22528;
			next if $given{$port} || !is_free($port, SOCK_STREAM) || !is_free($port, SOCK_DGRAM);
			open my $ports, ">>", $ARGV[0] or die "$ARGV[0]: $!\n";
			print $ports "$port\n";
			print $port;
			exit;
		}
		die "no free port\n"' "$work/ports"
}

# child_of PID NAME: prints the pids of the direct children of PID that run the program NAME.
child_of() {
	for stat in /proc/[0-9]*/stat; do
		# The process may have exited in the meantime.
		{ read -r line <"$stat"; } 2>/dev/null || continue
		rest=${line##*) }
		rest=${rest#* }
		name=${line#*(}
		if [ "${rest%% *}" = "$1" ] && [ "${name%%)*}" = "$2" ]; then
			echo "${line%% *}"
		fi
	done
}

# listens HOST:PORT. It does without IO::Socket, which is slow to load.
listens() {
	perl -MSocket -e '($host, $port) = split /:/, $ARGV[0]; $SIG{ALRM} = sub { exit 1 }; alarm 1;
		exit !(socket($s, AF_INET, SOCK_STREAM, 0) && connect $s, pack_sockaddr_in $port, inet_aton($host) // exit 1)' "$1"
}

# With TEST_DOCKER=newest, the engines that a test starts and their client are those of tests/setup/docker.
case ${TEST_DOCKER:-system} in
system) ;;
newest)
	export PATH="$BUILD/docker/usr/sbin:$BUILD/docker/usr/bin:$PATH" DOCKER_CONFIG="$work/docker"
	tests/setup/docker "$BUILD/docker" && mkdir "$DOCKER_CONFIG" &&
		ln -s "$BUILD/docker/usr/libexec/docker/cli-plugins" "$DOCKER_CONFIG/" || exit 1
	;;
*) echo "cannot use TEST_DOCKER=$TEST_DOCKER: it must be system or newest" >&2 && exit 2 ;;
esac

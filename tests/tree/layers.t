#!/bin/sh
# test: gate, 32 s
# Holds the object files against the layers of the tree, and checks the size of headers and folders. tests/tree/layers.pl
# has the rules.
. tests/lib/tap.sh
. tests/lib/fixture.sh

# The layers of each top directory, lowest first, in one or more lines. DIR/ is the C files of a folder; a file may stand
# apart from its folder. Every program is above lib/, and uses no other program.
cat >"$work/table" <<'END'
layers lib/base/ lib/crypto/ lib/codec/
layers lib/model/time/ lib/model/problem/ lib/model/manifest/ lib/model/cluster/ lib/model/namespace/ lib/model/gateway/ lib/model/transfer/ lib/model/recovery/ lib/model/rules/ lib/model/
layers lib/bus/ lib/store/ lib/daemon/
layers agentd/engine/ agentd/output/ agentd/facts/ agentd/locks/ agentd/network/ agentd/volume/ agentd/instance/ agentd/stream/ agentd/image/ agentd/transfer/ agentd/deploy/ agentd/attach/ agentd/watch/ agentd/
layers certd/
layers dnsd/
layers leased/rollout/ leased/phases/ leased/
layers meshd/wireguard/ meshd/state/ meshd/nats/ meshd/store/ meshd/members/ meshd/mesh/ meshd/leaves/ meshd/tracker/ meshd/integrity/ meshd/quorum/ meshd/join/ meshd/
layers placerd/planner/ placerd/recovery/ placerd/
layers ployz-volume/
layers ployzctl/core/syntax/ ployzctl/core/
layers ployzctl/client/compose/ ployzctl/client/secrets/ ployzctl/client/values/ ployzctl/client/gateway/ ployzctl/client/workload/ ployzctl/client/diagnosis/ ployzctl/client/quorum/ ployzctl/client/deploy/ ployzctl/client/copies/ ployzctl/client/attach/
layers ployzctl/app/routes/ ployzctl/app/namespaces/ ployzctl/app/containers/ ployzctl/app/images/ ployzctl/app/project/
layers ployzctl/data/volumes/ ployzctl/data/redeploy/ ployzctl/data/offsite/ ployzctl/data/failover/
layers ployzctl/cluster/access/ ployzctl/cluster/store/ ployzctl/cluster/machines/ ployzctl/cluster/setup/
layers ployzctl/report/inspect/ ployzctl/report/overview/ ployzctl/report/web/ ployzctl/report/ui/ ployzctl/report/monitor/
layers ployzctl/automation/schedules/ ployzctl/automation/alerts/ ployzctl/automation/protect/
layers ployzctl/dev/
layers ployzctl/meta/schema/ ployzctl/meta/mcp/ ployzctl/meta/completion/
layers ployzctl/ ployzctl/verbs.c ployzctl/ployzctl.c
layers routed/
layers timerd/
END

# `independent DIR/…`: nothing below one of these folders uses another of them.
# `forbid DIR/ PATTERN`: nothing below the folder defines such a symbol.
# `one-header DIR/`: the header of this folder also describes the folders below it.
# shellcheck disable=SC2129 # each part of the table has its own comment
cat >>"$work/table" <<'END'
independent ployzctl/app/ ployzctl/data/ ployzctl/cluster/ ployzctl/report/ ployzctl/automation/ ployzctl/dev/
forbid ployzctl/client/ verb_*
forbid lib/model/rules/ *_schema
one-header lib/model/
END

# What a file marked "(pure)" must not use: the symbols that these files define, and those of the libraries below them.
cat >>"$work/table" <<'END'
impure bus lib/bus/bus*.c lib/bus/handoff.c lib/daemon/daemon.c nats*
impure bus lib/store/stream.c lib/store/stream-follow.c lib/store/stream-manage.c lib/store/stream-health.c
impure bus lib/store/bucket.c lib/store/cas.c lib/store/projection.c lib/store/*lease*.c lib/store/keyring-read.c
impure engine agentd/engine/engine.c agentd/engine/engine-request.c lib/base/http.c lib/base/curl.c curl_*
impure timer lib/base/loop.c sd_event_*
impure log lib/base/log.c sd_journal_*
END

# `except FILE SYMBOL REASON`: a reference that breaks a rule and stays. There may be at most 10.
cat >>"$work/table" <<'END'
except ployzctl/core/usage.c verbs the help of a verb is printed from the table of verbs, which points to every folder
except ployzctl/core/usage.c n_verbs the size of that table
except ployzctl/core/arguments.c verbs_nearest a misspelt verb is looked up in that table, with an array of its size
END

# `cycle DIR/ FILE…`: files that use each other.
# - meshd's `tracker/tracker.c` and `batch.c`. The tracker sends its periodic exchange of notes as a batch, and every
#   batch merges the notes in its answers into the tracker, so that no caller can forget to do so.
# - agentd's `instance/control*.c`, `inheritance.c` and `writers.c`. They are one state machine: a transition sends a
#   request to the engine, and the answer raises the next event.
cat >>"$work/table" <<'END'
cycle agentd/instance/ control.c control-engine.c control-exit.c control-job.c control-outage.c control-probe.c control-retire.c control-volumes.c inheritance.c writers.c
cycle meshd/tracker/ batch.c tracker.c
END

layers=$PWD/tests/tree/layers.pl
run perl "$layers" "$work/table" "$BUILD"
is "$code $out$err" '0 ' 'the tree keeps its layers'

is "$(sed -n 's,^layers \([a-z-]*\)/.*,\1,p' "$work/table" | sort -u | xargs)" \
	"$(find . -mindepth 2 -maxdepth 2 -name '*.[ch]' ! -path './tests/*' ! -path './build*' | cut -d / -f 2 | sort -u | xargs)" \
	'the table has every program'

# A row of the picture is `DIR LAYER < LAYER`.
sed -nE '/^### Layers/,/^.\(top/s/^    ([a-z])/\1/p' HACKING.md | awk '{
	printf "layers"
	for (i = 2; i <= NF; i += 2) printf " %s/%s", $1, $i == "(top)" ? "" : $i ~ /\.c$/ ? $i : $i "/"
	print ""
}' | sort >"$work/rows"
is "$(cat "$work/rows")" "$(grep '^layers ' "$work/table" | sort)" \
	'HACKING.md shows the same layers'

# --- how the verbs of ployzctl are written

# A line is `OBJECT: U SYMBOL`.
find ployzctl -name '*.c' | sed 's/\.c$/.o/' | (cd "$BUILD" && xargs nm -A -u) >"$work/used"

# users REGEX: the source files of ployzctl that use a symbol with such a name.
users() {
	sed -nE "s,^ployzctl/(.*)\.o:.* ($1)\$,\1.c,p" "$work/used" | sort -u | xargs
}

# Every other file only makes blocking calls.
cat >"$work/loops" <<'END'
core/await.c runs the session's loop for every blocking call
cluster/machines/drain-jobs.c deploys several namespaces at once
app/containers/forward.c passes on several connections at once
client/deploy/follow-chain.c follows the progress of a deploy
dev/dev.c supervises the development cluster
report/inspect/events.c follows the log
report/inspect/logs-containers.c follows the output of containers
cluster/setup/process.c waits for a child process
cluster/setup/remote.c works on several hosts at once
report/web/server.c serves several HTTP clients at once
END
is "$(users 'sd_event_(run|loop|wait)|await_(turn|flag|end)')" "$(cut -d ' ' -f 1 "$work/loops" | sort | xargs)" \
	'only the listed files of ployzctl run an event loop'
is "$(($(wc -l <"$work/loops") <= 10))" 1 'they are at most ten'
is "$(users 'sd_event_(run|loop|wait)')" 'core/await.c dev/dev.c' 'a session has one loop, and the development cluster another'
is "$(users 'bus_scatter|bus_request')" core/answers.c 'one file asks many machines'
is "$(users 'stdout|table_print|session_json.*' | xargs -n 1 | grep -e '-gather\.c$')" '' \
	'a file that gathers for other front ends prints no output'
# A line is FILE SYMBOL. The sanitizers add symbols whose names begin with a dot or an underscore.
is "$(find ployzctl -name '*.c' | sort | while read -r source; do
	objdump -t "$BUILD/${source%.c}.o" | awk -v file="${source#ployzctl/}" '
		/ O \.(bss|data)(\.rel(\.local)?)?\t/ && $NF !~ /^[._]/ { sub(/\.[0-9]+$/, "", $NF); print file, $NF }'
done)" '' 'ployzctl has no static variable'

# --- how ployzctl prints

# only_listed REGEX NAME: the files that use such a symbol are those on standard input, each with its reason.
only_listed() {
	is "$(users "$1")" "$(cut -d ' ' -f 1 | sort | xargs)" "$2"
}

# The functions of lib/base/terminal.h escape the line ends in their arguments; those of the C library do not.
only_listed '(__)?(v?f?printf|f?puts|f?putc|putchar|fwrite|overflow|perror|v?(err|warn)x?|error)(_unlocked|_chk)?' \
	'no output bypasses lib/base/terminal.h' <<'END'
cluster/store/backup-file.c writes the backup file
END
only_listed '(__)?v?dprintf(_chk)?' 'nor does output to a descriptor' <<'END'
meta/completion/names.c passes valid names to its parent through a pipe
data/volumes/pump.c prints a fixed message in a child process
dev/check.c writes a pid file
dev/supervise.c writes log files and pid files
core/multiplex.c prints a message with an escaped address in a child process
cluster/setup/serve.c sends one line of JSON to the ployzctl at the other end of ssh
core/ssh.c passes an error to its parent through a file
END
only_listed 'terminal_(raw|control)' 'few files print control characters' <<'END'
app/images/image-meter.c redraws a progress bar
client/deploy/live.c redraws the block of a deploy
report/inspect/logs-print.c has the option --raw
report/monitor/top.c clears the screen
END
only_listed terminal_document 'few files print line ends that are part of a text' <<'END'
app/namespaces/manifest.c prints YAML
app/routes/cert.c prints PEM
report/monitor/metrics.c prints the format of Prometheus
app/project/commands.c prints YAML
END
only_listed failure_set_lines 'few failures have several lines' <<'END'
cluster/setup/firewall.c reports the error output of a child process
cluster/setup/remote.c reports the error output of ssh
cluster/setup/steps.c reports the error output of systemctl
core/tunnel.c lists the failure of each host
END

# --- each rule finds its violation in a small tree

# sample FILE TEXT: a tree that keeps the rules, except that FILE has this text.
sample() {
	rm -rf "$work/tree"
	mkdir -p "$work/tree"
	(
		cd "$work/tree" && mkdir -p lib/base d/low d/mid d/high || exit
		printf 'layers lib/base/\nlayers d/low/ d/mid/ d/high/\nimpure log lib/base/log.c sd_journal_*\n' >table
		echo '/* Logs. It may use no other folder. */' >lib/base/base.h
		echo 'void log_line(void) {}' >lib/base/log.c
		echo '/* Low. It may use lib/. */' >d/low/low.h
		echo '/* Middle. It may use lib/. */' >d/mid/mid.h
		echo '/* High. It may use low/, mid/ and lib/. */' >d/high/high.h
		echo 'void log_line(void); void low(void) { log_line(); }' >d/low/a.c
		echo 'void mid(void) {}' >d/mid/a.c
		echo 'void low(void); void high(void) { low(); }' >d/high/a.c
		while [ $# -gt 0 ]; do
			mkdir -p "$(dirname "$1")" && printf '%b\n' "$2" >>"$1"
			shift 2
		done
		find lib d -name '*.c' | while read -r source; do
			mkdir -p "build/${source%/*}" && cc -I. -c -o "build/${source%.c}.o" "$source" || exit
		done
	) || bail 'cannot compile the sample'
}

# finds PATTERN NAME
finds() {
	run env -C "$work/tree" perl "$layers" table build
	like "$code $out" "$1" "$2"
}

up='void high(void); void up(void) { high(); }'
sample
finds '^0 $' 'a tree that keeps the rules passes'
sample d/low/b.c "$up"
finds '^1 d/low/b.c: high is in the higher layer d/high/$' 'a reference to a higher layer'
sample d/low/b.c "$up" table 'except d/low/b.c high a reason'
finds '^0 $' 'an exception permits it'
sample table 'except d/low/a.c high a reason'
finds '^1 d/low/a.c: the exception for high is not needed$' 'an exception that is not needed'
sample d/low/b.c '#include "d/high/high.h"\nint b;'
finds '^1 d/low/b.c: d/high/high.h is in the higher layer d/high/$' 'a header of a higher layer'
sample d/low/b.c '#include "../high/high.h"\nint b;'
finds '^1 d/low/b.c: ../high/high.h is not a path from the top' 'the same header by a relative path'
sample d/mid/b.c 'void low(void); void down(void) { low(); }'
finds '^1 d/mid/b.c: low is in d/low/, which d/mid/mid.h does not name$' 'a folder that the header does not name'
sample d/low/b.c '/* Decides (pure). */ void log_line(void); void decide(void) { log_line(); }'
finds '^1 d/low/b.c: log_line uses the log, but the file is marked pure$' 'a pure file that logs'
sample d/low/b.c 'void sd_journal_send(void); void decide(void) { sd_journal_send(); }' d/low/low.h '/* --- b.c (pure) */'
finds '^1 d/low/b.c: sd_journal_send uses the log, ' 'also through a library, and with the mark in the header'
sample table 'independent d/low/ d/high/'
finds '^1 d/high/a.c: low is in the independent group d/low/$' 'a reference to another group'
sample table 'independent d/mid/ d/high/' d/high/a.c '#include "d/mid/mid.h"'
finds '^1 d/high/a.c: d/mid/mid.h is in the independent group d/mid/$' 'a header of another group'
sample table 'forbid d/low/ verb_*' d/low/b.c 'void verb_count(void) {}'
finds '^1 d/low/b.c: defines verb_count, which does not belong in d/low/$' 'a symbol that a folder must not define'
sample table 'layers d/high/schemas/ d/high/rules/\none-header d/high/' d/high/rules/a.c 'void rule(void) {}' \
	d/high/schemas/a.c 'void rule(void); void schema(void) { rule(); }'
finds '^1 d/high/schemas/a.c: rule is in the higher layer d/high/rules/$' 'folders that share a header are layers too'
ping='void pong(void); void ping(void) { pong(); }' pong='void ping(void); void pong(void) { ping(); }'
sample d/low/a.c "$ping" d/low/b.c "$pong"
finds '^1 d/low/a.c d/low/b.c: these files form a cycle$' 'a cycle within a folder'
echo 'cycle d/low/ a.c b.c' >>"$work/tree/table"
finds '^0 $' 'a listed cycle passes'
sample table 'cycle d/low/ a.c b.c'
finds '^1 d/low/a.c d/low/b.c: the listed cycle does not exist$' 'a listed cycle that is gone'
sample d/low/low.h "$(seq 450)"
finds '^1 d/low/low.h: has 451 lines; ' 'a long header'
sample
rm "$work/tree/d/mid/mid.h"
finds '^1 d/mid/: has no header d/mid/mid.h ' 'a folder without a header'
sample
mkdir "$work/tree/d/new" && : >"$work/tree/d/new/a.c"
finds '^1 d/new/a.c: is in no layer' 'a folder that the table lacks'

done_testing

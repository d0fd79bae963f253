#!/bin/sh
# test: gate, 1 s
# No decision depends on the wording of a message. Only the files older*.c compare one with a literal text, and the
# words that leased replaces in a hint come from NEXT_DEPLOY.
. tests/lib/tap.sh
. tests/lib/fixture.sh

# comparisons FILE…: prints `FILE: "TEXT"` for each literal with which a message, hint, reason or warning is compared.
comparisons() {
	perl -0777 -ne 'print "$ARGV: $1\n" while
		/\b(?:strstr|strcasestr|str_starts|streq|strn?cmp|sscanf)\(\s*[^,;"]*\b(?:message|hint|what|next|reasons?|warning|stays)\s*,\s*("[^"]*")/g' "$@"
}

# literal_steps FILE…: prints the files that spell the words of NEXT_DEPLOY in a string.
literal_steps() {
	perl -0777 -ne 's{/\*.*?\*/}{}gs; s/"\s*\\?\n\s*"//g; print "$ARGV\n" if /deploy again/' "$@"
}

cat >"$work/sample.c" <<'END'
bool foreign = str_starts(job->failure.message,
			  "cannot authorise ");
const char *hint = "correct it, then deploy "
		   "again";
END
is "$(comparisons "$work/sample.c")" "$work/sample.c: \"cannot authorise \"" 'a comparison is found'
is "$(literal_steps "$work/sample.c")" "$work/sample.c" 'and so is a literal step'

# These texts are written by the container engine, nats-server, curl and wget.
cat >"$work/foreign" <<'END'
agentd/engine/engine-request.c: "volume already exists"
agentd/engine/engine.h: "is already in use"
agentd/engine/expand.c: "exec: "
agentd/engine/expand.c: "executable"
lib/store/stream.c: "disk quota exceeded"
lib/store/stream-health.c: "failed to be ready for connections"
lib/store/stream.c: "no space left on device"
meshd/store/snapshot.c: "archive/tar"
ployzctl/client/workload/workload-state.c: "timed out"
END
# shellcheck disable=SC2046 # a list of files
is "$(comparisons $(find agentd certd dnsd leased lib meshd placerd ployz-volume ployzctl routed timerd -name '*.[ch]' ! -name 'older*.c') |
	grep -vxFf "$work/foreign")" '' 'no program compares its own messages with a text'
# shellcheck disable=SC2046
is "$(literal_steps $(find agentd leased placerd -name '*.[ch]'))" '' 'the hints of a deploy use NEXT_DEPLOY'
done_testing

# shellcheck shell=sh
# shellcheck disable=SC2154 # the fixture and the part set the variables
# Records the JSON output of every verb of the release that only reads, and compares two records. The cluster has the
# namespace shop with two revisions, and the volume vault/data. The part sets $view_deploy, $view_machine, $view_stores
# (their number) and $view_files, the directory with shop.yaml, backup and backup.key.

READING='[a-z]+ (ls|show|history|policy|inspect|usage|rtt|query|plan)|ps|status|doctor|events|logs|diff|plan|version'
# These show only what is stored, so their values must survive.
STORED='(ns|deploy|secret|registry|operator|region|backup|offsite) .*|diff'

release_has() { # release_has FEATURE
	grep -qs "^FEATURE(.*\"$1\"" "$RELEASE/lib/base/features.def"
}

release_is_last() {
	[ "${RELEASE##*/}" = "$(sed -n '$s/ .*//p' tests/release/commits)" ]
}

# Prints `VERB:ARGUMENTS` for each verb that only reads. The arguments are those that its usage line requires.
# `events` would show only the latest entries, which differ between two records.
view_commands() {
	"$RELEASE/build/bin/ployzctl" --help | sed -En 's/^  ([a-z]+( [a-z-]+\b)?)( .*)?$/\1/p' | sed 's/ -.*//' |
		grep -Ex "$READING" | while read -r verb; do
		# shellcheck disable=SC2086 # the words of the verb
		"$RELEASE/build/bin/ployzctl" $verb --help | sed -En "
			s/^Usage: ployzctl $verb/$verb:/; T
			s/\[TARGET\]/TARGET/; s,\[/[A-Z]+\],,g; s/^plan: \[-f FILE\]\.\.\./plan: -f FILE/; s/ \[[^]]*\](\.\.\.)?//g
			s,-f FILE,-f $view_files/shop.yaml,; s,FILE --key FILE,$view_files/backup --key $view_files/backup.key,
			s, NS/VOLUME$, vault/data,; s/^schedule show: .*/schedule show: marker/
			s/ NS\b| TARGET\.\.\./ shop/; s/ ID\b/ $view_deploy/; s/ MACHINE\b/ $view_machine/; s/ A$/ 1 2/; s/ N$/ $view_stores/
			s/ NAME$/ web.shop.ployz.internal/; s/^events:/& --since 0/; p"
	done
}

# views_record NAME COMMAND…: runs the verbs with this ployzctl, and writes their results to $work/views/NAME.
views_record() {
	views=$work/views/$1
	shift
	mkdir -p "$views"
	view_commands >"$work/view-commands"
	[ -s "$work/view-commands" ] || bail "cannot find the release's verbs"
	while IFS=: read -r verb arguments; do
		# shellcheck disable=SC2086 # lists of words
		"$@" --json $verb $arguments >"$views/$verb.out" 2>"$views/$verb.err" </dev/null
		echo $? >"$views/$verb.code"
	done <"$work/view-commands"
}

# no_loss NAME FILE: passes if the file is empty. Otherwise each of its lines is a failed check.
no_loss() {
	[ -s "$2" ] || pass "$1"
	while read -r loss; do
		fail "$1: $loss"
	done <"$2"
}

view_losses() { # view_losses fields|values OLD NEW
	[ "$(cat "$2.code")" -le 1 ] || echo "the release fails: $(paste -s -d ' ' "$2.err")"
	cmp -s "$2.code" "$3.code" ||
		echo "the exit code was $(cat "$2.code") and is $(cat "$3.code")$(sed 's/^/: /; q' "$3.err")"
	tests/release/compare.pl "$1" "$2.out" "$3.out"
}

# views_compare fields|values OLD NEW TITLE [VERBS]: compares two records, for the verbs that match the expression.
views_compare() {
	cut -d : -f 1 "$work/view-commands" | grep -Ex "${5:-.*}" >"$work/view-verbs"
	while read -r verb; do
		view_losses "$1" "$work/views/$2/$verb" "$work/views/$3/$verb" >"$work/losses" 2>&1
		no_loss "$4: \`$verb\`" "$work/losses"
		[ -s "$work/losses" ] || continue
		for view in "$work/views/$2/$verb" "$work/views/$3/$verb"; do
			[ "$(cat "$view.code")" -eq 0 ] || diag "${view#"$work/views/"} has printed: $(cat "$view.out" "$view.err")"
		done
	done <"$work/view-verbs"
}

views_keep_values() { # views_keep_values OLD NEW TITLE
	views_compare values "$@" "$STORED"
}

# field KEY: prints this field of each JSON line of standard input that has it.
field() {
	perl -MJSON::PP -nle 'BEGIN { $key = shift } print for decode_json($_)->{$key} // ()' "$1"
}

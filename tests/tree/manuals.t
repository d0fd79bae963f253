#!/bin/sh
# test: gate, 30 s
# The generated parts of the manual pages are current and complete. The hand-written lists agree with the programs, in both
# directions: exit codes, environment variables and failures. Every message that a page explains must exist in the sources,
# and every command, link and file that a guide names must exist. mandoc has no warning about any page.
. tests/lib/tap.sh
. tests/lib/fixture.sh

daemons='meshd leased placerd routed dnsd agentd certd timerd'
tab=$(printf '\t')

# items PAGE SECTION: prints the list items of a section, one per line: subsection, enclosing items, heading and text.
items() {
	grep "^$2$tab" "$work/$1.items" | cut -f 2-
}
for page in man/*.[1-9]; do
	perl tests/lib/mdoc.pl "$page" >"$work/${page#man/}.items" || bail "cannot read $page"
done

# same PAGE-HAS PROGRAM-HAS NAME: shows the lines that one of them lacks.
same() {
	printf '%s\n' "$1" | sort -u >"$work/page"
	printf '%s\n' "${2:-nothing at all}" | sort -u >"$work/program"
	is "$(diff "$work/page" "$work/program" | sed -n 's/^</page:   /p; s/^>/program:/p')" '' "$3"
}

# --- the generated parts

for page in man/*.[1-9]; do
	man/generate "$page" >"$work/generated" || bail "cannot generate $page"
	ok "$page is current" cmp "$work/generated" "$page" || diag 'run `make manuals`'
done

parts() { # parts KIND: prints the arguments of each part of that kind.
	sed -n "s/^\.\\\\\" BEGIN GENERATED: $1 //p" man/*.[1-9] | sort
}

has_options() { # has_options COMMAND…
	"$@" --help | grep -q '^  --'
}

verbs=$({ ployzctl help | sed -n 's/^  \([a-z][a-z-]\{1,\}\( [a-z][a-z-]\{1,\}\)\{0,1\}\) .*/\1/p' && echo schema; } | sort)
is "$(parts verb)" "$verbs" 'each verb is on one page'
# shellcheck disable=SC2086 # one word or two
is "$(parts 'options ployzctl')" "$(echo "$verbs" | while read -r verb; do ! has_options ployzctl $verb || echo "$verb"; done)" \
	'and so are its options'
for program in $daemons; do
	"$program" --help | grep -o '^  --[a-z0-9-]*' | tr -d ' '
done | sort -u >"$work/options"
is "$(for program in ployz $daemons; do items "$program.8" '[A-Z]*'; done | cut -f 3 | cut -d ' ' -f 1 | sort -u | comm -13 - "$work/options")" '' \
	'the pages of the daemons have every option'
ployzctl schema --reference >"$work/reference" || bail 'cannot list the keys'
is "$(parts manifest-keys)" "$(jq -r 'select(.table == "manifest key").group' "$work/reference" | sort -u)" \
	'ployz-manifest(5) has each object once'
is "$(jq -r 'select(.text == "").name' "$work/reference")" '' 'every key has a text'
groups=$(cd man && printf '%s\n' ployzctl-*.1 | grep -vx ployzctl-dev.1)

# --- help prints the same texts

like "$(ployzctl help stop_grace | xargs -d '\n')" '^manifest key stop_grace of service: duration .* Default: 10s$' 'help explains a key'
like "$(ployzctl help disk-full)" '^problem disk-full: USER$' 'and a problem'
like "$(ployzctl help volumes 2>&1)" 'volume ls' 'but verbs come first'
details='^      [A-Za-z]'
unlike "$(tests/lib/on-screen ployzctl help deploy | sed 1,3d)" "$details" "a terminal does not get the options' details"
like "$(tests/lib/on-screen ployzctl help deploy | xargs -d '\n')" 'help --all deploy' '  but the command that prints them'
like "$(tests/lib/on-screen ployzctl help --all deploy | sed 1,3d)" "$details" '  which does'

# --- the size

rendered_words() { # rendered_words SED-SCRIPT
	for page in man/*.[1-9]; do
		sed "$1" "$page" | mandoc -Tascii 2>/dev/null
	done | wc -w
}

all=$(rendered_words '') by_hand=$(rendered_words '/ BEGIN GENERATED/,/ END GENERATED/ { / BEGIN GENERATED: verb /!d; s/.*/.It/; }')
ok "the pages have $all words, of at most 90,000" test "$all" -le 90000
ok "$by_hand are written by hand, of at most half" test $((2 * by_hand)) -le "$all"
words=$(cat docs/*.md | wc -w)
ok "the guides have $words words, of at most 30,000" test "$words" -le 30000

# --- exit codes

codes() {
	items "$1" 'EXIT STATUS' | cut -f 3
}
help_codes=$(ployzctl --help | sed -n '/^Exit codes/,/^$/s/^  \([0-9][0-9]*\)  *\(.*\)/\1'"$tab"'\2/p')
same "$(codes ployzctl.1)" "$(printf '%s\n' "$help_codes" | cut -f 1)" 'ployzctl(1) has every exit code'
printf '%s\n' "$help_codes" | while IFS=$tab read -r number words; do
	items ployzctl.1 'EXIT STATUS' | awk -F "$tab" -v n="$number" '$3 == n {print tolower($4)}' | grep -qF "$words" ||
		echo "$number: the page does not say: $words"
done >"$work/codes"
is "$(cat "$work/codes")" '' 'with the same text'
same "$(codes ployz.8)" "$(printf '0\n1\n%s' "$(sed -n 's/^#define MEM_EXIT_CODE \([0-9]*\).*/\1/p' lib/base/mem.h)")" \
	'ployz(8) has those of the daemons'
for program in $daemons; do
	ok "$program(8) has a section of them" grep -q '^\.Sh EXIT STATUS' "man/$program.8"
done

# --- environment variables that a program reads

variables() {
	cat "$@" | grep -o 'getenv("[A-Z_]*")' | cut -d '"' -f 2
}
# The variables that children get by default.
defaults() {
	cat "$@" | grep -o '_ENVIRONMENT "[A-Z_]*=' | cut -d '"' -f 2 | tr -d '='
}
page_variables() {
	items "$1" ENVIRONMENT | cut -f 3 | tr -d ',' | tr ' ' '\n'
}
# systemd's own are read by libsystemd. Only ployzctl calls the part of terminal.c that reads variables.
# shellcheck disable=SC2046 # a list of files
same "$(page_variables ployz.8)" "$(variables $(find lib -name '*.c' ! -name terminal.c); printf 'NOTIFY_SOCKET\nWATCHDOG_PID\nWATCHDOG_USEC')" \
	'ployz(8) has the variables that daemons read'
dev='ployzctl/dev/*.c'
# shellcheck disable=SC2086 # patterns of files
same "$(page_variables ployzctl-dev.1)" "$(variables $dev; defaults $dev)" 'ployzctl-dev(1) has its own'
# shellcheck disable=SC2046 # a list of files
same "$(page_variables ployzctl.1)" "$(variables lib/base/terminal.c $(find ployzctl -name '*.c' ! -path '*/dev/*')
	grep -o '{PLOYZ_[A-Z_]*' debian/ployzctl-docker | tr -d '{')" 'ployzctl(1) has those of the verbs and of the launcher'
for program in $daemons; do
	# shellcheck disable=SC2046 # a list of files
	is "$(page_variables "$program.8")" "$(variables $(find "$program" -name '*.c') | sort -u)" "$program(8) has its own"
done

# --- failures

failures=$(sed -n 's/^\tX(FAILURE_[A-Z_]*, "\([A-Z_]*\)", \(EXIT_[A-Z_]*\)).*/\1 \2/p' lib/base/failure.h)
numbers=$(sed -n 's/^\tX(\(EXIT_[A-Z_]*\), \([0-9]*\),.*/\1 \2/p' lib/base/failure.h)
wanted=$(printf '%s\n' "$failures" | while read -r code exit; do
	echo "$code ($(printf '%s\n' "$numbers" | sed -n "s/^$exit //p"))"
done)
same "$(items ployz-wire.7 FAILURES | cut -f 3)" "$wanted" 'ployz-wire(7) has every failure and its exit code'

# --- messages: each one that a page explains must be in the sources of its programs

# All strings of a source; adjacent ones are joined. `<>` replaces each run of printf conversions.
strings_of() {
	perl -0777 -ne 's/"\s*\n\s*"//g; s/(?:"\s+)([A-Z_]+)(?:\s+")/%s/g; print "$1\n" while /"((?:[^"\\]|\\.)*)"/g' "$@" |
		perl -pe 's/(%%)|(?:%[-.*\d]*[lz]*[a-z])+/$1 ? "%" : "<>"/ge'
}
explained() {
	sed -n '/^\.Sh DIAGNOSTICS/,/^\.Sh SEE/p' "man/$1" | sed -n 's/^\.It //p'
}
strings_of lib/*/*.c lib/*/*/*.c >"$work/lib.strings"
for page in ployz.8:lib meshd.8:meshd leased.8:leased placerd.8:placerd routed.8:routed dnsd.8:dnsd agentd.8:agentd \
	certd.8:certd timerd.8:timerd ployz-volume.8:ployz-volume ployzctl.1:ployzctl ployzctl-dev.1:ployzctl/dev; do
	# shellcheck disable=SC2046 # a list of files
	strings_of $(find "${page#*:}" -name '*.c') | cat - "$work/lib.strings" >"$work/strings"
	explained "${page%:*}" | sed 's/\[[^]]*\]\|<[a-z ]*>/<>/g' | while read -r message; do
		grep -qF -e "$message" "$work/strings" || echo "no source has: $message"
	done >"$work/messages"
	is "$(cat "$work/messages")" '' "${page%:*} explains messages of its programs"
done

is "$(grep -nE '%(%|[-.*0-9]*[lz]*[sdiux])' man/*.[1-9])" '' 'no page has a printf conversion in place of a <name>'

# --- the guides

guides() {
	perl tests/tree/guides.pl "$@" 2>&1
}
for kind in commands links sources; do
	is "$(guides "$kind" README.md NEWS.md docs/*.md examples/*/README.md leased/README.md)" '' "the $kind that the guides name exist"
done
cat >"$work/wrong.md" <<'END'
# The title

    ployzctl machine rm --forc m1 | ployzctl quorum sett 3

`make gate`, `ployzctl
deploy -f x --yess`, `lib/none.c`, [right](#the-title), [heading](#title), [file](none.md).
END
is "$(for kind in commands links sources; do guides "$kind" "$work/wrong.md"; done | cut -d ' ' -f 2-)" \
	'ployzctl machine rm has no option --forc
ployzctl has no verb for `quorum sett 3`
ployzctl deploy has no option --yess
make has no target gate
the link to #title is broken
the link to none.md is broken
lib/none.c does not exist' 'each kind of mistake in a guide is found'
same "$(grep '^|' README.md | grep -oE '\((docs|man)/[^)#]*' | tr -d '(')" "$(ls docs/*.md man/*.[1-9])" \
	'the tables of README.md list every guide and page'
same "$(items ployz.8 DESCRIPTION | awk -F "$tab" '$1 == "Guides" {print "docs/" $3}')" "$(ls docs/*.md)" 'ployz(8) lists every guide'
ok 'make install' make -s -o all -o "$BUILD/bin/ployzctl" install BUILD="$BUILD" DESTDIR="$work/root" PREFIX=/usr
is "$(grep -oh '/usr/share/doc/ployz/[a-z/.-]*[a-z]' man/*.[1-9] docs/*.md | sort -u | while read -r path; do
	[ -e "$work/root$path" ] || echo "$path"
done)" '' 'it installs the documents that the pages name'

ok 'make install-client' make -s -o "$BUILD/bin/ployzctl" install-client BUILD="$BUILD" DESTDIR="$work/client" PREFIX=/usr
is "$(diff -r docs "$work/client/usr/share/doc/ployz/docs" 2>&1)" '' 'the client has the guides too, with their images'
same "$(ls "$work/client/usr/share/man/man1")" "$(printf 'ployzctl.1\n%s' "$groups")" 'and the pages of all verbs'

run ployzctl --json schema head
like "$out" '"schema":"head"' 'a schema in JSON'
run ployzctl schema hed
exits 1 'a schema that does not exist'
like "$err" "'head'" 'the nearest is named'

for page in man/*.[1-9]; do
	is "$(mandoc -Tlint -Wwarning "$page" 2>&1)" '' "$page"
done
done_testing

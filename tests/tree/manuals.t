#!/bin/sh
# test: gate, 51 s
# Compares the manual pages with the programs, in both directions: options with their arguments and defaults, verbs,
# keys of the configuration, exit codes, environment variables, failures and the wire. Every message that a page
# explains must exist in the sources, and every command, link and file that a guide names must exist. mandoc has no
# warning about any page.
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

# From a --help: `--key ARGUMENT` and its default after a tab.
help_options() {
	sed -n 's/^  \(--[a-z0-9-]*\( [^ ][^ ]*\)\{0,1\}\)  *\(.*\)$/\1'"$tab"'\3/p' | sed 's/'"$tab"'.*(default \(.*\))$/'"$tab"'\1/; t
		s/'"$tab"'.*/'"$tab"'/'
}

# page_options PAGE ITEM [SECTION]: from a list of options, `--key ARGUMENT` and its text, without a short form before it.
page_options() {
	items "$1" "${3:-DESCRIPTION}" | awk -F "$tab" -v OFS="$tab" -v in_="$2" '$2 == in_ && $3 ~ /^--*[a-zA-Z]/ {
		sub(/^-[a-zA-Z], /, "", $3); gsub(/ \| /, "|", $3); print $3, $4}'
}

# --- the daemons and `ployzctl dev`: every option, its argument, its default

options_agree() {
	agree_page=$1 agree_help=$2 agree_section=${3-}
	same "$(page_options "$agree_page" '' "$agree_section" | cut -f 1)" "$(printf '%s\n' "$agree_help" | cut -f 1)" \
		"$agree_page and --help have the same options"
	printf '%s\n' "$agree_help" | while IFS=$tab read -r option default; do
		[ -z "$default" ] || page_options "$agree_page" '' "$agree_section" | grep -F -- "$option$tab" |
			grep -qF -- "$default" ||
			echo "$option: the page does not say $default"
	done >"$work/defaults"
	is "$(cat "$work/defaults")" '' "$agree_page has the defaults"
}
for program in $daemons; do
	run "$program" --help
	exits 0 "$program --help"
	printf '%s\n' "$out" | help_options | sed "/^--state /s,/$program\$,/NAME," >"$work/$program.options"
done
options_agree ployz-volume.8 "$(ployz-volume --help | help_options)"
# ployz(8) has the options that all daemons have with the same default, and the page of a daemon has only its others.
sort "$work"/*.options | uniq -c | sed -n 's/^ *8 //p' >"$work/common"
options_agree ployz.8 "$(cat "$work/common")" OPTIONS
for program in $daemons; do
	own=$(grep -vxFf "$work/common" "$work/$program.options")
	if [ -n "$own" ]; then
		options_agree "$program.8" "$own"
	else
		is "$(page_options "$program.8" '')" '' "$program.8 lists no option, because it has only the common ones"
	fi
done
options_agree ployzctl-dev.1 "$(ployzctl dev --help | help_options | sed "s/^\(--leaf-port\|--store-port\) PORT$tab.*/\1 PORT$tab/")"

# --- the configuration that the daemons share: key, argument, and the daemons that read it

flags='--prepare\|--init\|--join\|--restore-filter\|--needs-userspace\|--mesh\|--no-device'
flags="$flags\|--run-userspace\|--choose\|--logins\|--hardware"
for program in $daemons; do
	grep -vxFf "$work/common" "$work/$program.options" | cut -f 1 | grep -v "^\($flags\)" | sed "s/^--//; s/\$/$tab$program/"
done >"$work/keys"
readers=$(awk -F "$tab" '{who[$1] = who[$1] (n[$1]++ ? ", " : "") $2}
	END {for (k in n) print k " (" who[k] ")"}' "$work/keys")
same "$(items ployz.8 CONFIGURATION | awk -F "$tab" '$1 == "" {print $3}')" "$readers" 'ployz(8) has every key, and the daemons that read it'

# --- ployzctl's verbs: the arguments of each, its own options and no others

groups=$(cd man && printf '%s\n' ployzctl-*.1 | grep -vx ployzctl-dev.1)
for page in ployzctl.1 $groups; do
	cat "$work/$page.items"
done >"$work/verb-pages.items"
page_verbs() {
	items "$1" DESCRIPTION |
		awk -F "$tab" '$1 !~ /^(Index of the verbs|Features|Times|Targets)?$/ && $2 == "" && $3 ~ /^[a-z]/ {print $3}'
}
verbs=$(ployzctl help | sed -n 's/^  \([a-z][a-z-]\{1,\}\( [a-z][a-z-]\{1,\}\)\{0,1\}\) .*/\1/p')
verbs="$verbs
schema"
usages=$(printf '%s\n' "$verbs" | while read -r verb; do
	# shellcheck disable=SC2086 # one word or two
	ployzctl $verb --help | sed -n '1s/^Usage: ployzctl //p'
done)
same "$(page_verbs verb-pages)" "$usages" 'the pages of ployzctl have every verb with its arguments'
for page in $groups; do
	same "$(items ployzctl.1 DESCRIPTION | awk -F "$tab" -v page="${page%.1} 1" '$3 == page {gsub(/, /, "\n", $4); print $4}' |
		cut -d ' ' -f 1)" "$(page_verbs "$page" | cut -d ' ' -f 1)" "the index in ployzctl(1) has the verbs of $page"
done
global=$(ployzctl --help | help_options | cut -f 1)
same "$(page_options ployzctl.1 '' | cut -f 1)" "$global" 'ployzctl(1) has the options of all verbs'
printf '%s\n' "$usages" | while read -r usage; do
	case $usage in
	dev* | help*) continue ;;
	esac
	verb=$(echo "$usage" | sed 's/ [^a-z].*//; s/ [A-Z].*//')
	# shellcheck disable=SC2086
	own=$(ployzctl $verb --help | help_options | cut -f 1)
	listed=$(page_options verb-pages "$usage" | cut -f 1)
	[ "$(printf '%s\n' "$own" | sort)" = "$(printf '%s\n' "$listed" | sort)" ] ||
		echo "$verb: the page lists: $(echo "$listed" | xargs); the program: $(echo "$own" | xargs)"
done >"$work/verbs"
is "$(cat "$work/verbs")" '' "the pages list every verb's own options, and no others"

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

# --- the kinds of problem and of warning, with their objects

same "$(items ployz-wire.7 PROBLEMS | cut -f 3)" \
	"$(sed -n 's/^PROBLEM_KIND(.*, "\(.*\)", "\(.*\)")$/\1 \2/p' lib/model/problem/problems.def | sed 's/ $//')" \
	'ployz-wire(7) has every kind of problem'
same "$(items ployz-wire.7 WARNINGS | cut -f 3)" \
	"$(sed -n 's/^WARNING_KIND(.*, "\(.*\)", "\(.*\)", "\(.*\)")$/\1 \3 (\2)/p' lib/model/problem/warnings.def)" \
	'and every kind of warning'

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
	is "$(guides "$kind" README.md NEWS.md docs/*.md examples/*/README.md)" '' "the $kind that the guides name exist"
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
is "$(grep -oE '(READ|INNER|COPY|IDLE|LOST|REFUSE)\("[^"]*' ployzctl/client/compose/keys.c | cut -d '"' -f 2 | while read -r key; do
	grep -q "^|.*\`$key\`" docs/compose.md || echo "$key"
done)" '' 'docs/compose.md has every key'
ok 'make install' make -s -o all -o "$BUILD/bin/ployzctl" install BUILD="$BUILD" DESTDIR="$work/root" PREFIX=/usr
is "$(grep -oh '/usr/share/doc/ployz/[a-z/.-]*[a-z]' man/*.[1-9] docs/*.md | sort -u | while read -r path; do
	[ -e "$work/root$path" ] || echo "$path"
done)" '' 'it installs the documents that the pages name'

ok 'make install-client' make -s -o "$BUILD/bin/ployzctl" install-client BUILD="$BUILD" DESTDIR="$work/client" PREFIX=/usr
is "$(diff -r docs "$work/client/usr/share/doc/ployz/docs" 2>&1)" '' 'the client has the guides too, with their images'
same "$(ls "$work/client/usr/share/man/man1")" "$(printf 'ployzctl.1\n%s' "$groups")" 'and the pages of all verbs'

# Prints the wire format from the page and from the programs, with one line for each subject and field.
page_subjects() {
	awk '/^\.Sh /{on = /SUBJECTS/} on && /^\.It Li /{print $3}' man/ployz-wire.7
}

# `SUBJECT USER…`: who sends each request.
page_askers() {
	awk '/^\.Sh /{on = /SUBJECTS/; asked = 0} !on {next}
		/^\.It Li /{s = $3} /^Sent by$/{line = s; asked = 1; next}
		asked && /^\.(Xr|Cm) /{line = line " " $2; if ($NF == ".") {print line; asked = 0}}' man/ployz-wire.7
}

page_fields() {
	awk '/^\.Sh /{on = /OBJECTS/} on && /^\.Ss /{s = $2} on && /^\.It Cm /{k = $3; getline; print s, k, $0}' man/ployz-wire.7
}

schema_fields() {
	awk -F '  +' 'NF == 1 {s = $1} NF == 4 && $1 != "FIELD" {
		print s, $1, $2 ($3 == "yes" ? ", required" : "") ($4 == "-" ? "" : "; " $4)}'
}

run ployzctl schema
exits 0 'ployzctl schema'
is "$(page_subjects | sort)" "$(printf '%s\n' "$out" | sed 1d | cut -d ' ' -f 1 | sort)" 'ployz-wire(7) has every subject'
run ployzctl --json schema
is "$(page_askers | sort)" "$(printf '%s\n' "$out" | perl -MJSON::PP -ne '$j = decode_json($_);
	print "$j->{subject} $j->{askers}\n" if $j->{askers}' | sort)" 'and who sends each request'
run ployzctl schema --all
exits 0 'ployzctl schema --all'
printf '%s\n' "$out" | schema_fields >"$work/programs"
page_fields >"$work/page"
ok 'it has fields' test -s "$work/programs"
is "$(diff "$work/page" "$work/programs")" '' 'ployz-wire(7) has every field'
run ployzctl --json schema head
like "$out" '"schema":"head"' 'a schema in JSON'
run ployzctl schema hed
exits 1 'a schema that does not exist'
like "$err" "'head'" 'the nearest is named'

for page in man/*.[1-9]; do
	is "$(mandoc -Tlint -Wwarning "$page" 2>&1)" '' "$page"
done
done_testing

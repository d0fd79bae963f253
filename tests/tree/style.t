#!/bin/sh
# test: long, 2 s
# tests/style accepts files that follow the conventions, and reports each kind of violation with its line.
. tests/lib/tap.sh
. tests/lib/fixture.sh

style=$PWD/tests/style
mkdir "$work/lib" "$work/tests" "$work/man"
cd "$work" || bail "cannot enter $work"

# row FILE CONTENT EXPECTED NAME: CONTENT is a format of printf. EXPECTED is a pattern, or empty for no finding.
row() {
	# shellcheck disable=SC2059
	printf "$2" >"$1"
	run "$style" "$1"
	if [ -z "$3" ]; then
		is "$code$out$err" 0 "$4"
	else
		like "$code $out" "^1 $1:$3" "$4"
	fi
}

top='/* Parses addresses. */\n'
row lib/a.c "$top"'int rpc;\n' '' 'a clean file passes'

row lib/a.c "$top"'\nint an_errand_id;\n' "3: 'errand' is retired; use: rpc\$" 'a retired name within an identifier'
row lib/a.c "$top"'/* The engine\n * Says so. */\n' "3: 'Says' is retired" 'a retired word in a comment, in any case'
row lib/a.c "$top"'char *m = "decide anew";\n' "2: 'anew'" 'a retired word in a message'
row man/a.8 '.Nm\nhears it\n' "2: 'hears'" 'a retired word in a manual page'
row lib/a.c "$top"'int essays, life_cycle, new_life_cycle;\n' '' 'parts of words and standard terms pass'
row tests/a.c "$top"'char *m = "/* says */";\nint said;\n' '' 'code and strings of a test are not prose'
row tests/a.c "$top"'char c = \047"\047;\nint i; /* said */\n' "3: 'said'" 'comments of a C test are prose'
row tests/a.t 'said=1\ntrue # it said so\n' "2: 'said'" 'comments of a shell test are prose'
row tests/a.t '# says TEXT: prints `told` and $said.\nsays() {\n' '' 'code that a comment quotes is not prose'
row tests/a.t 'errand=1\n' "1: 'errand'" 'a former name is reported in the code of a test'

purpose='1: the file does not begin with a sentence'
row lib/a.c '#include <stdio.h>\n'"$top" "$purpose" 'a purpose after the includes'
row lib/a.h '' "$purpose" 'an empty header'
row lib/a.c '/* addresses */\n/* Parses them. */\n' "$purpose" 'a first comment without a sentence'
row lib/a.c '/* --- a.c: addresses. */\n' "$purpose" 'a section mark is not a purpose'
row lib/a.c '/* Parses\n * addresses.\n */\n' '' 'a purpose on several lines passes'

mark='2: the section mark does not have the form'
row lib/a.h "$top"'/* --- a.c */\n/* --- b.c: pure. */\n/* a.c calls it. */\n' '' 'valid section marks pass'
row lib/a.h "$top"'/* ---- a.c */\n' "$mark" 'four dashes'
row lib/a.c "$top"'/* --- requests --- */\n' "$mark" 'closing dashes'
row lib/a.c "$top"'/* --- */\n' "$mark" 'a mark without a title'
row lib/a.h "$top"'/* a.c: addresses */\n' "$mark" 'a mark without dashes'

run "$style" lib/missing.c
like "$code $err" '^2 style: cannot read lib/missing.c: ' 'an unreadable file is an error'
done_testing

#!/bin/sh
# test: long, 1 s
# tests/new-files lists added files, but not those that were moved or split off.
. tests/lib/tap.sh
. tests/lib/fixture.sh

new_files=$PWD/tests/new-files
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_SYSTEM=/dev/null
git init -q "$work/tree" 2>"$work/git.log" && cd "$work/tree" || bail "cannot make a repository: $(cat "$work/git.log")"

commit() {
	git add . && git -c user.name=test -c user.email=test@example.test commit -q -m "$1"
}

seq -f 'large(%g);' 100 >large.c
seq -f 'moved(%g);' 10 >moved.c
echo 'short();' >short.c
echo '*.o' >.gitignore
commit base
base=$(git rev-parse HEAD)

mkdir folder
mv moved.c short.c folder/
{ printf '/* A part. */\n#include "large.h"\n' && seq -f '	large(%g);' 91 100; } >part.c
seq -f 'changed(%g);' 90 >large.c
seq -f 'added(%g);' 10 >added.c
commit changes
git mv large.c folder/ && commit 'a move after a rewrite'
{ seq -f 'large(%g);' 4 && seq -f 'fresh(%g);' 10; } >uncommitted.c
seq -f 'large(%g);' 2 2 20 >common-lines.c
: >ignored.o

run "$new_files" "$base"
is "$code $(echo "$out" | xargs)" '0 added.c common-lines.c uncommitted.c' 'only new code is listed'
run "$new_files" 0123abcd
exits 1 'a missing commit is an error'
like "$err" 'does not have commit 0123abcd; use a full clone' 'with a next step'
done_testing

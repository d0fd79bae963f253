#!/bin/sh
# test: long, 7 s
# A second clone compiles and lints nothing again, and no cache hides a fault. The real Makefile and the real tools work
# on a small tree; wrappers record which tools run.
. tests/lib/tap.sh
. tests/lib/fixture.sh

unset BUILD SAN CCACHE CCACHE_DISABLE MAKEFLAGS MFLAGS MAKELEVEL
export XDG_CACHE_HOME="$work/cache" CCACHE_DIR="$work/cache/ccache" GIT_CONFIG_GLOBAL=/dev/null LINT_BASE=HEAD

mkdir -p "$work/bin" "$work/system" "$work/first/lib/base"
for tool in clang-tidy-22 shellcheck; do
	cat >"$work/bin/$tool" <<-END
	#!/bin/sh
	[ "\$1" != --version ] || exec cat $work/version
	echo ${tool%-22} >>$work/calls
	[ ! -e $work/edit ] || mv $work/edit lib/base/parts.h
	exec $(command -v $tool) "\$@"
	END
	chmod 755 "$work/bin/$tool"
done
echo 1 >"$work/version"
PATH=$work/bin:$PATH

cp --parents Makefile .clang-tidy .shellcheckrc tests/lint tests/lint-cached tests/new-files "$work/first"
cd "$work/first" && git init -q 2>"$work/git.log" && git add . &&
	git -c user.name=test -c user.email=test@example.test commit -q -m base || bail 'cannot make a repository'
echo '#define PARTS 2' >lib/base/parts.h
echo '#define SPARE 1' >"$work/system/spare.h"
printf '#include <spare.h>\n#include "lib/base/parts.h"\nint share(int n);\n' >lib/base/share.h
printf '#include "lib/base/share.h"\nint share(int n)\n{\n\treturn n / PARTS + 77 / SPARE;\n}\n' >lib/base/share.c
echo 'export word=one' >tests/words.sh
printf '#!/bin/sh\n. tests/words.sh\necho "$word"\n' >tests/say

clone() {
	cd "$(mktemp -d "$work/clone.XXXXXX")" && cp -a "$work/first/." . || bail 'cannot copy the tree'
}

make_here() {
	run make PKG_CFLAGS="-isystem $work/system" "$@"
}

# lints 'CODE TOOL…' NAME [VARIABLE=VALUE…]: checks the exit code of make, and which tools have run.
lints() {
	expected=$1 name=$2
	shift 2
	: >"$work/calls"
	make_here lint-files CHECKS='tidy shell' FILES='lib tests/say' ANALYZER_NODES=20000 "$@"
	is "$(xargs echo "$code" <"$work/calls")" "$expected" "$name" || diag "$out$err"
}

# --- the compiler

for number in 1 2; do
	clone
	make_here TERSE=yes build/lib/base/share.o
	is "$code $out$err" '0   CC      lib/base/' "clone $number builds, and prints its progress"
done
is "$(ccache --print-stats | awk '/_cache_hit/ { hits += $2 } /^cache_miss/ { misses = $2 } END { print misses, hits }')" '1 1' \
	'only the first has run the compiler'
clone
echo '#define PARTS 0' >lib/base/parts.h
make_here build/lib/base/share.o
like "$code $(echo "$err" | grep error:)" '^2 .*division by zero' 'the compiler finds a fault in a header'
clone
make_here build/lib/base/share.o CFLAGS='-O2 -g -Wtraditional'
exits 2 'and with a further warning'
CCACHE_DIR=/proc/none make_here build/lib/base/share.o
exits 0 'the build works without a cache'

clone
printf 'const char greeting[] = {\n#embed "greeting.txt"\n};\n' >lib/base/greeting.c
for word in welcome goodbye; do
	echo $word >lib/base/greeting.txt
	# ccache does not trust a file that has just been written.
	touch -d '1 minute ago' lib/base/greeting.c
	make_here build/lib/base/greeting.o
	ok "the object has the embedded word $word" grep -q $word build/lib/base/greeting.o
	touch -d '30 seconds ago' build/lib/base/greeting.o
done

# --- the linters

clone
lints '0 clang-tidy shellcheck' 'the first clone is linted'
clone
lints 0 'the second one is not'
lints '0 clang-tidy' 'a pass with a limit does not count for the full depth' ANALYZER_NODES=

echo '#define PARTS 0' >lib/base/parts.h
lints '2 clang-tidy' 'a fault in the header of a header is found'
like "$out" 'core.DivideZero' 'by clang-tidy'
echo '#define PARTS 3' >"$work/edit"
lints '0 clang-tidy' 'it is corrected while the linter starts' CHECKS=tidy
echo '#define PARTS 0' >lib/base/parts.h
lints '2 clang-tidy' 'neither the finding nor that run has recorded a pass'

clone
echo 'static inline int same(int n) { return n > 1 && n > 1; }' >>lib/base/parts.h
lints '2 clang-tidy' 'a fault in a function of a header is found' CHECKS=tidy
like "$out" 'parts.h.*misc-redundant-expression' 'at its line'

clone
echo '#define SPARE 0' >"$work/system/spare.h"
lints '2 clang-tidy' 'a change of a header of the system is noticed'
echo '#define SPARE 1' >"$work/system/spare.h"
echo 'export other=one' >tests/words.sh
lints '2 shellcheck' 'and one of a sourced script'

clone
sed -i 's/^  cert-env33-c,/& readability-magic-numbers,/' .clang-tidy
echo enable=require-variable-braces >>.shellcheckrc
lints '2 clang-tidy shellcheck' 'a stricter configuration is applied'
is "$(echo "$out" | grep -o 'readability-magic-numbers\|SC2250' | uniq | xargs)" 'readability-magic-numbers SC2250' 'by both tools'
cp .clang-tidy "$work/strict"
clone
cp "$work/strict" lib/.clang-tidy
lints '2 clang-tidy' 'also that of a folder'

clone
echo 'int added(int n) { return n / 0; }' >lib/base/added.c
lints '2 clang-tidy' 'a new file is linted'
clone
echo 2 >"$work/version"
lints '0 clang-tidy shellcheck' 'another version of the tools lints again'
lints '0 clang-tidy shellcheck' 'the linters work without a cache' XDG_CACHE_HOME=/proc/none
done_testing

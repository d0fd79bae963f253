#!/bin/sh
# test: gate, 2 s
# The Makefile chooses GCC 16, refuses older compilers, and hardens the programs; debian/check-glibc refuses what Debian 12
# cannot run. The real Makefile builds a small program. An old compiler is the real one with another __GNUC__.
. tests/lib/tap.sh
. tests/lib/fixture.sh

top=$PWD
unset BUILD SAN MAKEFLAGS MFLAGS MAKELEVEL
real=$(command -v "$(make --silent --eval 'compiler:; @echo $(GCC)' compiler)") || bail 'there is no GCC 16'
unset CC
export CCACHE=

mkdir -p "$work/bin" "$work/tree/dnsd"
cp Makefile "$work/tree"
cd "$work/tree" || bail 'cannot enter the tree'
cat >dnsd/dnsd.c <<'END'
#include <string.h>
int main(int, char **argv)
{
	char name[8];

	return strcpy(name, argv[1])[0] != 'a';
}
END
PATH=$work/bin:$PATH

compiler() { # compiler NAME VERSION
	printf '#!/bin/sh\nexec %s -U__GNUC__ -D__GNUC__=%s "$@"\n' "$real" "$2" >"$work/bin/$1"
	chmod 755 "$work/bin/$1"
}

build() { # build [VARIABLE=VALUE…]
	rm -rf out
	run make V=1 BUILD=out PKG_CFLAGS= LIBS= "$@" out/bin/dnsd
}

# --- the choice

compiler cc 15
compiler gcc-16 15
build
is "$code $(echo "$err" | grep -c .)" '2 1' 'without GCC 16, make stops with one line'
like "$err" 'needs GCC 16 or newer; name one with CC=, or leave CC unset and run `make setup`' 'which names the remedy'
run make clean
exits 0 'a target that compiles nothing still works'

compiler gcc-16 16
build
like "$code $(echo "$out" | grep -e ' -c ')" '^0  *gcc-16 ' 'gcc-16 replaces an old cc'
build CC=cc
like "$code $err" '^2 .*cannot compile with cc' 'but not one that CC names'
compiler cc 17
build
like "$code $(echo "$out" | grep -e ' -c ')" '^0  *cc ' 'a new cc is preferred'
compiler cc 16

# --- hardening

build
is "$(readelf --wide --dynamic --dyn-syms out/bin/dnsd | grep -oE 'BIND_NOW|\<PIE|__strcpy_chk|__stack_chk_fail' | LC_ALL=C sort | xargs)" \
	'BIND_NOW PIE __stack_chk_fail __strcpy_chk' 'the program is hardened'
build CFLAGS='-O0 -g'
is "$code $err" '0 ' 'a build for the debugger has no warning'
build SAN=address,undefined
is "$code $err" '0 ' 'nor has one with sanitizers'
run env -i out/bin/dnsd 'a name that is too long'
like "$err" 'AddressSanitizer: stack-buffer-overflow' 'which see the fault that a fortified function would hide'

# --- the C library

echo 'int probe(void) { return 0; }' >libc.c
echo 'int probe(void); int user(void) { return probe(); }' >user.c
while read -r expected version; do
	echo "$version { probe; };" >versions
	"$real" -shared -fPIC -Wl,--version-script=versions -o libprobe.so libc.c &&
		"$real" -shared -fPIC -o user.so user.c libprobe.so || bail 'cannot build the libraries'
	run "$top/debian/check-glibc" libprobe.so user.so
	exits "$expected" "check-glibc exits with $expected for a symbol of $version"
done <<END
0 GLIBC_2.4
0 GLIBC_2.36
0 GLIBC_ABI_DT_RELR
1 GLIBC_ABI_GNU2_TLS
1 GLIBC_2.38
END
like "$err" '^cannot package user.so: it needs GLIBC_2.38' 'it names the file and the version'
run "$top/debian/check-glibc" versions
exits 1 'it does not pass a file that it cannot read'
done_testing

#!/bin/sh
# `make check-arm64`: cross-builds the programs and the C tests for arm64, and runs those tests and a deploy under
# qemu-user. The kernel starts qemu for each such program.
set -eu
cd "$(dirname "$0")/../../.."
. tests/setup/mirror.sh

TRIPLET=aarch64-linux-gnu
RULE=/usr/lib/binfmt.d/qemu-aarch64.conf
native=${BUILD:-build}
cross=$native/arm64
tree=$(tests/setup/tree builder 12 arm64)
unset MAKEFLAGS MFLAGS MAKELEVEL

# The programs name the loader and the libraries in the tree, so they also run with an empty environment.
libraries=$tree/usr/lib/$TRIPLET
in_tree "$tree" "$PWD" make -C /mnt --no-print-directory -j"$(nproc)" TERSE=yes BUILD="$cross" CC=$TRIPLET-gcc \
	OBJCOPY=$TRIPLET-objcopy PKG_CONFIG=$TRIPLET-pkg-config \
	LDFLAGS="-Wl,--dynamic-linker=$libraries/ld-linux-aarch64.so.1,--disable-new-dtags,-rpath,$libraries" all tests

set -- env BUILD="$cross" PATIENCE_S=3600 SLOWDOWN=15 GCONV_PATH="$libraries/gconv" tests/run tests/soak/arm64/deploy
for file in tests/unit/*/*.c; do
	[ ! -x "$cross/${file%.c}" ] || set -- "$@" "$cross/${file%.c}"
done
if "$cross/bin/ployzctl" version >/dev/null 2>&1; then
	exec "$@"
fi
# Without systemd, nothing has given the kernel the rule of qemu's package. It is added for the time of the tests.
exec unshare --mount sh -ec '
	mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
	cat "$1" >/proc/sys/fs/binfmt_misc/register
	trap "echo -1 >/proc/sys/fs/binfmt_misc/qemu-aarch64" EXIT
	trap "exit 130" INT TERM HUP
	shift
	"$@"' sh "$RULE" "$@"

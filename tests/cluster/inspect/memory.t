#!/bin/sh
# test: long, 15 s; needs: clients
# Low memory is a problem that names the largest containers, and it ends with its cause. Only the kernel's figures are made up.
. tests/lib/tap.sh
. tests/lib/fixture.sh
. tests/lib/engine.sh
. tests/lib/cluster.sh

export PLOYZ_PROC="$work/proc"

figures() { # figures AVAILABLE-MIB STALLED-PERCENT, of 1,000 MiB
	printf 'MemTotal: 1024000 kB\nMemAvailable: %d kB\nSwapFree: 0 kB\n' $(($1 * 1024)) >"$work/meminfo"
	echo "some avg10=$2.00 avg60=$2.00 avg300=0.00 total=1" >"$work/pressure"
	mv "$work/meminfo" "$PLOYZ_PROC/meminfo"
	mv "$work/pressure" "$PLOYZ_PROC/pressure/memory"
}

reports() { # reports REGEX
	ctl --json doctor | jq -r 'select(.kind == "memory-low") | .what' >"$work/reported"
	cat "$work/reported"
	grep -Eq "$1" "$work/reported"
}

mkdir -p "$PLOYZ_PROC/pressure"
figures 500 0
# shellcheck disable=SC2119 # the default options
cluster_with_images
# dd keeps its buffer, because nothing reads the pipe.
cat >"$work/shop.yaml" <<END
namespace: shop
services:
  api: {image: '$image:v1', command: [/bin/testsvc], stop_grace: 0s}
  cache: {image: '$image:v1', command: [/bin/sh, -c, 'busybox dd if=/dev/zero bs=40M count=1 | sleep 999'], stop_grace: 0s}
END
deploy "$work/shop.yaml"
ok 'ample memory is no problem' ctl doctor

figures 100 30
ok 'pressure is one, which names the largest container first' within 60 reports \
	'100 MiB of 1000 MiB is available, .* 30 % of the time; the largest containers are shop/cache.0 4[0-9] MiB, shop/api.0 '
run ctl doctor
exits 1 'doctor fails'
figures 30 0
ok 'nearly exhausted memory is one without pressure' within 60 reports ' 30 MiB of 1000 MiB is available; the largest'
figures 500 0
ok 'the problem ends with its cause' within 60 ctl doctor
done_testing

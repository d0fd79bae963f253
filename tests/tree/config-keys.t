#!/bin/sh
# test: gate, 1 s
# `--check` accepts the keys of all programs in ployz.conf, and no other key.
. tests/lib/tap.sh
. tests/lib/fixture.sh

keys_of() { # keys_of FILE FIRST-LINE LAST-LINE: the keys of the rows between two patterns.
	sed -n "/$2/,/$3/p" "$1" | sed -n 's/^[[:space:]]*{ "\([a-z0-9-]*\)", CONFIG_.*/\1/p'
}

known=$({
	for file in *d/bus.c; do
		keys_of "${file%/*}/${file%/*}.c" 'config_row rows\[\] =' CONFIG_END
	done
	keys_of lib/daemon/daemon.h 'define DAEMON_ROWS' 'clang-format on'
	keys_of ployzctl/core/context.c 'context_rows\[\] =' CONFIG_END
} | sort -u)
is "$(sed -n '/KEYS\[\] =/,/;/p' lib/daemon/config-keys.c | cut -s -d '"' -f 2 | xargs -n 1 | sort)" "$known" \
	'lib/daemon/config-keys.c lists the keys of the programs'

printf 'image-budget = off\ngateway-wait = 5s\n' >"$work/ployz.conf"
ok "a daemon accepts the other daemons' keys" leased --config "$work/ployz.conf" --check

echo 'image_budget = off' >>"$work/ployz.conf"
run leased --config "$work/ployz.conf" --check
exits 1 'an unknown key fails the check'
like "$err" 'ployz.conf:3: image_budget is not a known option \(did you mean image-budget\?\); correct or remove' \
	'which names the line and the similar key'
ok 'but does not keep a daemon from reading the file' leased --config "$work/ployz.conf" --version
done_testing

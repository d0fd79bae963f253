#!/bin/sh
# test: gate, 7 s
# open-store chooses the server from the files of the store. tests/release/stores.t runs it with real servers.
. tests/lib/tap.sh
. tests/lib/fixture.sh

store="$work/a \"store\""
stream=$store/jetstream/PLOYZ/streams/PLOYZ_INTENT
install -D meshd/units/open-store "$work/lib/open-store"
for series in 2.10 2.15 2.16; do
	printf '#!/bin/sh\n[ "$1" = -c ] && echo %s "${0##*/}" || echo "nats-server: v%s.1"\n' $series $series >"$work/lib/nats-server-$series"
	chmod +x "$work/lib/nats-server-$series"
done

configure() { # configure single|replicated [SUFFIX]
	printf 'jetstream {\n\tstore_dir: "%s"\n}\n' "$work/a \\\"store\\\"${2-}" >"$work/store.conf"
	[ "$1" = single ] || echo 'cluster {' >>"$work/store.conf"
}

files() { # files RECORD INDEX-FORMAT single|replicated
	rm -rf "$store"
	mkdir -p "$stream/msgs"
	echo entries >"$stream/msgs/1.blk"
	printf '\v%b' "\\0$2" >"$stream/msgs/index.db"
	[ "$1" = - ] || echo "$1" >"$store/nats-series"
	configure "$3"
}

open_with() { # open_with SERIES
	run "$work/lib/open-store" "$work/lib/nats-server-$1" -c "$work/store.conf"
}

# Prints the server that has run, the record and the saved copy.
outcome() {
	echo "${out% *} $(cat "$store/nats-series") $(find "$store" -name 'saved-*' -printf %f | grep . || echo -)"
}

configure replicated
open_with 2.15
is "$(outcome)" '2.15 2.15 -' 'a new store gets the chosen server'
while read -r record format kind chosen expected; do
	files "$record" "$format" "$kind"
	open_with "$chosen"
	is "$(outcome)" "$expected" "record $record, format $format, $kind, chosen $chosen"
done <<END
-    1 replicated 2.10 2.10 2.10 -
-    1 replicated 2.15 2.10 2.10 -
-    1 single     2.15 2.15 2.15 saved-2.10
-    4 replicated 2.15 2.15 2.15 -
-    4 single     2.10 2.15 2.15 -
-    2 single     2.15 2.15 2.15 saved-2.11
text 1 replicated 2.15 2.10 2.10 -
2.10 4 replicated 2.15 2.15 2.15 -
2.15 1 single     2.15 2.15 2.15 -
2.15 4 single     2.10 2.15 2.15 -
2.15 4 replicated 2.16 2.15 2.15 -
2.15 4 single     2.16 2.16 2.16 saved-2.15
END

files 2.10 1 replicated
configure replicated -repaired
open_with 2.15
is "$out" '2.10 nats-server' 'a repaired store keeps its series, under the name by which the units find the server'
like "$err" 'stays with nats-server 2.10 instead of 2.15: it is replicated' 'the reason is logged'

files 2.10 1 single
mkdir -p "$store/saved-2.10.new/part" "$store/saved-2.10/earlier"
open_with 2.15
ok 'the copy of an interrupted change is made again' diff -r "$store/jetstream" "$store/saved-2.10"

files 2.10 1 single
install -D /bin/false "$work/failing/cp"
PATH=$work/failing:$PATH open_with 2.15
is "$(outcome)" '2.10 2.10 -' 'without a copy, the series stays'

files - 3 replicated
open_with 2.15
like "$code $out$err" '^1 .*cannot open the store: it needs nats-server 2.12 .*; install' 'without a suitable server, none runs'
done_testing
